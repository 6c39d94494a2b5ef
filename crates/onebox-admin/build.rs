//! Generates the types and the declarations of all files in `proto`.
//!
//! prost and pbjson do not fit, because the released JSON differs from the mapping of proto3: it has
//! numbers of 64 bits without quotes, `null`, and values of enums in camel case.

use std::path::Path;
use std::{env, fs};

use heck::{ToLowerCamelCase, ToUpperCamelCase};
use protox::prost_reflect::{
    DynamicMessage, EnumDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor,
    MethodDescriptor, ServiceDescriptor, Value,
};

const PACKAGE: &str = "onebox.admin.v1";
const DERIVE: &str = "#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    let mut files = Vec::from_iter(fs::read_dir("proto")?.flatten().map(|entry| entry.path()));
    files.retain(|file| file.extension().is_some_and(|it| it == "proto"));
    files.sort();
    let mut compiler = protox::Compiler::new(["proto"])?;
    let pool = compiler.include_source_info(true).open_files(files)?.descriptor_pool();
    let methods = Vec::from_iter(pool.services().flat_map(|it| Vec::from_iter(it.methods())));
    let mut code = join(pool.services(), service) + &join(&methods, operation);
    for file in pool.files().filter(|file| file.package_name() == PACKAGE) {
        code += &join(file.enums(), enumeration);
        code += &join(file.messages().filter(|it| it.name() != "Rule"), |it| {
            let is_response = methods.iter().any(|method| method.output() == it);
            let is_request = !is_response && methods.iter().any(|method| method.input() == it);
            message(&it, is_request || option(&it.options(), "closed").is_some())
        });
    }
    let all = join(&methods, |it| format!("{}::DECLARATION,", it.name()));
    code += &format!("/// All operations.\npub const OPERATIONS: &[&Declaration] = &[{all}];\n");
    let routes = join(&methods, |it| format!("  {}: {:?},", it.name(), rule(it, "route")));
    let script = format!("export const ROUTES = {{\n{routes}}};\n");
    code +=
        &format!("/// The routes in JavaScript.\npub const ROUTES_SCRIPT: &str = {script:?};\n");
    Ok(fs::write(Path::new(&env::var("OUT_DIR")?).join("contract.rs"), code)?)
}

fn service(service: ServiceDescriptor) -> String {
    let name = service.name();
    let variants = join(service.methods(), |it| format!("{},", it.name()));
    let all = join(service.methods(), |it| format!("(Self::{0}, {0}::DECLARATION),", it.name()));
    format!(
        "#[derive(Debug, Clone, Copy, PartialEq, Eq)] pub enum {name} {{ {variants} }}
        impl {name} {{
            pub const ALL: &[(Self, &Declaration)] = &[{all}];
            pub fn declaration(self) -> &'static Declaration {{ Self::ALL[self as usize].1 }}
        }}"
    )
}

fn operation(method: &MethodDescriptor) -> String {
    let (name, about) = (method.name(), comment(&method.parent_file(), method.path()));
    let [route, runs_on, role, selected_by, refusals] =
        ["route", "runs_on", "role", "selected_by", "refusals"].map(|it| rule(method, it));
    let (verb, path) = route.split_once(' ').unwrap_or_else(|| panic!("{name} has no route"));
    let (request, response) = (method.input(), method.output());
    let (request, response) = (request.name(), response.name());
    let (service, refusals) =
        (method.parent_service(), Vec::from_iter(refusals.split_whitespace()));
    format!(
        "#[doc = {about:?}] #[derive(Debug, Clone, Copy)] pub struct {name};
        impl Operation for {name} {{
            type Request = {request};
            type Response = {response};
            const DECLARATION: &Declaration = &Declaration {{
                name: {name:?}, service: {:?}, about: {about:?}, verb: {verb:?},
                path: \"/onebox/v1/{path}\", selected_by: {selected_by:?}, role: {role:?},
                runs_on: RunsOn::{runs_on}, refusals: &{refusals:?},
                request: {request}::SHAPE, response: {response}::SHAPE,
            }};
        }}",
        service.name()
    )
}

fn message(message: &MessageDescriptor, is_closed: bool) -> String {
    let (name, about) = (message.name(), comment(&message.parent_file(), message.path()));
    let (members, shapes): (String, String) = message.fields().map(field).unzip();
    let serde = match message.fields().any(|field| option(&field.options(), "bare").is_some()) {
        true => "#[serde(transparent)]",
        false if is_closed => "#[serde(deny_unknown_fields)]",
        false => "",
    };
    format!(
        "#[doc = {about:?}] {DERIVE} {serde} pub struct {name} {{ {members} }}
        impl {name} {{
            pub const SHAPE: &Shape = &Shape {{ name: {name:?}, about: {about:?}, fields: &[{shapes}] }};
        }} {}",
        join(message.child_enums(), enumeration)
    )
}

