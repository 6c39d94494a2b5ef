//! Generates a typed Python client, which needs only the standard library.

pub(crate) mod package;

use std::fmt::Write;

use onebox_service::Schema;
use onebox_service::service::MethodInfo;
use onebox_spec::Catalogue;
use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor};

use crate::describe::{
    Types, WellKnown, client_route, comment, is_for_clients, is_long, method_comment,
    service_comment, short, snake, value_kind, value_names, verb_name, well_known,
};

/// Names that a field or a method cannot have in Python.
const RESERVED: [&str; 39] = [
    "False", "None", "True", "and", "as", "assert", "async", "await", "break", "class", "continue",
    "def", "del", "elif", "else", "except", "finally", "for", "from", "global", "if", "import",
    "in", "is", "lambda", "nonlocal", "not", "or", "pass", "raise", "return", "self", "try",
    "while", "with", "yield", "encode", "decode", "field",
];

/// Returns the name and the content of the generated file.
pub(crate) fn files(schema: &'static Schema) -> Vec<(String, String)> {
    vec![(format!("{}.py", schema.name), module(schema, schema.name))]
}

/// Returns the client as one module, which programs import as `import`.
fn module(schema: &'static Schema, import: &str) -> String {
    let catalogue = &Catalogue::new(schema);
    let types = Types::of(catalogue);
    let class = schema.service.rsplit('.').next().unwrap_or(schema.name);
    let mut classes = String::new();
    for (name, enumeration) in &types.enums {
        classes.push_str(&enum_text(name, enumeration));
    }
    let mut messages = types.received.clone();
    messages.extend(types.sent);
    for message in messages.values() {
        classes.push_str(&class_text(catalogue, message));
    }
    let refusals = schema.refusals.iter().map(|refusal| {
        let message = catalogue.message(refusal.name);
        format!("    {:?}: {},\n", refusal.name, class_name(catalogue, &message))
    });
    let refusals: String = refusals.collect();
    let methods = schema.methods.iter().filter(|method| is_for_clients(catalogue, method));
    let methods: String = methods.map(|method| method_text(catalogue, method)).collect();
    include_str!("client.py")
        .replace("SERVICE_NAME", schema.service)
        .replace("SERVICE_CLASS", class)
        .replace("MODULE_NAME", import)
        .replace("SERVICE_ABOUT", &docstring(&service_comment(catalogue), "    ", class))
        .replace("MESSAGE_CLASSES\n", &classes)
        .replace("REFUSAL_TABLE", &format!("{{\n{refusals}}}"))
        .replace("METHOD_FUNCTIONS\n", &methods)
}

fn enum_text(name: &str, enumeration: &EnumDescriptor) -> String {
    let values: Vec<String> =
        value_names(enumeration).iter().map(|value| format!("{value:?}")).collect();
    format!("{} = Literal[{}]\n", name.replace('.', ""), values.join(", "))
}

fn class_text(catalogue: &Catalogue, message: &MessageDescriptor) -> String {
    let name = class_name(catalogue, message);
    let about = docstring(&comment(&message.parent_file(), message.path()), "    ", &name);
    let mut text = format!("\n\n@dataclass\nclass {name}(_Message):\n    \"\"\"{about}\"\"\"\n\n");
    for field in message.fields() {
        let _ = writeln!(
            text,
            "    {}: {} = {}",
            attribute(&field),
            type_of(catalogue, &field),
            default_of(&field)
        );
    }
    let _ = writeln!(text, "\n    _FIELDS = {}", codecs(catalogue, message));
    text
}

/// Returns the table from JSON names to attributes and their codecs.
fn codecs(catalogue: &Catalogue, message: &MessageDescriptor) -> String {
    let codec = |field: FieldDescriptor| {
        let value = match value_kind(&field) {
            Kind::Bytes => "_BYTES".to_owned(),
            Kind::Message(inner) => match well_known(&inner) {
                Some(WellKnown::Timestamp) => "_TIME".to_owned(),
                Some(WellKnown::Duration) => "_SPAN".to_owned(),
                Some(WellKnown::Struct) => "_STRUCT".to_owned(),
                None => format!("_message({:?})", class_name(catalogue, &inner)),
            },
            kind if is_long(&kind) => "_LONG".to_owned(),
            Kind::String => "_TEXT".to_owned(),
            Kind::Bool => "_BOOL".to_owned(),
            Kind::Enum(_) => "_ENUM".to_owned(),
            Kind::Float | Kind::Double => "_FLOAT".to_owned(),
            _ => "_INT".to_owned(),
        };
        let codec = match () {
            () if field.is_map() => format!("_map_of({value})"),
            () if field.is_list() => format!("_list_of({value})"),
            () => value,
        };
        format!("{:?}: ({:?}, {codec})", field.json_name(), attribute(&field))
    };
    format!("{{{}}}", message.fields().map(codec).collect::<Vec<_>>().join(", "))
}

