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
    /// The number of those names that do not begin with a digit, unlike `2025`.
    word_count: usize,
    /// The first line in which a header follows a row without a line break.
    appended_header: Option<u64>,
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
        let names = BTreeSet::from_iter(header.iter().map(key_of).filter(|key| !key.is_empty()));
        HeaderSurvey {
            choice,
            word_count: names.iter().filter(|name| !is_numeric(name)).count(),
            names,
            appended_header: None,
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

    /// Examines a row with more than `width` cells. If a file lacks its last line break, its last
    /// value and the first name of the next file share a cell, as in `1,anncount,name`.
    pub(super) fn add_long_row(&mut self, line: u64, cells: &StringRecord, width: usize) {
        if self.choice == Some(Headers::One) || self.appended_header.is_some() || width == 0 {
            return;
        }
        let row = StringRecord::from_iter(cells.iter().take(width));
        let surplus = StringRecord::from_iter(cells.iter().skip(width));
        let last = key_of(&cells[width - 1]);
        let ends_with_name = self.names.iter().any(|name| last.ends_with(name.as_str()));
        let has_names = self.shared_names(&surplus) + usize::from(ends_with_name) > 1;
        let begins_as_row =
            !self.may_be_header(cells) || (ends_with_name && self.shared_names(&row) == 0);
        self.appended_header = (has_names && begins_as_row).then_some(line);
    }

    pub(super) fn add_skipped_header(&mut self, line: u64) {
        self.later_headers.add(line);
    }

    /// Returns true if the line has no mail address, and shares half of its values with the header,
    /// or half of the header's names.
    pub(super) fn may_be_header(&self, cells: &StringRecord) -> bool {
        let is_address = |cell: &str| cell.find('@').is_some_and(|at| at > 0);
        if values(cells).any(|cell| is_address(cell) && !self.names.contains(&key_of(cell))) {
            return false;
        }
        if values(cells).any(is_numeric) {
            return self.may_be_header_with_numbers(cells);
        }
        let count = values(cells).count();
        let shared = self.shared_names(cells);
        shared > 0 && 2 * shared >= count.min(self.names.len()) && (count > 1 || cells.len() == 1)
    }

    /// Names like `2025` differ between exports, so only the words count. Unless the header has
    /// such a name, a number suggests a row, and all words must be names.
    fn may_be_header_with_numbers(&self, cells: &StringRecord) -> bool {
        let mut words = values(cells).filter(|cell| !is_numeric(cell));
        if !self.has_numeric_name() {
            return words.all(|word| self.names.contains(&key_of(word)))
                && self.shared_names(cells) > 1;
        }
        let shared = self.shared_names(cells);
        // The label of `Total,5,7` can also be the name of a column.
        let is_label = shared == 1 && self.word_count > 1 && self.has_new_number(cells);
        shared > 0 && !is_label && 2 * shared >= words.count().min(self.word_count)
    }

    fn has_numeric_name(&self) -> bool {
        self.word_count < self.names.len()
    }

    fn has_new_number(&self, cells: &StringRecord) -> bool {
        values(cells).any(|cell| is_numeric(cell) && !self.names.contains(&key_of(cell)))
    }

    /// Returns true if a possible header has too many names for a row.
    fn is_header(&self, cells: &StringRecord, is_known: &dyn Fn(&str) -> bool) -> bool {
        if !self.has_numeric_name() && self.has_new_number(cells) {
            return false;
        }
        let has_new_name = values(cells).any(|cell| !self.names.contains(&key_of(cell)));
        self.shared_names(cells) > 1 || (has_new_name && values(cells).all(is_known))
    }

    fn shared_names(&self, cells: &StringRecord) -> usize {
        let keys = values(cells).filter(|cell| !is_numeric(cell)).map(key_of);
        keys.filter(|key| self.names.contains(key)).collect::<BTreeSet<_>>().len()
    }

    /// Returns the number of skipped lines.
    pub(super) fn report(&self, findings: &mut Findings) -> u64 {
        if let Some(line) = self.appended_header {
            let text = format!("line {line} has a row and then a header");
            let answers = "one if the line has no header, or else insert the missing line break";
            findings.doubts.push(Doubt::new(text, "--headers", answers).required());
        } else if let Some(line) = self.other_header {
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
