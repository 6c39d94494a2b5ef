//! Finds the changes of outer variables that a replay lacks: those in a function of
//! `flow.transact`, and those that a feature makes for `apply`.
//!
//! `scopes` finds the outer variables of some code, and `changes` recognizes a direct change of
//! one. A change through an alias shows only at run time, for which `watches` prepares the script.

mod changes;
mod scopes;
mod watches;

use std::collections::BTreeSet;

use self::changes::{fills_cache, is_changed};
use self::scopes::{Scopes, begins_function};
pub(super) use self::watches::watch_transactions;
use super::source_lines::SourceLines;

/// Returns the tokens of the variables that a function of `flow.transact` changes.
pub(super) fn lost_changes(source: &SourceLines<'_>) -> Vec<usize> {
    let tokens = &source.tokens;
    let scopes = Scopes::of(source);
    let mut lost = Vec::new();
    for call in scopes.calls(|at| tokens.text(at) == "transact" && !source.allows_change(at)) {
        let Some(argument) = tokens.items(call + 2).pop() else { continue };
        let work = watches::original(tokens, argument);
        // `flow.transact(name, makeWork(list))` evaluates its argument in each replay.
        if work.len() != 1 && !begins_function(tokens, work.start) {
            continue;
        }
        for it in scopes.outer_uses(vec![work.clone()]) {
            if is_changed(&scopes, &it) && !source.allows_change(it.at) {
                // The helper fills its cache again for the next caller.
                let is_cache = it.is_of_module
                    && !work.contains(&it.at)
                    && fills_cache(tokens, it.function_start, it.at);
                lost.extend((!is_cache).then_some(it.at));
            }
        }
    }
    lost
}

/// Returns the tokens at which a feature or a workflow changes a variable that `apply` uses.
pub(super) fn changes_for_apply(source: &SourceLines<'_>) -> Vec<usize> {
    let tokens = &source.tokens;
    let scopes = Scopes::of(source);
    let uses_by = |roles: &[&str]| {
        // esbuild appends a number to a name that a library has, too.
        let calls = scopes.calls(|at| {
            tokens.is_word(at)
                && roles.contains(&tokens.text(at).trim_end_matches(char::is_numeric))
        });
        scopes.outer_uses(calls.into_iter().flat_map(|at| tokens.items(at + 2)).collect())
    };
    let of_apply = uses_by(&["apply"]);
    let shared = BTreeSet::from_iter(of_apply.iter().map(|it| it.declared_at));
    let mut changes = uses_by(&["feature", "workflow"]);
    changes.retain(|it| shared.contains(&it.declared_at) && is_changed(&scopes, it));
    // `apply` fills such a cache by itself in a replay.
    changes.retain(|it| {
        !(fills_cache(tokens, it.function_start, it.at)
            && of_apply.iter().any(|own| own.at == it.at))
    });
    changes.iter().map(|it| it.at).filter(|at| !source.allows_change(*at)).collect()
}

fn is_among(words: &str, word: &str) -> bool {
    words.split(' ').any(|it| it == word)
}
