//! Reads the rows of delimited text in any dialect.
//!
//! Invariant: a stray quote never joins two rows or changes a cell unnoticed.

mod header;
mod hidden;
mod joined;
mod layout;

use std::borrow::Cow;
use std::fs::File;
use std::io::{BufReader, Seek, SeekFrom};

use self::header::{Header, find_header, given_header, title_of};
use self::hidden::HiddenRows;
use self::joined::HeaderSurvey;
use self::layout::Layout;
use super::decisions::Findings;
use super::dialect::Dialect;
use super::guards::unguarded;
use super::options::{Headers, Hidden, Named};
use super::records::{Found, Records, Returns, Syntax, lines_of};
use super::rejected::{IMPORT_COLUMN, is_own_column, remove_guards};
use super::rows::{Quoting, Row};
use super::source::Text;
use super::{COLUMNS_MAX, Options, temporary_file_error};

const QUOTE_ADVICE: &str = "double the quotes inside a cell, or import the original with \
                            --dialect postgres, mysql or plain";

pub(super) struct Delimited {
    pub(super) columns: Vec<String>,
    pub(super) separator: u8,
    pub(super) dialect: Dialect,
    file: File,
    records: Records<BufReader<File>>,
    header: Header,
    survey: HeaderSurvey,
    /// Present with `--headers each`.
    layout: Option<Layout>,
    /// Spaces surround names in the header, so those around cells are no content either.
    is_padded: bool,
    /// The file has rejected rows, with an apostrophe before each formula.
    has_guards: bool,
    /// Rows have the numbers of a sheet, and lack their last empty cells.
    is_sheet: bool,
    /// The number of columns in the current header, up to the last one with a name.
    width: usize,
    /// The number of columns up to the last one that an option selects by its number.
    numbered_width: usize,
    hidden: HiddenRows,
    row: Row,
}

