//! Reads CSV with any separator, and finds its header below a title.
//!
//! Invariant: a stray quote never joins two rows unnoticed.

use std::borrow::Cow;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Take};
use std::os::unix::fs::FileExt;

use csv::{Reader, ReaderBuilder, StringRecord};

use super::rejected::IMPORT_COLUMN;
use super::rows::Row;
use super::{COLUMNS_MAX, Options, ROW_BYTES_MAX, row_too_long, shown, temporary_file_error};

/// The separators that need no option. The first one wins a tie.
const SEPARATORS: &[u8] = b",;\t|";
/// The header is among this many first lines.
const HEADER_LINES_MAX: usize = 100;

pub(super) struct Delimited {
    pub(super) columns: Vec<String>,
    pub(super) separator: u8,
    file: File,
    reader: Reader<Take<File>>,
    header: Header,
    /// Spaces surround names in the header, so those around cells are no content either.
    is_padded: bool,
    /// The number of columns up to the last one with a name.
    width: usize,
    row: Row,
}

#[derive(Default)]
struct Header {
    cells: StringRecord,
    separator: u8,
    /// The bytes and the lines before the first row.
    bytes: u64,
    lines: u64,
}

impl Delimited {
    pub(super) fn open(
        file: File,
        head: &str,
        options: &Options,
        is_known: &dyn Fn(&str) -> bool,
        notes: &mut Vec<String>,
    ) -> Result<Delimited, String> {
        let separators = match options.separator.as_deref() {
            None => SEPARATORS,
            Some("tab" | "\\t") => b"\t",
            Some(one) if one.len() == 1 && !"\"\n".contains(one) => one.as_bytes(),
            Some(other) => {
                return Err(format!("--separator {other:?} is neither one character nor `tab`"));
            }
        };
        let header = match &options.columns[..] {
            [] => find_header(head, separators, options, is_known)?,
            // A file of rejected rows has a header, also if its original had none.
            _ if head.lines().next().is_some_and(|line| line.contains(IMPORT_COLUMN)) => {
                find_header(head, separators, options, is_known)?
            }
            columns => given_header(head, separators, columns),
        };
        if header.cells.len() > COLUMNS_MAX {
            return Err(format!("it has more than {COLUMNS_MAX} columns"));
        }
        if header.lines > 1 {
            notes.push(format!("the header ends in line {}; rows begin below it", header.lines));
        }
        let columns = Vec::from_iter(header.cells.iter().map(|name| unpadded(name).into_owned()));
        let is_padded = header.bytes > 0
            && header.cells.iter().any(|name| name.trim() != name && !name.trim().is_empty());
        let width = columns.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        let (reader, separator, row) = (rows_of(&file, &header)?, header.separator, Row::default());
        Ok(Delimited { columns, separator, file, reader, header, is_padded, width, row })
    }

    pub(super) fn rewind(&mut self) -> Result<(), String> {
        self.reader = rows_of(&self.file, &self.header)?;
        Ok(())
    }

    pub(super) fn advance(&mut self) -> Result<Option<&Row>, String> {
        while self.read_record()? {
            let cells = &self.row.cells;
            // Joined files repeat their header. A single word could be a value.
            let is_header = self.width > 1
                && cells.as_slice().trim_start_matches('\u{feff}') == self.header.cells.as_slice();
            if is_header || matches!(cells.as_slice().trim(), "" | "\u{1a}") {
                continue;
            }
            self.row.damage = self.damage();
            if self.is_padded {
                self.row.cells = self.row.cells.iter().map(unpadded).collect();
            }
            return Ok(Some(&self.row));
        }
        Ok(None)
    }

    fn read_record(&mut self) -> Result<bool, String> {
        let before = self.reader.position().clone();
        self.reader.get_mut().set_limit(ROW_BYTES_MAX);
        let has_record = self.reader.read_record(&mut self.row.cells);
        if self.reader.get_ref().limit() == 0 {
            return Err(row_too_long(self.header.lines + before.line()));
        }
        if !has_record.map_err(temporary_file_error)? {
            return Ok(false);
        }
        self.row.line = self.header.lines + before.line();
        if self.reader.position().line() > before.line() + 1 {
            self.check_lines(before.byte())?;
        }
        Ok(true)
    }

    /// Examines a record that follows empty lines, or has line ends in its cells. The library
    /// accepts a quote that is never closed, or is closed in the middle of a cell.
    fn check_lines(&mut self, start: u64) -> Result<(), String> {
        let mut raw = vec![0; (self.reader.position().byte() - start) as usize];
        let read = self.file.read_exact_at(&mut raw, self.header.bytes + start);
        read.map_err(temporary_file_error)?;
        self.row.line += raw.iter().take_while(|byte| **byte == b'\n').count() as u64;
        let raw = String::from_utf8_lossy(&raw);
        let mut rest = &raw[..];
        for cell in self.row.cells.iter().filter(|cell| cell.contains('\n')) {
            let quoted = format!("\"{}\"", cell.replace('"', "\"\""));
            (_, rest) = rest.split_once(&quoted).ok_or_else(|| {
                format!("line {}: the quote before {} is not closed", self.row.line, shown(cell))
            })?;
        }
        Ok(())
    }

