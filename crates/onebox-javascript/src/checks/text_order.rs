//! Finds the calls of `localeCompare` that would compare code points.
//!
//! Code that runs again in a later release must not see that release's order of the alphabet. Its
//! `localeCompare` without a locale therefore compares code points, unlike that of Node.

use std::collections::BTreeSet;

use super::{Finding, Rule};
use crate::phases::Phases;
use crate::script::{Script, declared_variable};
use crate::syntax::{Node, is_among};

/// The functions that register code which runs again, and code which runs once.
const REPEATED: &str = "apply compact convert workflow";
const ONCE: &str = "feature prepare query specs workload";

static CODE_POINTS: Rule = Rule {
    can_be_allowed: true,
    ..Rule::error(
        "localeCompare compares code points at the top level, in apply and in a workflow, so \"Z\" \
         precedes \"a\" there",
        "At the top level and in a workflow, pass a locale: a.localeCompare(b, \"en\"). For apply, \
         a conversion or a compaction rule, sort in a feature or a query. A line that stored rows \
         or waiting runs rely on must keep its order.",
    )
};

pub(super) fn check<'a>(script: &Script<'a>, phases: &Phases<'_, 'a>) -> Option<Finding> {
    let plain = script.own_nodes().filter(|it| {
        matches!(script.member(*it), Some((_, Some("localeCompare"))))
            && script.call_of(*it).is_some_and(|call| call.arguments.len() < 2)
    });
    let found = plain.filter(|it| phases.at(*it).at_top_level || is_repeated(script, *it));
    CODE_POINTS.at(script, found)
}

/// Returns true if repeated code contains a node, or uses a declaration that leads to it.
fn is_repeated<'a>(script: &Script<'a>, node: Node<'a>) -> bool {
    let (mut open, mut seen) = (vec![node], BTreeSet::new());
    while let Some(node) = open.pop() {
        match script.ancestors(node).find_map(|it| repeats_arguments(script, it)) {
            Some(true) => return true,
            Some(false) => {}
            None => {
                let declarations = script.ancestors(node).filter(|it| script.is_of_module(*it));
                let users =
                    declarations.filter_map(declared_variable).filter(|it| seen.insert(*it));
                open.extend(users.flat_map(|it| script.references(it)));
            }
        }
    }
    false
}

/// Returns `None` unless a node passes code to onebox.
fn repeats_arguments<'a>(script: &Script<'a>, node: Node<'a>) -> Option<bool> {
    let name = script.called_name(node);
    // Each function has a method `apply`, too.
    match script.member(script.bare(&node.as_call_expression()?.callee)) {
        Some(_) => (name == "transact").then_some(false),
        None if is_among(REPEATED, name) => Some(true),
        None => is_among(ONCE, name).then_some(false),
    }
}
