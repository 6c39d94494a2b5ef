//! Splits text into lines, and lines into cells. Unlike the reader of the crate `csv`, this one
//! reports the quotes of each cell, and handles a backslash outside of quotes.
//!
//! Invariant: LF, CRLF and CR each count as one line in all dialects, also inside a cell.

use std::io::BufRead;

use onebox_input::text::without_mark;

use super::rows::{Quoting, Row};
use super::{ROW_BYTES_MAX, row_too_long, temporary_file_error};

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Syntax {
    /// A character of ASCII.
    pub(super) separator: u8,
    pub(super) has_quotes: bool,
    /// The character after a backslash ends neither a cell nor a row. Both stay in the cell.
    pub(super) has_escapes: bool,
    pub(super) returns: Returns,
    /// Joins the text inside and after quotes, instead of reporting [`Quoting::Stray`].
    pub(super) is_lenient: bool,
}

/// The meaning of a carriage return.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Returns {
    /// It ends a row. In quotes, each line end becomes LF.
    #[default]
    Replaced,
    /// It ends a row, and is text in quotes.
    KeptInQuotes,
    /// It is text, and rows end with LF.
    Text,
}

#[derive(PartialEq, Eq)]
pub(super) enum Found {
    Row,
    /// A quote spans lines, and is not closed at the end of a cell.
    OpenQuote,
    End,
}

pub(super) struct Records<R> {
    /// The bytes that were read.
    pub(super) bytes: u64,
    /// The line ends that were read.
    pub(super) lines: u64,
    /// The line ends that were read outside of cells.
    pub(super) row_ends: u64,
    input: R,
    line: Vec<u8>,
    splitter: Splitter,
}

#[derive(Default)]
struct Splitter {
    syntax: Syntax,
    state: State,
    cell: String,
    has_open_quote: bool,
}

#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum State {
    #[default]
    Start,
    Plain,
    Quoted,
    /// The quotes enclosed this many bytes of the cell.
    Closed(usize),
}

/// Reads a line without its end, and returns the end. Stops soon after [`ROW_BYTES_MAX`].
pub(super) fn read_line(
    input: &mut impl BufRead,
    line: &mut Vec<u8>,
) -> Result<&'static str, String> {
    line.clear();
    loop {
        let bytes = input.fill_buf().map_err(temporary_file_error)?;
        if bytes.is_empty() || line.len() as u64 >= ROW_BYTES_MAX {
            return Ok("");
        }
        let length = memchr::memchr2(b'\n', b'\r', bytes).unwrap_or(bytes.len());
        let end = bytes.get(length).copied();
        line.extend_from_slice(&bytes[..length]);
        input.consume(length + usize::from(end.is_some()));
        match end {
            None => {}
            Some(b'\n') => return Ok("\n"),
            Some(_) if input.fill_buf().map_err(temporary_file_error)?.starts_with(b"\n") => {
                input.consume(1);
                return Ok("\r\n");
            }
            Some(_) => return Ok("\r"),
        }
    }
}

/// Returns the lines of a text, each with its end.
pub(super) fn lines_of(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    std::iter::from_fn(move || {
        let after = |end: usize| end + if rest[end..].starts_with("\r\n") { 2 } else { 1 };
        let (line, later) = rest.split_at(rest.find(['\n', '\r']).map_or(rest.len(), after));
        rest = later;
        (!line.is_empty()).then_some(line)
    })
}

impl<R: BufRead> Records<R> {
    /// `lines` precede the input.
    pub(super) fn new(input: R, syntax: Syntax, lines: u64) -> Records<R> {
        let splitter = Splitter { syntax, ..Splitter::default() };
        Records { bytes: 0, lines, row_ends: lines, input, line: Vec::new(), splitter }
    }

