//! Converts the body of a provider's error to the `reason` of a refusal.
//!
//! Invariant: JSON stays valid JSON within the limit of a reason, because services parse it.

use onebox_replica::capabilities::deliveries::dispatcher::CALL_REASON_BYTES_MAX;
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor};
use serde_json::{Map, Value};

/// Ends a text that was cut.
const ELLIPSIS: char = '…';

/// Returns the body of an error without a declared message.
pub(super) fn of_body(text: String) -> String {
    if text.len() <= CALL_REASON_BYTES_MAX {
        return text;
    }
    serde_json::from_str(&text).map_or(text, shortened)
}

/// Returns an object with those fields of the message that have the declared types, and are not
/// personal.
pub(super) fn of_fields(text: &str, message: Option<MessageDescriptor>) -> String {
    let fields = message.and_then(|message| {
        let mut json = onebox_gateway::with_named_list(text.parse().ok()?, &message);
        onebox_gateway::keep_declared(&message, &mut json).ok()?;
        remove_mistyped(&message, &mut json);
        hide_personal(&message, &mut json);
        Some(json).filter(Value::is_object)
    });
    fields.map_or_else(|| "{}".to_owned(), shortened)
}

/// An object in the place of a text would carry undeclared fields into the log.
fn remove_mistyped(message: &MessageDescriptor, json: &mut Value) {
    match json {
        _ if message.package_name() == "google.protobuf" || message.is_map_entry() => {}
        Value::Array(items) => items.iter_mut().for_each(|item| remove_mistyped(message, item)),
        Value::Object(members) => members.retain(|name, value| {
            let field =
                message.get_field_by_json_name(name).or_else(|| message.get_field_by_name(name));
            if let Some(inner) = field.and_then(|field| field.kind().as_message().cloned()) {
                remove_mistyped(&inner, value);
            }
            let alone = Value::from_iter([(name.clone(), value.clone())]);
            DynamicMessage::deserialize(message.clone(), alone).is_ok()
        }),
        _ => {}
    }
}

/// A reason is stored in clear text, so no erasure would reach the value of a personal field.
fn hide_personal(message: &MessageDescriptor, json: &mut Value) {
    match json {
        Value::Array(items) => items.iter_mut().for_each(|item| hide_personal(message, item)),
        Value::Object(members) if message.is_map_entry() => {
            if let Some(inner) = message.map_entry_value_field().kind().as_message() {
                members.values_mut().for_each(|value| hide_personal(inner, value));
            }
        }
        Value::Object(members) => members.retain(|name, value| {
            let field =
                message.get_field_by_json_name(name).or_else(|| message.get_field_by_name(name));
            if let Some(inner) = field.as_ref().and_then(|it| it.kind().as_message().cloned()) {
                hide_personal(&inner, value);
            }
            !field.is_some_and(|field| is_personal(&field))
        }),
        _ => {}
    }
}

fn is_personal(field: &FieldDescriptor) -> bool {
    let Some(extension) = field.parent_pool().get_extension_by_name("onebox.field") else {
        return false;
    };
    let options = field.options();
    let marks = options.get_extension(&extension);
    let mark = marks.as_message().and_then(|marks| marks.get_field_by_name("personal"));
    mark.is_some_and(|mark| mark.as_bool() == Some(true))
}

fn shortened(json: Value) -> String {
    within(json, CALL_REASON_BYTES_MAX).unwrap_or_default().to_string()
}

/// Returns the part of a value that fits. An object keeps its smallest members, because codes are
/// short, and embedded objects long. A list and a text keep their beginnings.
fn within(json: Value, bytes: usize) -> Option<Value> {
    if size(&json) <= bytes {
        return Some(json);
    }
    // Two bytes are for the brackets or the quotes.
    let mut room = bytes.checked_sub(2)?;
    match json {
        Value::Object(members) => {
            let mut members = Vec::from_iter(members);
            members.sort_by_cached_key(|(name, value)| name.len() + size(value));
            let kept = members.into_iter().map_while(|(name, value)| {
                room = room.checked_sub(size(&name[..].into()) + 1)?;
                Some((name, take(value, &mut room)?))
            });
            Some(Map::from_iter(kept).into())
        }
        Value::Array(items) => {
            Some(items.into_iter().map_while(|it| take(it, &mut room)).collect())
        }
        Value::String(text) => {
            room = room.checked_sub(ELLIPSIS.len_utf8())?;
            let kept = text.chars().map_while(|letter| {
                room = room.checked_sub(size(&letter.to_string().into()) - 2)?;
                Some(letter)
            });
            Some(String::from_iter(kept.chain([ELLIPSIS])).into())
        }
        _ => None,
    }
}

/// Subtracts an item and its comma from the room.
fn take(json: Value, room: &mut usize) -> Option<Value> {
    let json = within(json, room.checked_sub(1)?)?;
    *room -= size(&json) + 1;
    Some(json)
}

fn size(json: &Value) -> usize {
    json.to_string().len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shortened_json_fits_each_limit_and_keeps_the_short_members() {
        let text = "é\n\u{1}😀".repeat(9);
        let json = serde_json::json!({ "error": { "a": [text, 12345, { "\"": text }], "z": 7 } });
        for bytes in 2..=size(&json) {
            let short = within(json.clone(), bytes).unwrap();
            assert!(size(&short) <= bytes, "{bytes}: {short}");
            assert!(bytes < 20 || short["error"]["z"] == 7, "{bytes}: {short}");
        }
    }
}
