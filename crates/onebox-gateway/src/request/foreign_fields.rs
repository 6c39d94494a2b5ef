//! Detects a record or a webhook that has fields, but none of the request. Unknown fields are
//! dropped, so such input would execute as an empty request.
//!
//! Only the top level counts, because senders vary the nested objects with the type of an event.

use std::collections::BTreeSet;
use std::fmt;

use prost::encoding::{DecodeContext, decode_key, skip_field};
use prost_reflect::MessageDescriptor;
use serde_json::Value;

use crate::request::headers::shown;

/// The length at which a list of names ends. A parked record stores only 300 bytes of its error.
const LIST_BYTES: usize = 80;

/// The input of a third party has no field of the request.
#[derive(Debug)]
pub struct NoMatchingField {
    request: String,
    given: String,
    declared: String,
}

/// Checks the members of a JSON object, or of a form.
///
/// # Errors
/// Both the object and the request have fields, but they share none.
pub fn match_json_fields(request: &MessageDescriptor, json: &Value) -> Result<(), NoMatchingField> {
    // A `Struct` accepts all names.
    let members = json.as_object().filter(|_| request.package_name() != "google.protobuf");
    let names = || members.into_iter().flat_map(|members| members.keys());
    let is_declared = |name: &String| {
        request.get_field_by_json_name(name).is_some() || request.get_field_by_name(name).is_some()
    };
    if names().any(is_declared) {
        return Ok(());
    }
    let given = list(names().map(|name| format!("{:?}", shown(name))));
    refuse_unless_empty(request, given, list(request.fields().map(|it| it.name().to_owned())))
}

/// Checks the field numbers of an encoded message. Invalid bytes pass, for the decoder to report.
///
/// # Errors
/// Both the message and the request have fields, but they share none.
pub fn match_protobuf_fields(
    request: &MessageDescriptor,
    mut bytes: &[u8],
) -> Result<(), NoMatchingField> {
    let mut numbers = BTreeSet::new();
    while !bytes.is_empty() {
        let Ok((number, wire_type)) = decode_key(&mut bytes) else { return Ok(()) };
        if request.get_field(number).is_some()
            || skip_field(wire_type, number, &mut bytes, DecodeContext::default()).is_err()
        {
            return Ok(());
        }
        numbers.insert(number);
    }
    let given = list(numbers.iter().map(|number| format!("field {number}")));
    let declared = list(request.fields().map(|it| format!("{} = {}", it.name(), it.number())));
    refuse_unless_empty(request, given, declared)
}

/// Empty input loses nothing, and a request without fields needs nothing.
fn refuse_unless_empty(
    request: &MessageDescriptor,
    given: String,
    declared: String,
) -> Result<(), NoMatchingField> {
    if given.is_empty() || declared.is_empty() {
        return Ok(());
    }
    Err(NoMatchingField { request: request.name().to_owned(), given, declared })
}

pub(super) fn list(mut names: impl Iterator<Item = String>) -> String {
    let mut text = names.next().unwrap_or_default();
    for name in names {
        if text.len() + name.len() > LIST_BYTES {
            return text + ", ...";
        }
        text += ", ";
        text += &name;
    }
    text
}

impl fmt::Display for NoMatchingField {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NoMatchingField { request, given, declared } = self;
        write!(
            out,
            "no field matches: the input has {given}, but {request} has {declared}; declare the \
             sender's fields in that message"
        )
    }
}

impl std::error::Error for NoMatchingField {}

#[cfg(test)]
mod tests {
    use prost_reflect::DescriptorPool;
    use prost_types::field_descriptor_proto::Type;
    use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};
    use serde_json::json;

    use super::*;

    fn request(field: Vec<FieldDescriptorProto>) -> MessageDescriptor {
        let message = DescriptorProto { name: Some("Add".into()), field, ..Default::default() };
        let file = FileDescriptorProto {
            name: Some("shop.proto".into()),
            message_type: vec![message],
            ..Default::default()
        };
        let mut pool = DescriptorPool::new();
        pool.add_file_descriptor_proto(file).unwrap();
        pool.get_message_by_name("Add").unwrap()
    }

    fn order() -> MessageDescriptor {
        request(vec![FieldDescriptorProto {
            name: Some("order_id".into()),
            json_name: Some("orderId".into()),
            number: Some(1),
            r#type: Some(Type::String as i32),
            ..Default::default()
        }])
    }

    #[test]
    fn input_of_another_shape_is_refused_with_its_names() {
        let error = |json: Value| match_json_fields(&order(), &json).unwrap_err().to_string();
        let wrapped = error(json!({ "after": { "order_id": "a" }, "op": "c" }));
        assert!(wrapped.contains(r#"has "after", "op", but Add has order_id;"#), "{wrapped}");
        assert!(error(json!({ "OrderId": "a" })).contains("OrderId"));
        let many = error(Value::from_iter((0..99).map(|it| (format!("{it:0999}"), 1))));
        assert!(many.len() < 300, "{many}");
        let binary = match_protobuf_fields(&order(), b"\x10\x01\x1a\x01a").unwrap_err().to_string();
        assert!(binary.contains("field 2, field 3, but Add has order_id = 1;"), "{binary}");
    }

    #[test]
    fn one_shared_field_or_an_empty_side_suffices() {
        for json in [json!({}), json!({ "order_id": null }), json!({ "a": 1, "orderId": "" })] {
            match_json_fields(&order(), &json).unwrap();
        }
        match_protobuf_fields(&order(), b"").unwrap();
        match_protobuf_fields(&order(), b"\x10\x01\x0a\x00").unwrap();
        match_json_fields(&request(Vec::new()), &json!({ "a": 1 })).unwrap();
        match_protobuf_fields(&request(Vec::new()), b"\x10\x01").unwrap();
    }
}