    fn damage(&self) -> Option<String> {
        let (cells, width) = (&self.row.cells, self.width);
        let fits = cells.len() == width
            || (cells.len() > width && cells.iter().skip(width).all(|it| it.trim().is_empty()));
        (!fits).then(|| format!("the row has {} cells, and the header has {width}", cells.len()))
    }
}

fn builder(separator: u8) -> ReaderBuilder {
    let mut builder = ReaderBuilder::new();
    builder.delimiter(separator).has_headers(false).flexible(true);
    builder
}

fn rows_of(file: &File, header: &Header) -> Result<Reader<Take<File>>, String> {
    let mut file = file.try_clone().map_err(temporary_file_error)?;
    file.seek(SeekFrom::Start(header.bytes)).map_err(temporary_file_error)?;
    Ok(builder(header.separator).buffer_capacity(64 * 1024).from_reader(file.take(0)))
}

/// Reads the record that begins after `start` bytes and `lines` lines.
fn record_at(head: &str, (start, lines): (usize, usize), separator: u8) -> Header {
    let mut reader = builder(separator).from_reader(&head.as_bytes()[start..]);
    let cells = reader.records().next().and_then(Result::ok).unwrap_or_default();
    let end = reader.position();
    Header {
        cells,
        separator,
        bytes: start as u64 + end.byte(),
        lines: lines as u64 + end.line() - 1,
    }
}

/// Returns the first line with the most known names, and among those with the most cells.
/// Only a known name justifies skipping lines, which could be rows.
fn find_header(
    head: &str,
    separators: &[u8],
    options: &Options,
    is_known: &dyn Fn(&str) -> bool,
) -> Result<Header, String> {
    let mut lines_above = 0;
    let (mut best, mut best_score, mut start) = (Header::default(), None, 0);
    for (lines, line) in head.split_inclusive('\n').take(HEADER_LINES_MAX).enumerate() {
        for separator in
            separators.iter().filter(|it| line.as_bytes().contains(it) || **it == separators[0])
        {
            let header = record_at(head, (start, lines), *separator);
            let names = || header.cells.iter().filter(|name| !name.trim().is_empty());
            let known = names().take(COLUMNS_MAX).filter(|name| is_known(name)).count();
            let score = Some((known, names().count()));
            if score > best_score
                || (score == best_score
                    && header.lines == best.lines
                    && header.cells.len() > best.cells.len())
            {
                (best, best_score, lines_above) = (header, score, lines);
            }
        }
        start += line.len();
    }
    if lines_above > 0 && matches!(best_score, Some((0, _))) {
        return Err(format!(
            "the header is unclear: no line has a known name, and line {} has more values than the \
             first; give a column by its name in --map COLUMN=FIELD, or use --columns if the file \
             has no header",
            best.lines.max(lines_above as u64 + 1)
        ));
    }
    let is_numbered = options.map.iter().any(|(column, _)| column.parse::<usize>().is_ok());
    let above = values_per_line(head, lines_above, best.separator);
    let (known, width) = best_score.unwrap_or_default();
    let may_skip_rows = match is_numbered {
        // The true header then needs no known name.
        true => above.iter().any(|values| *values >= width.min(2)),
        // One known word can be a value, below a header and a row.
        false => known == 1 && above.ends_with(&[width, width]),
    };
    if may_skip_rows {
        return Err(format!(
            "the header is unclear: line {} has a known name, but the lines above it could be \
             rows; give the columns by their names in --map COLUMN=FIELD, or remove the lines \
             above the header",
            lines_above + 1
        ));
    }
    Ok(best)
}

/// Counts the cells with a value in each of the first `lines` lines.
fn values_per_line(head: &str, lines: usize, separator: u8) -> Vec<usize> {
    let records = head.lines().take(lines).map(|line| record_at(line, (0, 0), separator).cells);
    records.map(|cells| cells.iter().filter(|cell| !cell.trim().is_empty()).count()).collect()
}

fn given_header(head: &str, separators: &[u8], columns: &[String]) -> Header {
    let distance = |it: &u8| record_at(head, (0, 0), *it).cells.len().abs_diff(columns.len());
    let separator = separators.iter().copied().min_by_key(distance).unwrap_or(b',');
    Header { cells: columns.into(), separator, ..Header::default() }
}

/// Removes spaces, and the quotes that a space has hidden from the library.
fn unpadded(cell: &str) -> Cow<'_, str> {
    let text = cell.trim();
    let quoted = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    quoted
        .filter(|_| cell.starts_with(' '))
        .map_or(text.into(), |it| it.replace("\"\"", "\"").into())
}
