//! Collects the lines that a script logs during a spec.

#![allow(missing_docs, reason = "some items are public only for onebox-verbs")]

use std::cell::RefCell;

use onebox_service::Spec;
use onebox_spec::{Modes, Runner, SpecResult};

/// The printed lines of one spec.
const LINES_MAX: usize = 1_000;

thread_local! {
    static LINES: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

/// The specs whose lines are printed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Shown {
    All,
    Failed,
}

/// Keeps a line if this thread runs a spec.
pub fn note_spec_output(line: &str) {
    LINES.with_borrow_mut(|lines| match lines {
        Some(lines) if lines.len() < LINES_MAX => lines.push(line.to_owned()),
        Some(lines) => lines[LINES_MAX - 1] = "(further lines are omitted)".to_owned(),
        None => {}
    });
}

/// Runs a spec, and prints its lines to standard error.
pub(crate) fn run(runner: &mut Runner, spec: &Spec, modes: Modes, shown: Shown) -> SpecResult {
    let mut collect = |modes| {
        LINES.set(Some(Vec::new()));
        (runner.run(spec, modes), LINES.take().unwrap_or_default())
    };
    let (verdict, lines) = collect(modes);
    if !lines.is_empty() && (shown == Shown::All || verdict.is_err()) {
        // Each further mode repeats the lines.
        let (_, lines) = collect(Modes::PlainOnly);
        let text = String::from_iter(lines.iter().map(|line| format!("{}: {line}\n", spec.name)));
        eprint!("{text}");
    }
    verdict
}
