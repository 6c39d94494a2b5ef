//! Parses a text with oxc.
//!
//! Invariant: the stack of the caller does not limit the nesting of the text.

use std::{fmt, panic, thread};

use oxc_allocator::Allocator;
use oxc_ast::AstKind;
use oxc_ast::ast::{Expression, Program};
use oxc_ast_visit::{Visit, walk};
use oxc_parser::Parser;
use oxc_span::SourceType;

/// The parser recurses without a limit. Only the used pages of its stack take memory.
const STACK_BYTES: usize = 256 << 20;
/// Levels of expressions that [`nodes`] lists. A sum has one level for each term.
const DEPTH_MAX: usize = 10_000;

/// A node of the syntax tree.
pub(crate) type Node<'a> = AstKind<'a>;

/// The text is no valid code.
#[derive(Debug)]
pub struct SyntaxError(String);

impl fmt::Display for SyntaxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot parse the script: {}; build it again with `onebox build`", self.0)
    }
}

impl std::error::Error for SyntaxError {}

/// Passes the syntax tree of a text to `work`.
pub(crate) fn parse<T: Send>(
    text: &str,
    language: SourceType,
    work: impl for<'a> Fn(&'a Program<'a>) -> T + Sync,
) -> Result<T, SyntaxError> {
    let run = || {
        let allocator = Allocator::default();
        let parsed = Parser::new(&allocator, text, language).parse();
        if parsed.fatal_error {
            let first = parsed.diagnostics.first().map(ToString::to_string);
            return Err(SyntaxError(first.unwrap_or_default()));
        }
        Ok(work(&parsed.program))
    };
    let builder = thread::Builder::new().name("parser".to_owned()).stack_size(STACK_BYTES);
    thread::scope(|scope| match builder.spawn_scoped(scope, run) {
        Ok(parser) => parser.join().unwrap_or_else(|payload| panic::resume_unwind(payload)),
        Err(_) => run(),
    })
}

/// Lists the nodes of a tree, each before its children.
pub(crate) fn nodes<'a>(program: &'a Program<'a>) -> Vec<Node<'a>> {
    let mut list = NodeList { nodes: Vec::new(), depth: 0 };
    list.visit_program(program);
    list.nodes
}

struct NodeList<'a> {
    nodes: Vec<Node<'a>>,
    depth: usize,
}

impl<'a> Visit<'a> for NodeList<'a> {
    fn enter_node(&mut self, node: Node<'a>) {
        self.nodes.push(node);
    }

    fn visit_expression(&mut self, expression: &Expression<'a>) {
        if self.depth < DEPTH_MAX {
            self.depth += 1;
            walk::walk_expression(self, expression);
            self.depth -= 1;
        }
    }
}

/// Returns true if a list with spaces contains a word.
pub(crate) fn is_among(words: &str, word: &str) -> bool {
    words.split(' ').any(|it| it == word)
}
