//! Prints the result of a query as a table, JSON or CSV.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::admin_api::{items, text};
use crate::terminal::{escaped, grouped, print, print_data};

/// A longer cell does not widen the other rows.
const PADDED_CHARS_MAX: usize = 80;
/// The characters with which a formula can begin, also in their wide forms.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

#[derive(Clone, Copy)]
pub(super) enum Format {
    Table,
    Json,
    Csv,
}

pub(super) struct Rows {
    pub(super) columns: Vec<String>,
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
        Rows { columns, rows: tables.iter().map(row).collect() }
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
        let line = |row: &Vec<Value>| {
            let line = Vec::from_iter(row.iter().map(|it| csv_cell(it, separator))).join(separator);
            // Readers skip an empty line.
            if line.is_empty() { "\"\"\n".to_owned() } else { line + "\n" }
        };
        let csv = String::from_iter([&self.header()].into_iter().chain(&self.rows).map(line));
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

fn csv_cell(value: &Value, separator: &str) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => format!("\"{}\"", without_formulas(text).replace('"', "\"\"")),
        number if separator == ";" => number.to_string().replace('.', ","),
        number => number.to_string(),
    }
}

/// Puts an apostrophe before a text that a spreadsheet would run.
fn without_formulas(text: &str) -> String {
    let visible = text.trim_start_matches(|it: char| it.is_whitespace() || it.is_control());
    // The node sends long integers as texts.
    let is_negative_integer = text.starts_with('-') && text.parse::<i64>().is_ok();
    let is_formula = visible.starts_with(FORMULA_STARTS) && !is_negative_integer;
    format!("{}{text}", if is_formula { "'" } else { "" })
}
