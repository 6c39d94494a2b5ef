//! Reads and checks the options `backfill`, `from_events` and `from_rows`, which give the first
//! values to a new field and to a new table.

use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};

use super::{Model, Origin, is_singular, type_text};
use crate::declaration::Declaration;
use crate::{SchemaError, options};

/// The value that stored rows get in a new field.
#[derive(Debug, Clone)]
pub struct Backfill {
    /// The value as the schema states it.
    pub text: String,
    /// The encoded field. Empty for the default of a field without presence.
    pub encoded: Vec<u8>,
}

/// Adds the values to their tables.
pub(crate) fn read(model: &mut Model) {
    for table in &mut model.tables {
        for field in table.row.fields().filter(is_singular) {
            let Some(text) = options::field(&field).backfill else { continue };
            let Some(value) = parse(&field, &text) else { continue };
            let mut row = DynamicMessage::new(table.row.clone());
            row.set_field(&field, value);
            table.backfills.insert(field.number(), Backfill { text, encoded: row.encode_to_vec() });
        }
    }
}

pub(super) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    for table in &model.tables {
        let option = match (table.is_from_events, &table.from_rows) {
            (false, None) => continue,
            (true, None) => "from_events",
            (_, Some(_)) => "from_rows",
        };
        let problem = if table.is_from_events && table.from_rows.is_some() {
            "contradicts `from_events`; remove one of the options"
        } else if table.origin != Origin::Empty {
            "contradicts `rebuilt_in_version` and `converted_from`; remove one of the options"
        } else {
            continue;
        };
        let message = format!("`{option}` of table `{}` {problem}", table.name);
        errors.push(table.row.option_error(options::TABLE, message));
    }
    for field in model.messages.iter().flat_map(MessageDescriptor::fields) {
        let Some(problem) = problem_of(model, &field) else { continue };
        errors.push(field.error(format!("`backfill` of field `{}` {problem}", field.name())));
    }
}

fn problem_of(model: &Model, field: &FieldDescriptor) -> Option<String> {
    let options = options::field(field);
    let text = options.backfill?;
    Some(if model.tables.iter().all(|it| it.row != *field.parent_message()) {
        "has no effect, because its message is no table; remove the option".to_owned()
    } else if options.personal || options.person {
        "would give all persons the same value; remove the option".to_owned()
    } else if !is_singular(field) || matches!(field.kind(), Kind::Message(_) | Kind::Bytes) {
        "needs a single text, number, bool or enum; remove the option".to_owned()
    } else if parse(field, &text).is_none() {
        let kind = type_text(&model.package, &field.kind());
        format!("is {text:?}, which is no value of the type {kind}; correct it")
    } else {
        return None;
    })
}

fn parse(field: &FieldDescriptor, text: &str) -> Option<Value> {
    Some(match field.kind() {
        Kind::String => Value::String(text.to_owned()),
        Kind::Bool => Value::Bool(text.parse().ok()?),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(text.parse().ok()?),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(text.parse().ok()?),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(text.parse().ok()?),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(text.parse().ok()?),
        Kind::Float => Value::F32(text.parse().ok().filter(|it: &f32| it.is_finite())?),
        Kind::Double => Value::F64(text.parse().ok().filter(|it: &f64| it.is_finite())?),
        Kind::Enum(values) => Value::EnumNumber(values.get_value_by_name(text)?.number()),
        Kind::Bytes | Kind::Message(_) => return None,
    })
}
