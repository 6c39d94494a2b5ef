//! Finds the changes of variables that onebox would lose: those that a request makes in a module,
//! and those that a function of `flow.transact` makes outside of itself.

use super::{Finding, Rule};
use crate::changes::{Reach, is_change};
use crate::phases::{Phase, Phases};
use crate::script::Script;
use crate::syntax::Node;

static OF_MODULE: Rule = Rule {
    names_code: true,
    can_be_allowed: true,
    ..Rule::error(
        "a request changes a variable of a module, and other requests and replays do not see the \
         change",
        "Keep the value in a table or in a local variable, and pass it to apply in the event.",
    )
};
static OF_RUN: Rule = Rule {
    can_be_allowed: true,
    ..Rule::error(
        "a function of flow.transact changes an outer variable, and a replay of the run loses the \
         change",
        "Return the value in a message of the schema, and assign it outside:\n  \
         total = flow.transact(\"read\", Total, (tx) => ({ value: … })).value;",
    )
};

pub(super) fn changed_by_requests<'a>(
    script: &Script<'a>,
    phases: &Phases<'_, 'a>,
) -> Option<Finding> {
    // This includes the variables of a function that only the top level calls.
    let is_of_top_level = |node: Node<'a>| match script.variable(node) {
        Some(variable) => {
            let declaration = script.declaration(variable);
            script.is_own(declaration)
                && phases.at(declaration) == Phase { at_top_level: true, in_request: false }
        }
        None => script.global(node) == Some("globalThis"),
    };
    let uses = script.own_nodes().filter(|it| is_of_top_level(*it) && phases.at(*it).in_request);
    OF_MODULE.at(script, uses.filter(|it| is_change(script, *it, Reach::Aliases)))
}

/// The run itself finds a change through an alias; see `rewrites::watches`.
pub(super) fn changed_by_transactions(script: &Script<'_>) -> Option<Finding> {
    let calls = script.own_nodes().filter(|it| script.called_name(*it) == "transact");
    let works = calls.filter(|it| !script.is_allowed(*it)).filter_map(|call| {
        let work = script.argument(call.as_call_expression()?.arguments.last())?;
        // `flow.transact(name, makeWork(list))` evaluates its argument in each replay.
        (!matches!(work, Node::CallExpression(_))).then_some(work)
    });
    let lost = works.flat_map(|work| script.outer_uses(work)).filter(|it| {
        let is_local = |variable| !script.is_of_module(script.declaration(variable));
        script.variable(*it).is_some_and(is_local) && is_change(script, *it, Reach::Direct)
    });
    OF_RUN.at(script, lost)
}
