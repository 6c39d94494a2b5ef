//! Converts a value from one type to another.

use base64::prelude::{BASE64_STANDARD, Engine};
use bigdecimal::{RoundingMode, ToPrimitive};
use onebox_service::{Duration, Outcome};

use super::arithmetic::{amount, no_number};
use super::{Call, decimal, json, times};
use crate::errors::invalid;
use crate::types::Type;
use crate::value::{Held, Value};

/// The instructions of SQLite that take as long as a conversion.
const WORK: usize = 8;

/// Returns true if both types have the same values in SQLite.
pub(crate) fn is_free(from: &Type, to: &Type) -> bool {
    let is_text = from.is_text() || matches!(from, Type::Time | Type::DateTime | Type::Date);
    match (from, to) {
        (Type::Null, _) | (Type::Bool, Type::Integer) | (Type::Json(_), Type::Json(_)) => true,
        (Type::Decimal | Type::Duration, Type::Decimal | Type::Duration) => true,
        (Type::Decimal | Type::Money | Type::Json(_), Type::Text(_)) => true,
        (_, Type::Text(_) | Type::Literal(_) | Type::Json(_)) => is_text,
        (Type::Duration | Type::Money | Type::Enum(_), _) => from == to,
        (_, Type::Any | Type::Mixed) => true,
        _ => from == to,
    }
}

/// Fails for a value that the new type lacks.
pub(crate) fn cast(call: &Call<'_>) -> Outcome<Held> {
    (call.charge)(WORK)?;
    convert(call.arguments[0], call.from, call.to).ok_or_else(|| {
        invalid(format!("a value cannot be converted to {}; filter such rows out", call.to))
    })
}

/// Returns NULL for a value that the new type lacks.
pub(crate) fn try_cast(call: &Call<'_>) -> Outcome<Held> {
    (call.charge)(WORK)?;
    Ok(convert(call.arguments[0], call.from, call.to).unwrap_or(Held::NULL))
}

/// Returns an untyped value as an integer or a float, or fails.
pub(crate) fn to_number(call: &Call<'_>) -> Outcome<Held> {
    number(call.arguments[0]).ok_or_else(no_number)
}

pub(crate) fn try_number(call: &Call<'_>) -> Outcome<Held> {
    Ok(number(call.arguments[0]).unwrap_or(Held::NULL))
}

fn number(value: Value<'_>) -> Option<Held> {
    let Value::Text(_) = value else { return value.real().map(|_| value.hold()) };
    let text = value.text()?;
    read(text, &Type::Integer)
        .or_else(|| Some(decimal::read(text).and(text.parse::<f64>().ok())?.into()))
}

pub(crate) fn convert(value: Value<'_>, from: &Type, to: &Type) -> Option<Held> {
    if value == Value::Null || is_free(from, to) {
        return Some(value.hold());
    }
    let is_exact = matches!(from, Type::Decimal | Type::Duration | Type::Money);
    match (from, to) {
        (_, Type::Text(_) | Type::Any | Type::Mixed) => print(value, from).map(Held::Text),
        (Type::Caller, Type::Integer) => Some(id_of(value.text()?)),
        (Type::Enum(_), Type::Enum(_)) => read(&print(value, from)?, to),
        // A date without a year or a day is no moment.
        (Type::Date, Type::Time) => Some(read(value.text()?, to).unwrap_or(Held::NULL)),
        (Type::Time | Type::DateTime, Type::Date) => {
            Some(Held::Text(value.text()?.get(..times::DATE_BYTES)?.to_owned()))
        }
        (_, Type::Bytes) => Some(Held::Blob(print(value, from)?.into_bytes())),
        (Type::Money, Type::Decimal) => read(decimal::split_money(value.text()?).0, to),
        (_, Type::Real) if is_exact => read(decimal::split_money(value.text()?).0, to),
        (_, Type::Integer) if is_exact => {
            let whole = amount(value).ok()?.0.with_scale_round(0, RoundingMode::Down);
            Held::integer(whole.to_i128()).ok()
        }
        (Type::Real, Type::Real | Type::Integer | Type::Decimal | Type::Duration) => {
            of_real(value.real()?, to)
        }
        _ => match value {
            Value::Text(_) if *to == Type::Integer => read(value.text()?, to).or_else(|| {
                convert(read(value.text()?, &Type::Decimal)?.view(), &Type::Decimal, to)
            }),
            Value::Text(_) => read(value.text()?, to),
            Value::Real(real) => of_real(real, to),
            Value::Integer(_) | Value::Large(_) => of_integer(value, to),
            Value::Null | Value::Blob(_) => None,
        },
    }
}

