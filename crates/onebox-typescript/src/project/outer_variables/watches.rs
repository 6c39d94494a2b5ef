//! Gives `runtime/outer_variables.js` access to the outer variables of each transaction.
//!
//! `(tx) => save(tx, lines)` becomes
//! `globalThis.onebox.watch((tx) => save(tx, lines), "src/order.ts:7", { lines: () => lines })`.
//! The variables of modules stay unwatched, because they hold caches and large constants.
//!
//! Invariant: all code keeps its line, so the source map stays valid.

use std::collections::BTreeSet;
use std::ops::Range;

use super::is_among;
use super::scopes::{Scopes, begins_function};
use crate::project::source_lines::SourceLines;
use crate::project::tokens::Tokens;

const WATCH: [&str; 6] = ["globalThis", ".", "onebox", ".", "watch", "("];
const WATCH_CLASS: &str = " static { globalThis.onebox.watchClass(this); }";
/// These run their callbacks themselves.
const PLAIN_CALLS: &str = "Promise catch compensate every filter finally find findIndex findLast \
    flatMap forEach from map reduce replace replaceAll some sort then toSorted undoWith workflow";

pub(in crate::project) fn watch_transactions(script: &str, source_map: &str) -> String {
    let Some(source) = SourceLines::of(script, source_map) else { return script.to_owned() };
    let tokens = &source.tokens;
    let scopes = Scopes::of(&source);
    let bodies = scopes.classes.iter().map(|at| (tokens.bytes(*at).end, WATCH_CLASS.to_owned()));
    let mut insertions = Vec::from_iter(bodies);
    let has_transactions = !scopes.calls(|at| tokens.text(at) == "transact").is_empty();
    let mut candidates = Vec::new();
    for call in scopes.calls(|_| has_transactions) {
        candidates.extend(passed_work(&scopes, call).into_iter().map(|work| (call, work)));
    }
    let members = tokens.all().filter(|at| has_transactions && is_member_work(tokens, *at));
    candidates.extend(members.map(|at| (at, tokens.expression(at))));
    for (at, work) in candidates.into_iter().filter(|(at, _)| !source.allows_change(*at)) {
        let Some((file, line)) = source.place(at) else { continue };
        let place = serde_json::json!(format!("{file}:{line}"));
        let variables = getters(&source, &scopes, work.clone());
        if variables.is_empty() && tokens.text(at) != "transact" {
            continue;
        }
        let rest = format!(", {place}, {{ {variables}}})");
        insertions.push((tokens.bytes(work.start).start, WATCH.concat()));
        insertions.push((tokens.bytes(work.end - 1).end, rest));
    }
    tokens.script_with(insertions)
}

/// Returns an argument without the code that the build has added.
pub(super) fn original(tokens: &Tokens<'_>, argument: Range<usize>) -> Range<usize> {
    if tokens.has(argument.start, &WATCH) {
        tokens.expression(argument.start + WATCH.len())
    } else {
        argument
    }
}

/// Returns the arguments of a call that may run in a transaction. Any helper or method could pass
/// a function on to `flow.transact`.
fn passed_work(scopes: &Scopes<'_>, call: usize) -> Vec<Range<usize>> {
    let tokens = scopes.tokens;
    let mut arguments = tokens.items(call + 2);
    arguments.retain(|it| !it.is_empty() && tokens.text(it.start) != "...");
    if tokens.text(call) == "transact" {
        return Vec::from_iter(arguments.pop());
    }
    arguments.retain(|it| {
        let start = if it.len() == 1 { scopes.value(it.start).next() } else { Some(it.start) };
        start.is_some_and(|at| begins_function(tokens, at)) && may_transact(tokens, call)
    });
    arguments
}

fn may_transact(tokens: &Tokens<'_>, call: usize) -> bool {
    let name = tokens.text(call);
    name.ends_with(|it: char| it.is_alphanumeric() || "_$)].".contains(it))
        && !name.starts_with("__")
        && !is_among(PLAIN_CALLS, name)
        && may_have_flow(tokens, call + 2)
}

/// Returns true at an arrow function in an object or an array, as in a list of steps.
fn is_member_work(tokens: &Tokens<'_>, at: usize) -> bool {
    let is_member = || match tokens.before(at) {
        ":" => is_among("{ ,", tokens.before(at - 2)),
        "[" | "," => tokens.parents(at).next().is_some_and(|it| tokens.text(it) == "["),
        _ => false,
    };
    let is_arrow = tokens.text(at) == "(" && tokens.text(tokens.after(at)) == "=>";
    is_arrow && is_member() && may_have_flow(tokens, at)
}

fn may_have_flow(tokens: &Tokens<'_>, at: usize) -> bool {
    !tokens.parents(at).any(|it| is_among("apply feature query transact", tokens.before(it)))
}

fn getters(source: &SourceLines<'_>, scopes: &Scopes<'_>, mut work: Range<usize>) -> String {
    let tokens = scopes.tokens;
    let uses = scopes.outer_uses(vec![work.clone()]);
    let locals = uses.iter().filter(|it| !it.is_of_module);
    let mut names = BTreeSet::from_iter(locals.map(|it| tokens.text(it.at)));
    for it in uses.iter().filter(|it| source.allows_change(it.at)) {
        names.remove(tokens.text(it.at));
    }
    names.extend(work.any(|at| tokens.text(at) == "this").then_some("this"));
    String::from_iter(names.iter().map(|name| format!("{name}: () => {name}, ")))
}
