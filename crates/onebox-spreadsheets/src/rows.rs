//! The rows of a file in either format, as cells below named columns.

use std::borrow::Cow;
use std::io::{Read, Seek};

use csv::StringRecord;

use super::decisions::Findings;
use super::delimited::Delimited;
use super::dialect::Dialect;
use super::json_lines::JsonLines;
use super::records::lines_of;
use super::source::Text;
use super::{Options, temporary_file_error};

/// The beginning of a file, in which its format and its header must show.
const HEAD_BYTES: u64 = 256 * 1024;

/// A row as the file has it.
#[derive(Debug, Clone, Default)]
pub struct Row {
    /// The line in which the row begins, from 1.
    pub line: u64,
    /// One for each column. A damaged line of JSON is a single cell.
    pub(super) cells: StringRecord,
    /// Each cell is JSON, or empty.
    pub(super) is_json: bool,
    /// The reason why the cells do not fit the columns.
    pub(super) damage: Option<String>,
    /// A carriage return in a cell has become LF.
    pub(super) has_lost_return: bool,
    /// One for each cell, up to the last one with quotes.
    pub(super) quotes: Vec<Quoting>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quoting {
    None,
    Quoted,
    /// Text follows the closing quote. The cell still has all its quotes.
    Stray,
}

/// The content of a cell that is not empty.
pub(super) enum Cell<'r> {
    Text(Cow<'r, str>),
    /// A value of JSON that is no string, or a number in a workbook.
    Json(Cow<'r, str>),
}

impl Cell<'_> {
    pub(super) fn text(&self) -> &str {
        match self {
            Cell::Text(text) | Cell::Json(text) => text,
        }
    }
}

impl Row {
    /// Returns the approximate size of the row in memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.cells.as_slice().len() + self.cells.len() * size_of::<usize>()
    }

    /// A clone would have the capacity of the longest row so far.
    pub(super) fn compact_copy(&self) -> Row {
        let mut cells = StringRecord::with_capacity(self.cells.as_slice().len(), self.cells.len());
        cells.extend(&self.cells);
        Row { cells, damage: self.damage.clone(), quotes: self.quotes.clone(), ..*self }
    }

    pub(super) fn clear(&mut self) {
        self.cells.clear();
        self.quotes.clear();
        self.has_lost_return = false;
    }

    pub(super) fn push(&mut self, cell: &str, quoting: Quoting) {
        if quoting != Quoting::None {
            self.quotes.resize(self.cells.len(), Quoting::None);
            self.quotes.push(quoting);
        }
        self.cells.push_field(cell);
    }

    pub(super) fn quoting(&self, column: usize) -> Quoting {
        self.quotes.get(column).copied().unwrap_or(Quoting::None)
    }

    pub(super) fn cell(&self, column: usize) -> Option<Cell<'_>> {
        let text = self.cells.get(column).filter(|text| !text.is_empty())?;
        if !self.is_json {
            return Some(Cell::Text(text.into()));
        }
        match text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
            Some(plain) if !plain.contains('\\') => Some(Cell::Text(plain.into())),
            Some(_) => Some(serde_json::from_str(text).map_or(Cell::Json(text.into()), Cell::Text)),
            None => (text != "null").then_some(Cell::Json(text.into())),
        }
    }
}

pub(super) enum Rows {
    Delimited(Box<Delimited>),
    JsonLines(Box<JsonLines>),
}

impl Rows {
    /// `is_known` recognizes the names of columns.
    pub(super) fn open(
        text: &Text,
        options: &Options,
        is_known: &dyn Fn(&str) -> bool,
    ) -> Result<Rows, String> {
        let mut head = Vec::new();
        let mut file = text.file.try_clone().map_err(temporary_file_error)?;
        file.rewind().map_err(temporary_file_error)?;
        (&file).take(HEAD_BYTES).read_to_end(&mut head).map_err(temporary_file_error)?;
        file.rewind().map_err(temporary_file_error)?;
        let head = String::from_utf8_lossy(&head);
        let is_delimited = options.separator.is_some() || !options.columns.is_empty();
        // A comment above JSON Lines becomes a rejected row.
        let is_comment = |line: &&str| ["#", "//", "```"].iter().any(|it| line.starts_with(it));
        let lines = lines_of(&head).skip_while(is_comment);
        let mut letters = lines.flat_map(str::chars).filter(|letter| !letter.is_whitespace());
        match (letters.next(), letters.next()) {
            (None, _) if head.trim().is_empty() => Err("it is empty".to_owned()),
            (Some('['), Some('{')) if !is_delimited => {
                Err("it is one array of JSON; write one object per line: jq -c '.[]'".to_owned())
            }
            (Some('{'), _) if !is_delimited => Ok(Rows::JsonLines(JsonLines::open(file)?.into())),
            _ => Ok(Rows::Delimited(Delimited::open(text, &head, options, is_known)?.into())),
        }
    }

    pub(super) fn columns(&self) -> &[String] {
        match self {
            Rows::Delimited(rows) => &rows.columns,
            Rows::JsonLines(rows) => &rows.columns,
        }
    }

    /// Returns `None` for JSON Lines.
    pub(super) fn separator(&self) -> Option<u8> {
        match self {
            Rows::Delimited(rows) => Some(rows.separator),
            Rows::JsonLines(_) => None,
        }
    }

    /// The strings of JSON Lines need no decoding, like those of CSV.
    pub(super) fn dialect(&self) -> Dialect {
        match self {
            Rows::Delimited(rows) => rows.dialect,
            Rows::JsonLines(_) => Dialect::Csv,
        }
    }

    /// Returns the last line of the header; 0 without a header.
    pub(super) fn header_line(&self) -> u64 {
        match self {
            Rows::Delimited(rows) => rows.header_line(),
            Rows::JsonLines(_) => 0,
        }
    }

    /// Adds the findings about titles and headers. Returns the number of skipped lines.
    pub(super) fn report(&self, findings: &mut Findings) -> u64 {
        match self {
            Rows::Delimited(rows) => rows.report(findings),
            Rows::JsonLines(_) => 0,
        }
    }

    pub(super) fn advance(&mut self) -> Result<Option<&Row>, String> {
        match self {
            Rows::Delimited(rows) => rows.advance(),
            Rows::JsonLines(rows) => rows.advance(),
        }
    }

    pub(super) fn rewind(&mut self) -> Result<(), String> {
        match self {
            Rows::Delimited(rows) => rows.rewind(),
            Rows::JsonLines(rows) => rows.rewind(),
        }
    }
}
