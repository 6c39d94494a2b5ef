//! Generates a typed Python client, which needs only the standard library.

mod names;
pub mod package;

use std::collections::BTreeMap;
use std::fmt::Write;

use onebox_service::Schema;
use onebox_spec::Catalogue;

use self::names::{PYTHON, aliases, attribute, builtin};
use super::model::{Api, Enum, Field, Message, Method, Shape, Type};
use super::names::{name_service, service_class};
use super::routes;

/// A field of this message is a `decimal.Decimal`.
const DECIMAL: &str = "google.type.Decimal";

/// Returns the name and the content of the generated file.
pub fn files(schema: &'static Schema) -> Vec<(String, String)> {
    vec![(
        format!("{}.py", schema.name),
        module(&Api::of(&Catalogue::new(schema), &PYTHON), schema.name),
    )]
}

/// Returns the client as one module, which programs import as `import`.
fn module(api: &Api, import: &str) -> String {
    let mut classes = aliases(api);
    classes.extend(api.types.enums.values().map(|it| enum_text(api, it)));
    let messages = BTreeMap::from_iter(api.types.received.iter().chain(&api.types.sent));
    classes.extend(messages.into_values().map(|it| class_text(api, it)));
    let refusals: String =
        api.refusals.iter().map(|(_, message)| class_row(api, message)).collect();
    let methods: String = api.client_methods().map(|it| method_text(api, it)).collect();
    name_service(include_str!("client.py"), api.schema, import)
        .replace("DIRECT_PREFIX", &routes::direct_prefix(api.schema.service))
        .replace("SERVICE_ABOUT", &docstring(&api.about, "    ", service_class(api.schema)))
        .replace("MESSAGE_CLASSES\n", &classes)
        .replace("REFUSAL_TABLE", &format!("{{\n{refusals}}}"))
        .replace("METHOD_FUNCTIONS\n", &methods)
}

/// Returns a line of a table from full names to classes.
fn class_row(api: &Api, message: &Message) -> String {
    format!("    {:?}: {},\n", message.descriptor.full_name(), api.names.of_type(&message.name))
}

fn enum_text(api: &Api, enumeration: &Enum) -> String {
    let values: Vec<String> = enumeration.values.iter().map(|value| format!("{value:?}")).collect();
    format!("{} = _Literal[{}]\n", api.names.of_type(&enumeration.name), values.join(", "))
}

fn class_text(api: &Api, message: &Message) -> String {
    let name = api.names.of_type(&message.name);
    let about = docstring(&message.about, "    ", name);
    let mut text = format!("\n\n@dataclass\nclass {name}(_Message):\n    \"\"\"{about}\"\"\"\n\n");
    for field in &message.fields {
        let _ = writeln!(
            text,
            "    {}: {} = {}",
            attribute(field),
            type_of(api, field),
            default_of(field)
        );
    }
    let _ = writeln!(text, "\n    _FIELDS = {}", codecs(api, message));
    if message.descriptor.full_name() == "google.type.Money" {
        text += &include_str!("python/money.py.in").replace("CLASS_NAME", name);
    }
    if message.wrapped().is_some() {
        text += "\n    @classmethod\n    def decode(cls, value: Any) -> Any:\n        \
                 return super().decode({\"value\": value})\n";
    }
    text
}

/// Returns the table from JSON names to attributes and their codecs.
fn codecs(api: &Api, message: &Message) -> String {
    let codec = |field: &Field| {
        let value: &str = match &field.value {
            Type::Bytes => "_BYTES",
            Type::Timestamp => "_TIME",
            Type::Duration => "_SPAN",
            Type::Struct => "_STRUCT",
            Type::Message { full_name, .. } if full_name == DECIMAL => "_DECIMAL",
            Type::Message { name, .. } => &format!("_message({:?})", api.names.of_type(name)),
            Type::Int64 { .. } => "_LONG",
            Type::String | Type::FieldMask => "_TEXT",
            Type::Value => "_VALUE",
            Type::ListValue => "_list_of(_VALUE)",
            Type::Bool => "_BOOL",
            Type::Enum(_) => "_ENUM",
            Type::Float => "_FLOAT",
            Type::Int32 { .. } => "_INT",
        };
        let codec = match field.shape {
            Shape::Map => format!("_map_of({value})"),
            Shape::List => format!("_list_of({value})"),
            Shape::Single | Shape::Optional => value.to_owned(),
        };
        format!("{:?}: ({:?}, {codec})", field.json_name, attribute(field))
    };
    format!("{{{}}}", message.fields.iter().map(codec).collect::<Vec<_>>().join(", "))
}

