//! The rules by which programs quote and escape text, and mark missing values.
//!
//! Invariant: rows hold their cells with all escapes, and only a field's value is decoded. A file
//! of rejected rows is thus CSV in each dialect, and has the cells of its original.

use std::borrow::Cow;

use super::guards::{guarded_text, unguarded};
use super::numbers::Mark;
use super::options::Named;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    Csv,
    /// Has neither quotes nor escapes.
    Plain,
    Postgres,
    PostgresCsv,
    Mysql,
    MysqlCsv,
    MysqlBatch,
    Pandas,
    Spreadsheet,
    Onebox,
    /// The copy of a sheet, in which exactly the texts have quotes.
    Xlsx,
}

impl Named for Dialect {
    const FLAG: &'static str = "--dialect";
    const NAMES: &'static [(&'static str, Dialect)] = &[
        ("csv", Dialect::Csv),
        ("plain", Dialect::Plain),
        ("postgres", Dialect::Postgres),
        ("postgres-csv", Dialect::PostgresCsv),
        ("mysql", Dialect::Mysql),
        ("mysql-csv", Dialect::MysqlCsv),
        ("mysql-batch", Dialect::MysqlBatch),
        ("pandas", Dialect::Pandas),
        ("spreadsheet", Dialect::Spreadsheet),
        ("onebox", Dialect::Onebox),
        ("xlsx", Dialect::Xlsx),
    ];
}

impl Dialect {
    /// Returns the dialect in which the same program writes CSV.
    pub(super) fn with_quotes(self) -> Dialect {
        match self {
            Dialect::Postgres => Dialect::PostgresCsv,
            Dialect::Mysql => Dialect::MysqlCsv,
            other => other,
        }
    }

    pub(super) fn has_quotes(self) -> bool {
        !matches!(self, Dialect::Plain | Dialect::Postgres | Dialect::Mysql | Dialect::MysqlBatch)
    }

    pub(super) fn has_escapes(self) -> bool {
        self == Dialect::Postgres || self.is_mysql()
    }

    pub(super) fn is_mysql(self) -> bool {
        matches!(self, Dialect::Mysql | Dialect::MysqlCsv | Dialect::MysqlBatch)
    }

    /// A database adds no padding and no totals, and distinguishes an empty text from no value.
    pub(super) fn is_database(self) -> bool {
        self.has_escapes() || matches!(self, Dialect::PostgresCsv | Dialect::Onebox)
    }

    /// Returns true if a cell in quotes is a value, whatever its text is.
    pub(super) fn quotes_values(self) -> bool {
        self.is_database() && self.has_quotes()
    }

    /// Returns true if this text without quotes is no value in any field.
    pub(super) fn is_null(self, text: &str) -> bool {
        match self {
            Dialect::Postgres | Dialect::Mysql => text == "\\N",
            Dialect::MysqlCsv => matches!(text, "" | "\\N" | "NULL"),
            Dialect::MysqlBatch => text == "NULL",
            _ => text.is_empty(),
        }
    }

    /// Returns true if this text is no value in a field that is not text.
    pub(super) fn is_missing(self, text: &str) -> bool {
        match self {
            Dialect::Pandas => matches!(text, "NaN" | "nan" | "NaT" | "<NA>"),
            _ => self.is_mysql() && text.starts_with("0000-00-00"),
        }
    }

    /// Returns the decimal mark that the program writes.
    pub(super) fn mark(self, separator: Option<u8>) -> Option<Mark> {
        match (self, separator) {
            (Dialect::Onebox, Some(b';')) => Some(Mark::Comma),
            (Dialect::Pandas, Some(b',')) => Some(Mark::Point),
            _ => self.is_database().then_some(Mark::Point),
        }
    }

    pub(super) fn decode(self, cell: &str) -> Cow<'_, str> {
        match self {
            Dialect::Onebox => unguarded(cell).into(),
            Dialect::Spreadsheet => guarded_text(cell).unwrap_or(cell).into(),
            _ if self.has_escapes() && cell.contains('\\') => self.unescaped(cell).into(),
            _ => cell.into(),
        }
    }

    fn unescaped(self, cell: &str) -> String {
        let mut text = Vec::with_capacity(cell.len());
        let mut rest = cell.as_bytes();
        while let Some(first) = rest.first() {
            let (byte, length) = match (rest, self.is_mysql()) {
                ([b'\\', b'b', ..], _) => (8, 2),
                ([b'\\', b'n', ..], _) => (b'\n', 2),
                ([b'\\', b'r', ..], _) => (b'\r', 2),
                ([b'\\', b't', ..], _) => (b'\t', 2),
                ([b'\\', b'0', ..], true) => (0, 2),
                ([b'\\', b'Z', ..], true) => (26, 2),
                ([b'\\', b'f', ..], false) => (12, 2),
                ([b'\\', b'v', ..], false) => (11, 2),
                ([b'\\', b'0'..=b'7', ..], false) => numeric_escape(rest, 1, 8),
                ([b'\\', b'x', digit, ..], false) if digit.is_ascii_hexdigit() => {
                    numeric_escape(rest, 2, 16)
                }
                ([b'\\', other, ..], _) => (*other, 2),
                _ => (*first, 1),
            };
            text.push(byte);
            rest = &rest[length..];
        }
        // The survey reports the replacement character.
        String::from_utf8_lossy(&text).into_owned()
    }
}

/// Returns the byte and the length of an escape like `\101` or `\x41`.
fn numeric_escape(text: &[u8], prefix: usize, radix: u32) -> (u8, usize) {
    let digits = text.iter().take(4).skip(prefix).map_while(|it| char::from(*it).to_digit(radix));
    digits.fold((0, prefix), |(byte, length), digit| {
        ((u32::from(byte) * radix + digit) as u8, length + 1)
    })
}
