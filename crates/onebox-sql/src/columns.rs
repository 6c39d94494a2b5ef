//! Maps the tables of a schema to typed columns, for SQLite, PostgreSQL and Parquet.
//!
//! Invariant: different primary keys have different cells, and none of these cells is NULL.

use std::fmt::Write;
use std::ops::RangeInclusive;

use onebox_service::amount_keys::{append_message, is_amount, take_amount};
use onebox_service::keyspace::{describe_fields, unpack_first as next};
use onebox_service::money::{self, Money};
use onebox_service::service::TableInfo;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::Timestamp;
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage,
    SerializeOptions, Value,
};

use crate::struct_numbers::restore_integers;

/// The column with the name of the tenant.
pub const TENANT: &str = "tenant";
/// The names of the tenant's column and of the system columns of PostgreSQL.
const RESERVED_COLUMNS: [&str; 7] = [TENANT, "tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"];
/// PostgreSQL truncates longer names.
const NAME_BYTES_MAX: usize = 63;
const FIELD_MASK: &str = "google.protobuf.FieldMask";
/// The seconds of the years 1 to 9999, which are valid in a `google.protobuf.Timestamp`.
pub(crate) const VALID_SECONDS: RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;

/// The type of a column.
#[expect(missing_docs, reason = "docs/operate/mirror.md lists the types")]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ColumnType {
    Bool,
    Int32,
    Int64,
    Uint64,
    Float,
    Double,
    Text,
    Bytes,
    Time,
    Json,
}

/// The value of a column in one row.
#[expect(missing_docs, reason = "docs/operate/mirror.md lists the types")]
#[derive(Debug, Clone, PartialEq)]
pub enum Cell {
    Null,
    Bool(bool),
    Integer(i64),
    Unsigned(u64),
    Real(f64),
    Text(String),
    Bytes(Vec<u8>),
    Time(Timestamp),
    Json(serde_json::Value),
}

/// A field of a row as a column.
pub struct Column {
    /// The field.
    pub field: FieldDescriptor,
    /// A name that is valid beside the column [`TENANT`].
    pub name: String,
    /// The type.
    pub kind: ColumnType,
    pub(crate) is_key: bool,
}

/// The columns of a table, in the order of their field numbers.
pub struct Layout {
    /// The table.
    pub info: &'static TableInfo,
    /// One column for each field.
    pub columns: Vec<Column>,
    message: MessageDescriptor,
}

impl Layout {
    /// Describes a table. The pool has the messages of its schema.
    pub fn new(pool: &DescriptorPool, info: &'static TableInfo) -> Layout {
        let message = pool.get_message_by_name(info.row).expect("the schema has its rows");
        let mut fields: Vec<FieldDescriptor> = message.fields().collect();
        fields.sort_by_key(FieldDescriptor::number);
        let mut taken = RESERVED_COLUMNS.map(str::to_owned).to_vec();
        let column = |field: FieldDescriptor| {
            let is_key = info.key.iter().any(|key| key.name == field.name());
            let name = free_name(field.name(), field.number(), &mut taken);
            let kind = type_of(&field, is_key);
            Column { name, kind, field, is_key }
        };
        Layout { info, columns: fields.into_iter().map(column).collect(), message }
    }

    /// Returns the columns of the primary key, in its order.
    pub fn key(&self) -> impl Iterator<Item = &Column> {
        let column = |name| self.columns.iter().find(move |column| column.field.name() == name);
        self.info.key.iter().filter_map(move |key| column(key.name))
    }

    /// Returns the cells of an encoded row.
    pub fn cells(&self, row: &[u8]) -> Result<Vec<Cell>, String> {
        let row = DynamicMessage::decode(self.message.clone(), row)
            .map_err(|error| format!("cannot decode {}: {error}", self.info.row))?;
        Ok(self.columns.iter().map(|column| column.cell(&row)).collect())
    }

    /// Returns the cells of an encoded primary key.
    pub fn key_cells(&self, mut key: &[u8]) -> Result<Vec<Cell>, String> {
        let cell = |column: &Column| {
            let value = unpack(&column.field.kind(), &mut key)
                .ok_or_else(|| format!("cannot decode a key of {}", self.info.name))?;
            let mut row = DynamicMessage::new(self.message.clone());
            row.set_field(&column.field, value);
            Ok(column.cell(&row))
        };
        self.key().map(cell).collect()
    }
}

