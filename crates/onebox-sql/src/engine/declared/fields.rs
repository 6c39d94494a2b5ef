//! Converts a value of SQL to the type of a field. The build checks the types, so only the range of a
//! value can fail a request.

use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};
use serde_json::Value as Json;

use crate::columns::wrapped_field;
use crate::compile::{explain_literal, unfit_literal};
use crate::types::{Shape, Type};
use crate::value::Value;
use crate::values::{casts, json, times};

type Reflected = prost_reflect::Value;

/// The levels of two recursive messages that the check compares.
const DEPTH_MAX: usize = 4;

/// Returns the reason why the values of a type cannot fill a field of another type.
pub(super) fn misfit(from: &Type, to: &Type, depth: usize) -> Option<String> {
    use Type::{
        Bool, Caller, Date, DateTime, Decimal, Duration, Enum, Integer, Money, Real, Text, Time,
    };
    let inner = |from: &Type, to: &Type| misfit(from, to, depth + 1);
    let fits = match (from, to) {
        _ if from == to || depth > DEPTH_MAX => true,
        (Type::Literal(_), _) => return unfit_literal(from, to).map(|it| explain_literal(it, to)),
        (Type::Json(Shape::List(own)), Type::Json(Shape::List(item))) => {
            return misfit(own, item, depth);
        }
        (Type::Json(Shape::Map(own)), Type::Json(Shape::Map(entry))) => {
            let is_text = matches!(entry.0, Text(_));
            return inner(&own.0, &entry.0)
                .filter(|_| !is_text)
                .or_else(|| inner(&own.1, &entry.1));
        }
        (Type::Json(Shape::Object(members)), Type::Json(Shape::Map(entry))) => {
            return members.iter().find_map(|(_, kind)| inner(kind, &entry.1));
        }
        (
            Type::Json(own @ (Shape::Object(_) | Shape::Message(_))),
            Type::Json(Shape::Message(message)),
        ) => {
            return own.members().iter().find_map(|(name, kind)| match field_of(message, name) {
                Some(field) => {
                    inner(kind, &Type::of_field(&field)).map(|it| format!("member `{name}`: {it}"))
                }
                None => Some(format!("{} has no field `{name}`", message.name())),
            });
        }
        (Enum(own), Enum(values)) => {
            own.values().all(|it| values.get_value_by_name(it.name()).is_some())
        }
        (Type::Null, _) | (_, Type::Json(Shape::Unknown)) => true,
        (Bool | Integer, Bool | Integer | Real | Decimal | Duration | Enum(_))
        | (Caller, Integer) => true,
        (Decimal | Duration, Real | Decimal | Duration) | (DateTime | Date, Time) => true,
        (Type::Digits, Integer | Real | Decimal) => true,
        (Type::Json(Shape::Object(_)), Decimal | Money | Date) => true,
        (_, Text(_)) => !matches!(from, Bool | Integer | Real | Type::Bytes),
        _ => false,
    };
    (!fits).then(|| {
        format!("its type is {from}, and that of the field is {to}; change the field, or convert it, as with cast(round(x) as integer)")
    })
}

fn field_of(message: &MessageDescriptor, name: &str) -> Option<FieldDescriptor> {
    message.get_field_by_name(name).or_else(|| message.get_field_by_json_name(name))
}

/// Converts a value that is not NULL. `to` is the type of the field, or of one of its items.
pub(super) fn convert(
    field: &FieldDescriptor,
    value: Value<'_>,
    (from, to): (&Type, &Type),
) -> Option<Reflected> {
    if let Type::Json(shape) = to {
        let mut json = match (from, value.text()) {
            (Type::Json(_) | Type::Literal(_), Some(text)) if let Ok(json) = text.parse() => json,
            (Type::Any | Type::Mixed, Some(text))
                if text.starts_with(['{', '['])
                    && let Ok(json) = text.parse() =>
            {
                json
            }
            (_, Some(text)) if *shape != Shape::Unknown => text.parse().ok()?,
            _ if *from == Type::Date => json::scalar(value, from)?,
            _ => json::write(value, from)?,
        };
        adapt(&mut json, from, to)?;
        if let (Kind::Message(message), Shape::Message(_) | Shape::Unknown) = (field.kind(), shape)
        {
            return DynamicMessage::deserialize(message, json).ok().map(Reflected::Message);
        }
        let whole = serde_json::json!({ field.json_name(): json });
        let mut parent = DynamicMessage::deserialize(field.parent_message().clone(), whole).ok()?;
        return Some(
            parent.take_field(field).unwrap_or_else(|| Reflected::default_value_for_field(field)),
        );
    }
    if casts::is_free(from, to) {
        return single(&field.kind(), value, to);
    }
    // A cast would drop the fraction.
    let real = || casts::convert(value, from, &Type::Real)?.view().real();
    (*to != Type::Integer || real().is_some_and(|it| it.fract() == 0.0)).then_some(())?;
    single(&field.kind(), casts::convert(value, from, to)?.view(), to)
}

