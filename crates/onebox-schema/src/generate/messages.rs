//! Generates trait implementations for events, refusals and requests, and the code that clears
//! secret fields.

use std::collections::BTreeSet;
use std::fmt::Write;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use crate::model::{
    Event, Hook, Model, Piece, Refusal, contains_newer_field, contains_secret, holds_secrets,
    is_optional, is_scalar, is_singular, is_time, names,
};
use crate::options;
use crate::public_names::{self, PublicName};

/// Returns the generated code of all messages.
pub(crate) fn text(model: &Model) -> String {
    let mut text = String::new();
    for event in &model.events {
        text.push_str(&event_text(model, event));
    }
    for refusal in &model.refusals {
        text.push_str(&refusal_text(model, refusal));
    }
    for hook in &model.hooks {
        text.push_str(&hook_text(model, hook));
    }
    let mut seen = BTreeSet::new();
    for method in &model.methods {
        let request = method.descriptor.input();
        if seen.insert(request.full_name().to_owned()) {
            text.push_str(&variables_text(model, &request));
        }
    }
    text + &field_options_text(model)
}

/// Returns the generated code of the messages of an imported schema. A feature can neither record
/// imported events nor return imported refusals.
pub(crate) fn imported_text(import: &Model) -> String {
    let mut text = field_options_text(import);
    for Refusal { message, .. } in &import.refusals {
        let _ = writeln!(
            text,
            "impl {} {{\n/// The value of the field `refusal` in a reply.\n\
             pub const KIND: &'static str = {:?};\n}}",
            import.rust_path(message.full_name()),
            message.public_full_name()
        );
    }
    text
}

/// Generates the code for the field options `secret` and `since_version`.
fn field_options_text(model: &Model) -> String {
    let mut text = String::new();
    for message in model.messages.iter().filter(|message| contains_secret(message)) {
        text.push_str(&secrets_text(model, message));
    }
    for message in model.messages.iter().filter(|message| contains_newer_field(message)) {
        text.push_str(&newer_fields_text(model, message));
    }
    text
}

fn event_text(model: &Model, event: &Event) -> String {
    let name = model.rust_path(event.message.full_name());
    let mut new_ids = String::new();
    for field in event.message.fields().filter(|field| options::field(field).new_id) {
        let value = names::field(field.name());
        let _ = match field.is_list() {
            true => writeln!(new_ids, "for id in &self.{value} {{ each(*id); }}"),
            false => writeln!(new_ids, "each(self.{value});"),
        };
    }
    format!(
        "impl onebox_private::Event for {name} {{\n\
         const ID: onebox_private::EventId = onebox_private::EventId({id});\n\
         const NAME: &'static str = {public_name:?};\n{since}{handles}\
         fn new_ids(&self, each: &mut dyn ::core::ops::FnMut(u64)) {{\n{new_ids}}}\n\
         {keys}{codec}{needed}}}\n",
        codec = super::codecs::functions_text(model, "event", &event.message),
        keys = super::key_fields::function_text(model, "event_keys", &event.message),
        needed = if contains_newer_field(&event.message) {
            "fn needed_version(&self) -> u32 {\n\
             Self::SINCE_VERSION.max(onebox_private::NewerFields::newest_field(self))\n}\n"
        } else {
            ""
        },
        id = event.id,
        public_name = event.message.public_name(),
        handles = match super::personal::guards_apply(model) {
            true => "const HAS_HANDLES: bool = true;\n",
            false => "",
        },
        since = match event.since_version {
            1 => String::new(),
            version => format!("const SINCE_VERSION: u32 = {version};\n"),
        },
    )
}

fn refusal_text(model: &Model, refusal: &Refusal) -> String {
    let name = model.rust_path(refusal.message.full_name());
    let mut text = String::new();
    for piece in &refusal.pieces {
        let _ = match piece {
            Piece::Text(literal) => writeln!(text, "text.push_str({literal:?});"),
            Piece::Field(field) => {
                let declared = refusal.message.get_field_by_name(field);
                let is_personal = declared.is_some_and(|it| super::personal::has_type(&it));
                let shown = if is_personal { ".as_str()" } else { "" };
                writeln!(
                    text,
                    "onebox_private::fill(&mut text, &self.{}{shown});",
                    names::field(field)
                )
            }
        };
    }
    format!(
        "impl onebox_private::RefusalMessage for {name} {{\n\
         const CODE: onebox_private::Code = {code};\n\
         const KIND: &'static str = {kind:?};\n\
         fn text(&self) -> ::std::string::String {{\n\
         let mut text = ::std::string::String::new();\n{text}text\n}}\n}}\n\
         impl ::core::convert::From<{name}> for onebox_private::Refusal {{\n\
         fn from(refusal: {name}) -> Self {{ onebox_private::Refusal::of(&refusal) }}\n}}\n",
        code = super::service::code_path(refusal.code),
        kind = refusal.message.public_full_name(),
    )
}

