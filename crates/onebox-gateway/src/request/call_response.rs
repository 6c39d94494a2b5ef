//! Reads the JSON with which a provider answers an outside call, or an operator in its place.

use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor};
use serde_json::Value;

use crate::{NoMatchingField, keep_declared, match_json_fields};

/// The reason why JSON is no response.
pub type UnreadableResponse = Box<dyn std::error::Error + Send + Sync>;

/// Refuses an object that has only undeclared fields, because it would become an empty message.
fn check_fields(json: &Value, returns: &MessageDescriptor) -> Result<(), NoMatchingField> {
    match match_json_fields(returns, json) {
        Err(_) if may_be_empty(returns) => Ok(()),
        result => result,
    }
}

/// Returns true if each field can be absent. Many providers omit an empty list or map.
fn may_be_empty(message: &MessageDescriptor) -> bool {
    // An `optional` field has a oneof of its own.
    let is_optional = |field: FieldDescriptor| field.field_descriptor_proto().oneof_index.is_some();
    message.fields().filter(|it| !it.is_list() && !it.is_map()).all(is_optional)
}

/// Returns the declared fields of a success, encoded.
///
/// # Errors
/// The JSON does not fit the message.
pub fn read_call_response(
    json: Value,
    returns: &MessageDescriptor,
) -> Result<Vec<u8>, UnreadableResponse> {
    check_fields(&json, returns).map_err(|error| error.to_string())?;
    let mut json = with_named_list(json, returns);
    keep_declared(returns, &mut json)?;
    let mut track = serde_path_to_error::Track::new();
    let json = serde_path_to_error::Deserializer::new(json, &mut track);
    let response = DynamicMessage::deserialize(returns.clone(), json);
    response.map(|it| it.encode_to_vec()).map_err(|error| match track.path() {
        path if path.iter().len() == 0 => error.into(),
        path => format!("{error}, in the field {path}").into(),
    })
}

/// A message cannot be a list, so its only field receives the list. Go writes no items as null.
#[must_use]
pub fn with_named_list(json: Value, message: &MessageDescriptor) -> Value {
    match &Vec::from_iter(message.fields())[..] {
        [field] if field.is_list() && (json.is_array() || json.is_null()) => {
            Value::from_iter([(field.name(), json)])
        }
        _ => json,
    }
}

#[cfg(test)]
mod tests {
    use prost_reflect::DescriptorPool;

    #[test]
    fn a_response_can_omit_lists_and_maps_but_not_all_plain_fields() {
        for (name, expected) in [("FieldMask", true), ("Struct", true), ("Type", false)] {
            let name = format!("google.protobuf.{name}");
            let message = DescriptorPool::global().get_message_by_name(&name).unwrap();
            assert_eq!(super::may_be_empty(&message), expected, "{name}");
        }
    }
}
