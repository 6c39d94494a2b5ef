//! The function `contains(list, item)`.

use std::ffi::CStr;

use onebox_service::Outcome;
use serde_json::Value as Json;

use super::{Call, Charge, collations, json};
use crate::errors::invalid;
use crate::types::Type;
use crate::value::{Held, Value};

/// An index on the items of a list can serve this function.
pub(crate) const CONTAINS: &CStr = c"contains";

/// Finds a text, an integer, a bool or the name of an enum's value.
pub(crate) fn contains(list: Value<'_>, wanted: Value<'_>, charge: Charge<'_>) -> Outcome<Held> {
    let kind = if wanted.integer().is_some() { Type::Integer } else { Type::TEXT };
    search(list, wanted, &kind, charge)
}

/// Finds an item of any type, without an index. The item is the first argument.
pub(crate) fn is_item(call: &Call<'_>) -> Outcome<Held> {
    search(call.arguments[1], call.arguments[0], call.from, call.charge)
}

fn search(list: Value<'_>, wanted: Value<'_>, kind: &Type, charge: Charge<'_>) -> Outcome<Held> {
    if list == Value::Null || wanted == Value::Null {
        return Ok(Held::NULL);
    }
    // Each call parses the list, which may be a long parameter.
    charge(list.bytes())?;
    let items = list.text().and_then(|it| serde_json::from_str::<Vec<Json>>(it).ok());
    let items = items.ok_or_else(|| invalid("contains() needs a list as its first argument"))?;
    let mut items = items.iter().filter_map(|it| json::read(it, kind));
    Ok(items.any(|it| collations::are_equal(it.view(), wanted, kind)).into())
}
