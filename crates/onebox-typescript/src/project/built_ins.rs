//! Warns of the built-ins that do not behave as in Node.
//!
//! Invariant: no finding fails the check, because released projects have passed it with such code.

use std::collections::BTreeSet;

use super::missing_globals::{Position, locator};
use super::outline::Outline;
use crate::engine::program::Program;
use crate::runtimes::FIRST_RUNTIME;

const LAST_MATCH: &[&str] = &[
    "RegExp.$",
    "RegExp[\"$",
    "RegExp.input",
    "RegExp.lastMatch",
    "RegExp.lastParen",
    "RegExp.leftContext",
    "RegExp.rightContext",
];
const SHORT_YEARS: &[&str] = &[".getYear()", ".setYear("];
const DATE_TEXTS: &[&str] = &[".toDateString()", ".toTimeString()"];
const DRAWS: &[&str] = &[".getRandomValues", ".randomUUID"];
const REPLAYED_ROLES: &[&str] = &["apply", "compact", "convert", "workflow"];

pub(crate) fn warn_of_built_ins(program: &Program) {
    // A bundle from another tool can lack its source map.
    let Ok(to_source) = locator(&program.source_map) else { return };
    let warn = |uses: Vec<Position>, problem: &str| {
        let places = uses.into_iter().filter_map(&to_source);
        let places = BTreeSet::from_iter(places.map(|(file, (line, _))| (file, line + 1)));
        if !places.is_empty() {
            let lines = places.iter().map(|(file, line)| format!("\n  {file}:{line}"));
            eprintln!("warning: {problem}:{}", String::from_iter(lines));
        }
    };
    let outline = Outline::of(&program.script);
    warn(
        outline.uses(LAST_MATCH),
        "RegExp.$1 and the like are undefined; use the result of exec()",
    );
    warn(outline.uses(SHORT_YEARS), "a Date lacks getYear() and setYear(); use the full year");
    warn(outline.uses(&["Atomics.waitAsync("]), "Atomics.waitAsync() is missing; use flow.sleep()");
    if program.runtime() == FIRST_RUNTIME {
        warn(
            outline.uses(DATE_TEXTS),
            "in runtime 1, toDateString() and toTimeString() throw; \
             run `onebox build --upgrade-runtime`",
        );
        return;
    }
    warn(
        outline.uses_by(REPLAYED_ROLES, DATE_TEXTS),
        "in replayed code such as apply, toDateString() and toTimeString() throw; \
         compute the value in a feature, and record it",
    );
    warn(
        outline.uses_by(&["feature", "workflow"], DRAWS),
        "the log can reproduce the values of crypto in a feature or a workflow; they are safe as \
         ids, but draw tokens and keys in the step prepare (see docs/build/logins.md)",
    );
}