fn method_text(api: &Api, method: &Method) -> String {
    let about = docstring(&method.about, "        ", method.info.name);
    format!(
        "    def {name}(\n        self,\n        *,\n{arguments}        key: str | None = None,\n        \
         timeout: float | None = None,\n    ) -> {result}:\n        \"\"\"{about}\"\"\"\n        _method = \
         {row}\n        _response: {result} = self._call(_method, {values}, key, timeout)\n        \
         return _response\n\n",
        name = api.names.of_method(method.info.name),
        result = api.names.of_type(&method.response.name),
        arguments = arguments(api, &method.request),
        row = method_row(api, method),
        values = values(&method.request),
    )
}

/// Returns the lines that declare the fields of a request as arguments.
fn arguments(api: &Api, request: &Message) -> String {
    let mut arguments = String::new();
    for field in &request.fields {
        let _ = writeln!(
            arguments,
            "        {}: {} | None = None,",
            attribute(field),
            type_of(api, field).trim_end_matches(" | None")
        );
    }
    arguments
}

/// Returns the dict of these arguments.
fn values(request: &Message) -> String {
    let values = request.fields.iter().map(|field| {
        let name = attribute(field);
        format!("{name:?}: {name}")
    });
    format!("{{{}}}", values.collect::<Vec<_>>().join(", "))
}

/// Returns the tuple that describes a method.
fn method_row(api: &Api, method: &Method) -> String {
    let request = &method.request;
    format!(
        "({rpc:?}, {routes}, {read}, {request}._FIELDS, {result})",
        result = api.names.of_type(&method.response.name),
        request = api.names.of_type(&request.name),
        rpc = method.info.name,
        routes = routes::literal(&method.routes),
        read = if method.info.read_only { "True" } else { "False" },
    )
}

fn type_of(api: &Api, field: &Field) -> String {
    let value = value_type(api, field);
    match field.shape {
        Shape::Map => format!("{}[{}, {value}]", builtin(api, "dict"), builtin(api, "str")),
        Shape::List => format!("{}[{value}]", builtin(api, "list")),
        Shape::Optional => format!("{value} | None"),
        Shape::Single => value,
    }
}

fn value_type(api: &Api, field: &Field) -> String {
    let name = match &field.value {
        Type::Bool => "bool",
        Type::String | Type::FieldMask => "str",
        Type::Bytes => "bytes",
        Type::Float => "float",
        Type::Timestamp => "datetime",
        Type::Duration => "timedelta",
        Type::Value => "object",
        Type::Int32 { .. } | Type::Int64 { .. } => "int",
        Type::Struct => return "_Struct".to_owned(),
        Type::ListValue => return format!("{}[{}]", builtin(api, "list"), builtin(api, "object")),
        Type::Message { full_name, .. } if full_name == DECIMAL => return "_Decimal".to_owned(),
        Type::Enum(Enum { name, .. }) | Type::Message { name, .. } => {
            return api.names.of_type(name).to_owned();
        }
    };
    builtin(api, name)
}

fn default_of(field: &Field) -> String {
    match (field.shape, &field.value) {
        (Shape::Map, _) => "field(default_factory=lambda: {})".to_owned(),
        (Shape::List, _) => "field(default_factory=lambda: [])".to_owned(),
        (Shape::Optional, _) => "None".to_owned(),
        (Shape::Single, Type::Bool) => "False".to_owned(),
        (Shape::Single, Type::String) => "\"\"".to_owned(),
        (Shape::Single, Type::Bytes) => "b\"\"".to_owned(),
        (Shape::Single, Type::Enum(inner)) => format!("{:?}", inner.default),
        (Shape::Single, _) => "0".to_owned(),
    }
}

/// Returns the text of a docstring. `other` replaces an empty comment.
fn docstring(about: &str, indent: &str, other: &str) -> String {
    let about = if about.is_empty() { other } else { about };
    about.replace('\\', "\\\\").replace("\"\"\"", "'''").replace('\n', &format!("\n{indent}"))
        // A quote must not touch those that end the docstring.
        + if about.ends_with('"') { " " } else { "" }
}
