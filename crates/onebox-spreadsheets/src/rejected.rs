//! Encodes rejected rows in the format of their file, after four columns of their own.
//!
//! Invariant: the result can be imported with the same options, as a part of the same import. The
//! cells of the user stay as they were, except for an apostrophe before a formula, which the import
//! of the result removes. Each reason ends with the choices that were detected or answered, because
//! the rejected rows alone may not prove them.

use std::borrow::Cow;

use onebox_input::text::BYTE_ORDER_MARK;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::Table;
use super::cells::write_string;
use super::dialect::Dialect;
use super::guards::{guarded, unguarded};
use super::records::quoted;
use super::rows::{Quoting, Row, Rows};

pub(super) const IMPORT_COLUMN: &str = "onebox_import";
pub(super) const ROW_COLUMN: &str = "onebox_row";
const OWN_COLUMNS: [&str; 4] = ["onebox_line", "onebox_reason", IMPORT_COLUMN, ROW_COLUMN];
/// Precedes the name of the import, which a spreadsheet could otherwise save as a date or a number.
pub(super) const IMPORT_PREFIX: &str = "name:";
/// Begins the choices at the end of a reason.
const CHOICES_PREFIX: &str = " [read with ";
/// The flags that a file of rejected rows can add to the options.
const CHOICE_FLAGS: &str = "--currency --dates --decimal --dialect --first-year --formats \
                            --ignore --list --null --read-as --scale --time-zone";
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'=').remove(b'-').remove(b'/').remove(b'_');

pub(super) fn is_own_column(name: &str) -> bool {
    OWN_COLUMNS.contains(&name)
}

pub(super) fn reason_column(columns: &[String]) -> Option<usize> {
    columns.iter().position(|name| name == OWN_COLUMNS[1])
}

/// Returns the flags and values in the first reason of a file of rejected rows.
pub(super) fn stored_choices(rows: &mut Rows) -> Result<Vec<(String, String)>, String> {
    let Some(column) = reason_column(rows.columns()) else { return Ok(Vec::new()) };
    let mut reason = None;
    while reason.is_none()
        && let Some(row) = rows.advance()?
    {
        reason = row.cell(column).map(|cell| cell.text().to_owned());
    }
    rows.rewind()?;
    let choices =
        reason.as_deref().and_then(|it| it.strip_suffix(']')?.rsplit_once(CHOICES_PREFIX));
    let words = Vec::from_iter(choices.unwrap_or_default().1.split(' '));
    let pairs = words.as_chunks::<2>().0.iter().filter(|pair| is_stored(pair[0]));
    Ok(pairs
        .map(|it| (it[0].into(), percent_decode_str(it[1]).decode_utf8_lossy().into()))
        .collect())
}

fn is_stored(flag: &str) -> bool {
    CHOICE_FLAGS.split(' ').any(|known| known == flag)
}

/// Reads the member [`IMPORT_COLUMN`], which precedes the damaged part of a line.
pub(super) fn import_in_damaged_json(line: &str) -> Option<String> {
    let (_, rest) = line.split_once(&format!("\"{IMPORT_COLUMN}\":"))?;
    serde_json::Deserializer::from_str(rest).into_iter::<String>().next()?.ok()
}

/// Encodes the file of rejected rows.
pub struct RejectedRows {
    columns: Vec<String>,
    /// `None` for JSON Lines.
    separator: Option<u8>,
    import: String,
    /// The end of each reason.
    choices: String,
    /// The dialect gives a meaning to quotes that CSV does not need.
    keeps_quotes: bool,
    /// The file is imported with the `--encoding` of its original.
    has_named_encoding: bool,
}

impl RejectedRows {
    pub(super) fn new(table: &Table, import: &str) -> RejectedRows {
        let rows = &table.rows;
        let stored = table.learned.iter().filter(|(flag, _)| is_stored(flag));
        let words = stored.map(|(flag, it)| format!("{flag} {}", utf8_percent_encode(it, ENCODED)));
        let words = Vec::from_iter(words).join(" ");
        RejectedRows {
            columns: rows.columns().into(),
            separator: rows.separator(),
            import: [IMPORT_PREFIX, import].concat(),
            choices: if words.is_empty() { words } else { format!("{CHOICES_PREFIX}{words}]") },
            keeps_quotes: rows.dialect().quotes_values() || rows.dialect() == Dialect::Xlsx,
            has_named_encoding: table.has_named_encoding,
        }
    }