impl Delimited {
    pub(super) fn open(
        text: &Text,
        head: &str,
        options: &Options,
        is_known: &dyn Fn(&str) -> bool,
    ) -> Result<Delimited, String> {
        let is_sheet = text.sheet.is_some();
        let is_rejected = lines_of(head).next().is_some_and(|line| line.contains(IMPORT_COLUMN));
        let named = named_dialect(options, is_sheet)?;
        // The text formats of databases have tabs.
        let dialect_with = |separator| {
            let is_stated = separator == b'\t' || options.separator.is_some() || is_rejected;
            if is_stated { named } else { named.with_quotes() }
        };
        let syntaxes = Vec::from_iter(separators(options, named, is_sheet)?.iter().map(|it| {
            let dialect = if is_rejected { Dialect::Csv } else { dialect_with(*it) };
            syntax_of(dialect, *it, head, options)
        }));
        // A file of rejected rows has a header, also if its original had none.
        let mut header = match options.columns.is_empty() || is_rejected {
            true => find_header(head, &syntaxes, options, is_known)?,
            false => given_header(head, &syntaxes, options),
        };
        if header.cells.len() > COLUMNS_MAX {
            return Err(too_many_columns());
        }
        let choice = options.headers.as_deref().map(Headers::named).transpose()?;
        let choice = choice.or(options.as_former_run.then_some(Headers::One));
        let mut survey = HeaderSurvey::new(&header.cells, choice);
        let title = title_of(head, &header, is_sheet);
        header = survey.add_title(&title, &syntaxes, is_known).unwrap_or(header);
        if is_sheet {
            header.lines = rows_above(head, &header)?;
        }
        let mut columns =
            Vec::from_iter(header.cells.iter().map(|name| unpadded(name).into_owned()));
        let has_guards = columns.iter().any(|name| name == IMPORT_COLUMN);
        if has_guards {
            columns = columns.iter().map(|name| unguarded(name).to_owned()).collect();
        }
        let is_padded = header.bytes > 0
            && !named.is_database()
            && header.cells.iter().any(|name| name.trim() != name && !name.trim().is_empty());
        let numbered = numbered_widths(&columns, options);
        let mut rows = Delimited {
            numbered_width: 0,
            hidden: HiddenRows::new(
                &text.hidden_rows,
                options.hidden.as_deref().map(Hidden::named).transpose()?,
            ),
            width: columns.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1),
            columns,
            separator: header.syntax.separator,
            dialect: dialect_with(header.syntax.separator),
            file: text.file.try_clone().map_err(temporary_file_error)?,
            records: records_of(&text.file, &header)?,
            header,
            survey,
            layout: (choice == Some(Headers::Each)).then(Layout::default),
            is_padded,
            has_guards,
            is_sheet,
            row: Row::default(),
        };
        rows.rewind()?;
        rows.add_unnamed_columns(&numbered);
        while rows.records.read(&mut rows.row)? == Found::Row {
            rows.add_unnamed_columns(&numbered);
            if !rows.is_filler() {
                rows.hidden.add(rows.records.row_ends);
            }
            rows.examine(is_known);
            if rows.layout.as_ref().is_some_and(|layout| layout.columns.len() > COLUMNS_MAX) {
                return Err(too_many_columns());
            }
        }
        if let Some(layout) = &rows.layout {
            rows.columns.clone_from(&layout.columns);
        }
        rows.rewind()?;
        Ok(rows)
    }

    /// Adds the findings about titles and headers. Returns the number of skipped lines.
    pub(super) fn report(&self, findings: &mut Findings) -> u64 {
        self.survey.report(findings) + self.hidden.report(findings)
    }

    /// Returns the last line of the header; 0 without a header.
    pub(super) fn header_line(&self) -> u64 {
        self.header.lines
    }

    pub(super) fn rewind(&mut self) -> Result<(), String> {
        self.records = records_of(&self.file, &self.header)?;
        if let Some(layout) = &mut self.layout {
            self.width = layout.follow(&self.header.cells);
        }
        Ok(())
    }

    pub(super) fn advance(&mut self) -> Result<Option<&Row>, String> {
        loop {
            match self.records.read(&mut self.row)? {
                Found::End => return Ok(None),
                Found::OpenQuote => {
                    let line = self.row.line;
                    return Err(format!(
                        "line {line}: the quote before a cell is not closed; {QUOTE_ADVICE}"
                    ));
                }
                Found::Row => {}
            }
            if !self.follow_header()
                && !self.is_filler()
                && !self.hidden.skips(self.records.row_ends)
            {
                break;
            }
        }
        if self.is_sheet {
            self.row.line = self.records.row_ends;
            self.row.cells.extend((self.row.cells.len()..self.width).map(|_| ""));
        }
        self.row.damage = self.damage();
        if self.is_padded {
            self.row.cells = self.row.cells.iter().map(unpadded).collect();
        }
        if self.has_guards {
            remove_guards(&mut self.row);
        }
        if let Some(layout) = &self.layout {
            layout.arrange(&mut self.row, self.dialect);
        }
        Ok(Some(&self.row))
    }

    /// Adds the columns after the last name that an option selects, if the header or the current
    /// row has them. Joined files have only the columns of their names.
    fn add_unnamed_columns(&mut self, numbered: &[usize]) {
        let count = self.row.cells.len().max(self.columns.len());
        for width in numbered.iter().filter(|it| **it <= count && self.layout.is_none()) {
            self.numbered_width = self.numbered_width.max(*width);
            self.columns.resize(self.columns.len().max(*width), String::new());
        }
    }

    /// Checks whether the current row is a header.
    fn examine(&mut self, is_known: &dyn Fn(&str) -> bool) {
        let line = if self.is_sheet { self.records.row_ends } else { self.row.line };
        if !self.is_sheet && self.may_end_with_other_header() {
            self.survey.add_long_row(line, &self.row.cells, self.width);
        }
        let is_skipped = self.follow_header() || self.repeats_header();
        if is_skipped {
            self.survey.add_skipped_header(line);
        }
        // An empty cell can shift the same names to other columns.
        let mut pairs = self.row.cells.iter().zip(&self.header.cells);
        if !is_skipped || pairs.any(|(cell, name)| cell != name) {
            self.survey.add_row(line, &self.row.cells, is_known);
        }
    }

    /// The same header at the end of a row only rejects that row.
    fn may_end_with_other_header(&self) -> bool {
        let surplus = || self.row.cells.iter().skip(self.width);
        let is_same = || {
            let mut names = self.header.cells.iter();
            let last = self.row.cells.get(self.width.saturating_sub(1));
            last.zip(names.next()).is_some_and(|(cell, name)| cell.ends_with(name))
                && surplus().eq(names)
        };
        self.row.cells.len() > self.width.max(self.numbered_width)
            && surplus().any(|cell| !cell.is_empty())
            && (self.layout.is_some() || !is_same())
    }

    /// Returns true if the current row is a header that applies to the next rows.
    fn follow_header(&mut self) -> bool {
        let Some(layout) = &mut self.layout else { return false };
        let is_header = self.survey.may_be_header(&self.row.cells);
        if is_header {
            self.width = layout.follow(&self.row.cells);
        }
        is_header
    }

    /// Joined files repeat their header. A single word could be a value.
    fn repeats_header(&self) -> bool {
        self.width > 1 && self.row.cells.as_slice() == self.header.cells.as_slice()
    }

    fn is_filler(&self) -> bool {
        let text = self.row.cells.as_slice();
        self.repeats_header()
            || (self.dialect == Dialect::Postgres && text == "\\.")
            || (!self.dialect.is_database() && matches!(text.trim(), "" | "\u{1a}"))
    }

    fn damage(&self) -> Option<String> {
        let cells = &self.row.cells;
        if let Some(column) = self.row.quotes.iter().position(|it| *it == Quoting::Stray) {
            let number = column + 1;
            return Some(format!("cell {number} has text after its closing quote; {QUOTE_ADVICE}"));
        }
        let count = cells.len();
        let width = self.width;
        let mut later = cells.iter().enumerate().skip(width.max(self.numbered_width));
        let surplus = later.find(|(_, cell)| !cell.trim().is_empty()).map(|(column, _)| column);
        if count >= width && surplus.is_none() {
            return None;
        }
        let advice = surplus.filter(|_| self.layout.is_none()).map(|column| {
            let number = column + 1 - self.columns.iter().filter(|it| is_own_column(it)).count();
            format!(
                "; if column {number} has no name, use --map {number}=FIELD or --ignore {number}"
            )
        });
        let advice = advice.unwrap_or_default();
        Some(format!("the row has {count} cells, and the header has {width}{advice}"))
    }
}