/// Returns `name`, or its beginning and `number` if the name is taken or too long.
pub fn free_name(name: &str, number: u32, taken: &mut Vec<String>) -> String {
    let (mut free, mut suffix) = (name.to_owned(), String::new());
    // SQLite ignores the case of names.
    while free.len() > NAME_BYTES_MAX || taken.iter().any(|it| it.eq_ignore_ascii_case(&free)) {
        suffix += &format!("_{number}");
        let kept = name.floor_char_boundary(NAME_BYTES_MAX.saturating_sub(suffix.len()));
        free = format!("{}{suffix}", &name[..kept]);
    }
    taken.push(free.clone());
    free
}

/// Returns a name as an identifier of SQL.
pub fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Returns the declared type of a column in SQLite.
pub fn type_name(kind: ColumnType) -> &'static str {
    match kind {
        ColumnType::Bool | ColumnType::Int32 | ColumnType::Int64 | ColumnType::Uint64 => "INTEGER",
        ColumnType::Float | ColumnType::Double => "REAL",
        ColumnType::Text | ColumnType::Time | ColumnType::Json => "TEXT",
        ColumnType::Bytes => "BLOB",
    }
}

fn type_of(field: &FieldDescriptor, is_key: bool) -> ColumnType {
    match field.kind() {
        _ if field.is_list() || field.is_map() => ColumnType::Json,
        Kind::Bool => ColumnType::Bool,
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => ColumnType::Int32,
        Kind::Uint32 | Kind::Fixed32 | Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => {
            ColumnType::Int64
        }
        Kind::Uint64 | Kind::Fixed64 => ColumnType::Uint64,
        Kind::Float => ColumnType::Float,
        Kind::Double => ColumnType::Double,
        Kind::String | Kind::Enum(_) => ColumnType::Text,
        Kind::Bytes => ColumnType::Bytes,
        Kind::Message(it) if it.full_name() == FIELD_MASK => ColumnType::Text,
        // The time types have microseconds, in which two keys could be equal. An amount needs one
        // spelling, in one column.
        Kind::Message(_) if is_key => ColumnType::Text,
        Kind::Message(it) if it.full_name() == "google.protobuf.Timestamp" => ColumnType::Time,
        Kind::Message(it) => wrapped_field(&it).map_or(ColumnType::Json, |it| type_of(&it, false)),
    }
}

/// Returns the only field of a wrapper, such as `google.protobuf.Int64Value`.
pub(crate) fn wrapped_field(message: &MessageDescriptor) -> Option<FieldDescriptor> {
    let is_wrapper =
        message.package_name() == "google.protobuf" && message.name().ends_with("Value");
    is_wrapper.then(|| message.get_field_by_name("value"))?
}

impl Column {
    /// Describes a field of a request, whose value is a parameter.
    #[cfg(feature = "sqlite")]
    pub(crate) fn of_parameter(field: FieldDescriptor) -> Column {
        let kind = type_of(&field, false);
        Column { name: field.name().to_owned(), kind, field, is_key: false }
    }

    pub(crate) fn cell(&self, row: &DynamicMessage) -> Cell {
        let field = &self.field;
        if field.supports_presence() && !row.has_field(field) && !self.is_key {
            return Cell::Null;
        }
        let value = row.get_field(field);
        let wrapped =
            value.as_message().and_then(|it| Some(it.get_field(&wrapped_field(&it.descriptor())?)));
        match wrapped.as_deref().unwrap_or(&value) {
            Value::Bool(value) => Cell::Bool(*value),
            Value::I32(value) => Cell::Integer(i64::from(*value)),
            Value::I64(value) => Cell::Integer(*value),
            Value::U32(value) => Cell::Integer(i64::from(*value)),
            Value::U64(value) => Cell::Unsigned(*value),
            Value::F32(value) => Cell::Real(f64::from(*value)),
            Value::F64(value) => Cell::Real(*value),
            Value::String(value) => Cell::Text(value.clone()),
            Value::Bytes(value) => Cell::Bytes(value.to_vec()),
            Value::EnumNumber(number) => {
                let value = field.kind().as_enum().and_then(|kind| kind.get_value(*number));
                Cell::Text(value.map_or_else(|| number.to_string(), |it| it.name().to_owned()))
            }
            Value::Message(mask) if mask.descriptor().full_name() == FIELD_MASK => {
                match serde_json::to_value(mask) {
                    Ok(serde_json::Value::String(paths)) => Cell::Text(paths),
                    Ok(_) | Err(_) => Cell::Null,
                }
            }
            Value::Message(amount) if self.is_key && is_amount(amount.descriptor().full_name()) => {
                let (name, mut key) = (amount.descriptor().full_name().to_owned(), Vec::new());
                append_message(&name, Some(&amount.encode_to_vec()), &mut key);
                Cell::Text(describe_fields(&key).trim_matches(['(', ')']).to_owned())
            }
            Value::Message(time) if self.kind != ColumnType::Json => {
                let time: Timestamp = time.transcode_to().unwrap_or_default();
                match (self.is_key, is_valid(&time)) {
                    (false, true) => Cell::Time(time),
                    (false, false) => Cell::Null,
                    (true, true) => Cell::Text(sortable(time)),
                    (true, false) => Cell::Text(format!("{}s {}ns", time.seconds, time.nanos)),
                }
            }
            Value::Message(_) | Value::List(_) | Value::Map(_) => json(row, &self.field),
        }
    }
}

