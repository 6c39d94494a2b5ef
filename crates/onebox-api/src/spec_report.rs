//! Formats the results of specs as text or JSON.

#![allow(missing_docs, reason = "some items are public only for onebox-verbs")]

use std::fmt::Write;
use std::io::IsTerminal;

use onebox_service::Spec;
use onebox_service::spec::Then;
use onebox_spec::{Catalogue, Difference, Mode, SpecFailure, SpecResult, text};
use serde_json::{Value, json};

/// Returns all failures as text. The last line is a summary.
pub fn to_text(
    catalogue: &Catalogue,
    specs: &[Spec],
    verdicts: &[SpecResult],
    colours: Colours,
) -> String {
    let mut out = String::new();
    let mut failed = 0;
    for (spec, verdict) in specs.iter().zip(verdicts) {
        if let Err(problem) = verdict {
            failed += 1;
            failure(&mut out, catalogue, spec, problem, colours);
        }
    }
    let summary = format!("{} passed, {failed} failed", specs.len() - failed);
    let summary = if failed == 0 { colours.green(&summary) } else { colours.red(&summary) };
    let _ = writeln!(out, "{summary}");
    out
}

fn failure(
    out: &mut String,
    catalogue: &Catalogue,
    spec: &Spec,
    problem: &SpecFailure,
    colours: Colours,
) {
    let _ = writeln!(out, "{} {}", colours.red("FAILED"), spec.name);
    let (file, line) = spec.defined_at;
    let place = if file.is_empty() { String::new() } else { format!("{file}:{line}, ") };
    let _ = writeln!(out, "{}\n", colours.dim(&format!("{place}{}", problem.mode.description())));
    for line in
        text::print(catalogue, &Spec { about: String::new(), ..spec.clone() }).lines().skip(1)
    {
        let _ = writeln!(out, "    {line}");
    }
    out.push('\n');
    for line in problem.to_string().lines() {
        let _ = writeln!(out, "  {}", colours.red(line));
    }
    if let Some(Then::Refused(refusal)) = &problem.got {
        let _ = writeln!(
            out,
            "  {}",
            colours.dim(&format!("message of the refusal: {}", refusal.message))
        );
    }
    out.push('\n');
}

/// Returns one JSON object: every spec with its verdict, and the counts.
pub fn to_json(catalogue: &Catalogue, specs: &[Spec], verdicts: &[SpecResult]) -> String {
    let failed = verdicts.iter().filter(|verdict| verdict.is_err()).count();
    let specs: Vec<Value> = specs
        .iter()
        .zip(verdicts)
        .map(|(spec, verdict)| spec_json(catalogue, spec, verdict))
        .collect();
    let report = json!({ "specs": specs, "passed": specs.len() - failed, "failed": failed });
    format!("{report:#}\n")
}

fn spec_json(catalogue: &Catalogue, spec: &Spec, verdict: &SpecResult) -> Value {
    let (file, line) = spec.defined_at;
    let mut value = json!({
        "name": spec.name,
        "method": catalogue.schema.info(spec.method).name,
        "file": file,
        "line": line,
        "passed": verdict.is_ok(),
    });
    if let Err(problem) = verdict {
        value["mode"] = Mode::name(problem.mode).into();
        value["problem"] = problem.message.clone().into();
        let difference = |difference: &Difference| {
            let Difference { path, expected, got } = difference;
            json!({ "path": path, "expected": expected, "got": got })
        };
        value["differences"] = problem.differences.iter().map(difference).collect();
    }
    value
}

/// Colours text, or leaves it plain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Colours(bool);

impl Colours {
    /// Enables colours if standard output is a terminal and `NO_COLOR` is not set.
    pub fn of_stdout() -> Colours {
        Colours(
            std::io::stdout().is_terminal()
                && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty()),
        )
    }

    /// No colours.
    pub fn none() -> Colours {
        Colours(false)
    }

    pub fn red(self, text: &str) -> String {
        self.paint("31;1", text)
    }

    pub fn green(self, text: &str) -> String {
        self.paint("32", text)
    }

    pub fn dim(self, text: &str) -> String {
        self.paint("2", text)
    }

    fn paint(self, code: &str, text: &str) -> String {
        if self.0 { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_owned() }
    }
}
