//! Validates the options `backfill`, `from_events` and `from_rows`, which give the first values to a
//! new field and to a new table.

use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, Value};

use super::{Edition, Model, Origin, is_singular, type_text};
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
pub(crate) fn read(model: &mut Model) -> Result<(), SchemaError> {
    for table in &model.tables {
        let option = match (table.is_from_events, &table.from_rows) {
            (false, None) => continue,
            (true, None) => "from_events",
            (_, Some(_)) => "from_rows",
        };
        let problem = if table.is_from_events && table.from_rows.is_some() {
            "contradicts `from_events`; remove one of the options"
        } else if model.edition < Edition::E2027 {
            "needs edition 2027; run `onebox upgrade`"
        } else if table.origin != Origin::Empty {
            "contradicts `rebuilt_in_version` and `converted_from`; remove one of the options"
        } else {
            continue;
        };
        let message = format!("`{option}` of table `{}` {problem}", table.name);
        return Err(table.row.option_error(options::TABLE, message));
    }
    for field in model.messages.iter().flat_map(|message| Vec::from_iter(message.fields())) {
        let Some(text) = options::field(&field).backfill else { continue };
        let fail = |problem: &str| {
            Err(field.error(format!("`backfill` of field `{}` {problem}", field.name())))
        };
        let Some(table) = model.tables.iter_mut().find(|it| it.row == *field.parent_message())
        else {
            return fail("has no effect, because its message is no table; remove the option");
        };
        if model.edition < Edition::E2027 {
            return fail("needs edition 2027; run `onebox upgrade`");
        }
        let options = options::field(&field);
        if options.personal || options.person {
            return fail("would give all persons the same value; remove the option");
        }
        if !is_singular(&field) || matches!(field.kind(), Kind::Message(_) | Kind::Bytes) {
            return fail("needs a single text, number, bool or enum; remove the option");
        }
        let Some(value) = parse(&field, &text) else {
            let kind = type_text(&model.package, &field.kind());
            return fail(&format!("is {text:?}, which is no value of the type {kind}; correct it"));
        };
        let mut row = DynamicMessage::new(table.row.clone());
        row.set_field(&field, value);
        table.backfills.insert(field.number(), Backfill { text, encoded: row.encode_to_vec() });
    }
    Ok(())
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
