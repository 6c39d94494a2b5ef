//! Names the lines that do not behave as in Node, or that differ between the editions.

use std::collections::BTreeSet;
use std::sync::Arc;

use onebox_schema::model::Edition;

use super::missing_globals::{Position, locator};
use super::outer_variables::changes_for_apply;
use super::outline::Outline;
use super::source_lines::{ALLOW_ADVICE, SourceLines, is_library};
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
const FAILING_DATES: &[&str] = &[".getYear()", ".setYear(", ".toDateString()", ".toTimeString()"];
const SHORT_YEARS: &[&str] = &[".getYear()", ".setYear("];
const DRAWS: &[&str] = &[".getRandomValues", ".randomUUID"];
const REPLAYED_ROLES: &[&str] = &["apply", "compact", "convert", "workflow"];
const SEE_EDITIONS: &str = "see docs/reference/editions.md";

/// Files, and lines from 1.
type Places = BTreeSet<(String, u32)>;

/// Prints the warnings, and returns the findings that fail the check.
pub(crate) fn check_built_ins(program: &Arc<Program>) -> Vec<String> {
    // A bundle from another tool can lack its source map.
    let Ok(to_source) = locator(&program.source_map) else { return Vec::new() };
    let places = |uses: Vec<Position>| {
        let found = uses.into_iter().filter_map(&to_source);
        Places::from_iter(found.map(|(file, (line, _))| (file, line + 1)))
    };
    let is_own = |at: Position| to_source(at).is_some_and(|(file, _)| !is_library(&file));
    let outline = Outline::of(&program.script);
    let has_globals = program.runtime() != FIRST_RUNTIME;

    let last_match = "RegExp.$1 and the like are undefined; use the result of exec()";
    let (rejected, tolerated): (Vec<_>, Vec<_>) =
        outline.uses(LAST_MATCH).into_iter().partition(|at| has_globals && is_own(*at));
    let mut errors = Vec::from_iter(describe(&places(rejected), last_match));
    warn(&places(tolerated), last_match);
    warn(
        &places(outline.uses(&["Atomics.waitAsync("])),
        "Atomics.waitAsync() is missing; use flow.sleep()",
    );
    warn_of_dates(program, &outline, &places);
    if has_globals {
        warn(
            &places(outline.uses_by(&["feature", "workflow"], DRAWS)),
            "the log can reproduce the values of crypto in a feature or a workflow; they are safe \
             as ids, but draw tokens and keys in the step prepare (see docs/build/logins.md)",
        );
    }

    let Some(source) = SourceLines::of(&program.script, &program.source_map) else { return errors };
    let changes =
        Places::from_iter(changes_for_apply(&source).into_iter().filter_map(|at| source.place(at)));
    let shared = "a feature changes a variable that apply uses, so a replay would write other \
                  rows; put the value into the event";
    if program.schema.edition == Edition::E2026 {
        warn(&changes, &format!("{shared}; {SEE_EDITIONS}"));
        let caught = "if this catch receives a refusal, the events of its try block stay, and \
                      edition 2027 refuses the request; use tx.runOrUndo";
        warn(&places(outline.catches_after_events()), &format!("{caught}; {SEE_EDITIONS}"));
    } else {
        errors.extend(describe(&changes, shared).map(|it| format!("{it}\n{ALLOW_ADVICE}")));
    }
    errors
}

fn warn_of_dates(
    program: &Arc<Program>,
    outline: &Outline<'_>,
    places: &dyn Fn(Vec<Position>) -> Places,
) {
    let failure = "toDateString(), toTimeString(), getYear() and setYear() throw";
    if program.runtime() == FIRST_RUNTIME {
        let problem = format!("in runtime 1, {failure}; run `onebox build --upgrade-runtime`");
        warn(&places(outline.uses(FAILING_DATES)), &problem);
    } else if program.schema.edition_since_version > 1 {
        let (roles, code) = match program.schema.edition {
            Edition::E2026 => (REPLAYED_ROLES, "replayed code such as apply"),
            Edition::E2027 => (&["convert"][..], "a conversion of an upgraded project"),
        };
        let problem = format!("in {code}, {failure}; {SEE_EDITIONS}");
        warn(&places(outline.uses_by(roles, FAILING_DATES)), &problem);
        if program.schema.edition == Edition::E2026 {
            let uses = outline.uses_by(&["feature", "query", "prepare"], SHORT_YEARS);
            warn(&places(uses), &format!("a Date lacks getYear() and setYear(); {SEE_EDITIONS}"));
        }
        let problem =
            "at the top level, this use of Date differs from Node; move it into a function";
        warn(
            &program.date_differences().unwrap_or_default(),
            &format!("{problem}; {SEE_EDITIONS}"),
        );
    }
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