fn of_real(real: f64, to: &Type) -> Option<Held> {
    match to {
        Type::Real => Some(real.into()),
        Type::Integer => Held::integer(real.to_i128()).ok(),
        Type::Decimal | Type::Duration => read(&format!("{real:e}"), to),
        _ => None,
    }
}

fn of_integer(value: Value<'_>, to: &Type) -> Option<Held> {
    match to {
        Type::Bool => Some((value != Value::Integer(0)).into()),
        Type::Integer | Type::Enum(_) => Some(value.hold()),
        Type::Real => value.real().map(Held::from),
        Type::Decimal | Type::Duration => Some(Held::Text(value.integer()?.to_string())),
        _ => None,
    }
}

/// Only the digits of an id equal it. SQLite would also read `007` as 7 beside a column of integers.
fn id_of(name: &str) -> Held {
    let id = name.parse::<i128>().ok().filter(|id| id.to_string() == name);
    Held::integer(id).unwrap_or_else(|_| Held::Text(format!("#{name}")))
}

/// Reads a literal, or the text of a cast.
pub(crate) fn read(text: &str, to: &Type) -> Option<Held> {
    let plain = |text: &str| decimal::write(&decimal::read(text)?).ok();
    let trimmed = text.trim_ascii();
    Some(Held::Text(match to {
        Type::Bool => match trimmed {
            "true" | "1" => return Some(true.into()),
            "false" | "0" => return Some(false.into()),
            _ => return None,
        },
        Type::Integer => return Held::integer(Some(trimmed.parse().ok()?)).ok(),
        Type::Real => return trimmed.parse::<f64>().ok().map(Held::from),
        Type::Decimal if !trimmed.starts_with('{') => plain(trimmed)?,
        Type::Duration => plain(trimmed.strip_suffix('s').unwrap_or(trimmed))?,
        Type::Decimal | Type::Money | Type::Date if trimmed.starts_with('{') => {
            return json::read(&trimmed.parse().ok()?, to);
        }
        Type::Money => {
            let (digits, currency) = decimal::split_money(trimmed);
            let is_code = currency.len() == 3 && currency.bytes().all(|it| it.is_ascii_uppercase());
            format!("{} {currency}", plain(digits).filter(|_| is_code)?)
        }
        Type::Enum(values) => {
            // A value that the schema lacks is printed as its number.
            let number = values.get_value_by_name(text).map(|it| it.number());
            return Held::integer(Some(number.or_else(|| text.parse().ok())?.into())).ok();
        }
        Type::Time => times::write(times::read(trimmed)?)?,
        Type::DateTime => {
            let time = times::write(times::read(trimmed)?)?.replace('T', " ");
            time.trim_end_matches(['Z', '0']).trim_end_matches('.').to_owned()
        }
        // A `Date` can lack its year or its day.
        Type::Date
            if let Some(parts @ ([0, 0..=12, 0..=31] | [0..=9999, 0..=12, 0])) =
                times::split_date(trimmed) =>
        {
            times::join_date(parts)
        }
        // The beginning of a date is its first day.
        Type::Date if trimmed.len() <= times::DATE_BYTES => {
            times::write(times::read(trimmed)?)?[..times::DATE_BYTES].to_owned()
        }
        Type::Decimal | Type::Date => return None,
        Type::Bytes => return Some(Held::Blob(text.into())),
        Type::Json(_) => text.parse::<serde_json::Value>().ok().map(|_| text.to_owned())?,
        Type::Null
        | Type::Text(_)
        | Type::Literal(_)
        | Type::Caller
        | Type::Digits
        | Type::Any
        | Type::Mixed => text.to_owned(),
    }))
}

/// Returns the text of a value that is not NULL.
pub(crate) fn print(value: Value<'_>, from: &Type) -> Option<String> {
    Some(match (from, value) {
        (Type::Enum(values), Value::Integer(number)) => {
            let named = number.try_into().ok().and_then(|it| values.get_value(it));
            named.map_or_else(|| number.to_string(), |it| it.name().to_owned())
        }
        (Type::Duration, _) => {
            let (seconds, nanos) = decimal::to_nanos(value.text()?)?;
            Some(Duration { seconds, nanos }).filter(|it| it.is_valid())?.to_string()
        }
        (_, Value::Integer(number)) => number.to_string(),
        (_, Value::Large(number)) => number.to_string(),
        (_, Value::Real(f64::INFINITY)) => "Infinity".to_owned(),
        (_, Value::Real(f64::NEG_INFINITY)) => "-Infinity".to_owned(),
        (_, Value::Real(real)) => format!("{real:?}"),
        (_, Value::Text(text) | Value::Blob(text)) => str::from_utf8(text).ok()?.to_owned(),
        (_, Value::Null) => return None,
    })
}

pub(crate) fn base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}
