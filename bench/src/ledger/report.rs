//! Prints the results of a section, and writes them to RESULTS.md. The page keeps its other sections
//! only if they have the same day, commit and machine.

use std::path::Path;
use std::{fs, io};

use super::Result;
use super::chart::{self, Panel};
use super::figures::{COLUMNS, Figures};

const INTRODUCTION: &str = "# Benchmark results

`cargo xtask bench` writes this page, up to the section on order entry.
[README.md](README.md) describes the method, the columns and the limits of the comparison.
Compare figures only within one section.
";

#[derive(Default)]
pub(super) struct Report {
    notes: String,
    rows: String,
    ratios: String,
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

    pub(super) fn rows(
        &mut self,
        labels: impl IntoIterator<Item: AsRef<str>>,
        results: Vec<Result<Figures>>,
    ) -> Vec<Figures> {
        labels
            .into_iter()
            .zip(results)
            .map(|(label, result)| self.row(label.as_ref(), result))
            .collect()
    }

    pub(super) fn ratio(&mut self, label: &str, ratio: f64) {
        if self.ratios.is_empty() {
            self.ratios += "\n| ratio | measured |\n|---|--:|\n";
        }
        append(&mut self.ratios, &format!("| {label} | {} |", number(ratio)));
    }

    pub(super) fn panel(&mut self, panel: Panel) {
        self.panels.push(panel);
    }

    /// Writes the section `title` and its chart `name.svg`. `run` describes the commit and the machine.
    pub(super) fn write(
        &self,
        folder: &Path,
        run: &str,
        name: &str,
        title: &str,
    ) -> io::Result<()> {
        fs::create_dir_all(folder)?;
        let mut body = String::new();
        if !self.panels.is_empty() {
            fs::write(folder.join(format!("{name}.svg")), chart::draw(title, &self.panels))?;
            body = format!("\n![{title}]({name}.svg)\n");
        }
        body += &format!("{}\n{}{}", self.ratios, self.notes, self.rows);
        let path = folder.join("RESULTS.md");
        let start = format!("{INTRODUCTION}\n{run}\n");
        let page =
            fs::read_to_string(&path).ok().filter(|page| page.starts_with(&start)).unwrap_or(start);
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
