//! Names the lines of workflows that would not behave as in Node.

use std::collections::BTreeSet;

use super::outer_variables::lost_changes;
use super::source_lines::{ALLOW_ADVICE, SourceLines};
use super::tokens::Tokens;
use crate::engine::program::Program;

const LOST_CHANGE: &str = "a function of flow.transact changes an outer variable, and a \
    replay of the run loses the change";
const RETURN_THE_VALUE: &str = "Return the value in a message of the schema, and assign it \
    outside:\n  \
    total = flow.transact(\"read\", Total, (tx) => ({ value: … })).value;";

/// Prints the warnings, and returns the error with which the check fails, if any.
pub(crate) fn error_of_workflows(program: &Program) -> Option<String> {
    if !program.has_workflows() {
        return None;
    }
    let source = SourceLines::of(&program.script, &program.source_map)?;
    if let Some(lines) = own_lines(&source, catches_with_calls(&source.tokens)) {
        eprintln!(
            "warning: a cancellation skips the calls of a `catch`; if they undo earlier work, use \
             flow.compensate:{lines}"
        );
    }
    if let Some(lines) = own_lines(&source, lost_changes(&source)) {
        return Some(format!("{LOST_CHANGE}:{lines}\n{RETURN_THE_VALUE}\n{ALLOW_ADVICE}"));
    }
    let lines = own_lines(&source, finally_blocks_of_generators(&source.tokens))?;
    Some(format!(
        "a cancelled run would skip the `finally` block of an async generator:{lines}\n\
         Move `try` and `finally` around the loop that reads the generator."
    ))
}

/// Lists the lines of the tokens that are in the project's own files.
fn own_lines(source: &SourceLines<'_>, found: Vec<usize>) -> Option<String> {
    let places = BTreeSet::from_iter(found.into_iter().filter_map(|at| source.place(at)));
    let lines = String::from_iter(places.iter().map(|(file, line)| format!("\n  {file}:{line}")));
    (!lines.is_empty()).then_some(lines)
}

/// Returns each `catch` that may make a call, in a function that registers no compensation. Only the
/// author can tell a refund, which must follow a cancellation, from a retry, which must not.
fn catches_with_calls(tokens: &Tokens<'_>) -> Vec<usize> {
    let may_call = |at: usize| match tokens.text(at) {
        "yield" => !matches!(tokens.text(at + 3), "sleep" | "sleepUntil" | "signal"),
        _ => tokens.has(at, &["flow", ".", "call"]),
    };
    let compensates = |call: usize| {
        (call..tokens.after(call)).any(|at| matches!(tokens.text(at), "compensate" | "undoWith"))
    };
    let is_found = |&at: &usize| {
        let has_binding = tokens.before(at) != "." && tokens.text(at + 1) == "(";
        let handler = if has_binding { tokens.after(at + 1) } else { at + 1 };
        let mut functions =
            tokens.parents(at).filter(|it| tokens.before(*it).starts_with("__async"));
        (handler..tokens.after(handler)).any(may_call) && !functions.any(compensates)
    };
    tokens.all().filter(|at| tokens.text(*at) == "catch").filter(is_found).collect()
}

fn finally_blocks_of_generators(tokens: &Tokens<'_>) -> Vec<usize> {
    let is_in_generator = |at: usize| {
        let mut calls = tokens.parents(at).map(|it| tokens.before(it));
        calls.find(|it| it.starts_with("__async")).is_some_and(|it| it.contains("Generator"))
    };
    // esbuild writes `for await` as `try { for (var iter = __forAwait(…`, whose `finally` block
    // begins with `try { more && (temp = iter.return)`.
    let is_of_loop =
        |at: usize| tokens.text(at + 7) == "__forAwait" || tokens.has(at + 8, &[".", "return"]);
    let statements = tokens.all().filter(|at| tokens.text(*at) == "try");
    let written = statements.filter(|at| is_in_generator(*at) && !is_of_loop(*at));
    written.filter_map(|at| finally_after_wait(tokens, at)).collect()
}

/// Returns the `finally` of the statement at a token, if the code before it waits.
fn finally_after_wait(tokens: &Tokens<'_>, at: usize) -> Option<usize> {
    if !tokens.has(at, &["try", "{"]) {
        return None;
    }
    let mut end = at + 1;
    while matches!(tokens.text(end), "{" | "catch" | "(") {
        end = tokens.after(end);
    }
    (tokens.text(end) == "finally" && (at..end).any(|it| tokens.text(it) == "__await"))
        .then_some(end)
}
