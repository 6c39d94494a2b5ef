//! A parsed script with its variables and its source files, and the steps between its nodes.
//!
//! The steps skip parentheses and the wrappers of `rewrites`, so an analysis has the same result
//! before and after the build.

use std::collections::BTreeSet;

use oxc_ast::ast::{Argument, BindingPattern, CallExpression, Expression};
use oxc_semantic::{NodeId, Semantic, SemanticBuilder, SymbolId};
use oxc_span::{GetSpan, SourceType, Span};

use crate::source_map::{ALLOW_COMMENT, Lines, Place, Position, SourceMap, is_library};
use crate::syntax::{Node, SyntaxError, is_among, parse};

/// These functions return their first argument.
const WRAPPERS: &str = "globalThis.onebox.watch globalThis.onebox.pure Object.freeze Object.seal";

pub(crate) struct Script<'a> {
    semantic: Semantic<'a>,
    lines: Lines,
    map: &'a SourceMap,
    /// The lines with [`ALLOW_COMMENT`], as `FILE:LINE`.
    allowed: BTreeSet<&'a str>,
}

/// Passes a parsed script to `work`.
pub(crate) fn analyze<T: Send>(
    text: &str,
    map: &SourceMap,
    work: impl Fn(&Script<'_>) -> T + Sync,
) -> Result<T, SyntaxError> {
    parse(text, SourceType::script(), |program| {
        let semantic = SemanticBuilder::new().with_build_nodes(true).build(program).semantic;
        let listed = text.lines().rev().map_while(|it| it.strip_prefix(ALLOW_COMMENT));
        let allowed = listed.map(str::trim).collect();
        work(&Script { semantic, lines: Lines::of(text), map, allowed })
    })
}

impl<'a> Script<'a> {
    pub(crate) fn text(&self, of: &impl GetSpan) -> &'a str {
        of.span().source_text(self.semantic.source_text())
    }

    pub(crate) fn position(&self, node: Node<'a>) -> Position {
        self.lines.position(node.span().start)
    }

    pub(crate) fn place(&self, node: Node<'a>) -> Option<Place> {
        self.map.place(self.position(node))
    }

    /// Returns false for the code of a library or of esbuild.
    pub(crate) fn is_own(&self, node: Node<'a>) -> bool {
        self.map.origin(self.position(node)).is_some_and(|(file, _)| !is_library(file))
    }

    pub(crate) fn is_allowed(&self, node: Node<'a>) -> bool {
        !self.allowed.is_empty()
            && self.place(node).is_some_and(|it| self.allowed.contains(&it.to_string()[..]))
    }

    /// Lists all nodes, each before its children.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = Node<'a>> {
        self.semantic.nodes().iter().map(|it| it.kind())
    }

    pub(crate) fn own_nodes(&self) -> impl Iterator<Item = Node<'a>> {
        self.nodes().filter(|it| self.is_own(*it))
    }

    /// Lists a node and its descendants.
    pub(crate) fn within(&self, node: Node<'a>) -> impl Iterator<Item = Node<'a>> {
        let nodes = self.semantic.nodes();
        let later = (node.node_id().index()..nodes.len()).map(|it| nodes.kind(NodeId::new(it)));
        later.take_while(move |it| contains(node, *it))
    }

    /// Lists the nodes around a node, the innermost first.
    pub(crate) fn ancestors(&self, node: Node<'a>) -> impl Iterator<Item = Node<'a>> {
        self.semantic.nodes().ancestor_kinds(node.node_id())
    }

    /// Returns the node that uses the value of a node, and the span that the value has there.
    pub(crate) fn user(&self, node: Node<'a>) -> (Node<'a>, Span) {
        let parent = self.semantic.nodes().parent_kind(node.node_id());
        match self.wrapped(parent) {
            Some(inner) if inner.node_id() == node.node_id() => self.user(parent),
            _ => (parent, node.span()),
        }
    }

    pub(crate) fn bare(&self, expression: &'a Expression<'a>) -> Node<'a> {
        let layers =
            std::iter::successors(Some(Node::from_expression(expression)), |it| self.wrapped(*it));
        layers.last().expect("the expression is the first layer")
    }

    fn wrapped(&self, node: Node<'a>) -> Option<Node<'a>> {
        match node {
            Node::ParenthesizedExpression(_) | Node::ChainExpression(_) => self.within(node).nth(1),
            Node::CallExpression(call) if is_among(WRAPPERS, self.text(&call.callee)) => {
                call.arguments.first()?.as_expression().map(Node::from_expression)
            }
            _ => None,
        }
    }

    pub(crate) fn argument(&self, argument: Option<&'a Argument<'a>>) -> Option<Node<'a>> {
        Some(self.bare(argument?.as_expression()?))
    }

    /// Returns the call whose function is a node.
    pub(crate) fn call_of(&self, callee: Node<'a>) -> Option<&'a CallExpression<'a>> {
        let (user, span) = self.user(callee);
        user.as_call_expression().filter(|call| call.callee.span() == span)
    }

    /// Returns the object of `a.b`, `a.#b` or `a[b]`, and the name, unless it is computed.
    pub(crate) fn member(&self, node: Node<'a>) -> Option<(Node<'a>, Option<&'a str>)> {
        let (object, name) = match node {
            Node::StaticMemberExpression(it) => (&it.object, Some(self.text(&it.property))),
            Node::PrivateFieldExpression(it) => (&it.object, Some(self.text(&it.field))),
            Node::ComputedMemberExpression(it) => {
                let is_text = matches!(it.expression, Expression::StringLiteral(_));
                (&it.object, is_text.then(|| self.text(&it.expression.span().shrink(1))))
            }
            _ => return None,
        };
        Some((self.bare(object), name))
    }

    /// Returns the expression that reads a member of a node, and the name as in [`Script::member`].
    pub(crate) fn member_of(&self, object: Node<'a>) -> Option<(Node<'a>, Option<&'a str>)> {
        let user = self.user(object).0;
        let (found, name) = self.member(user)?;
        (found.node_id() == object.node_id()).then_some((user, name))
    }

    /// Returns the name of a variable or a member, or else an empty text.
    pub(crate) fn name(&self, node: Node<'a>) -> &'a str {
        match node {
            // esbuild appends a number to a name that another file has, too.
            Node::IdentifierReference(_) => self.text(&node).trim_end_matches(char::is_numeric),
            _ => self.member(node).and_then(|it| it.1).unwrap_or_default(),
        }
    }

    /// Returns the name of the function that a node calls, or else an empty text.
    pub(crate) fn called_name(&self, node: Node<'a>) -> &'a str {
        match node {
            Node::CallExpression(it) => self.name(self.bare(&it.callee)),
            Node::NewExpression(it) => self.name(self.bare(&it.callee)),
            _ => "",
        }
    }

    /// Returns the name of a global variable.
    pub(crate) fn global(&self, node: Node<'a>) -> Option<&'a str> {
        node.as_identifier_reference()?;
        self.variable(node).is_none().then(|| self.text(&node))
    }

    /// Returns the names in an expression like `Math.random`.
    pub(crate) fn member_of_global(&self, node: Node<'a>) -> Option<(&'a str, &'a str)> {
        let (object, name) = self.member(node)?;
        self.global(object).zip(name)
    }

    /// Returns the declared variable that a node names.
    pub(crate) fn variable(&self, node: Node<'a>) -> Option<SymbolId> {
        let reference = node.as_identifier_reference()?.reference_id.get()?;
        self.semantic.scoping().get_reference(reference).symbol_id()
    }

    pub(crate) fn declaration(&self, variable: SymbolId) -> Node<'a> {
        self.semantic.symbol_declaration(variable).kind()
    }

    pub(crate) fn references(&self, variable: SymbolId) -> impl Iterator<Item = Node<'a>> {
        let nodes = self.semantic.nodes();
        self.semantic.symbol_references(variable).map(|it| nodes.kind(it.node_id()))
    }

    pub(crate) fn is_reassigned(&self, variable: SymbolId) -> bool {
        let scoping = self.semantic.scoping();
        scoping.symbol_is_mutated(variable) || !scoping.symbol_redeclarations(variable).is_empty()
    }

    /// Returns true for a declaration outside of all functions, except the one around the script.
    pub(crate) fn is_of_module(&self, declaration: Node<'a>) -> bool {
        self.ancestors(declaration).filter(|it| it.is_function_like()).count() <= 1
    }

    /// Returns the helper of esbuild for the innermost async function or generator around a node.
    pub(crate) fn async_helper(&self, node: Node<'a>) -> Option<&'a str> {
        self.ancestors(node).map(|it| self.called_name(it)).find(|it| it.starts_with("__async"))
    }
}

pub(crate) fn contains(outer: Node<'_>, inner: Node<'_>) -> bool {
    outer.span().contains_inclusive(inner.span())
}

/// Returns the variable of a pattern that is only a name.
pub(crate) fn bound_variable(pattern: &BindingPattern<'_>) -> Option<SymbolId> {
    match pattern {
        BindingPattern::BindingIdentifier(name) => name.symbol_id.get(),
        _ => None,
    }
}

/// Returns the variable that a node declares by one name.
pub(crate) fn declared_variable(node: Node<'_>) -> Option<SymbolId> {
    match node {
        Node::VariableDeclarator(it) => bound_variable(&it.id),
        Node::Function(it) => it.id.as_ref()?.symbol_id.get(),
        Node::Class(it) => it.id.as_ref()?.symbol_id.get(),
        _ => None,
    }
}
