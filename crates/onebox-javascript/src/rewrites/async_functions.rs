//! Passes the async functions of a script to `runtime/flow_finally.js`, which can stop them.
//!
//! esbuild writes each async function as a generator inside a call of its helper `__async`. This
//! module redirects the helper, marks the `finally` blocks, which a stop must not cut, and marks
//! the callbacks that can only return a value or throw, such as `() => "late"`.
//! `runtime/flow_races.js` withdraws a lost signal that has no other callbacks.
//!
//! Invariant: each release marks the same callbacks, because journals rely on it.

use oxc_ast::ast::{BlockStatement, Expression, Statement, UnaryOperator};
use oxc_span::GetSpan;

use super::RewriteError;
use crate::edits::Edits;
use crate::script::Script;
use crate::syntax::{Node, is_among};

const BEGIN_FINALLY: &str = " const onebox$block = globalThis.onebox.beginFinally(); try {";
const END_OF_WORK: &str = "onebox$block.hasWork = false; ";
const END_FINALLY: &str = "} catch (onebox$error) { onebox$block.fail(onebox$error); } \
    finally { if (onebox$block.end()) return; } ";

pub(super) fn connect(script: &Script<'_>, edits: &mut Edits<'_>) -> Result<(), RewriteError> {
    redirect_helpers(script, edits)?;
    for node in script.nodes() {
        match node {
            Node::TryStatement(it)
                if let Some(block) = &it.finalizer
                    && script.async_helper(node).is_some_and(|it| !it.contains("Generator")) =>
            {
                mark_cleanup(block, edits);
            }
            Node::ArrowFunctionExpression(it) if is_pure_callback(script, node) => {
                edits.wrap(it.span, "globalThis.onebox.pure(", ")");
            }
            _ => {}
        }
    }
    Ok(())
}

/// Adds a first statement to `__async = (a, b, c) => {`. A library can have its own copy.
fn redirect_helpers(script: &Script<'_>, edits: &mut Edits<'_>) -> Result<(), RewriteError> {
    let definitions = script.nodes().filter_map(|node| match node {
        Node::VariableDeclarator(it) => Some((script.text(&it.id), it.init.as_ref()?)),
        Node::AssignmentExpression(it) => Some((script.text(&it.left), &it.right)),
        _ => None,
    });
    let helpers = definitions.filter(|it| it.0.trim_end_matches(char::is_numeric) == "__async");
    let mut is_unknown = None;
    for (_, helper) in helpers {
        if let Expression::ArrowFunctionExpression(arrow) = helper
            && let Some(body) = arrow.get_function_body()
            && let [this, arguments, generator] = &arrow.params.items[..]
        {
            let [this, arguments, generator] =
                [this, arguments, generator].map(|it| script.text(it));
            let begin = format!("() => {generator}.apply({this}, {arguments})");
            edits.insert(
                body.span.start + 1,
                format!(" return globalThis.onebox.runAsync({begin});"),
            );
            is_unknown = Some(false);
        }
        is_unknown.get_or_insert(true);
    }
    if is_unknown == Some(true) { Err(RewriteError::UnknownHelper) } else { Ok(()) }
}

fn mark_cleanup(block: &BlockStatement<'_>, edits: &mut Edits<'_>) {
    edits.wrap(block.span.shrink(1), BEGIN_FINALLY, END_FINALLY);
    // A last statement like `await helper` only joins, so a stop there cuts no work.
    if let Some(Statement::ExpressionStatement(last)) = block.body.last()
        && let Expression::YieldExpression(wait) = &last.expression
        && matches!(wait.argument, Some(Expression::Identifier(_)))
    {
        edits.wrap(last.span, END_OF_WORK, "");
    }
}

fn is_pure_callback<'a>(script: &Script<'a>, arrow: Node<'a>) -> bool {
    let (Node::CallExpression(call), span) = script.user(arrow) else { return false };
    let Expression::StaticMemberExpression(method) = &call.callee else { return false };
    is_among("catch then", script.text(&method.property))
        && !method.optional
        && !call.optional
        && span == arrow.span()
        && !script.within(arrow).any(|it| may_have_effect(script, it))
}

fn may_have_effect<'a>(script: &Script<'a>, node: Node<'a>) -> bool {
    match node {
        Node::CallExpression(it) => !is_among("Error refuse", script.text(&it.callee)),
        Node::NewExpression(it) => script.text(&it.callee) != "Error",
        Node::UnaryExpression(it) => it.operator == UnaryOperator::Delete,
        Node::VariableDeclarator(it) => it.init.is_some(),
        Node::FormalParameter(it) => it.initializer.is_some(),
        Node::AssignmentExpression(_)
        | Node::AssignmentPattern(_)
        | Node::CatchParameter(_)
        | Node::Function(_)
        | Node::SwitchStatement(_)
        | Node::TaggedTemplateExpression(_)
        | Node::UpdateExpression(_) => true,
        _ => node.is_iteration_statement(),
    }
}
