//! Finds the header of delimited text below a title, and with it the separator.

use csv::StringRecord;

use crate::records::{Records, Syntax, lines_of};
use crate::rows::Row;
use crate::{COLUMNS_MAX, Options};

/// The header is among this many first lines.
const HEADER_LINES_MAX: usize = 100;

#[derive(Default)]
pub(super) struct Header {
    pub(super) cells: StringRecord,
    pub(super) syntax: Syntax,
    /// The bytes and the lines before the first row.
    pub(super) bytes: u64,
    pub(super) lines: u64,
    /// The bytes above the header.
    start: usize,
}

/// A line above the header that is not empty.
pub(super) struct TitleLine<'h> {
    pub(super) number: u64,
    /// The number of its values, with the separator of the header.
    pub(super) values: usize,
    head: &'h str,
    start: usize,
}

impl TitleLine<'_> {
    pub(super) fn record(&self, syntax: Syntax) -> Header {
        record_at(self.head, (self.start, self.number as usize - 1), syntax)
    }
}

/// Returns the first line with the most known names, and among those with the most cells.
/// Only a known name justifies skipping lines, which could be rows.
pub(super) fn find_header(
    head: &str,
    syntaxes: &[Syntax],
    options: &Options,
    is_known: &dyn Fn(&str) -> bool,
) -> Result<Header, String> {
    let mut lines_above = 0;
    let (mut best, mut best_score, mut start) = (Header::default(), None, 0);
    for (lines, line) in lines_of(head).take(HEADER_LINES_MAX).enumerate() {
        let others = syntaxes[1..].iter().filter(|it| line.as_bytes().contains(&it.separator));
        for syntax in syntaxes[..1].iter().chain(others) {
            let header = record_at(head, (start, lines), *syntax);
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
    let above = values_per_line(head, lines_above, best.syntax);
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

/// Selects the syntax in which the first row fits the columns best. With a dialect, later rows
/// decide a tie.
pub(super) fn given_header(head: &str, syntaxes: &[Syntax], options: &Options) -> Header {
    let columns = &options.columns[..];
    let rows = if options.dialect.is_some() { HEADER_LINES_MAX } else { 1 };
    let distance = |syntax: &Syntax| {
        let first = record_at(head, (0, 0), *syntax);
        let next = |last: &Header| {
            Some(record_at(head, (last.bytes as usize, 0), *syntax))
                .filter(|it| !it.cells.is_empty())
        };
        let misfit = |record: Header| record.cells.len().abs_diff(columns.len());
        let mut misfits = std::iter::successors(Some(first), next).take(rows).map(misfit);
        (misfits.next(), misfits.filter(|misfit| *misfit > 0).count())
    };
    let syntax = syntaxes.iter().copied().min_by_key(distance).unwrap_or_default();
    Header { cells: columns.into(), syntax, ..Header::default() }
}

/// Returns the lines above a header. In a sheet, a line is a row. In other text, a title can have a
/// quote that is never closed.
pub(super) fn title_of<'h>(head: &'h str, header: &Header, is_sheet: bool) -> Vec<TitleLine<'h>> {
    let mut title = Vec::new();
    let mut number = 0;
    let mut start = 0;
    let mut is_in_cell = false;
    for line in lines_of(&head[..header.start]) {
        number += u64::from(!is_in_cell);
        let values = values_per_line(line, 1, header.syntax)[0];
        if values > 0 && !is_in_cell {
            title.push(TitleLine { number, values, head, start });
        }
        is_in_cell ^= is_sheet && !line.matches('"').count().is_multiple_of(2);
        start += line.len();
    }
    title
}

/// Reads the record that begins after `start` bytes and `lines` lines.
fn record_at(head: &str, (start, lines): (usize, usize), syntax: Syntax) -> Header {
    let lenient = Syntax { is_lenient: true, ..syntax };
    let mut records = Records::new(&head.as_bytes()[start..], lenient, lines as u64);
    let mut row = Row::default();
    records.read(&mut row).expect("the head is valid text below the limit of a row");
    Header {
        cells: row.cells,
        syntax,
        bytes: start as u64 + records.bytes,
        lines: records.lines,
        start,
    }
}

/// Counts the cells with a value in each of the first `lines` lines.
fn values_per_line(head: &str, lines: usize, syntax: Syntax) -> Vec<usize> {
    let records = lines_of(head).take(lines).map(|line| record_at(line, (0, 0), syntax).cells);
    records.map(|cells| cells.iter().filter(|cell| !cell.trim().is_empty()).count()).collect()
}
