//! Names the lines that do not behave as in Node.

use std::collections::BTreeSet;

use super::missing_globals::{Position, locator};
use super::outer_variables::changes_for_apply;
use super::outline::Outline;
use super::source_lines::{ALLOW_ADVICE, SourceLines, is_library};
use crate::engine::program::Program;

const LAST_MATCH: &[&str] = &[
    "RegExp.$",
    "RegExp[\"$",
    "RegExp.input",
    "RegExp.lastMatch",
    "RegExp.lastParen",
    "RegExp.leftContext",
    "RegExp.rightContext",
];
const DRAWS: &[&str] = &[".getRandomValues", ".randomUUID"];

/// Files, and lines from 1.
type Places = BTreeSet<(String, u32)>;

/// Prints the warnings, and returns the findings that fail the check.
pub(crate) fn check_built_ins(program: &Program) -> Vec<String> {
    // A bundle from another tool can lack its source map.
    let Ok(to_source) = locator(&program.source_map) else { return Vec::new() };
    let places = |uses: Vec<Position>| {
        let found = uses.into_iter().filter_map(&to_source);
        Places::from_iter(found.map(|(file, (line, _))| (file, line + 1)))
    };
    let is_own = |at: Position| to_source(at).is_some_and(|(file, _)| !is_library(&file));
    let outline = Outline::of(&program.script);

    let last_match = "RegExp.$1 and the like are undefined; use the result of exec()";
    let (rejected, tolerated): (Vec<_>, Vec<_>) =
        outline.uses(LAST_MATCH).into_iter().partition(|at| is_own(*at));
    let mut errors = Vec::from_iter(describe(&places(rejected), last_match));
    warn(&places(tolerated), last_match);
    warn(
        &places(outline.uses(&["Atomics.waitAsync("])),
        "Atomics.waitAsync() is missing; use flow.sleep()",
    );
    warn(
        &places(outline.uses_by(&["feature", "workflow"], DRAWS)),
        "the log can reproduce the values of crypto in a feature or a workflow; they are safe \
         as ids, but draw tokens and keys in the step prepare (see docs/build/logins.md)",
    );

    let Some(source) = SourceLines::of(&program.script, &program.source_map) else { return errors };
    let changes =
        Places::from_iter(changes_for_apply(&source).into_iter().filter_map(|at| source.place(at)));
    let shared = "a feature changes a variable that apply uses, so a replay would write other \
                  rows; put the value into the event";
    errors.extend(describe(&changes, shared).map(|it| format!("{it}\n{ALLOW_ADVICE}")));
    errors
}

fn warn(places: &Places, problem: &str) {
    if let Some(text) = describe(places, problem) {
        eprintln!("warning: {text}");
    }
}

fn describe(places: &Places, problem: &str) -> Option<String> {
    let lines = places.iter().map(|(file, line)| format!("\n  {file}:{line}"));
    (!places.is_empty()).then(|| format!("{problem}:{}", String::from_iter(lines)))
}
