//! Encodes rejected rows in the format of their file, after four columns of their own.
//!
//! Invariant: the result can be imported with the same options, as a part of the same import. The
//! cells of the user stay as they were.

use super::cells::write_string;
use super::rows::Row;

pub(super) const IMPORT_COLUMN: &str = "onebox_import";
pub(super) const ROW_COLUMN: &str = "onebox_row";
const OWN_COLUMNS: [&str; 4] = ["onebox_line", "onebox_reason", IMPORT_COLUMN, ROW_COLUMN];
/// Precedes the name of the import, which a spreadsheet could otherwise save as a date or a number.
pub(super) const IMPORT_PREFIX: &str = "name:";

pub(super) fn is_own_column(name: &str) -> bool {
    OWN_COLUMNS.contains(&name)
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
}

impl RejectedRows {
    pub(super) fn new(columns: &[String], separator: Option<u8>, import: &str) -> RejectedRows {
        RejectedRows {
            columns: columns.into(),
            separator,
            import: [IMPORT_PREFIX, import].concat(),
        }
    }

    /// Returns the usual extension of the file.
    #[must_use]
    pub fn extension(&self) -> &'static str {
        if self.separator.is_some() { "csv" } else { "jsonl" }
    }

    /// Returns the beginning of the file. Excel needs the byte order mark to read UTF-8.
    #[must_use]
    pub fn header(&self) -> Vec<u8> {
        let Some(separator) = self.separator else { return Vec::new() };
        let names = self.columns.iter().map(String::as_str).filter(|name| !is_own_column(name));
        [crate::text::BYTE_ORDER_MARK, &record(separator, OWN_COLUMNS.into_iter().chain(names))]
            .concat()
    }

    /// Returns a row with its line end. `identity` is empty if the row was not sent.
    #[must_use]
    pub fn encode(&self, row: &Row, identity: &str, reason: &str) -> Vec<u8> {
        let line = row.line.to_string();
        let is_own = |column: usize| self.columns.get(column).is_some_and(|it| is_own_column(it));
        let cells = row.cells.iter().enumerate().filter(|(column, _)| !is_own(*column));
        if let Some(separator) = self.separator {
            let own = [&line, &without_formulas(reason), &self.import, identity];
            return record(separator, own.into_iter().chain(cells.map(|(_, cell)| cell)));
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

fn record<'c>(separator: u8, cells: impl Iterator<Item = &'c str>) -> Vec<u8> {
    let mut builder = csv::WriterBuilder::new();
    let mut writer = builder.delimiter(separator).buffer_capacity(256).from_writer(Vec::new());
    writer.write_record(cells).expect("a vector grows");
    writer.into_inner().expect("a vector grows")
}

/// A refusal can contain stored text. A spreadsheet must not run it as a formula, even if it splits
/// the line at another separator than that of the file.
fn without_formulas(reason: &str) -> String {
    let guarded = reason.split_inclusive([',', ';', '\t', '\r', '\n']).flat_map(|part| {
        let is_formula = part.trim_start_matches([' ', '"']).starts_with(['=', '+', '-', '@']);
        [if is_formula { "'" } else { "" }, part]
    });
    guarded.collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_part_of_a_reason_is_a_formula() {
        assert_eq!(super::without_formulas("=A1 has x,=1+1, y"), "'=A1 has x,'=1+1, y");
    }
}
