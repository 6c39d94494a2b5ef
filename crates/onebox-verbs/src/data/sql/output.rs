//! Prints the result of a query as a table, JSON or CSV.

use std::collections::BTreeSet;

use onebox_spreadsheets::guarded;
use serde_json::Value;

use crate::admin_api::{items, text};
use crate::terminal::{escaped, grouped, print, print_data};

/// A longer cell does not widen the other rows.
const PADDED_CHARS_MAX: usize = 80;
/// The types whose values are numbers, also if JSON has them as strings.
const NUMBER_TYPES: [&str; 4] = ["integer", "float", "decimal", "duration"];

#[derive(Clone, Copy)]
pub(super) enum Format {
    Table,
    Json,
    Csv,
}

pub(super) struct Rows {
    pub(super) columns: Vec<String>,
    /// One name for each column, or none.
    pub(super) types: Vec<String>,
    pub(super) rows: Vec<Vec<Value>>,
}

impl Rows {
    /// Lists the tables that a node has described.
    pub(super) fn of_tables(tables: &[Value]) -> Rows {
        let list =
            |names: &Value| format!("({})", Vec::from_iter(items(names).map(text)).join(", "));
        let row = |table: &Value| {
            let indexes = Vec::from_iter(items(&table["indexes"]).map(list)).join(" ");
            let columns = Vec::from_iter(items(&table["columns"]).map(|it| text(&it["name"])));
            vec![
                table["name"].clone(),
                list(&table["key"]).into(),
                indexes.into(),
                columns.join(", ").into(),
            ]
        };
        let columns = ["table", "key", "indexes", "columns"].map(str::to_owned).into();
        Rows { columns, types: Vec::new(), rows: tables.iter().map(row).collect() }
    }

    pub(super) fn print(&self, format: Format, separator: &str) -> Result<(), String> {
        match format {
            Format::Table => print(&self.table()),
            Format::Json => print(&self.json()),
            Format::Csv => print_data(&self.csv(separator)),
        }
    }

    fn header(&self) -> Vec<Value> {
        self.columns.iter().map(|name| name.as_str().into()).collect()
    }

    fn table(&self) -> String {
        let header = self.header();
        let (mut widths, mut is_numeric) = (vec![0; header.len()], vec![false; header.len()]);
        for (is_numeric, kind) in is_numeric.iter_mut().zip(&self.types) {
            *is_numeric = NUMBER_TYPES.contains(&kind.as_str());
        }
        for row in [&header].into_iter().chain(&self.rows) {
            for ((value, width), is_numeric) in row.iter().zip(&mut widths).zip(&mut is_numeric) {
                *width = table_cell(value).chars().count().clamp(*width, PADDED_CHARS_MAX);
                *is_numeric |= value.is_number();
            }
        }
        let rule = Vec::from_iter(widths.iter().map(|width| Value::from("-".repeat(*width))));
        let mut table = String::new();
        for row in [&header, &rule].into_iter().chain(&self.rows) {
            let cells = row.iter().map(table_cell).zip(&widths).zip(&is_numeric);
            let cells = cells.map(|((cell, width), is_numeric)| match is_numeric {
                true => format!("{cell:>width$}  "),
                false => format!("{cell:width$}  "),
            });
            table += &format!("{}\n", String::from_iter(cells).trim_end());
        }
        let unit = if self.rows.len() == 1 { "row" } else { "rows" };
        format!("{table}({} {unit})\n", grouped(self.rows.len() as u64))
    }

    fn json(&self) -> String {
        // A join can repeat a name, and a parser would keep only one of the values.
        let mut taken = BTreeSet::new();
        let names = Vec::from_iter(self.columns.iter().map(|name| {
            let mut names = [name.clone()].into_iter().chain((2..).map(|n| format!("{name}:{n}")));
            Value::from(names.find(|name| taken.insert(name.clone())))
        }));
        let object = |row: &Vec<Value>| {
            let fields = names.iter().zip(row).map(|(name, value)| format!("{name}: {value}"));
            format!("\n  {{{}}}", Vec::from_iter(fields).join(", "))
        };
        format!("[{}\n]\n", Vec::from_iter(self.rows.iter().map(object)).join(","))
    }

    fn csv(&self, separator: &str) -> String {
        let line = |row: &[Value], types: &[String]| {
            let cell = |(at, value): (usize, &Value)| {
                csv_cell(value, types.get(at).map(String::as_str), separator)
            };
            let line = Vec::from_iter(row.iter().enumerate().map(cell)).join(separator);
            // Readers skip an empty line.
            if line.is_empty() { "\"\"\n".to_owned() } else { line + "\n" }
        };
        let mut csv = line(&self.header(), &[]);
        csv.extend(self.rows.iter().map(|row| line(row, &self.types)));
        // Without a byte order mark, Excel assumes the code page of the system.
        if csv.is_ascii() { csv } else { format!("\u{feff}{csv}") }
    }
}

fn table_cell(value: &Value) -> String {
    match value {
        Value::Null => "NULL".to_owned(),
        Value::String(text) => escaped(text).replace('\n', "\\n").replace('\t', "\\t"),
        number => number.to_string(),
    }
}

fn csv_cell(value: &Value, kind: Option<&str>, separator: &str) -> String {
    let number = match (value, kind) {
        (Value::Null, _) => return String::new(),
        (Value::String(text), Some(kind)) if NUMBER_TYPES.contains(&kind) && is_number(text) => {
            text
        }
        // A node without types sends long integers as texts.
        (Value::String(text), None) if text.starts_with('-') && text.parse::<i64>().is_ok() => text,
        (Value::String(text), _) => return format!("\"{}\"", guarded(text).replace('"', "\"\"")),
        (number, _) => &number.to_string(),
    };
    if separator == ";" { number.replace('.', ",") } else { number.clone() }
}

/// A column of numbers can also have `-Infinity`, or a malformed stored value.
fn is_number(text: &str) -> bool {
    text.ends_with(|it: char| it.is_ascii_digit()) && text.parse::<f64>().is_ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn csv_has_plain_numbers_and_protects_all_texts() {
        let csv = |types: &[&str], separator| {
            let row = [
                json!("-4.35"),
                json!("-9007199254740993"),
                json!("-5"),
                json!("'=1"),
                json!("=1"),
            ];
            let columns = ["-a", "b", "c", "d", "e"].map(str::to_owned).into();
            let types = types.iter().map(|it| it.to_string()).collect();
            Rows { columns, types, rows: vec![row.into()] }.csv(separator).replace('"', "")
        };
        let types = ["decimal", "integer", "text", "text", "decimal"];
        assert_eq!(csv(&types, ","), "'-a,b,c,d,e\n-4.35,-9007199254740993,'-5,''=1,'=1\n");
        assert_eq!(csv(&types, ";"), "'-a;b;c;d;e\n-4,35;-9007199254740993;'-5;''=1;'=1\n");
        assert_eq!(csv(&[], ","), "'-a,b,c,d,e\n'-4.35,-9007199254740993,-5,''=1,'=1\n");
    }
}