    /// Reads the next row after any empty lines.
    pub(super) fn read(&mut self, row: &mut Row) -> Result<Found, String> {
        let splitter = &mut self.splitter;
        let mut start = self.bytes;
        row.clear();
        row.line = self.lines + 1;
        loop {
            let end = read_line(&mut self.input, &mut self.line)?;
            let is_first_line = self.bytes == start;
            self.bytes += (self.line.len() + end.len()) as u64;
            self.lines += u64::from(!end.is_empty());
            if self.bytes - start >= ROW_BYTES_MAX {
                return Err(row_too_long(row.line));
            }
            // Joined files repeat their byte order mark.
            let line = if is_first_line { without_mark(&self.line) } else { &self.line };
            let text = str::from_utf8(line).map_err(temporary_file_error)?;
            if !splitter.add_line(text, end, row) {
                continue;
            }
            self.row_ends += 1;
            if !row.cells.is_empty() || splitter.state != State::Start {
                splitter.end_cell(row);
                let has_open_quote = std::mem::take(&mut splitter.has_open_quote);
                return Ok(if has_open_quote { Found::OpenQuote } else { Found::Row });
            }
            if end.is_empty() {
                return Ok(Found::End);
            }
            start = self.bytes;
            row.line += 1;
        }
    }
}

impl Splitter {
    /// Returns true if the line ends the row.
    fn add_line(&mut self, text: &str, end: &str, row: &mut Row) -> bool {
        let is_end_escaped = self.add_text(text, row);
        if end.is_empty() {
            return true;
        }
        if is_end_escaped || self.state == State::Quoted {
            let is_replaced = self.syntax.returns == Returns::Replaced && end != "\n";
            row.has_lost_return |= is_replaced;
            self.push(if is_replaced { "\n" } else { end });
            return false;
        }
        if self.syntax.returns == Returns::Text && end != "\n" {
            self.push("\r");
            return end != "\r";
        }
        true
    }

    /// Returns true if the text ends inside an escape.
    fn add_text(&mut self, mut text: &str, row: &mut Row) -> bool {
        let Syntax { separator, has_quotes, has_escapes, .. } = self.syntax;
        loop {
            let is_doubled = matches!(self.state, State::Closed(end) if end == self.cell.len());
            let is_quote = has_quotes && matches!(text.as_bytes(), [b'"', ..]);
            if is_quote && (is_doubled || self.state == State::Start) {
                self.cell.extend(is_doubled.then_some('"'));
                self.state = State::Quoted;
                text = &text[1..];
            }
            let stop = if self.state == State::Quoted { b'"' } else { separator };
            let escape = if has_escapes { b'\\' } else { stop };
            let Some(length) = text.bytes().position(|byte| byte == stop || byte == escape) else {
                self.push(text);
                return false;
            };
            let is_stop = text.as_bytes()[length] == stop;
            let part = &text[..length];
            text = &text[length + 1..];
            if is_stop && matches!(self.state, State::Start) {
                // The part is a whole cell, and needs no buffer.
                row.cells.push_field(part);
                continue;
            }
            self.push(part);
            if !is_stop {
                self.push("\\");
                let Some(letter) = text.chars().next() else { return true };
                self.cell.push(letter);
                text = &text[letter.len_utf8()..];
            } else if self.state == State::Quoted {
                self.state = State::Closed(self.cell.len());
            } else {
                self.end_cell(row);
            }
        }
    }

    fn push(&mut self, text: &str) {
        if self.state == State::Start && !text.is_empty() {
            self.state = State::Plain;
        }
        self.cell.push_str(text);
    }

    fn end_cell(&mut self, row: &mut Row) {
        match std::mem::take(&mut self.state) {
            State::Start | State::Plain => row.push(&self.cell, Quoting::None),
            State::Quoted => {
                self.has_open_quote = true;
                row.push(&self.cell, Quoting::Quoted);
            }
            State::Closed(length) => {
                let (inside, after) = self.cell.split_at(length);
                self.has_open_quote |= !after.is_empty() && self.cell.contains(['\n', '\r']);
                match self.syntax.is_lenient || after.trim().is_empty() {
                    true => row.push(&self.cell, Quoting::Quoted),
                    false => row.push(&(quoted(inside) + after), Quoting::Stray),
                }
            }
        }
        self.cell.clear();
    }
}

pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('"', "\"\""))
}
