//! Reads one object of JSON per line. The columns are the names of the members in all lines.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fs::File;
use std::io::{BufReader, Seek};

use onebox_input::text::{look_alike, without_mark};
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::fields::folded;
use super::records::read_line;
use super::rows::Row;
use super::{COLUMNS_MAX, ROW_BYTES_MAX, row_too_long, shown, temporary_file_error};

pub(super) struct JsonLines {
    pub(super) columns: Vec<String>,
    /// The column of each folded name.
    positions: HashMap<String, usize>,
    input: BufReader<File>,
    line: Vec<u8>,
    row: Row,
}

impl JsonLines {
    pub(super) fn open(file: File) -> Result<JsonLines, String> {
        let (columns, positions, line) = Default::default();
        let row = Row { is_json: true, ..Row::default() };
        let input = BufReader::with_capacity(64 * 1024, file);
        let mut lines = JsonLines { columns, positions, input, line, row };
        while let Some(row) = lines.advance()? {
            if row.damage.is_some() && row.line == 1 && row.cells.as_slice() == "{" {
                return Err("its objects span lines; write one per line: jq -c .".to_owned());
            }
            if lines.columns.len() > COLUMNS_MAX {
                return Err(format!("it has more than {COLUMNS_MAX} different names"));
            }
        }
        lines.rewind()?;
        Ok(lines)
    }

    pub(super) fn rewind(&mut self) -> Result<(), String> {
        self.row.line = 0;
        self.input.rewind().map_err(temporary_file_error)
    }

    pub(super) fn advance(&mut self) -> Result<Option<&Row>, String> {
        let mut line = std::mem::take(&mut self.line);
        loop {
            self.row.line += 1;
            let end = read_line(&mut self.input, &mut line)?;
            if line.len() as u64 + 1 >= ROW_BYTES_MAX {
                return Err(row_too_long(self.row.line));
            }
            if end.is_empty() {
                return Ok(None);
            }
            // Joined files repeat their byte order mark.
            let text = str::from_utf8(without_mark(&line)).map_err(temporary_file_error)?.trim();
            if text.is_empty() {
                continue;
            }
            self.row.cells.clear();
            self.row.damage = self.split(text).err();
            self.row.cells.extend(self.row.damage.is_some().then_some(text));
            // An object without a value is an empty row, like `,,` in CSV.
            let has_value = self.row.cells.iter().any(|cell| !matches!(cell, "" | "null"));
            if has_value || self.row.damage.is_some() {
                self.line = line;
                return Ok(Some(&self.row));
            }
        }
    }

    fn split(&mut self, text: &str) -> Result<(), String> {
        let mut json = serde_json::Deserializer::from_str(text);
        let members = json.deserialize_map(Members).and_then(|it| json.end().map(|()| it));
        let members = members.map_err(|error| {
            let error = error.to_string().replace("line 1 column", "column");
            format!("the line is no object of JSON: {error}{}", look_alike(text))
        })?;
        let mut cells = vec![""; members.len()];
        for (position, (Name(name), value)) in members.iter().enumerate() {
            let is_in_place = self.columns.get(position).is_some_and(|column| column == name);
            let column = if is_in_place { position } else { self.column_of(name) };
            cells.resize(cells.len().max(column + 1), "");
            if !std::mem::replace(&mut cells[column], value.get()).is_empty() {
                return Err(format!("the line has {} twice", shown(name)));
            }
        }
        self.row.cells.extend(cells);
        Ok(())
    }

    fn column_of(&mut self, name: &str) -> usize {
        *self.positions.entry(folded(name)).or_insert_with(|| {
            self.columns.push(name.to_owned());
            self.columns.len() - 1
        })
    }
}

/// serde would copy a plain `Cow`.
#[derive(serde::Deserialize)]
struct Name<'l>(#[serde(borrow)] Cow<'l, str>);

/// Keeps the order of the members, and those with equal names.
struct Members;

impl<'l> Visitor<'l> for Members {
    type Value = Vec<(Name<'l>, &'l RawValue)>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'l>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}
