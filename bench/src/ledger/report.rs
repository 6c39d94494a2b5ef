//! Prints the results of a section, and writes them to RESULTS.md. Other sections stay as they are.

use std::path::Path;
use std::{fs, io};

use super::Result;
use super::chart::{self, Panel};
use super::figures::{COLUMNS, Figures};

const INTRODUCTION: &str = "# Benchmark results

`cargo xtask bench` writes this page. [README.md](README.md) describes the method, the columns and
the limits of the comparison. Compare figures only within one section.
";

#[derive(Clone, Copy)]
pub(super) enum Goal {
    AtLeast(f64),
    AtMost(f64),
}

#[derive(Default)]
pub(super) struct Report {
    notes: String,
    rows: String,
    goals: String,
    panels: Vec<Panel>,
    has_failed: bool,
}

impl Report {
    pub(super) fn note(&mut self, text: String) {
        append(&mut self.notes, &format!("- {}", text.replace('\n', " ")));
    }

    pub(super) fn fail(&mut self, label: &str, error: &dyn std::fmt::Display) {
        self.has_failed = true;
        self.note(format!("**Failed**: {label}: {error}"));
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Adds a measurement, and returns its figures. A failed measurement has no figures.
    pub(super) fn row(&mut self, label: &str, result: Result<Figures>) -> Figures {
        let figures = result.inspect_err(|error| self.fail(label, error));
        let figures = figures.unwrap_or(Figures::UNKNOWN);
        if self.rows.is_empty() {
            let alignment = "--:|".repeat(COLUMNS.split('|').count());
            append(&mut self.rows, &format!("\n| load | {COLUMNS} |\n|---|{alignment}"));
        }
        append(&mut self.rows, &format!("| {label} | {} |", figures.row()));
        figures
    }

    pub(super) fn goal(&mut self, label: &str, ratio: f64, goal: Goal) {
        let (goal, is_met) = match goal {
            Goal::AtLeast(bound) => (format!("≥ {bound}"), ratio >= bound),
            Goal::AtMost(bound) => (format!("≤ {bound}"), ratio <= bound),
        };
        let verdict = match is_met {
            _ if ratio.is_nan() => "not measured",
            true => "met",
            false => "**missed**",
        };
        if self.goals.is_empty() {
            self.goals += "\n| ratio | measured | goal | result |\n|---|--:|--:|---|\n";
        }
        append(&mut self.goals, &format!("| {label} | {} | {goal} | {verdict} |", number(ratio)));
    }

    pub(super) fn panel(&mut self, panel: Panel) {
        self.panels.push(panel);
    }

    /// Writes the section `title` and its chart `name.svg`.
    pub(super) fn write(&self, folder: &Path, name: &str, title: &str) -> io::Result<()> {
        fs::create_dir_all(folder)?;
        let mut body = String::new();
        if !self.panels.is_empty() {
            fs::write(folder.join(format!("{name}.svg")), chart::draw(title, &self.panels))?;
            body = format!("\n![{title}]({name}.svg)\n");
        }
        body += &format!("{}\n{}{}", self.goals, self.notes, self.rows);
        let path = folder.join("RESULTS.md");
        let page = if path.exists() { fs::read_to_string(&path)? } else { INTRODUCTION.to_owned() };
        fs::write(path, replace_section(&page, title, &body))
    }
}

fn append(text: &mut String, line: &str) {
    println!("{line}");
    text.extend([line, "\n"]);
}

fn replace_section(page: &str, title: &str, body: &str) -> String {
    let new = format!("{title}\n{body}");
    let mut sections: Vec<&str> = page.split("\n## ").collect();
    match sections.iter_mut().find(|section| section.lines().next() == Some(title)) {
        Some(section) => *section = &new,
        None => sections.push(&new),
    }
    sections.join("\n## ")
}

/// Formats a figure with fewer decimals the larger it is.
pub(super) fn number(value: f64) -> String {
    match value {
        _ if !value.is_finite() => "–".to_owned(),
        ..1.0 => format!("{value:.3}"),
        ..10.0 => format!("{value:.2}"),
        ..100.0 => format!("{value:.1}"),
        _ => {
            let mut digits = format!("{value:.0}");
            for at in (1..digits.len() - 2).rev().step_by(3) {
                digits.insert(at, ',');
            }
            digits
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_replaces_only_itself() {
        let page = replace_section("# R\n\n## A\na\n", "B", "b\n");
        assert_eq!(replace_section(&page, "A", "c\n"), "# R\n\n## A\nc\n\n## B\nb\n");
    }

    #[test]
    fn numbers_are_rounded_and_grouped() {
        let numbers = [0.0512, 12.34, 100.0, 999.9, 1_234_567.0, f64::NAN].map(number);
        assert_eq!(numbers, ["0.051", "12.3", "100", "1,000", "1,234,567", "–"]);
    }
}
