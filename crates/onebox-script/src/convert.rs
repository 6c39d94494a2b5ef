//! Converts messages to Lua tables and back. The keys are the names of the fields in the schema.
//!
//! Numbers in Luau have 53 bits. Larger integers become text, in both directions, so that no digit
//! is lost.

use mlua::{Lua, Table, Value as LuaValue};
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage, Value,
};

/// The largest integer up to which all integers are exact in Luau.
const EXACT_MAX: u64 = 1 << 53;
/// The largest size of a result: the bytes of its texts, and [`VALUE_BYTES`] for each key and value.
const RESULT_BYTES_MAX: usize = 1024 * 1024;
const VALUE_BYTES: usize = 8;
/// The largest number of nested tables in a result.
const RESULT_DEPTH_MAX: usize = 32;

pub(crate) fn to_lua(lua: &Lua, message: &DynamicMessage) -> mlua::Result<Table> {
    let table = lua.create_table()?;
    for field in message.descriptor().fields() {
        if field.supports_presence() && !message.has_field(&field) {
            continue;
        }
        table.set(field.name(), value_to_lua(lua, &message.get_field(&field), &field.kind())?)?;
    }
    Ok(table)
}

fn value_to_lua(lua: &Lua, value: &Value, kind: &Kind) -> mlua::Result<LuaValue> {
    let text = |text: &[u8]| lua.create_string(text).map(LuaValue::String);
    match value {
        Value::Bool(value) => Ok(LuaValue::Boolean(*value)),
        Value::I32(value) => Ok(LuaValue::Number(f64::from(*value))),
        Value::U32(value) => Ok(LuaValue::Number(f64::from(*value))),
        Value::I64(value) if value.unsigned_abs() > EXACT_MAX => text(value.to_string().as_bytes()),
        Value::I64(value) => Ok(LuaValue::Number(*value as f64)),
        Value::U64(value) if *value > EXACT_MAX => text(value.to_string().as_bytes()),
        Value::U64(value) => Ok(LuaValue::Number(*value as f64)),
        Value::F32(value) => Ok(LuaValue::Number(f64::from(*value))),
        Value::F64(value) => Ok(LuaValue::Number(*value)),
        Value::String(value) => text(value.as_bytes()),
        Value::Bytes(value) => text(value),
        Value::EnumNumber(number) => match kind {
            Kind::Enum(names) => match names.get_value(*number) {
                Some(name) => text(name.name().as_bytes()),
                None => Ok(LuaValue::Number(f64::from(*number))),
            },
            _ => Ok(LuaValue::Number(f64::from(*number))),
        },
        Value::Message(message) => to_lua(lua, message).map(LuaValue::Table),
        Value::List(items) => {
            let table = lua.create_table_with_capacity(items.len(), 0)?;
            for item in items {
                table.push(value_to_lua(lua, item, kind)?)?;
            }
            Ok(LuaValue::Table(table))
        }
        Value::Map(entries) => {
            let table = lua.create_table()?;
            let Kind::Message(entry) = kind else { return Ok(LuaValue::Table(table)) };
            let value_kind = entry.map_entry_value_field().kind();
            for (key, value) in entries {
                let key = value_to_lua(lua, &Value::from(key.clone()), kind)?;
                table.set(key, value_to_lua(lua, value, &value_kind)?)?;
            }
            Ok(LuaValue::Table(table))
        }
    }
}

/// Checks the size of a result. A small table can refer to a long text many times, or to itself.
pub(crate) fn check_size(result: &LuaValue) -> Result<(), String> {
    add_size(result, 0, &mut 0)
}

fn add_size(value: &LuaValue, depth: usize, bytes: &mut usize) -> Result<(), String> {
    *bytes += VALUE_BYTES + value.as_string().map_or(0, |text| text.as_bytes().len());
    if *bytes > RESULT_BYTES_MAX || depth > RESULT_DEPTH_MAX {
        return Err(format!(
            "its result exceeds {RESULT_BYTES_MAX} bytes or {RESULT_DEPTH_MAX} nested tables"
        ));
    }
    let LuaValue::Table(table) = value else { return Ok(()) };
    table.pairs::<LuaValue, LuaValue>().try_for_each(|pair| {
        let (key, value) = pair.map_err(|error| error.to_string())?;
        add_size(&key, depth + 1, bytes)?;
        add_size(&value, depth + 1, bytes)
    })
}

