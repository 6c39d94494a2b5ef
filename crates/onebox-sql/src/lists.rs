//! The function `contains(list, item)`, which an index on the items of a list can serve.

use std::ffi::CStr;

use onebox_service::{Code, Outcome, Refusal};
use serde_json::Value as Json;

use crate::columns::write_sortable;
use crate::value::Value;

pub(crate) const CONTAINS: &CStr = c"contains";
/// A longer list counts against the budget in each call.
pub(crate) const FREE_BYTES_MAX: usize = 256;

/// Returns 1 if the JSON of a list has an item, and NULL if an argument is NULL.
pub(crate) fn contains(list: Value<'_>, wanted: Value<'_>) -> Outcome<Value<'static>> {
    let items: Option<Vec<Json>> = match (list, wanted) {
        (Value::Null, _) | (_, Value::Null) => return Ok(Value::Null),
        (Value::Text(json), _) => serde_json::from_slice(json).ok(),
        _ => None,
    };
    let text = match wanted {
        Value::Text(text) => Some(String::from_utf8_lossy(text).into_owned()),
        Value::Integer(number) => Some(number.to_string()),
        Value::Large(number) => Some(number.to_string()),
        Value::Null | Value::Real(_) | Value::Blob(_) => None,
    };
    let Some((items, text)) = items.zip(text) else {
        let message = "contains() needs a list, and then a text or an integer";
        return Err(Refusal::platform(Code::InvalidArgument, message));
    };
    // A time in SQL has nine decimals, and JSON omits those that are zero.
    let time = text.parse().ok().filter(|it| write_sortable(*it, &mut String::new()) == text);
    // JSON has 64-bit integers as texts.
    let is_found = items.iter().any(|item| match item {
        Json::String(item) => *item == text || (time.is_some() && item.parse().ok() == time),
        Json::Number(item) => item.to_string() == text,
        Json::Bool(item) => u8::from(*item).to_string() == text,
        Json::Null | Json::Array(_) | Json::Object(_) => false,
    });
    Ok(Value::Integer(is_found.into()))
}
