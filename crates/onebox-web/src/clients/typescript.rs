//! Generates a JavaScript client with TypeScript types. It runs in browsers and in Node without a
//! build.

use std::fmt::Write;

use onebox_contract::logins::MarkedField;
use onebox_service::Schema;
use onebox_spec::Catalogue;

use super::identifiers::Language;
use super::model::{Api, Field, Method, Shape, Type, Types};
use super::names::{lower_first, name_helpers, name_service};
use super::routes;

const TYPESCRIPT: Language = Language {
    allows_dots: false,
    keywords: "",
    own_types: "CallOptions ClientArguments ClientEvent ClientEventData ClientEventOptions \
        ClientEvents ClientItems ClientLivePages ClientLoginOptions ClientMethods \
        ClientOptions ClientPageOptions ClientQueryName ClientQueryOptions \
        ClientTokenSource ClientWatchOptions Refusal Refused Unavailable",
    own_functions: "constructor __proto__",
    function: lower_first,
};
/// The functions that every object inherits, so that a request always has these members.
const INHERITED: [&str; 7] = [
    "constructor",
    "hasOwnProperty",
    "isPrototypeOf",
    "propertyIsEnumerable",
    "toLocaleString",
    "toString",
    "valueOf",
];
const HELPERS: [&str; 5] = ["pages", "items", "watch", "watchPages", "watchEvents"];
/// The modules that become a part of the client, so that it stays one file.
const MODULES: [&str; 7] = [
    include_str!("typescript/routes.js"),
    include_str!("typescript/event_stream.js"),
    include_str!("typescript/waiting.js"),
    include_str!("typescript/retries.js"),
    include_str!("typescript/watch.js"),
    include_str!("typescript/shared_stream.js"),
    include_str!("typescript/pages.js"),
];

/// Returns the client in JavaScript, without its types.
pub(crate) fn script(schema: &'static Schema) -> String {
    let [(_, script), _] = files(schema);
    script
}

/// Returns the names and contents of the generated files.
pub fn files(schema: &'static Schema) -> [(String, String); 2] {
    let api = &Api::of(&Catalogue::new(schema), &TYPESCRIPT);
    let generator = Generator { api, types: &api.types, json_numbers: api.json_numbers };
    let named = |template| fill_names(schema, template);
    let (mut table, mut functions, mut signatures) =
        ("{\n".to_owned(), String::new(), String::new());
    for method in api.client_methods() {
        let name = api.names.of_method(method.info.name);
        let paging = method.paging.as_ref().map_or_else(String::new, |paging| {
            format!(", {:?}, {}", paging.items.json_name, paging.size_max)
        });
        let _ = writeln!(
            table,
            "  {name}: [{}, {}, {:?}{paging}],",
            routes::literal(&method.routes),
            method.info.read_only,
            method.info.name
        );
        let _ = writeln!(
            functions,
            "  {name}(request, options) {{ return this.#call({name:?}, request, options); }}"
        );
        signatures.push_str(&generator.signature(method, name));
    }
    table.push('}');
    let logins =
        api.methods.iter().filter(|it| MarkedField::token(&it.response.descriptor).is_some());
    let logins = format!("{:?}", Vec::from_iter(logins.map(|it| it.info.name)));
    let script = named(include_str!("client.js"))
        .replace("DIRECT_PREFIX", &routes::direct_prefix(schema.service))
        .replace("LOGIN_METHODS", &logins)
        .replace("METHOD_TABLE", &table)
        .replace("  METHOD_FUNCTIONS\n", &functions)
        + MODULES.map(inline).concat().as_str();
    let declarations = named(include_str!("client.d.ts"))
        .replace("SERVICE_COMMENT", &documentation(&api.about, ""))
        .replace("REFUSAL_TYPES", &generator.refusals())
        .replace("NAME_TABLES\n", &(generator.method_tables() + event_types(api).as_str()))
        .replace("METHOD_TYPES", &signatures)
        .replace("MESSAGE_TYPES\n", &generator.messages());
    // With these extensions, Node loads the client as a module without further configuration.
    [(format!("{}.mjs", schema.name), script), (format!("{}.d.mts", schema.name), declarations)]
}

/// Returns the files of the npm package. The first one is the manifest.
pub fn package(schema: &'static Schema, name: &str, version: &str) -> Vec<(String, String)> {
    let [(file, script), (_, declarations)] = files(schema);
    let manifest = fill_names(schema, include_str!("typescript/package.json.in"))
        .replace("PACKAGE_NAME", name)
        .replace("PACKAGE_VERSION", version);
    let files = [
        ("package.json", manifest),
        ("index.mjs", script.replacen(&format!("./{file}"), name, 1)),
        ("index.d.mts", declarations),
        ("react.mjs", fill_names(schema, include_str!("typescript/react.js"))),
        ("react.d.mts", fill_names(schema, include_str!("typescript/react.d.mts"))),
    ];
    files.map(|(file, text)| (file.to_owned(), text)).to_vec()
}

fn fill_names(schema: &Schema, template: &str) -> String {
    name_service(&name_helpers(template, &HELPERS, schema, lower_first), schema, schema.name)
}

/// Removes the imports and exports of a module.
fn inline(module: &str) -> String {
    let lines = module.trim_start_matches("// @ts-check").split_inclusive('\n');
    let lines = lines.filter(|line| !line.starts_with("import "));
    lines.map(|line| line.trim_start_matches("export ")).collect()
}

