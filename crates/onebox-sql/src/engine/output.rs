//! Writes the result of a query as JSON, within its limit.

use onebox_service::{Code, Outcome, Refusal};
use serde_json::{Value as Json, json, to_writer};

use crate::errors::out_of_range;
use crate::limits::SQL_RESULT_BYTES_MAX;
use crate::table::TypedColumn;
use crate::types::Type;
use crate::value::Value;
use crate::values::json::{scalar, write as to_json};

pub(super) struct Output {
    columns: Vec<TypedColumn>,
    /// The rows, separated by commas.
    json: Vec<u8>,
    rows_left: usize,
    has_more: bool,
}

impl Output {
    pub(super) fn new(columns: Vec<TypedColumn>, rows_max: usize) -> Output {
        Output { columns, json: Vec::new(), rows_left: rows_max, has_more: false }
    }

    /// Returns false if the result has no place for the row.
    pub(super) fn add(&mut self, row: &[Value<'_>]) -> Outcome<bool> {
        if self.rows_left == 0 {
            self.has_more = true;
            return Ok(false);
        }
        self.rows_left -= 1;
        if !self.json.is_empty() {
            self.json.push(b',');
        }
        for (column, value) in row.iter().enumerate() {
            self.json.push(if column == 0 { b'[' } else { b',' });
            write(&mut self.json, *value, &self.columns[column].kind)?;
            if self.json.len() > SQL_RESULT_BYTES_MAX {
                let size = SQL_RESULT_BYTES_MAX >> 20;
                let message =
                    format!("the result exceeds {size} MiB; add a LIMIT, or use `export`");
                return Err(Refusal::platform(Code::ResourceExhausted, message));
            }
        }
        self.json.push(b']');
        Ok(true)
    }

    pub(super) fn finish(self, rows_read: u64) -> Vec<u8> {
        let names = json!(Vec::from_iter(self.columns.iter().map(|it| &it.name)));
        let types = Json::from_iter(self.columns.iter().map(|it| it.kind.to_string()));
        let start = format!(r#"{{"columns":{names},"types":{types},"rows":["#);
        let end = format!(r#"],"hasMore":{},"rowsRead":{rows_read}}}"#, self.has_more);
        [start.as_bytes(), &self.json, end.as_bytes()].concat()
    }
}

fn write(out: &mut Vec<u8>, value: Value<'_>, kind: &Type) -> Outcome<()> {
    let json = match kind {
        Type::Money if value != Value::Null => to_json(value, kind).map(|it| it.to_string().into()),
        _ => scalar(value, kind),
    };
    let unfit = || out_of_range(format!("the result has a value that is no valid {kind}; cast it"));
    to_writer(out, &json.ok_or_else(unfit)?)
        .map_err(|it| Refusal::platform(Code::Internal, it.to_string()))
}