fn single(kind: &Kind, value: Value<'_>, to: &Type) -> Option<Reflected> {
    Some(match kind {
        Kind::Bool => Reflected::Bool(value.integer()? != 0),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => {
            Reflected::I32(value.integer()?.try_into().ok()?)
        }
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => {
            Reflected::I64(value.integer()?.try_into().ok()?)
        }
        Kind::Uint32 | Kind::Fixed32 => Reflected::U32(value.integer()?.try_into().ok()?),
        Kind::Uint64 | Kind::Fixed64 => Reflected::U64(value.integer()?.try_into().ok()?),
        Kind::Float => Reflected::F32(value.real()? as f32),
        Kind::Double => Reflected::F64(value.real()?),
        Kind::String => Reflected::String(value.text()?.to_owned()),
        Kind::Bytes => match value {
            Value::Blob(bytes) => Reflected::Bytes(bytes.to_vec().into()),
            _ => return None,
        },
        Kind::Enum(_) => Reflected::EnumNumber(value.integer()?.try_into().ok()?),
        Kind::Message(message) if *to == Type::Time => {
            let time = times::read(value.text()?)?.encode_to_vec();
            Reflected::Message(DynamicMessage::decode(message.clone(), &time[..]).ok()?)
        }
        Kind::Message(message) if let Some(inner) = wrapped_field(message) => {
            let mut wrapper = DynamicMessage::new(message.clone());
            wrapper.set_field(&inner, single(&inner.kind(), value, to)?);
            Reflected::Message(wrapper)
        }
        Kind::Message(message) => Reflected::Message(
            DynamicMessage::deserialize(message.clone(), json::write(value, to)?).ok()?,
        ),
    })
}

/// Converts the decimals in JSON to the numbers of a `Struct`.
fn loosen(json: &mut Json, from: &Type) {
    match (json, from) {
        (Json::Array(items), Type::Json(Shape::List(item))) => {
            items.iter_mut().for_each(|it| loosen(it, item))
        }
        (Json::Object(members), Type::Json(Shape::Map(entry))) => {
            members.values_mut().for_each(|it| loosen(it, &entry.1))
        }
        (Json::Object(members), Type::Json(Shape::Object(known))) => {
            known
                .iter()
                .for_each(|(name, kind)| _ = members.get_mut(name).map(|it| loosen(it, kind)));
        }
        (json, Type::Decimal) => {
            let number = json::read(json, &Type::Real).and_then(|it| it.view().real());
            *json = number.into();
        }
        _ => {}
    }
}

/// Converts the JSON of one type to that of another. A value without a type is read as the new one.
fn adapt(json: &mut Json, from: &Type, to: &Type) -> Option<()> {
    let own = if let Type::Json(shape) = from { shape } else { &Shape::Unknown };
    match (json, to) {
        (Json::Null, _) => {}
        (json, Type::Json(Shape::Unknown)) => loosen(json, from),
        (_, Type::Json(Shape::Message(_)) | Type::Text(_) | Type::Integer) if from == to => {}
        (Json::Array(items), Type::Json(Shape::List(item))) => {
            // A `LEFT JOIN` without a match gives `[null]`.
            items.retain(|it| !it.is_null() || **item == Type::Json(Shape::Unknown));
            let from = if let Shape::List(own) = own { own } else { &Type::Any };
            items.iter_mut().try_for_each(|it| adapt(it, from, item))?;
        }
        (Json::Object(members), Type::Json(shape)) => {
            let known = own.members();
            members.retain(|_, it| !it.is_null() || matches!(shape, Shape::Message(_)));
            for (name, member) in members {
                let from = match own {
                    Shape::Map(entry) => &entry.1,
                    _ => known.iter().find(|it| it.0 == *name).map_or(&Type::Any, |it| &it.1),
                };
                match shape {
                    Shape::Message(message) => {
                        adapt(member, from, &Type::of_field(&field_of(message, name)?))?
                    }
                    Shape::Map(entry) => adapt(member, from, &entry.1)?,
                    _ => return None,
                }
            }
        }
        (_, Type::Json(_)) => return None,
        (json, _) => {
            let from = if from.is_untyped() || matches!(from, Type::Json(_)) { to } else { from };
            let value = casts::convert(json::read(json, from)?.view(), from, to)?;
            *json = match (to, value.view()) {
                (Type::Enum(_), Value::Integer(number)) => number.into(),
                (_, value) => json::write(value, to)?,
            };
        }
    }
    Some(())
}
