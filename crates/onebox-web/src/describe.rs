//! Reads comments, options and the rules of fields from the descriptors of a schema.

use prost_reflect::{
    DynamicMessage, EnumDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, Value,
};

/// Returns the type of a field, of its elements or of its map values.
pub(crate) fn value_kind(field: &FieldDescriptor) -> Kind {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => entry.map_entry_value_field().kind(),
        kind => kind,
    }
}

/// The rules of a field in requests.
#[derive(Debug, Default)]
pub(crate) struct Rules {
    pub(crate) required: bool,
    pub(crate) min: Option<f64>,
    pub(crate) max: Option<f64>,
    pub(crate) max_length: Option<u32>,
    pub(crate) max_items: Option<u32>,
    pub(crate) pattern: Option<String>,
}

impl Rules {
    pub(crate) fn of(field: &FieldDescriptor) -> Rules {
        let options = field.options();
        let value = |name: &str| option(&options, "onebox.field", name);
        let number = |name: &str| value(name).and_then(|value| value.as_f64());
        let count = |name: &str| value(name).and_then(|value| value.as_u32());
        Rules {
            required: has_flag(field, "required"),
            min: number("min"),
            max: number("max"),
            max_length: count("max_length"),
            max_items: count("max_items"),
            pattern: value("pattern").and_then(|value| value.as_str().map(str::to_owned)),
        }
    }
}

/// Returns true if this member of the option `onebox.field` is true.
pub fn has_flag(field: &FieldDescriptor, name: &str) -> bool {
    option(&field.options(), "onebox.field", name) == Some(Value::Bool(true))
}

/// Returns a member of an option such as `onebox.field`, if the schema sets that member.
pub(crate) fn option(options: &DynamicMessage, name: &str, member: &str) -> Option<Value> {
    let (_, found) = options.extensions().find(|(extension, _)| extension.full_name() == name)?;
    let members = found.as_message().filter(|members| members.has_field_by_name(member))?;
    Some(members.get_field_by_name(member)?.into_owned())
}

/// Returns the comment above a declaration, or after it in the same line.
pub(crate) fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let info = file.file_descriptor_proto().source_code_info.as_ref();
    let location =
        info.and_then(|info| info.location.iter().find(|location| location.path == path));
    let text = location.and_then(|location| {
        location.leading_comments.as_ref().or(location.trailing_comments.as_ref())
    });
    let lines = text.map_or("", String::as_str).lines().map(str::trim);
    lines.collect::<Vec<_>>().join("\n").trim().to_owned()
}

/// Returns the JSON form of an encoded message, without fields that have their default.
pub fn json_of(message: MessageDescriptor, bytes: &[u8]) -> serde_json::Value {
    let decoded = DynamicMessage::decode(message, bytes).ok();
    decoded.and_then(|message| serde_json::to_value(&message).ok()).unwrap_or_default()
}

/// Returns the names of an enum's values.
pub(crate) fn value_names(enumeration: &EnumDescriptor) -> Vec<String> {
    enumeration.values().map(|value| value.name().to_owned()).collect()
}

/// Returns true if the number cannot be negative.
pub(crate) fn is_unsigned(kind: &Kind) -> bool {
    matches!(kind, Kind::Uint32 | Kind::Uint64 | Kind::Fixed32 | Kind::Fixed64)
}

/// Returns the upper bound that `buf.validate` gives a 32-bit integer.
pub(crate) fn contract_max(field: &FieldDescriptor) -> Option<u32> {
    let family = if is_unsigned(&field.kind()) { "uint32" } else { "int32" };
    let rules = option(&field.options(), "buf.validate.field", family)?;
    let mut bounds = rules.as_message()?.fields().filter(|(it, _)| it.name().starts_with("lt"));
    let (rule, bound) = bounds.next()?;
    let bound = bound.as_u32().or_else(|| bound.as_i32()?.try_into().ok())?;
    bound.checked_sub(u32::from(rule.name() == "lt"))
}
