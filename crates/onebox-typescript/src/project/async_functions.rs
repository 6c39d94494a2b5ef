//! Passes the async functions of a script to `runtime/flow_finally.js`, which can stop them.
//!
//! esbuild writes each async function as a generator inside a call of its helper `__async`. This
//! module redirects the helper, and `cleanup_blocks` marks the code that a stop must not cut.
//!
//! Invariant: all code keeps its line, so the source map stays valid.

mod cleanup_blocks;

use super::pure_callbacks;
use super::tokens::Tokens;

pub(super) const ESBUILD_FLAG: &str = "--supported:async-await=false";
pub(super) const UNKNOWN_HELPER: &str = "this version of esbuild writes async functions in a form \
    that onebox cannot cancel; run `npm install --save-dev esbuild@0.28` in the project";

/// Returns `None` if the helper has an unknown form.
pub(super) fn connect(script: &str) -> Option<String> {
    let tokens = Tokens::of(script);
    let mut insertions = Vec::from_iter(tokens.all().filter_map(|at| redirection(&tokens, at)));
    if insertions.is_empty() && tokens.all().any(|at| tokens.has(at, &["var", "__async"])) {
        return None;
    }
    insertions.extend(cleanup_blocks::marks(&tokens));
    insertions.extend(pure_callbacks::marks(&tokens));
    Some(tokens.script_with(insertions))
}

/// Returns the offset and the code of a first statement for `__async = (a, b, c) => {`.
fn redirection(tokens: &Tokens<'_>, at: usize) -> Option<(usize, String)> {
    let is_helper = tokens.text(at).trim_end_matches(char::is_numeric) == "__async"
        && tokens.has(at + 1, &["=", "("])
        && tokens.has(at + 8, &[")", "=>", "{"]);
    is_helper.then(|| {
        let [this, arguments, generator] = [3, 5, 7].map(|it| tokens.text(at + it));
        let begin = format!("() => {generator}.apply({this}, {arguments})");
        (tokens.bytes(at + 10).end, format!(" return globalThis.onebox.runAsync({begin});"))
    })
}