fn hook_text(model: &Model, hook: &Hook) -> String {
    let path = |message: &MessageDescriptor| model.rust_path(message.full_name());
    format!(
        "impl onebox_private::Hook for {input} {{\n\
         const NAME: &'static str = {name:?};\n\
         const INPUT: &'static str = {input_name:?};\n\
         const OUTPUT: &'static str = {output_name:?};\n\
         type Output = {output};\n\
         fn schema() -> &'static onebox_private::Schema {{ &SCHEMA }}\n}}\n",
        input = path(&hook.input),
        name = hook.name,
        input_name = hook.input.public_full_name(),
        output_name = hook.output.public_full_name(),
        output = path(&hook.output),
    )
}

/// Generates a function that sets a request field by name, for path variables and query parameters.
fn variables_text(model: &Model, request: &MessageDescriptor) -> String {
    let mut arms = String::new();
    for field in request.fields() {
        let _ = writeln!(arms, "{} => {},", name_pattern(&field), setter(model, &field));
    }
    format!(
        "impl onebox_private::Variables for {path} {{\n\
         fn set(&mut self, name: &str, text: &str) -> ::core::result::Result<(), \
         onebox_private::VariableError> {{\n\
         match name {{\n{arms}_ => \
         ::core::result::Result::Err(onebox_private::VariableError::Unknown),\n}}\n}}\n}}\n",
        path = model.rust_path(request.full_name()),
    )
}

/// Matches the public name and the JSON name of a field.
fn name_pattern(field: &FieldDescriptor) -> String {
    let (name, json_name) = (field.public_name(), public_names::json_name(field));
    if name == json_name { format!("{name:?}") } else { format!("{name:?} | {json_name:?}") }
}

fn setter(model: &Model, field: &FieldDescriptor) -> String {
    let is_time = matches!(field.kind(), Kind::Message(message) if is_time(&message));
    if is_time && is_singular(field) {
        let member = names::field(field.name());
        return format!("onebox_private::set_scalar(self.{member}.get_or_insert_default(), text)");
    }
    if field.is_list() && (is_time || !matches!(field.kind(), Kind::Message(_))) {
        let list = format!("&mut self.{}", names::field(field.name()));
        return match field.kind() {
            Kind::Enum(enumeration) => {
                let path = model.rust_path(enumeration.full_name());
                format!("onebox_private::add_enumeration({list}, text, {path}::from_str_name)")
            }
            _ => format!("onebox_private::add_scalar({list}, text)"),
        };
    }
    if !is_scalar(field) || !is_singular(field) {
        return "::core::result::Result::Err(onebox_private::VariableError::NotScalar)".to_owned();
    }
    let member = format!("self.{}", names::field(field.name()));
    let place = match is_optional(field) {
        true => format!("{member}.get_or_insert_with(::core::default::Default::default)"),
        false => format!("&mut {member}"),
    };
    match field.kind() {
        Kind::Enum(enumeration) => {
            let path = model.rust_path(enumeration.full_name());
            format!("onebox_private::set_enumeration({place}, text, {path}::from_str_name)")
        }
        _ => format!("onebox_private::set_scalar({place}, text)"),
    }
}

/// Generates the code that clears all secret fields of a message, at any depth.
fn secrets_text(model: &Model, message: &MessageDescriptor) -> String {
    let mut lines = String::new();
    for field in message.fields() {
        let member = format!("self.{}", names::field(field.name()));
        if options::field(&field).secret {
            let _ = writeln!(lines, "{member} = ::core::default::Default::default();");
        } else if field.is_map() && holds_secrets(&field) {
            let _ =
                writeln!(lines, "for inner in {member}.values_mut() {{ inner.clear_secrets(); }}");
        } else if field.is_list() && holds_secrets(&field) {
            let _ = writeln!(lines, "for inner in &mut {member} {{ inner.clear_secrets(); }}");
        } else if holds_secrets(&field) {
            let _ = writeln!(
                lines,
                "if let ::core::option::Option::Some(inner) = &mut {member} {{ \
                 inner.clear_secrets(); }}"
            );
        }
    }
    format!(
        "impl onebox_private::Secrets for {path} {{\nfn clear_secrets(&mut self) \
         {{\n{lines}}}\n}}\n",
        path = model.rust_path(message.full_name()),
    )
}

/// Generates the code that returns the newest `since_version` among the fields that are set, at any
/// depth.
fn newer_fields_text(model: &Model, message: &MessageDescriptor) -> String {
    let mut lines = String::new();
    for field in message.fields() {
        let member = format!("self.{}", names::field(field.name()));
        let since = options::field(&field).since_version;
        let is_newer = matches!(field.kind(), Kind::Message(inner) if contains_newer_field(&inner));
        if since > 1 {
            let _ = writeln!(
                lines,
                "if onebox_private::is_set(&{member}) {{ newest = newest.max({since}); }}"
            );
        }
        if is_newer {
            let values = if field.is_map() { ".values()" } else { ".iter()" };
            let _ = writeln!(
                lines,
                "for inner in {member}{values} {{ newest = newest.max(inner.newest_field()); }}"
            );
        }
    }
    format!(
        "impl onebox_private::NewerFields for {path} {{\nfn newest_field(&self) -> u32 {{\n\
         let mut newest = 1;\n{lines}newest\n}}\n}}\n",
        path = model.rust_path(message.full_name()),
    )
}