pub(crate) fn is_valid(time: &Timestamp) -> bool {
    VALID_SECONDS.contains(&time.seconds) && (0..1_000_000_000).contains(&time.nanos)
}

/// Formats a valid time with nine digits after the second, so that texts sort like times.
pub fn sortable(time: Timestamp) -> String {
    let mut text = String::new();
    write_sortable(time, &mut text);
    text
}

/// Like [`sortable`], but replaces the content of a buffer.
pub(crate) fn write_sortable(time: Timestamp, text: &mut String) -> &str {
    text.clear();
    // Writing into a string cannot fail. The fraction replaces the final Z.
    let _ = write!(text, "{}", Timestamp { nanos: 0, ..time });
    text.pop();
    let _ = write!(text, ".{:09}Z", time.nanos);
    text
}

/// Returns the JSON value of a field, or NULL if it has none, like a time after the year 9999.
fn json(row: &DynamicMessage, field: &FieldDescriptor) -> Cell {
    let mut alone = DynamicMessage::new(row.descriptor());
    alone.set_field(field, row.get_field(field).into_owned());
    let options = SerializeOptions::new().skip_default_fields(false);
    let whole = alone.serialize_with_options(serde_json::value::Serializer, &options);
    let Ok(mut whole) = whole else { return Cell::Null };
    restore_integers(&row.descriptor(), &mut whole);
    let empty = || if field.is_list() { serde_json::json!([]) } else { serde_json::json!({}) };
    Cell::Json(whole.get_mut(field.json_name()).map_or_else(empty, serde_json::Value::take))
}

/// Removes the first field from an encoded key.
fn unpack(kind: &Kind, key: &mut &[u8]) -> Option<Value> {
    Some(match kind {
        Kind::Bool => Value::Bool(next(key)?),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(next(key)?),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(next(key)?),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(next(key)?),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(next(key)?),
        // The schema rejects these types in keys.
        Kind::Float | Kind::Double => return None,
        Kind::String => Value::String(next(key)?),
        Kind::Bytes => Value::Bytes(next::<Vec<u8>>(key)?.into()),
        Kind::Enum(_) => Value::EnumNumber(next(key)?),
        Kind::Message(message) if is_amount(message.full_name()) => {
            let (currency, number) = take_amount(key)?;
            let mut amount = DynamicMessage::new(message.clone());
            if message.full_name() == money::NAME {
                amount.transcode_from(&Money::new(currency, &number).ok()?).ok()?;
            } else {
                amount.set_field_by_number(1, Value::String(number.to_plain_string()));
            }
            Value::Message(amount)
        }
        // The only other message in keys is `google.protobuf.Timestamp`.
        Kind::Message(message) => {
            let mut time = DynamicMessage::new(message.clone());
            time.set_field_by_number(1, Value::I64(next(key)?));
            time.set_field_by_number(2, Value::I32(next(key)?));
            Value::Message(time)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_times_sort_within_a_second() {
        let texts =
            [0, 1, 1_000, 500_000_000].map(|nanos| sortable(Timestamp { seconds: 1, nanos }));
        assert!(texts.is_sorted() && texts[0] == "1970-01-01T00:00:01.000000000Z", "{texts:?}");
    }
}
