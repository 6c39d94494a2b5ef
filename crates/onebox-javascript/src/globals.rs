//! Finds the uses of the globals of Node and of browsers that no test for their existence guards.
//!
//! The caller passes the result of [`name_types`] to esbuild, which defines these names and removes
//! the branches that they rule out. A remaining use is guarded if its file or its package tests for
//! the same name.

use std::collections::BTreeSet;

use oxc_ast::ast::{BinaryOperator, Expression, UnaryOperator};
use oxc_span::{GetSpan, Span};

use crate::edits::Edits;
use crate::script::{Script, analyze};
use crate::source_map::{Place, SourceMap, is_library};
use crate::syntax::{Node, SyntaxError, is_among};

const GLOBALS: &str = "AbortController AbortSignal Blob BroadcastChannel Buffer Bun \
    CompressionStream CryptoKey CustomEvent DOMException DOMParser DecompressionStream Deno Event \
    EventSource EventTarget File FileReader FinalizationRegistry FormData Headers Intl \
    MessageChannel ReadableStream Request Response Temporal TextDecoder TextDecoderStream \
    TextEncoder TextEncoderStream TransformStream URL URLPattern URLSearchParams WeakRef \
    WebAssembly WebSocket Worker WritableStream XMLHttpRequest __dirname __filename atob btoa \
    clearImmediate clearInterval clearTimeout console crypto fetch global performance process \
    queueMicrotask reportError setImmediate setInterval setTimeout structuredClone";
/// A test for `window` or `document` guards all of these.
const GLOBALS_OF_PAGES: &str = "alert document indexedDB localStorage location navigator \
    requestAnimationFrame sessionStorage window";
/// The globals whose members can be missing one by one.
const NAMESPACES: &str = "Intl URL console crypto";
/// Libraries keep the global object in variables like `freeGlobal` and `root`.
const WORDS_FOR_GLOBAL_OBJECT: [&str; 4] = ["global", "self", "window", "root"];

/// Lists the globals that a runtime may lack.
pub fn names() -> impl Iterator<Item = &'static str> {
    GLOBALS.split(' ').chain(GLOBALS_OF_PAGES.split(' '))
}

/// Replaces `typeof NAME` by the variable `typeof$NAME`. All code keeps its position.
pub fn name_types(text: &str) -> Result<String, SyntaxError> {
    analyze(text, &SourceMap::default(), |script| {
        let mut edits = Edits::of(text);
        for test in script.nodes().filter_map(Node::as_unary_expression) {
            let name = script.global(Node::from_expression(&test.argument));
            if test.operator == UnaryOperator::Typeof && name.is_some_and(is_known) {
                edits.replace(Span::new(test.span.start, test.argument.span().start), "typeof$");
            }
        }
        edits.apply()
    })
}

/// A script, and the map to its source.
#[derive(Clone, Copy)]
pub struct Mapped<'m> {
    /// The code.
    pub text: &'m str,
    /// The map of the code.
    pub map: &'m SourceMap,
}

/// Returns the unguarded uses in their order, with names like `fetch` and `Intl.Segmenter`. The
/// source of `simplified` is the text of `original`.
pub fn unguarded_uses(
    original: Mapped<'_>,
    simplified: Mapped<'_>,
) -> Result<Vec<(String, Place)>, SyntaxError> {
    let tests = analyze(original.text, original.map, |script| {
        BTreeSet::from_iter(script.nodes().filter_map(|node| {
            Some((tested_name(script, node)?, owner(&script.place(node)?.file).to_owned()))
        }))
    })?;
    analyze(simplified.text, simplified.map, |script| {
        let uses = script.nodes().filter_map(|node| {
            let (name, whole) = used_name(script, node)?;
            let place = original.map.place(simplified.map.origin(script.position(node))?.1)?;
            // Validators offer rules for classes like `File`, which no service would use.
            let is_class_test = matches!(script.user(whole), (Node::BinaryExpression(it), span)
                if it.operator == BinaryOperator::Instanceof && it.right.span() == span);
            let is_guarded = guards_of(&name)
                .any(|guard| tests.contains(&(guard.to_owned(), owner(&place.file).to_owned())));
            (!is_guarded && !(is_class_test && is_library(&place.file))).then_some((name, place))
        });
        uses.collect()
    })
}

fn is_known(name: &str) -> bool {
    is_among(GLOBALS, name) || is_among(GLOBALS_OF_PAGES, name)
}

/// Lists the names whose tests guard a use. `"subtle" in crypto` tests only the last part.
fn guards_of(name: &str) -> impl Iterator<Item = &str> {
    let of_pages = ["window", "document"].into_iter().filter(|_| is_among(GLOBALS_OF_PAGES, name));
    of_pages.chain([name]).chain(name.split('.').skip(1))
}