/// Returns the member of a struct, and its `Field`.
fn field(field: FieldDescriptor) -> (String, String) {
    let (mut rust, mut kind) = kind_of(&field.kind());
    if field.is_list() {
        (rust, kind) = (format!("Vec<{rust}>"), format!("List(&Kind::{kind})"));
    }
    let has = |name| option(&field.options(), name).is_some();
    let (presence, serde, rust) = if has("omitted") {
        ("Omitted", "skip_serializing_if = \"Option::is_none\"", format!("Option<{rust}>"))
    } else if field.field_descriptor_proto().proto3_optional() {
        ("Nullable", "", format!("Option<{rust}>"))
    } else if has("bare") {
        ("Bare", "", rust)
    } else if has("required") || field.kind().as_enum().is_some() {
        ("Required", "", rust)
    } else {
        ("Default", "default", rust)
    };
    let (name, about) = (field.json_name(), comment(&field.parent_file(), field.path()));
    let attributes = format!("#[doc = {about:?}] #[serde(rename = {name:?}, {serde})]");
    let shape = format!("about: {about:?}, kind: Kind::{kind}, presence: Presence::{presence}");
    let member = format!("{attributes} pub r#{}: {rust},\n", field.name());
    let only_for = option(&field.options(), "only_for");
    let only_for = only_for.as_ref().and_then(Value::as_str).unwrap_or_default();
    (member, format!("Field {{ name: {name:?}, only_for: {only_for:?}, {shape} }},\n"))
}

/// Returns a type of Rust, and its variant of `Kind`.
fn kind_of(kind: &Kind) -> (String, String) {
    let plain = |rust: &str, kind: &str| (rust.to_owned(), kind.to_owned());
    match kind {
        Kind::String => plain("String", "Text"),
        Kind::Bool => plain("bool", "Bool"),
        Kind::Uint32 => plain("u32", "Integer"),
        Kind::Uint64 => plain("u64", "Integer"),
        Kind::Int64 => plain("i64", "Integer"),
        Kind::Double => plain("f64", "Number"),
        Kind::Enum(it) => {
            let names = Vec::from_iter(it.values().map(|it| it.name().to_lower_camel_case()));
            (enum_name(it), format!("Enum(&{names:?})"))
        }
        Kind::Message(it) if it.name() == "Value" => plain("Value", "Any"),
        Kind::Message(it) if it.name() == "ListValue" => plain("Vec<Value>", "List(&Kind::Any)"),
        Kind::Message(it) if it.is_map_entry() => {
            let (key, _) = kind_of(&it.map_entry_key_field().kind());
            let (rust, kind) = kind_of(&it.map_entry_value_field().kind());
            (format!("BTreeMap<{key}, {rust}>"), format!("Map(&Kind::{kind})"))
        }
        Kind::Message(it) => (it.name().to_owned(), format!("Message({}::SHAPE)", it.name())),
        other => panic!("the admin API has no JSON for the type {other:?}; use a string"),
    }
}

fn enumeration(values: EnumDescriptor) -> String {
    let variants = join(values.values(), |it| {
        let about = comment(&it.parent_file(), it.path());
        format!("#[doc = {about:?}] {},", it.name().to_upper_camel_case())
    });
    let attributes = "#[derive(Copy, Eq)] #[serde(rename_all = \"camelCase\")]";
    format!("{DERIVE} {attributes} pub enum {} {{ #[default] {variants} }}", enum_name(&values))
}

fn enum_name(values: &EnumDescriptor) -> String {
    values.full_name()[PACKAGE.len()..].replace('.', "")
}

/// Returns a field of the option `rule` as text.
fn rule(method: &MethodDescriptor, name: &str) -> String {
    let Some(Value::Message(rule)) = option(&method.options(), "rule") else {
        return String::new();
    };
    match rule.get_field_by_name(name).as_deref() {
        Some(Value::String(text)) => text.clone(),
        Some(&Value::EnumNumber(number)) => {
            let places = method.parent_pool().get_enum_by_name(&format!("{PACKAGE}.RunsOn"));
            let place = places.and_then(|it| it.get_value(number)).expect("protox checks options");
            place.name().to_upper_camel_case()
        }
        _ => unreachable!("the fields of a rule are texts and one enum"),
    }
}

fn option(options: &DynamicMessage, name: &str) -> Option<Value> {
    options.extensions().find(|(it, _)| it.name() == name).map(|(_, value)| value.clone())
}

fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let places = file.file_descriptor_proto().source_code_info.iter().flat_map(|it| &it.location);
    let own = places.filter(|place| place.path == path);
    let texts = own.flat_map(|it| [it.leading_comments(), it.trailing_comments()]);
    Vec::from_iter(texts.flat_map(str::split_whitespace)).join(" ")
}

fn join<T>(items: impl IntoIterator<Item = T>, code: impl Fn(T) -> String) -> String {
    items.into_iter().map(|item| code(item) + "\n").collect()
}
