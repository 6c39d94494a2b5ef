//! Rewrites the descriptors of a schema and of its imports with the public names.
//!
//! The rewrite covers each declaration, and each reference to one: in the types of fields and
//! methods, and in options. It uses dynamic messages, because `prost_types` drops custom options.

use prost::Message;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, MethodDescriptor,
    ReflectMessage, Value,
};

use super::{PublicName, json_name, or_name};
use crate::declaration::Declaration;
use crate::model::is_optional;
use crate::options;
use crate::source::Sources;

const FILE_SET: &str = "google.protobuf.FileDescriptorSet";
const OPTIONS_FILE: &str = "onebox/options.proto";

/// Returns the encoded `FileDescriptorSet` with the public names.
pub(super) fn with_public_names(sources: &Sources) -> Vec<u8> {
    let pool = &sources.pool;
    if pool.get_file_by_name(OPTIONS_FILE).is_none() {
        return sources.descriptors.clone();
    }
    let mut set = FileSet::of(sources);
    // The packages `google` and `onebox` have no public names.
    let is_schema = |package: &str| {
        !matches!(package.split('.').next(), Some("" | "google" | "onebox"))
            || pool.services().any(|it| it.package_name() == package)
    };
    for message in pool.all_messages().filter(|message| is_schema(message.package_name())) {
        rename_message(&mut set, &message);
        message.fields().for_each(|field| rename_field(&mut set, &field));
    }
    for enumeration in pool.all_enums().filter(|it| is_schema(it.package_name())) {
        set.rename(&enumeration);
        for value in enumeration.values() {
            set.rename(&value);
        }
    }
    for service in pool.services() {
        set.rename(&service);
        service.methods().for_each(|method| rename_method(&mut set, &method));
    }
    set.encode()
}

/// A `FileDescriptorSet` with the files of a pool, in the order of the pool.
pub(crate) struct FileSet(DynamicMessage);

impl FileSet {
    pub(crate) fn of(sources: &Sources) -> FileSet {
        // A schema with custom options has its own descriptor.proto, which they extend.
        let kind = sources.pool.get_message_by_name(FILE_SET);
        let kind = kind.unwrap_or_else(|| prost_types::FileDescriptorSet::default().descriptor());
        let set = DynamicMessage::decode(kind, &sources.descriptors[..]);
        FileSet(set.expect("the compiler has encoded the descriptors"))
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        self.0.encode_to_vec()
    }

    /// Returns the descriptor at a path of source locations: pairs of a field and a position.
    pub(crate) fn at(&mut self, file: &FileDescriptor, path: &[i32]) -> &mut DynamicMessage {
        let steps = path.chunks(2).map(|step| (step[0] as u32, step[1] as usize));
        [(1, file.index())].into_iter().chain(steps).fold(&mut self.0, |parent, (field, at)| {
            let list = parent.get_field_by_number_mut(field).and_then(Value::as_list_mut);
            list.and_then(|list| list[at].as_message_mut()).expect("the path is from this pool")
        })
    }

    /// Sets the name of a declaration, and returns its descriptor.
    fn rename(&mut self, declaration: &(impl Declaration + PublicName)) -> &mut DynamicMessage {
        let (file, path) = declaration.location();
        let descriptor = self.at(&file, path);
        set_text(descriptor, "name", declaration.public_name());
        descriptor
    }
}

fn rename_message(set: &mut FileSet, message: &MessageDescriptor) {
    let descriptor = set.rename(message);
    let (file, field) = (message.parent_file(), |name: &str| field_name(message, name));
    if let Some(table) = option(descriptor, "onebox.table") {
        replace(table, "name", &|name| table_name(&file, name));
        replace(table, "converted_from", &|name| table_name(&file, name));
        replace(table, "key", &field);
        messages(table, "index").for_each(|index| replace(index, "fields", &field));
    }
    if let Some(refusal) = option(descriptor, "onebox.refusal") {
        replace(refusal, "message", &|template| with_public_fields(template, message));
    }
    if let Some(call) = option(descriptor, "onebox.call") {
        replace(call, "returns", &|name| message_name(&file, name));
        replace(call, "error", &|name| message_name(&file, name));
        replace(call, "body", &field);
        replace(call, "omit", &field);
        replace(call, "headers", &|line| with_public_fields(line, message));
        for verb in ["get", "put", "post", "delete", "patch"] {
            replace(call, verb, &|path| with_public_fields(path, message));
        }
    }
    if let Some(hook) = option(descriptor, "onebox.hook") {
        replace(hook, "returns", &|name| message_name(&file, name));
    }
}

fn rename_field(set: &mut FileSet, field: &FieldDescriptor) {
    let descriptor = set.rename(field);
    set_text(descriptor, "json_name", json_name(field));
    if let Some(options) = option(descriptor, "onebox.field") {
        replace(options, "key_of", &|name| table_name(&field.parent_file(), name));
    }
    match field.kind() {
        Kind::Message(message) => set_type(descriptor, "type_name", &message),
        Kind::Enum(enumeration) => set_type(descriptor, "type_name", &enumeration),
        _ => {}
    }
    // An optional field is the only member of a oneof that is named after it.
    let name = field.public_name();
    if let Some(oneof) = field.containing_oneof().filter(|_| is_optional(field))
        && name != field.name()
    {
        set_text(set.at(&field.parent_file(), oneof.path()), "name", format!("_{name}"));
    }
}

