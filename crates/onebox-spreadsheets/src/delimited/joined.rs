//! Finds the further headers of joined files, and counts the lines that are no rows.
//!
//! Invariant: only `--headers each` changes the rows, because the marks of imports depend on them.

use std::collections::BTreeSet;

use csv::StringRecord;

use super::header::{Header, TitleLine};
use super::layout::key_of;
use crate::decisions::{Doubt, Findings};
use crate::options::Headers;
use crate::records::Syntax;

const ANSWERS: &str = "each to read rows by the header above them, or one if the line belongs to a \
                       title, a summary or the data";
/// The lines of a summary above a table, as in a bank statement.
const SUMMARY_LINES_MAX: usize = 10;

pub(super) struct HeaderSurvey {
    choice: Option<Headers>,
    /// The keys of the names in the header that fits the fields best.
    names: BTreeSet<String>,
    /// The first line with other columns than that header.
    other_header: Option<u64>,
    /// The first line that has one of the names, and could also be a row or a title.
    possible_header: Option<u64>,
    /// The first line above the header that has several values.
    possible_row: Option<u64>,
    title: SkippedLines,
    later_headers: SkippedLines,
}

#[derive(Default)]
struct SkippedLines {
    first: Option<u64>,
    count: u64,
}

impl HeaderSurvey {
    pub(super) fn new(header: &StringRecord, choice: Option<Headers>) -> HeaderSurvey {
        HeaderSurvey {
            choice,
            names: header.iter().map(key_of).filter(|key| !key.is_empty()).collect(),
            other_header: None,
            possible_header: None,
            possible_row: None,
            title: SkippedLines::default(),
            later_headers: SkippedLines::default(),
        }
    }

    /// Examines the lines above the header. With `--headers each`, returns the first header among
    /// them.
    pub(super) fn add_title(
        &mut self,
        title: &[TitleLine<'_>],
        syntaxes: &[Syntax],
        is_known: &dyn Fn(&str) -> bool,
    ) -> Option<Header> {
        for (position, line) in title.iter().enumerate() {
            let has_rows = position + 1 < title.len();
            let mut records = syntaxes.iter().map(|syntax| line.record(*syntax));
            if has_rows && let Some(header) = records.find(|it| self.may_be_header(&it.cells)) {
                // A title can have a line like `Currency;EUR`.
                let is_clear = header.cells.len() == 1 || self.is_header(&header.cells, is_known);
                if is_clear && self.choice == Some(Headers::Each) {
                    return Some(header);
                }
                let is_name = |cell: &str| is_known(cell) || self.names.contains(&key_of(cell));
                if title.len() > SUMMARY_LINES_MAX || values(&header.cells).all(is_name) {
                    self.add_row(line.number, &header.cells, is_known);
                }
            }
            if line.values > 1 {
                self.possible_row.get_or_insert(line.number);
            }
            self.title.add(line.number);
        }
        None
    }

    pub(super) fn add_row(
        &mut self,
        line: u64,
        cells: &StringRecord,
        is_known: &dyn Fn(&str) -> bool,
    ) {
        if self.choice.is_none() && self.other_header.is_none() && self.may_be_header(cells) {
            self.possible_header.get_or_insert(line);
            self.other_header = self.is_header(cells, is_known).then_some(line);
        }
    }

    pub(super) fn add_skipped_header(&mut self, line: u64) {
        self.later_headers.add(line);
    }

    /// Returns true if the line has no number and no mail address, and shares half of its values
    /// with the header, or half of the header's names.
    pub(super) fn may_be_header(&self, cells: &StringRecord) -> bool {
        let is_data = |cell: &str| is_numeric(cell) || cell.find('@').is_some_and(|at| at > 0);
        if values(cells).any(|cell| is_data(cell) && !self.names.contains(&key_of(cell))) {
            return false;
        }
        let count = values(cells).count();
        let shared = self.shared_names(cells);
        shared > 0 && 2 * shared >= count.min(self.names.len()) && (count > 1 || cells.len() == 1)
    }

    /// Returns true if a possible header has too many names for a row.
    fn is_header(&self, cells: &StringRecord, is_known: &dyn Fn(&str) -> bool) -> bool {
        let has_new_name = values(cells).any(|cell| !self.names.contains(&key_of(cell)));
        self.shared_names(cells) > 1 || (has_new_name && values(cells).all(is_known))
    }

    fn shared_names(&self, cells: &StringRecord) -> usize {
        let keys = values(cells).filter(|cell| !is_numeric(cell)).map(key_of);
        keys.filter(|key| self.names.contains(key)).collect::<BTreeSet<_>>().len()
    }

    /// Returns the number of skipped lines.
    pub(super) fn report(&self, findings: &mut Findings) -> u64 {
        if let Some(line) = self.other_header {
            let text = format!("line {line} is one of several headers that differ");
            findings.doubts.push(Doubt::new(text, "--headers", ANSWERS).required());
        } else if let Some(line) = self.possible_header {
            let text = format!("line {line} is not read as a header, but has the name of a column");
            findings.doubts.push(Doubt::new(text, "--headers", ANSWERS));
        }
        if let Some(line) = self.possible_row {
            let text = format!("line {line} is skipped as a title, but may be a row");
            let answers = "one to skip it, or put the header above it";
            match self.choice {
                None => findings.doubts.push(Doubt::new(text, "--headers", answers)),
                Some(Headers::Each) => findings.warnings.push(text + "; put a header above a row"),
                Some(Headers::One) => {}
            }
        }
        findings.notes.extend(self.title.note("skipped above the header"));
        findings.notes.extend(self.later_headers.note("skipped as a further header"));
        self.title.count + self.later_headers.count
    }
}

impl SkippedLines {
    fn add(&mut self, line: u64) {
        self.first.get_or_insert(line);
        self.count += 1;
    }

    fn note(&self, reason: &str) -> Option<String> {
        let first = self.first?;
        Some(match self.count - 1 {
            0 => format!("line {first}: {reason}"),
            rest => format!("line {first} and {rest} more: {reason}"),
        })
    }
}

fn values(cells: &StringRecord) -> impl Iterator<Item = &str> {
    cells.iter().map(str::trim).filter(|cell| !cell.is_empty())
}

fn is_numeric(cell: &str) -> bool {
    cell.trim_start_matches('-').starts_with(|it: char| it.is_ascii_digit())
}
