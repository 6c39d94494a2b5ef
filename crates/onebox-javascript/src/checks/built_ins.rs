//! Finds the uses of built-in objects whose results differ from those of Node.

use std::collections::BTreeSet;

use super::{Finding, Rule};
use crate::phases::Phases;
use crate::script::{Script, declared_variable};
use crate::syntax::{Node, is_among};

const LAST_MATCH_NAMES: &str = "input lastMatch lastParen leftContext rightContext";

static LAST_MATCH: Rule =
    Rule::error("RegExp.$1 and the like are undefined; use the result of exec()", "");
static LAST_MATCH_IN_LIBRARY: Rule = Rule::warning(LAST_MATCH.problem);
static WAIT: Rule = Rule::warning("Atomics.waitAsync() is missing; use flow.sleep()");
static DRAW: Rule = Rule::warning(
    "the log can reproduce the values of crypto in a feature or a workflow; they are safe as ids, \
     but draw tokens and keys in the step prepare (see docs/build/logins.md)",
);
static CONSTANT_AT_TOP_LEVEL: Rule = Rule {
    names_code: true,
    can_be_allowed: true,
    ..Rule::error(
        "the top level of a file reads the clock or draws a random number, and both are 0 there",
        "Move the call into the feature, or write a fixed time: time(\"2030-01-31T12:00:00Z\").",
    )
};

pub(super) fn check<'a>(script: &Script<'a>, phases: &Phases<'_, 'a>) -> Vec<Finding> {
    let is_last_match = |it: &Node<'a>| {
        matches!(script.member_of_global(*it), Some(("RegExp", name))
            if name.starts_with('$') || is_among(LAST_MATCH_NAMES, name))
    };
    let (own, foreign): (Vec<_>, Vec<_>) =
        script.nodes().filter(is_last_match).partition(|it| script.is_own(*it));
    let waits = script.nodes().filter(|it| {
        script.member_of_global(*it) == Some(("Atomics", "waitAsync"))
            && script.call_of(*it).is_some()
    });
    let constants =
        script.own_nodes().filter(|it| varies(script, *it) && phases.at(*it).at_top_level);
    let findings = [
        LAST_MATCH.at(script, own),
        LAST_MATCH_IN_LIBRARY.at(script, foreign),
        WAIT.at(script, waits),
        DRAW.at(script, draws_of_requests(script)),
        CONSTANT_AT_TOP_LEVEL.at(script, constants),
    ];
    findings.into_iter().flatten().collect()
}

/// Returns true for a call that reads the clock or draws a number.
fn varies<'a>(script: &Script<'a>, node: Node<'a>) -> bool {
    match node {
        Node::NewExpression(new) => {
            new.arguments.is_empty() && script.global(script.bare(&new.callee)) == Some("Date")
        }
        Node::CallExpression(call) => {
            let callee = script.bare(&call.callee);
            matches!(script.member_of_global(callee), Some(("Date", "now") | ("Math", "random")))
                || script.global(callee) == Some("Date")
        }
        _ => false,
    }
}

/// Returns the nodes in features and workflows that lead to `crypto`, also through libraries.
fn draws_of_requests<'a>(script: &Script<'a>) -> Vec<Node<'a>> {
    let is_draw = |it: &Node<'a>| {
        matches!(script.member(*it), Some((_, Some("getRandomValues" | "randomUUID"))))
    };
    let mut open = Vec::from_iter(script.nodes().filter(is_draw));
    let mut seen = BTreeSet::new();
    let mut found = Vec::new();
    while let Some(node) = open.pop() {
        if script.ancestors(node).any(|it| is_among("feature workflow", script.called_name(it))) {
            found.push(node);
            continue;
        }
        let declarations = script.ancestors(node).filter(|it| script.is_of_module(*it));
        let users = declarations.filter_map(declared_variable).filter(|it| seen.insert(*it));
        open.extend(users.flat_map(|it| script.references(it)));
    }
    found
}