fn rename_method(set: &mut FileSet, method: &MethodDescriptor) {
    let (descriptor, file) = (set.rename(method), method.parent_file());
    set_type(descriptor, "input_type", &method.input());
    set_type(descriptor, "output_type", &method.output());
    let options = option(descriptor, "onebox.method");
    if let Some(function) = options.and_then(|options| messages(options, "function").next()) {
        replace(function, "records", &|name| message_name(&file, name));
        replace(function, "writes", &|name| table_name(&file, name));
    }
    let options = option(descriptor, "onebox.method");
    if let Some(timer) = options.and_then(|options| messages(options, "timer").next()) {
        replace(timer, "key", &|name| field_name(&method.input(), name));
    }
    let rename_path = |rule: &mut DynamicMessage| {
        for verb in ["get", "put", "post", "delete", "patch"] {
            replace(rule, verb, &|path| with_public_fields(path, &method.input()));
        }
        replace(rule, "body", &|name| field_name(&method.input(), name));
        replace(rule, "response_body", &|name| field_name(&method.output(), name));
    };
    if let Some(rule) = option(descriptor, "google.api.http") {
        rename_path(rule);
        messages(rule, "additional_bindings").for_each(rename_path);
    }
}

/// Replaces each `{field}` in a route or in the message of a refusal. `{{` is a literal brace.
fn with_public_fields(template: &str, message: &MessageDescriptor) -> String {
    let rename = |piece: &str| match piece.find(['}', '=']).map(|end| piece.split_at(end)) {
        Some((name, rest)) => format!("{}{rest}", field_name(message, name)),
        None => piece.to_owned(),
    };
    let rename_all = |text: &str| {
        let mut pieces = text.split('{');
        let first = pieces.next().unwrap_or_default().to_owned();
        pieces.fold(first, |text, piece| format!("{text}{{{}", rename(piece)))
    };
    template.split("{{").map(rename_all).collect::<Vec<_>>().join("{{")
}

/// `name` can be a path like `book.name`.
fn field_name(message: &MessageDescriptor, name: &str) -> String {
    if let Some((first, rest)) = name.split_once('.')
        && let Some(field) = message.get_field_by_name(first)
        && let Some(inner) = field.kind().as_message()
    {
        return format!("{}.{}", field.public_name(), field_name(inner, rest));
    }
    message.get_field_by_name(name).map_or_else(|| name.to_owned(), |field| field.public_name())
}

fn message_name(file: &FileDescriptor, name: &str) -> String {
    let pool = file.parent_pool();
    let is_meant =
        |it: &MessageDescriptor| it.package_name() == file.package_name() && it.name() == name;
    let found = pool.get_message_by_name(&format!("{}.{name}", file.package_name()));
    let found = found.or_else(|| pool.all_messages().find(is_meant));
    found.map_or_else(|| name.to_owned(), |message| message.public_name())
}

fn table_name(file: &FileDescriptor, name: &str) -> String {
    let own =
        file.parent_pool().all_messages().filter(|it| it.package_name() == file.package_name());
    let table = own.filter_map(|row| options::table(&row)).find(|table| table.name == name);
    or_name(table.unwrap_or_default().public_name, name)
}

/// Returns a custom option of a descriptor, if it is set.
pub(crate) fn option<'d>(
    descriptor: &'d mut DynamicMessage,
    name: &str,
) -> Option<&'d mut DynamicMessage> {
    let options = messages(descriptor, "options").next()?;
    let extension = options.descriptor().get_extension_by_full_name(name)?;
    options
        .has_extension(&extension)
        .then(|| options.get_extension_mut(&extension))?
        .as_message_mut()
}

/// Returns the values of a field that is set: its only value, or the elements of its list.
fn values<'m>(message: &'m mut DynamicMessage, field: &str) -> &'m mut [Value] {
    match message.has_field_by_name(field).then(|| message.get_field_by_name_mut(field)).flatten() {
        Some(Value::List(list)) => list,
        Some(value) => std::slice::from_mut(value),
        None => &mut [],
    }
}

pub(crate) fn messages<'m>(
    message: &'m mut DynamicMessage,
    field: &str,
) -> impl Iterator<Item = &'m mut DynamicMessage> + use<'m> {
    values(message, field).iter_mut().filter_map(Value::as_message_mut)
}

/// Replaces each string in a field.
pub(crate) fn replace(message: &mut DynamicMessage, field: &str, new: &dyn Fn(&str) -> String) {
    for text in values(message, field).iter_mut().filter_map(Value::as_string_mut) {
        *text = new(text);
    }
}

fn set_type(descriptor: &mut DynamicMessage, field: &str, kind: &impl PublicName) {
    set_text(descriptor, field, format!(".{}", kind.public_full_name()));
}

pub(crate) fn set_text(descriptor: &mut DynamicMessage, field: &str, text: String) {
    descriptor.set_field_by_name(field, Value::String(text));
}
