//! Collects the notes, rows and ratios of a section, and prints them as Markdown.

use super::Result;
use super::figures::{COLUMNS, Figures};

#[derive(Default)]
pub(super) struct Report {
    notes: String,
    rows: String,
    ratios: String,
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

    pub(super) fn print(&self) {
        print!("{}\n{}{}", self.ratios, self.notes, self.rows);
    }
}

/// Also shows the line as progress.
fn append(text: &mut String, line: &str) {
    eprintln!("{line}");
    text.extend([line, "\n"]);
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
    fn numbers_are_rounded_and_grouped() {
        let numbers = [0.0512, 12.34, 100.0, 999.9, 1_234_567.0, f64::NAN].map(number);
        assert_eq!(numbers, ["0.051", "12.3", "100", "1,000", "1,234,567", "–"]);
    }
}
