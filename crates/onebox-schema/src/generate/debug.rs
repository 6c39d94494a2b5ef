//! Generates `Debug` for the messages for which prost cannot derive it.
//!
//! prost's own `Debug` for a BTreeMap field refers to the crate `prost`, on which an author's crate
//! does not depend. Therefore prost is configured to skip `Debug` for these messages. prost then
//! also skips `Debug` for the types nested in these messages.

use std::fmt::Write;

use prost_reflect::{EnumDescriptor, FieldDescriptor, MessageDescriptor};

use crate::model::{Model, is_optional, names};

/// Generates `Debug` for these messages and their nested types.
pub(crate) fn text(model: &Model) -> String {
    let mut text = String::new();
    for message in model.messages.iter().filter(|message| is_inside(message)) {
        text.push_str(&message_text(model, message));
        for enumeration in message.child_enums() {
            text.push_str(&enum_text(model, &enumeration));
        }
    }
    text
}

pub(super) fn lacks_derived(message: &MessageDescriptor) -> bool {
    // The derived code declares types with these names, which would hide the enum.
    let is_hidden = |it: &EnumDescriptor| ["Inner", "ScalarWrapper"].contains(&it.name());
    // The derived code also names the type of a list or an option, and assumes `Vec<u8>`.
    let has_other_type = |it: &FieldDescriptor| {
        super::personal::has_bytes_type(it) && (it.is_list() || is_optional(it))
    };
    message.fields().any(|field| {
        field.is_map() || field.kind().as_enum().is_some_and(is_hidden) || has_other_type(&field)
    })
}

fn is_inside(message: &MessageDescriptor) -> bool {
    lacks_derived(message) || message.parent_message().is_some_and(|outer| is_inside(&outer))
}

fn message_text(model: &Model, message: &MessageDescriptor) -> String {
    // prost skips `Debug` for the oneof types as well, so their fields are omitted.
    let printable =
        |field: &FieldDescriptor| field.containing_oneof().is_none() || is_optional(field);
    let mut fields = String::new();
    for field in message.fields().filter(printable) {
        let _ = writeln!(
            fields,
            "debug.field({:?}, &self.{});",
            field.name(),
            names::field(field.name())
        );
    }
    let finish = if message.fields().all(|field| printable(&field)) {
        "finish"
    } else {
        "finish_non_exhaustive"
    };
    format!(
        "impl ::core::fmt::Debug for {path} {{\n\
         fn fmt(&self, formatter: &mut ::core::fmt::Formatter<'_>) -> ::core::fmt::Result {{\n\
         let mut debug = formatter.debug_struct({name:?});\n{fields}debug.{finish}()\n}}\n}}\n",
        path = model.rust_path(message.full_name()),
        name = message.name(),
    )
}

fn enum_text(model: &Model, enumeration: &EnumDescriptor) -> String {
    format!(
        "impl ::core::fmt::Debug for {path} {{\n\
         fn fmt(&self, formatter: &mut ::core::fmt::Formatter<'_>) -> ::core::fmt::Result {{ \
         formatter.write_str(self.as_str_name()) }}\n}}\n",
        path = model.rust_path(enumeration.full_name()),
    )
}