/// Events have a namespace of their own, because their 64-bit integers are always texts.
fn event_types(api: &Api) -> String {
    let generator = Generator { api, types: &api.event_types, json_numbers: false };
    let mut text = "export interface ClientEvents {\n".to_owned();
    for event in &api.events {
        let _ = writeln!(
            text,
            "  {:?}: ClientEvent<{:?}, ClientEventData.{}>;",
            event.name,
            event.descriptor.full_name(),
            generator.name(&event.name, false)
        );
    }
    format!("{text}}}\n\nexport namespace ClientEventData {{\n{}}}\n", generator.messages())
}

struct Generator<'g> {
    api: &'g Api,
    types: &'g Types,
    json_numbers: bool,
}

impl Generator<'_> {
    fn signature(&self, method: &Method, name: &str) -> String {
        let Method { request, response, .. } = method;
        let optional =
            if request.fields.iter().any(|it| self.api.requires(request, it)) { "" } else { "?" };
        format!(
            "{}  {}(request{optional}: {}, options?: CallOptions): globalThis.Promise<{}>;\n",
            documentation(&method.about, "  "),
            property(name),
            self.name(&request.name, true),
            self.name(&response.name, false)
        )
    }

    /// Returns the types that lead from the name of a method to its messages.
    fn method_tables(&self) -> String {
        let [mut all, mut queries, mut items] = [const { String::new() }; 3];
        for method in self.api.client_methods() {
            let name = self.api.names.of_method(method.info.name);
            let request = self.name(&method.request.name, true);
            let response = self.name(&method.response.name, false);
            let _ = writeln!(all, "  {name}: {{ request: {request}; response: {response} }};");
            if method.info.read_only {
                let _ = write!(queries, "\n  | {name:?}");
            }
            if let Some(paging) = &method.paging {
                let _ =
                    writeln!(items, "  {name}: {response}[{:?}][number];", paging.items.json_name);
            }
        }
        let queries = if queries.is_empty() { " never" } else { &queries };
        format!(
            "export interface ClientMethods {{\n{all}}}\n\nexport type ClientQueryName ={queries};\n\n\
             export interface ClientItems {{\n{items}}}\n\n"
        )
    }

    fn refusals(&self) -> String {
        let refusals = self.api.refusals.iter().map(|(refusal, message)| {
            let name = self.name(&message.name, false);
            format!(
                "\n  | ({{ {}: {:?} }} & {name})",
                property(message.type_member()),
                refusal.name
            )
        });
        let union: String = refusals.collect();
        if union.is_empty() { "never".to_owned() } else { union }
    }

    fn messages(&self) -> String {
        let mut text = String::new();
        for (name, enumeration) in &self.types.enums {
            let values: Vec<String> =
                enumeration.values.iter().map(|value| format!("{value:?}")).collect();
            let _ = writeln!(
                text,
                "{}export type {} = {};\n",
                documentation(&enumeration.about, ""),
                self.name(name, false),
                values.join(" | ")
            );
        }
        let sent = self.types.sent.values().map(|message| (message, true));
        let received = self.types.received.values().map(|message| (message, false));
        for (message, is_sent) in sent.chain(received) {
            if let Some(value) = message.wrapped() {
                let name = self.name(&message.name, is_sent);
                let _ =
                    writeln!(text, "export type {name} = {};\n", self.field_type(value, is_sent));
                continue;
            }
            let _ = writeln!(
                text,
                "{}export interface {} {{",
                documentation(&message.about, ""),
                self.name(&message.name, is_sent)
            );
            for field in &message.fields {
                let is_given = if is_sent {
                    self.api.requires(message, field)
                } else {
                    field.shape != Shape::Optional
                };
                let _ = writeln!(
                    text,
                    "{}  {}{}: {};",
                    documentation(&field.about, "  "),
                    property(&field.json_name),
                    if is_given { "" } else { "?" },
                    self.field_type(field, is_sent)
                );
            }
            text.push_str("}\n\n");
        }
        text.trim_end().to_owned() + "\n"
    }

    fn name(&self, message: &str, is_sent: bool) -> &str {
        self.api.names.of_form(message, is_sent)
    }

    fn field_type(&self, field: &Field, is_sent: bool) -> String {
        let value: &str = match &field.value {
            Type::Bool => "boolean",
            Type::String => "string",
            Type::Bytes => "string /* base64 */",
            Type::Enum(inner) => self.name(&inner.name, false),
            Type::Timestamp if is_sent => "string | globalThis.Date",
            Type::Timestamp => "string /* 2026-12-24T18:00:00Z */",
            Type::Duration => "string /* 90s */",
            Type::FieldMask => "string /* title,author.lastName */",
            Type::Value => "unknown",
            Type::ListValue => "unknown[]",
            Type::Struct => "{ [name: string]: unknown }",
            Type::Message { name, .. } => self.name(name, is_sent),
            Type::Int64 { .. } if is_sent => "string | number | bigint",
            Type::Int64 { .. } if !self.json_numbers => "string",
            Type::Int64 { .. } | Type::Int32 { .. } | Type::Float => "number",
        };
        let whole = match field.shape {
            Shape::Map => format!("globalThis.Record<string, {value}>"),
            Shape::List => format!("globalThis.Array<{value}>"),
            Shape::Single | Shape::Optional => value.to_owned(),
        };
        let is_inherited = is_sent && INHERITED.contains(&&field.json_name[..]);
        if is_inherited { whole + " | globalThis.Function" } else { whole }
    }
}

/// Puts the name of a member in quotes, unless it is an identifier.
fn property(name: &str) -> String {
    let is_plain = name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    if is_plain { name.to_owned() } else { format!("{name:?}") }
}

fn documentation(about: &str, indent: &str) -> String {
    if about.is_empty() {
        return String::new();
    }
    let lines: Vec<String> =
        about.lines().map(|line| format!("{indent} * {line}").trim_end().to_owned()).collect();
    format!("{indent}/**\n{}\n{indent} */\n", lines.join("\n").replace("*/", "* /"))
}