fn method_text(catalogue: &Catalogue, method: &MethodInfo) -> String {
    let request = catalogue.message(method.request);
    let about = docstring(&method_comment(catalogue, method), "        ", method.name);
    format!(
        "    def {name}(\n        self,\n        *,\n{arguments}        key: str | None = None,\n        \
         timeout: float | None = None,\n    ) -> {result}:\n        \"\"\"{about}\"\"\"\n        _method = \
         {row}\n        _response: {result} = self._call(_method, {values}, key, timeout)\n        \
         return _response\n\n",
        name = safe(&snake(method.name)),
        result = class_name(catalogue, &catalogue.message(method.response)),
        arguments = arguments(catalogue, &request),
        row = method_row(catalogue, method),
        values = values(&request),
    )
}

/// Returns the lines that declare the fields of a request as arguments.
fn arguments(catalogue: &Catalogue, request: &MessageDescriptor) -> String {
    let mut arguments = String::new();
    for field in request.fields() {
        let _ = writeln!(
            arguments,
            "        {}: {} | None = None,",
            attribute(&field),
            type_of(catalogue, &field).trim_end_matches(" | None")
        );
    }
    arguments
}

/// Returns the dict of these arguments.
fn values(request: &MessageDescriptor) -> String {
    let values = request.fields().map(|field| {
        let name = attribute(&field);
        format!("{name:?}: {name}")
    });
    format!("{{{}}}", values.collect::<Vec<_>>().join(", "))
}

/// Returns the tuple that describes a method.
fn method_row(catalogue: &Catalogue, method: &MethodInfo) -> String {
    let (request, route) = (catalogue.message(method.request), client_route(method));
    let path = request.fields().fold(route.path.to_owned(), |path, field| {
        path.replace(&format!("{{{}}}", field.name()), &format!("{{{}}}", field.json_name()))
    });
    format!(
        "({rpc:?}, {verb:?}, {path:?}, {body}, {read}, {request}._FIELDS, {result})",
        result = class_name(catalogue, &catalogue.message(method.response)),
        request = class_name(catalogue, &request),
        rpc = method.name,
        verb = verb_name(route.verb),
        body = if route.body { "True" } else { "False" },
        read = if method.read_only { "True" } else { "False" },
    )
}

fn class_name(catalogue: &Catalogue, message: &MessageDescriptor) -> String {
    catalogue.short_name(message).replace('.', "")
}

fn attribute(field: &FieldDescriptor) -> String {
    // The methods have these two arguments themselves.
    if matches!(field.name(), "key" | "timeout") {
        return format!("{}_", field.name());
    }
    safe(field.name())
}

fn safe(name: &str) -> String {
    if RESERVED.contains(&name) { format!("{name}_") } else { name.to_owned() }
}

fn type_of(catalogue: &Catalogue, field: &FieldDescriptor) -> String {
    let value = match value_kind(field) {
        Kind::Bool => "bool".to_owned(),
        Kind::String => "str".to_owned(),
        Kind::Bytes => "bytes".to_owned(),
        Kind::Float | Kind::Double => "float".to_owned(),
        Kind::Enum(inner) => short(catalogue, inner.full_name()).replace('.', ""),
        Kind::Message(inner) => match well_known(&inner) {
            Some(WellKnown::Timestamp) => "datetime".to_owned(),
            Some(WellKnown::Duration) => "timedelta".to_owned(),
            Some(WellKnown::Struct) => "_Struct".to_owned(),
            None => class_name(catalogue, &inner),
        },
        _ => "int".to_owned(),
    };
    match () {
        () if field.is_map() => format!("dict[str, {value}]"),
        () if field.is_list() => format!("list[{value}]"),
        () if field.supports_presence() => format!("{value} | None"),
        () => value,
    }
}

fn default_of(field: &FieldDescriptor) -> String {
    match field.kind() {
        _ if field.is_map() => "field(default_factory=dict)".to_owned(),
        _ if field.is_list() => "field(default_factory=list)".to_owned(),
        _ if field.supports_presence() => "None".to_owned(),
        Kind::Bool => "False".to_owned(),
        Kind::String => "\"\"".to_owned(),
        Kind::Bytes => "b\"\"".to_owned(),
        Kind::Enum(inner) => format!("{:?}", inner.default_value().name()),
        _ => "0".to_owned(),
    }
}

/// Returns the text of a docstring. `other` replaces an empty comment.
fn docstring(about: &str, indent: &str, other: &str) -> String {
    let about = if about.is_empty() { other } else { about };
    about.replace('\\', "\\\\").replace("\"\"\"", "'''").replace('\n', &format!("\n{indent}"))
        // A quote must not touch those that end the docstring.
        + if about.ends_with('"') { " " } else { "" }
}