/// Returns the name that a node uses, and the node with all parts of that name.
fn used_name<'a>(script: &Script<'a>, node: Node<'a>) -> Option<(String, Node<'a>)> {
    let of_global_object =
        script.member_of_global(node).filter(|it| is_among("globalThis self", it.0));
    let name = of_global_object.map(|it| it.1).or_else(|| script.global(node))?;
    let (name, whole) = with_member(script, node, Some(name).filter(|it| is_known(it))?);
    let (user, span) = script.user(whole);
    let throws = match user {
        // `globalThis.name` alone throws no error.
        _ if of_global_object.is_none() => true,
        Node::StaticMemberExpression(it) => !it.optional,
        Node::CallExpression(it) => it.callee.span() == span && !it.optional,
        Node::NewExpression(it) => it.callee.span() == span,
        _ => false,
    };
    throws.then_some((name, whole))
}

/// Extends the name of a namespace by the member that the code reads.
fn with_member<'a>(script: &Script<'a>, node: Node<'a>, name: &str) -> (String, Node<'a>) {
    match script.member_of(node) {
        Some((whole @ Node::StaticMemberExpression(it), Some(member)))
            if is_among(NAMESPACES, name) && !it.optional =>
        {
            (format!("{name}.{member}"), whole)
        }
        _ => (name.to_owned(), node),
    }
}

/// Returns the name whose existence a node tests.
fn tested_name<'a>(script: &Script<'a>, node: Node<'a>) -> Option<String> {
    let name = match node {
        Node::BinaryExpression(it) if it.operator == BinaryOperator::In => {
            let is_text = matches!(it.left, Expression::StringLiteral(_));
            return is_text.then(|| script.text(&it.left.span().shrink(1)).to_owned());
        }
        Node::IdentifierReference(_) => script.text(&node),
        _ => {
            // `options.fetch ?? fetch` tests no global.
            let (object, name) = script.member(node)?;
            let object = script.name(object).to_lowercase();
            name.filter(|_| WORDS_FOR_GLOBAL_OBJECT.iter().any(|it| object.contains(it)))?
        }
    };
    let (name, whole) = with_member(script, node, Some(name).filter(|it| is_known(it))?);
    let (user, span) = script.user(whole);
    let is_test = match user {
        Node::UnaryExpression(it) => {
            matches!(it.operator, UnaryOperator::Typeof | UnaryOperator::LogicalNot)
        }
        // Reading a bare global would throw.
        _ if matches!(whole, Node::IdentifierReference(_)) => false,
        Node::LogicalExpression(_) | Node::IfStatement(_) => true,
        Node::ConditionalExpression(it) => it.test.span() == span,
        Node::BinaryExpression(it) => it.operator.is_equality(),
        Node::CallExpression(it) => it.optional || it.callee.span() != span,
        Node::StaticMemberExpression(it) => it.optional,
        _ => false,
    };
    is_test.then_some(name)
}

/// Returns the folder of a file's package, or else the file.
fn owner(file: &str) -> &str {
    let Some((_, inside)) = file.rsplit_once("node_modules/") else { return file };
    let end = inside.match_indices('/').nth(usize::from(inside.starts_with('@')));
    end.map_or(file, |(at, _)| &file[..file.len() - inside.len() + at])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_type_of_a_global_gets_a_name() {
        let others = "'typeof fetch', typeof Intl.A, typeof mine, (process) => typeof process";
        let named = name_types(&format!("typeof fetch, {others}")).unwrap();
        assert_eq!(named, format!("typeof$fetch, {others}"));
    }

    #[test]
    fn a_test_guards_the_uses_of_its_own_package() {
        let text = r#"typeof WeakRef, new WeakRef(a), a instanceof File; // library
            if (Intl.A) new Intl.A(); typeof window, document.title; // library
            "subtle" in a, crypto.subtle.b, root.Buffer && Buffer.from(a); // library
            globalThis.Deno?.env, self.Bun, a.setTimeout(), (process) => process.env;
            new WeakRef(a), a instanceof File, a.fetch ?? fetch;
            self.setInterval(a), Intl.B;"#;
        let mapped = Mapped { text, map: &SourceMap::of_lines(text) };
        let uses = unguarded_uses(mapped, mapped).unwrap();
        let printed = Vec::from_iter(uses.iter().map(|(name, at)| format!("{name}:{}", at.line)));
        assert_eq!(printed.join(" "), "WeakRef:5 File:5 fetch:5 setInterval:6 Intl.B:6");
    }
}