/// Returns the width that a row needs for each option with the number of a column.
fn numbered_widths(columns: &[String], options: &Options) -> Vec<usize> {
    let own = columns.iter().filter(|name| is_own_column(name)).count();
    let names = options.map.iter().map(|it| &it.0).chain(&options.ignore).chain(&options.key);
    let numbers = names.filter(|it| !columns.contains(it)).filter_map(|it| it.parse().ok());
    numbers.filter(|number| *number <= COLUMNS_MAX).map(|number: usize| number + own).collect()
}

fn too_many_columns() -> String {
    format!("it has more than {COLUMNS_MAX} columns")
}

fn named_dialect(options: &Options, is_sheet: bool) -> Result<Dialect, String> {
    match options.dialect.as_deref().map_or(Ok(Dialect::Csv), Dialect::named)? {
        named if !is_sheet => Ok(named),
        named if !named.is_database() => Ok(Dialect::Xlsx),
        named => Err(format!("a workbook has no --dialect {}; save it as CSV", named.name())),
    }
}

/// Returns the possible separators. The first one wins a tie.
fn separators(options: &Options, dialect: Dialect, is_sheet: bool) -> Result<&[u8], String> {
    match options.separator.as_deref().filter(|_| dialect != Dialect::Xlsx) {
        None if is_sheet => Ok(b","),
        None if dialect.has_quotes() => Ok(b",;\t|"),
        None => Ok(b"\t,;|"),
        Some("tab" | "\\t") => Ok(b"\t"),
        Some(one) if one.len() == 1 && !"\"\n".contains(one) => Ok(one.as_bytes()),
        Some(other) => Err(format!("--separator {other:?} is neither one character nor `tab`")),
    }
}

fn syntax_of(dialect: Dialect, separator: u8, head: &str, options: &Options) -> Syntax {
    // MySQL escapes a carriage return only if its rows end with one.
    let returns = if dialect.is_mysql() && !has_crlf(head) {
        Returns::Text
    } else if options.dialect.is_some() || dialect == Dialect::Xlsx {
        Returns::KeptInQuotes
    } else {
        Returns::Replaced
    };
    Syntax {
        separator,
        has_quotes: dialect.has_quotes(),
        has_escapes: dialect.has_escapes(),
        returns,
        is_lenient: false,
    }
}

/// Returns true if most lines end with CRLF, among them the first one.
fn has_crlf(head: &str) -> bool {
    let lines = || head.split_inclusive('\n').filter(|line| *line != "\n");
    lines().next().is_some_and(|line| line.ends_with("\r\n"))
        && 2 * head.matches("\r\n").count() > lines().count()
}

/// Counts the rows of a sheet up to its header.
fn rows_above(head: &str, header: &Header) -> Result<u64, String> {
    let mut records = Records::new(head.as_bytes(), header.syntax, 0);
    while records.bytes < header.bytes {
        records.read(&mut Row::default())?;
    }
    Ok(records.row_ends)
}

fn records_of(file: &File, header: &Header) -> Result<Records<BufReader<File>>, String> {
    let mut file = file.try_clone().map_err(temporary_file_error)?;
    file.seek(SeekFrom::Start(header.bytes)).map_err(temporary_file_error)?;
    Ok(Records::new(BufReader::with_capacity(64 * 1024, file), header.syntax, header.lines))
}

/// Removes spaces, and the quotes that a space has hidden from the library.
fn unpadded(cell: &str) -> Cow<'_, str> {
    let text = cell.trim();
    let quoted = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    quoted
        .filter(|_| cell.starts_with(' '))
        .map_or(text.into(), |it| it.replace("\"\"", "\"").into())
}
