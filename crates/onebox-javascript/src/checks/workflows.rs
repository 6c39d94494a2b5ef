//! Finds the blocks that the cancellation of a run would skip.

use oxc_ast::ast::TryStatement;

use super::{Finding, Rule};
use crate::script::{Script, contains};
use crate::syntax::{Node, is_among};

static CATCH: Rule = Rule::warning(
    "a cancellation skips the calls of a `catch`; if they undo earlier work, use flow.compensate",
);
static GENERATOR: Rule = Rule::error(
    "a cancelled run would skip the `finally` block of an async generator",
    "Move `try` and `finally` around the loop that reads the generator.",
);

/// Finds each `catch` that may make a call, in a function that registers no compensation. Only the
/// author can tell a refund, which must follow a cancellation, from a retry, which must not.
pub(super) fn catches_with_calls<'a>(script: &Script<'a>) -> Option<Finding> {
    let may_call = |node: Node<'a>| match node {
        Node::YieldExpression(it) => it.argument.as_ref().is_some_and(|step| {
            let name = script.called_name(script.bare(step));
            !is_among("signal sleep sleepUntil", name)
        }),
        _ => script.text(&node) == "flow.call",
    };
    let compensates = |function: Node<'a>| {
        script.called_name(function).starts_with("__async")
            && script.within(function).any(|it| is_among("compensate undoWith", script.name(it)))
    };
    let catches = script.own_nodes().filter_map(|node| match node {
        Node::CatchClause(_) => Some((node, node)),
        Node::StaticMemberExpression(member) if script.name(node) == "catch" => {
            let handler = script.argument(script.call_of(node)?.arguments.first())?;
            Some((Node::IdentifierName(&member.property), handler))
        }
        _ => None,
    });
    let found = catches.filter(|(at, handler)| {
        script.within(*handler).any(may_call) && !script.ancestors(*at).any(compensates)
    });
    CATCH.at(script, found.map(|(at, _)| at))
}

pub(super) fn finally_blocks_of_generators<'a>(script: &Script<'a>) -> Option<Finding> {
    let statements = script.own_nodes().filter(|it| {
        matches!(it, Node::TryStatement(_))
            && script.async_helper(*it).is_some_and(|it| it.contains("Generator"))
    });
    let blocks = statements.filter_map(Node::as_try_statement).filter_map(|statement| {
        let node = Node::TryStatement(statement);
        let block = Node::BlockStatement(statement.finalizer.as_ref()?);
        let mut earlier = script.within(node).filter(|it| !contains(block, *it));
        let waits = earlier.any(|it| script.called_name(it) == "__await");
        (waits && !is_of_loop(script, statement)).then_some(block)
    });
    GENERATOR.at(script, blocks)
}

/// esbuild writes `for await` as a `try` around `__forAwait`, with another `try` in its `finally`.
fn is_of_loop<'a>(script: &Script<'a>, statement: &'a TryStatement<'a>) -> bool {
    let innermost = |node| script.ancestors(node).find_map(Node::as_try_statement);
    let has_loop = |statement: &'a TryStatement<'a>| {
        script.within(Node::BlockStatement(&statement.block)).any(|it| {
            script.called_name(it) == "__forAwait"
                && innermost(it).is_some_and(|it| it.span == statement.span)
        })
    };
    has_loop(statement)
        || innermost(Node::TryStatement(statement))
            .is_some_and(|outer| outer.block.span.end <= statement.span.start && has_loop(outer))
}
