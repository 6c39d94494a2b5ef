//! Finds the messages that the journals of runs can hold as results of `flow.transact`.
//!
//! Invariant: a use of the name `transact` that this module cannot read makes the result unknown.

use std::collections::BTreeSet;

use oxc_ast::ast::Argument;

use crate::script::{Script, analyze, bound_variable};
use crate::source_map::SourceMap;
use crate::syntax::Node;

/// The variables between an argument and its text. The limit ends a cycle.
const ALIASES_MAX: usize = 16;

/// Returns the full name of `TYPE` in each call `X.transact(name, TYPE, work)` of a bundled script.
/// Returns `None` if a type is no constant, if the script uses `transact` in another way, or if it
/// cannot be parsed.
pub fn step_result_types(script: &str) -> Option<BTreeSet<String>> {
    let found = analyze(script, &SourceMap::default(), |script| {
        let mut types = BTreeSet::new();
        for name in script.nodes().filter(|it| names_transact(script, *it)) {
            let callee = Some(script.user(name).0).filter(|it| script.member(*it).is_some())?;
            match &script.call_of(callee)?.arguments[..] {
                all if all.iter().any(Argument::is_spread) => return None,
                [_, _] => {}
                [_, result, _] => types.extend([constant(script, script.argument(Some(result))?)?]),
                _ => return None,
            }
        }
        Some(types)
    });
    found.ok()?
}

fn names_transact<'a>(script: &Script<'a>, node: Node<'a>) -> bool {
    let name = match node {
        Node::AssignmentTargetPropertyIdentifier(it) => script.text(&it.binding),
        Node::IdentifierName(_) | Node::StringLiteral(_) | Node::TemplateLiteral(_) => {
            script.text(&node)
        }
        _ => return false,
    };
    name.trim_matches(['"', '\'', '`']) == "transact"
}

fn constant<'a>(script: &Script<'a>, node: Node<'a>) -> Option<String> {
    let aliases = std::iter::successors(Some(node), |it| {
        let variable = script.variable(*it).filter(|it| !script.is_reassigned(*it))?;
        let declarator = script.declaration(variable).as_variable_declarator()?;
        bound_variable(&declarator.id)?;
        Some(script.bare(declarator.init.as_ref()?))
    });
    Some(aliases.take(ALIASES_MAX).last()?.as_string_literal()?.value.as_str()?.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn types(code: &str) -> Option<String> {
        let script = format!("(() => {{ var A = 'a.A', B = 'a.B', C = 'a.C', D = B; {code} }})();");
        step_result_types(&script).map(|it| Vec::from_iter(it).join(" "))
    }

    #[test]
    fn only_the_types_of_transactions_count() {
        assert_eq!(types("flow.call(A), flow.transact(B, work)").unwrap(), "");
        let calls = "flow.transact(C, A, globalThis.onebox.watch(work, 'a.ts:1', {}));
            this.flow?.transact('b', D, work), flow['transact']('c', 'a.E', work);";
        assert_eq!(types(calls).unwrap(), "a.A a.B a.E");
    }

    #[test]
    fn any_other_use_makes_the_types_unknown() {
        for code in [
            "(A) => flow.transact('a', A, work)",
            "flow.transact('a', x ? A : B, work)",
            "A = B, flow.transact('a', A, work)",
            "if (x) var A = B; flow.transact('a', A, work)",
            "var [E] = A; flow.transact('a', E, work)",
            "var E = F, F = E; flow.transact('a', E, work)",
            "flow.transact('a', ...rest)",
            "flow.transact.call(flow, 'a', A, work)",
            "retry(flow.transact)",
            "const { transact } = flow",
            "({ transact } = flow)",
            "const name = 'transact'; flow[name]('a', A, work)",
            "flow.transact(",
        ] {
            assert_eq!(types(code), None, "{code}");
        }
    }
}