/// Converts the result of a script to a message.
///
/// # Errors
/// The field that is wrong, and what it should be.
pub(crate) fn from_lua(
    value: &LuaValue,
    descriptor: &MessageDescriptor,
) -> Result<DynamicMessage, String> {
    let LuaValue::Table(table) = value else {
        return Err(format!("expected a table, found {}", value.type_name()));
    };
    let mut message = DynamicMessage::new(descriptor.clone());
    for pair in table.pairs::<LuaValue, LuaValue>() {
        let (key, value) = pair.map_err(|error| error.to_string())?;
        let name = name_of(&key);
        let Some(field) = descriptor.get_field_by_name(&name) else {
            let names: Vec<String> =
                descriptor.fields().map(|field| field.name().to_owned()).collect();
            return Err(format!("it has no field {name:?}, only {}", names.join(", ")));
        };
        let in_field = |problem| format!("field {name}: {problem}");
        message.set_field(&field, field_from_lua(&value, &field).map_err(in_field)?);
    }
    Ok(message)
}

/// Returns a value as text. The `__tostring` of a table must not run: the memory has no limit here.
fn name_of(value: &LuaValue) -> String {
    if value.is_table() { "table".to_owned() } else { value.to_string().unwrap_or_default() }
}

fn field_from_lua(value: &LuaValue, field: &FieldDescriptor) -> Result<Value, String> {
    let kind = field.kind();
    if !field.is_list() && !field.is_map() {
        return value_from_lua(value, &kind);
    }
    let LuaValue::Table(table) = value else {
        return Err(format!("expected a table, found {}", value.type_name()));
    };
    if field.is_list() {
        let items = table.sequence_values::<LuaValue>().map(|item| {
            item.map_err(|error| error.to_string()).and_then(|item| value_from_lua(&item, &kind))
        });
        return items.collect::<Result<_, _>>().map(Value::List);
    }
    let Kind::Message(entry) = kind else { return Err("expected a map".to_owned()) };
    let (key_kind, value_kind) =
        (entry.map_entry_key_field().kind(), entry.map_entry_value_field().kind());
    let entries = table.pairs::<LuaValue, LuaValue>().map(|pair| {
        let (key, value) = pair.map_err(|error| error.to_string())?;
        let key: MapKey = match value_from_lua(&key, &key_kind)? {
            Value::Bool(key) => MapKey::Bool(key),
            Value::I32(key) => MapKey::I32(key),
            Value::I64(key) => MapKey::I64(key),
            Value::U32(key) => MapKey::U32(key),
            Value::U64(key) => MapKey::U64(key),
            Value::String(key) => MapKey::String(key),
            _ => return Err("expected another key".to_owned()),
        };
        Ok((key, value_from_lua(&value, &value_kind)?))
    });
    entries.collect::<Result<_, String>>().map(Value::Map)
}

fn value_from_lua(value: &LuaValue, kind: &Kind) -> Result<Value, String> {
    let expected = |what: &str| format!("expected {what}, found {}", value.type_name());
    Ok(match kind {
        Kind::Bool => Value::Bool(value.as_boolean().ok_or_else(|| expected("true or false"))?),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(integer(value)?),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(integer(value)?),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(integer(value)?),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(integer(value)?),
        Kind::Float => Value::F32(number(value).ok_or_else(|| expected("a number"))? as f32),
        Kind::Double => Value::F64(number(value).ok_or_else(|| expected("a number"))?),
        Kind::String => {
            let text = value.as_string().ok_or_else(|| expected("text"))?;
            Value::String(text.to_str().map_err(|_| "the text is not UTF-8")?.to_owned())
        }
        Kind::Bytes => {
            let text = value.as_string().ok_or_else(|| expected("text"))?;
            Value::Bytes(text.as_bytes().to_vec().into())
        }
        Kind::Enum(names) => {
            let name = name_of(value);
            let found = names.get_value_by_name(&name);
            Value::EnumNumber(found.ok_or_else(|| format!("unknown value {name:?}"))?.number())
        }
        Kind::Message(message) => Value::Message(from_lua(value, message)?),
    })
}

fn number(value: &LuaValue) -> Option<f64> {
    match value {
        LuaValue::Number(number) => Some(*number),
        LuaValue::Integer(number) => Some(*number as f64),
        _ => None,
    }
}

/// Returns an integer from a number, or from text.
fn integer<T: TryFrom<i128>>(value: &LuaValue) -> Result<T, String> {
    let integer = match (number(value), value) {
        (Some(number), _) if number.fract() != 0.0 => {
            return Err(format!("{number} is not an integer"));
        }
        (Some(number), _) if number.abs() > EXACT_MAX as f64 => {
            return Err(format!("{number} may have lost digits; return it as text"));
        }
        (Some(number), _) => number as i128,
        (None, LuaValue::String(text)) => {
            let text = text.to_string_lossy();
            text.parse().map_err(|_| format!("{text:?} is not an integer"))?
        }
        _ => return Err(format!("expected an integer, found {}", value.type_name())),
    };
    T::try_from(integer).map_err(|_| format!("{integer} does not fit the field"))
}
