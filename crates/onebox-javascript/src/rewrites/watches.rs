//! Gives `runtime/outer_variables.js` access to the outer variables of each transaction.
//!
//! `(tx) => save(tx, lines)` becomes
//! `globalThis.onebox.watch((tx) => save(tx, lines), "src/order.ts:7", { lines: () => lines })`.
//! A fourth argument restores the name that a function has from its property.
//! The variables of modules stay unwatched, because they hold large constants, and the check
//! refuses their changes.

use std::collections::BTreeSet;

use oxc_ast::ast::ClassElement;
use oxc_span::GetSpan;

use crate::edits::{Edits, quoted};
use crate::phases::ITERATIONS;
use crate::script::Script;
use crate::syntax::{Node, is_among};

/// These also run their callbacks themselves.
const PLAIN_CALLS: &str = "Promise catch compensate finally then undoWith workflow";

pub(super) fn add(script: &Script<'_>, edits: &mut Edits<'_>) {
    for body in script.own_nodes().filter_map(Node::as_class_body) {
        let fields = body.body.iter().filter_map(|member| match member {
            ClassElement::PropertyDefinition(it) if !it.r#static => it.key.private_name(),
            _ => None,
        });
        let reads = String::from_iter(fields.map(|name| format!("#{name} in it && it.#{name}, ")));
        let reader = if reads.is_empty() { reads } else { format!(", (it) => [{reads}]") };
        let watch = format!(" static {{ globalThis.onebox.watchClass(this{reader}); }}");
        edits.insert(body.span.start + 1, &watch);
    }
    if !script.own_nodes().any(|it| script.called_name(it) == "transact") {
        return;
    }
    for node in script.own_nodes() {
        let is_transaction = script.called_name(node) == "transact";
        for work in passed_work(script, node) {
            let at =
                if work.node_id() == node.node_id() { node } else { name_of_call(script, node) };
            let variables = getters(script, work);
            if let Some(place) = script.place(at)
                && !script.is_allowed(at)
                && (is_transaction || !variables.is_empty())
            {
                let name = property_name(script, work).map(|it| format!(", {}", quoted(&it)));
                let (place, name) = (quoted(&place.to_string()), name.unwrap_or_default());
                let rest = format!(", {place}, {{ {variables}}}{name})");
                edits.wrap(work.span(), "globalThis.onebox.watch(", &rest);
            }
        }
    }
}

/// Returns the functions in a node that may run in a transaction. Any helper or method could pass a
/// function on to `flow.transact`, also from an object or an array, as in a list of steps.
fn passed_work<'a>(script: &Script<'a>, node: Node<'a>) -> Vec<Node<'a>> {
    let arguments = match node {
        Node::CallExpression(it) => &it.arguments,
        Node::NewExpression(it) => &it.arguments,
        Node::ArrowFunctionExpression(_) => {
            // A wrapper would lose the name that a function has from a computed key.
            let is_member = property_name(script, node).is_some()
                || matches!(script.user(node).0, Node::ArrayExpression(_));
            return Vec::from_iter((is_member && may_have_flow(script, node)).then_some(node));
        }
        _ => return Vec::new(),
    };
    let name = script.called_name(node);
    if name == "transact" {
        return Vec::from_iter(script.argument(arguments.last()));
    }
    if name.starts_with("__") || is_among(ITERATIONS, name) || is_among(PLAIN_CALLS, name) {
        return Vec::new();
    }
    let values = arguments.iter().filter_map(|it| script.argument(Some(it)));
    let is_function = |it: &Node<'a>| {
        !matches!(it, Node::CallExpression(_))
            && script.value(*it).is_some_and(Node::is_function_like)
    };
    values.filter(|it| is_function(it) && may_have_flow(script, *it)).collect()
}

fn property_name<'a>(script: &Script<'a>, value: Node<'a>) -> Option<String> {
    Some(script.user(value).0.as_object_property()?.key.static_name()?.as_str()?.to_owned())
}

/// A chain of calls begins on the line of its first one.
fn name_of_call<'a>(script: &Script<'a>, call: Node<'a>) -> Node<'a> {
    match call.as_call_expression().map(|it| script.bare(&it.callee)) {
        Some(Node::StaticMemberExpression(method)) => Node::IdentifierName(&method.property),
        _ => call,
    }
}

fn may_have_flow<'a>(script: &Script<'a>, node: Node<'a>) -> bool {
    let mut calls = script.ancestors(node).map(|it| script.called_name(it));
    !calls.any(|name| is_among("apply feature query transact", name))
}

fn getters<'a>(script: &Script<'a>, work: Node<'a>) -> String {
    let uses = script.outer_uses(work);
    let is_local = |variable| !script.is_of_module(script.declaration(variable));
    let locals = uses.iter().filter(|it| script.variable(**it).is_some_and(is_local));
    let mut names = BTreeSet::from_iter(locals.map(|it| script.text(it)));
    for allowed in uses.iter().filter(|it| script.is_allowed(**it)) {
        names.remove(script.text(allowed));
    }
    names.extend(script.within(work).find_map(Node::as_this_expression).map(|_| "this"));
    String::from_iter(names.iter().map(|name| format!("{name}: () => {name}, ")))
}
