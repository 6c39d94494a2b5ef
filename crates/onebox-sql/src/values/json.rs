//! Converts between the values of SQL and the JSON of protobuf.

use base64::prelude::{BASE64_STANDARD, Engine};
use onebox_service::{Code, Outcome, Refusal};
use serde_json::{Value as Json, json};

use super::{Call, casts, decimal, times};
use crate::errors::out_of_range;
use crate::types::Type;
use crate::value::{Held, Value};

/// JavaScript rounds larger integers, so they become strings.
const INTEGER_MAX: u64 = (1 << 53) - 1;
/// The instructions of SQLite that take as long as a conversion.
const WORK: usize = 8;

/// Converts a value that SQLite has taken from JSON. One of another type is NULL: it belongs to an
/// event that a later condition drops.
pub(crate) fn extracted(call: &Call<'_>) -> Outcome<Held> {
    (call.charge)(WORK)?;
    let json = match (call.arguments[0], call.to) {
        (Value::Integer(_), Type::Integer) => return Ok(call.arguments[0].hold()),
        (Value::Integer(number), _) => number.into(),
        (Value::Real(real), _) => real.into(),
        (Value::Text(text @ [b'{', ..]), Type::Decimal | Type::Real | Type::Money | Type::Date) => {
            let message = format!("a stored {} in JSON is malformed; correct its row", call.to);
            let value = serde_json::from_slice(text).ok().and_then(|it| read(&it, call.to));
            return value.ok_or_else(|| Refusal::platform(Code::FailedPrecondition, message));
        }
        _ => call.text(0)?.into(),
    };
    Ok(read(&json, call.to).unwrap_or(Held::NULL))
}

/// Returns the text of a value's JSON.
pub(crate) fn encode(call: &Call<'_>) -> Outcome<Held> {
    (call.charge)(WORK)?;
    let json = write(call.arguments[0], call.from);
    let unfit = || out_of_range(format!("a {} is too large for JSON; cast it", call.from));
    json.map(|it| Held::Text(it.to_string())).ok_or_else(unfit)
}

pub(crate) fn read(json: &Json, to: &Type) -> Option<Held> {
    // JSON can omit a field that is 0.
    let integer = |name: &str| match &json[name] {
        Json::Null => Some(0),
        member => member.as_i64().or_else(|| member.as_str()?.parse().ok()),
    };
    let text = |name: &str| json.get(name).map_or(Some(""), Json::as_str);
    match (json, to) {
        (Json::Null, _) => Some(Held::NULL),
        (Json::Object(_), Type::Decimal | Type::Real) if json["value"].is_number() => {
            read(&json["value"], to)
        }
        (Json::Object(_), Type::Decimal | Type::Real) => {
            casts::read(Some(text("value")?).filter(|it| !it.is_empty()).unwrap_or("0"), to)
        }
        (Json::Object(_), Type::Money) => {
            let amount = decimal::of_nanos(integer("units")?.into(), integer("nanos")?.into());
            Some(Held::Text(format!("{amount} {}", text("currencyCode")?)))
        }
        (Json::Object(_), Type::Date) => {
            let [year, month, day] =
                ["year", "month", "day"].map(|it| integer(it)?.try_into().ok());
            Some(Held::Text(times::join_date([year?, month?, day?])))
        }
        (_, Type::Json(_)) | (Json::Object(_) | Json::Array(_), _) => {
            casts::read(&json.to_string(), to)
        }
        (Json::String(text), Type::Bytes) => BASE64_STANDARD.decode(text).ok().map(Held::Blob),
        (Json::String(text), Type::DateTime) => Some(Held::Text(text.clone())),
        (Json::String(text), _) => casts::read(text, to),
        (Json::Bool(flag), _) => casts::convert(Held::from(*flag).view(), &Type::Bool, to),
        (Json::Number(number), Type::Integer) if number.as_f64()?.fract() != 0.0 => None,
        (Json::Number(number), _) => {
            let integer = number.as_i128().and_then(|it| Held::integer(Some(it)).ok());
            casts::convert(integer.or(number.as_f64().map(Held::from))?.view(), &Type::Any, to)
        }
    }
}

/// Returns `None` for a value that the JSON of its type cannot hold.
pub(crate) fn write(value: Value<'_>, from: &Type) -> Option<Json> {
    Some(match (from, value) {
        (_, Value::Null) => Json::Null,
        (Type::Bool, _) => (value != Value::Integer(0)).into(),
        (Type::Decimal, _) => json!({ "value": value.text()? }),
        (Type::Money, _) => {
            let (amount, currency) = decimal::split_money(value.text()?);
            let (units, nanos) = decimal::to_nanos(amount)?;
            json!({ "currencyCode": currency, "units": units.to_string(), "nanos": nanos })
        }
        (Type::Date, _) => {
            let [year, month, day] = times::split_date(value.text()?)?;
            json!({ "year": year, "month": month, "day": day })
        }
        (Type::Json(_), _) => value.text()?.parse().ok()?,
        _ => scalar(value, from)?,
    })
}

/// Returns a value as a number or a string.
pub(crate) fn scalar(value: Value<'_>, from: &Type) -> Option<Json> {
    Some(match value {
        Value::Null => Json::Null,
        Value::Integer(number)
            if number.unsigned_abs() <= INTEGER_MAX && !matches!(from, Type::Enum(_)) =>
        {
            number.into()
        }
        Value::Real(real) if real.is_finite() => real.into(),
        Value::Blob(bytes) => casts::base64(bytes).into(),
        _ => casts::print(value, from)?.into(),
    })
}