    /// Returns the usual extension of the file.
    #[must_use]
    pub fn extension(&self) -> &'static str {
        if self.separator.is_some() { "csv" } else { "jsonl" }
    }

    /// Returns the beginning of the file. Excel needs the byte order mark to read UTF-8, and so
    /// does a run with `--encoding`.
    #[must_use]
    pub fn header(&self) -> Vec<u8> {
        let Some(separator) = self.separator else {
            return if self.has_named_encoding { BYTE_ORDER_MARK.into() } else { Vec::new() };
        };
        let names = self.columns.iter().map(String::as_str).filter(|name| !is_own_column(name));
        [
            BYTE_ORDER_MARK,
            &record(
                separator,
                OWN_COLUMNS.into_iter().chain(names).map(|it| csv_cell(guarded(it), separator)),
            ),
        ]
        .concat()
    }

    /// Returns a row with its line end. `identity` is empty if the row was not sent.
    #[must_use]
    pub fn encode(&self, row: &Row, identity: &str, reason: &str) -> Vec<u8> {
        let line = row.line.to_string();
        // A refusal can quote a cell, which must not pass for choices.
        let reason = &(reason.replace(CHOICES_PREFIX, " (read with ") + &self.choices)[..];
        let is_own = |column: usize| self.columns.get(column).is_some_and(|it| is_own_column(it));
        let cells = row.cells.iter().enumerate().filter(|(column, _)| !is_own(*column));
        if let Some(separator) = self.separator {
            let own = [&line, &without_formulas(reason), &self.import, identity];
            let cells = cells.map(|(column, cell)| match row.quoting(column) {
                Quoting::Stray => inside_quotes(cell, guarded).into(),
                Quoting::Quoted if self.keeps_quotes => quoted(&guarded(cell)).into(),
                _ if is_negative_number(cell) => csv_cell(cell.into(), separator),
                Quoting::Quoted | Quoting::None => csv_cell(guarded(cell), separator),
            });
            return record(
                separator,
                own.into_iter().map(|it| csv_cell(it.into(), separator)).chain(cells),
            );
        }
        let mut json = format!("{{\"{}\":", OWN_COLUMNS[0]);
        let whole = row.cells.as_slice();
        if row.damage.is_some() && whole.starts_with(&json) {
            return [whole, "\n"].concat().into();
        }
        json += &line;
        for (name, text) in OWN_COLUMNS[1..].iter().zip([reason, &self.import, identity]) {
            json.extend([",\"", name, "\":"]);
            write_string(text, &mut json);
        }
        if row.damage.is_some() {
            return [&json, ",", whole.strip_prefix('{').unwrap_or(whole), "\n"].concat().into();
        }
        for (column, cell) in cells.filter(|(_, cell)| !cell.is_empty()) {
            json.push(',');
            write_string(&self.columns[column], &mut json);
            json.extend([":", cell]);
        }
        (json + "}\n").into()
    }
}

fn record<'c>(separator: u8, cells: impl Iterator<Item = Cow<'c, str>>) -> Vec<u8> {
    (Vec::from_iter(cells).join(&char::from(separator).to_string()[..]) + "\n").into()
}

fn csv_cell(text: Cow<'_, str>, separator: u8) -> Cow<'_, str> {
    let needs_quotes = text.contains([char::from(separator), '"', '\n', '\r']);
    if needs_quotes { quoted(&text).into() } else { text }
}

fn is_negative_number(cell: &str) -> bool {
    let is_digits = |text: &str| text.bytes().all(|it| it.is_ascii_digit() || b".,".contains(&it));
    cell.strip_prefix('-').is_some_and(is_digits)
}

/// Removes the apostrophes that [`RejectedRows::encode`] has added.
pub(super) fn remove_guards(row: &mut Row) {
    let cells = row.cells.iter().enumerate().map(|(column, cell)| match row.quoting(column) {
        Quoting::Stray => inside_quotes(cell, |text| unguarded(text).into()),
        Quoting::Quoted | Quoting::None => unguarded(cell).to_owned(),
    });
    row.cells = cells.collect();
}

/// Changes a cell after its first quotes, which a spreadsheet removes.
fn inside_quotes<'c>(cell: &'c str, change: impl Fn(&'c str) -> Cow<'c, str>) -> String {
    let text = cell.trim_start_matches('"');
    [&cell[..cell.len() - text.len()], &change(text)].concat()
}

/// A refusal can contain stored text. A spreadsheet must not run it as a formula, even if it splits
/// the line at another separator than that of the file.
fn without_formulas(reason: &str) -> String {
    let parts = reason.split_inclusive([',', ';', '\t', '\r', '\n']);
    parts.map(|part| inside_quotes(part, guarded)).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_part_of_a_reason_is_a_formula() {
        assert_eq!(super::without_formulas("=A1 has x,=1+1, y"), "'=A1 has x,'=1+1, y");
    }
}
