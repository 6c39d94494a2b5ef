//! Generates a JavaScript client with TypeScript types. It runs in browsers and in Node without a
//! build.

use std::fmt::Write;

use onebox_service::Schema;
use onebox_service::service::MethodInfo;
use onebox_spec::Catalogue;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use crate::describe::{
    Paging, Rules, Types, WellKnown, camel, client_route, comment, events, has_json_numbers,
    is_always_present, is_for_clients, is_long, lower_first, method_comment, name_helpers,
    service_comment, short, value_kind, value_names, verb_name, well_known,
};

/// Appended to the name of a message that occurs in requests and in responses.
const SENT_SUFFIX: &str = "Input";
const HELPERS: [&str; 5] = ["pages", "items", "watch", "watchPages", "watchEvents"];
/// The modules that become a part of the client, so that it stays one file.
const MODULES: [&str; 6] = [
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
pub(crate) fn files(schema: &'static Schema) -> [(String, String); 2] {
    let catalogue = Catalogue::new(schema);
    let (types, json_numbers) = (Types::of(&catalogue), has_json_numbers(&catalogue));
    let generator = Generator { catalogue: &catalogue, types: &types, json_numbers };
    let named = |template| fill_names(schema, template);
    let methods: Vec<&MethodInfo> =
        schema.methods.iter().filter(|method| is_for_clients(&catalogue, method)).collect();
    let (mut table, mut functions, mut signatures) =
        ("{\n".to_owned(), String::new(), String::new());
    for method in &methods {
        let name = lower_first(method.name);
        let route = client_route(method);
        let paging = Paging::of(&catalogue, method).map_or_else(String::new, |paging| {
            format!(", {:?}, {}", paging.items.json_name(), paging.size_max)
        });
        let _ = writeln!(
            table,
            "  {name}: [{:?}, {:?}, {}, {}, {:?}{paging}],",
            verb_name(route.verb),
            camel_variables(route.path),
            route.body,
            method.read_only,
            method.name
        );
        let _ = writeln!(
            functions,
            "  {name}(request, options) {{ return this.#call({name:?}, request, options); }}"
        );
        signatures.push_str(&generator.signature(method, &name));
    }
    table.push('}');
    let script = named(include_str!("client.js"))
        .replace("METHOD_TABLE", &table)
        .replace("  METHOD_FUNCTIONS\n", &functions)
        + MODULES.map(inline).concat().as_str();
    let declarations = named(include_str!("client.d.ts"))
        .replace("SERVICE_COMMENT", &documentation(&service_comment(&catalogue), ""))
        .replace("REFUSAL_TYPES", &generator.refusals())
        .replace(
            "NAME_TABLES\n",
            &(generator.method_tables(&methods) + event_types(&catalogue).as_str()),
        )
        .replace("METHOD_TYPES", &signatures)
        .replace("MESSAGE_TYPES\n", &generator.messages());
    // With these extensions, Node loads the client as a module without further configuration.
    [(format!("{}.mjs", schema.name), script), (format!("{}.d.mts", schema.name), declarations)]
}

/// Returns the files of the npm package. The first one is the manifest.
pub(crate) fn package(schema: &'static Schema, name: &str, version: &str) -> Vec<(String, String)> {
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
    name_helpers(template, &HELPERS, schema, lower_first)
        .replace("SERVICE_NAME", schema.service)
        .replace("SERVICE_CLASS", schema.service.rsplit('.').next().unwrap_or(schema.name))
        .replace("MODULE_NAME", schema.name)
}

/// Removes the imports and exports of a module.
fn inline(module: &str) -> String {
    let lines = module.trim_start_matches("// @ts-check").split_inclusive('\n');
    let lines = lines.filter(|line| !line.starts_with("import "));
    lines.map(|line| line.trim_start_matches("export ")).collect()
}

/// Events have a namespace of their own, because their 64-bit integers are always texts.
fn event_types(catalogue: &Catalogue) -> String {
    let generator =
        Generator { catalogue, types: &Types::of_events(catalogue), json_numbers: false };
    let mut text = "export interface ClientEvents {\n".to_owned();
    for event in events(catalogue) {
        let _ = writeln!(
            text,
            "  {:?}: ClientEvent<{:?}, ClientEventData.{}>;",
            catalogue.short_name(&event),
            event.full_name(),
            generator.name(&event, false)
        );
    }
    format!("{text}}}\n\nexport namespace ClientEventData {{\n{}}}\n", generator.messages())
}

struct Generator<'g> {
    catalogue: &'g Catalogue,
    types: &'g Types,
    json_numbers: bool,
}

impl Generator<'_> {
    fn signature(&self, method: &MethodInfo, name: &str) -> String {
        let request = self.catalogue.message(method.request);
        let response = self.catalogue.message(method.response);
        let optional =
            if request.fields().any(|field| self.is_required(&field)) { "" } else { "?" };
        format!(
            "{}  {name}(request{optional}: {}, options?: CallOptions): Promise<{}>;\n",
            documentation(&method_comment(self.catalogue, method), "  "),
            self.name(&request, true),
            self.name(&response, false)
        )
    }

    /// Returns the types that lead from the name of a method to its messages.
    fn method_tables(&self, methods: &[&MethodInfo]) -> String {
        let [mut all, mut queries, mut items] = [const { String::new() }; 3];
        for method in methods {
            let name = lower_first(method.name);
            let request = self.name(&self.catalogue.message(method.request), true);
            let response = self.name(&self.catalogue.message(method.response), false);
            let _ = writeln!(all, "  {name}: {{ request: {request}; response: {response} }};");
            if method.read_only {
                let _ = write!(queries, "\n  | {name:?}");
            }
            if let Some(paging) = Paging::of(self.catalogue, method) {
                let _ = writeln!(
                    items,
                    "  {name}: {response}[{:?}][number];",
                    paging.items.json_name()
                );
            }
        }
        let queries = if queries.is_empty() { " never" } else { &queries };
        format!(
            "export interface ClientMethods {{\n{all}}}\n\nexport type ClientQueryName ={queries};\n\n\
             export interface ClientItems {{\n{items}}}\n\n"
        )
    }

    fn is_required(&self, field: &FieldDescriptor) -> bool {
        let in_path = self.catalogue.schema.methods.iter().any(|method| {
            method.request == field.parent_message().full_name()
                && method
                    .routes
                    .first()
                    .is_some_and(|route| route.path.contains(&format!("{{{}}}", field.name())))
        });
        in_path || Rules::of(field).required
    }

    fn refusals(&self) -> String {
        let refusals = self.catalogue.schema.refusals.iter().map(|refusal| {
            let message = self.catalogue.message(refusal.name);
            let name = self.name(&message, false);
            format!("\n  | ({{ type: {:?} }} & {name})", refusal.name)
        });
        let union: String = refusals.collect();
        if union.is_empty() { "never".to_owned() } else { union }
    }

    fn messages(&self) -> String {
        let mut text = String::new();
        for (name, enumeration) in &self.types.enums {
            let values: Vec<String> =
                value_names(enumeration).iter().map(|value| format!("{value:?}")).collect();
            let about = comment(&enumeration.parent_file(), enumeration.path());
            let _ = writeln!(
                text,
                "{}export type {} = {};\n",
                documentation(&about, ""),
                name.replace('.', ""),
                values.join(" | ")
            );
        }
        let sent = self.types.sent.values().map(|message| (message, true));
        let received = self.types.received.values().map(|message| (message, false));
        for (message, is_sent) in sent.chain(received) {
            let about = comment(&message.parent_file(), message.path());
            let _ = writeln!(
                text,
                "{}export interface {} {{",
                documentation(&about, ""),
                self.name(message, is_sent)
            );
            for field in message.fields() {
                let about = comment(&message.parent_file(), field.path());
                let is_given =
                    if is_sent { self.is_required(&field) } else { is_always_present(&field) };
                let _ = writeln!(
                    text,
                    "{}  {}{}: {};",
                    documentation(&about, "  "),
                    field.json_name(),
                    if is_given { "" } else { "?" },
                    self.field_type(&field, is_sent)
                );
            }
            text.push_str("}\n\n");
        }
        text.trim_end().to_owned() + "\n"
    }

    fn name(&self, message: &MessageDescriptor, is_sent: bool) -> String {
        let name = self.catalogue.short_name(message);
        let suffix =
            if is_sent && self.types.received.contains_key(name) { SENT_SUFFIX } else { "" };
        format!("{}{suffix}", name.replace('.', ""))
    }

    fn field_type(&self, field: &FieldDescriptor, is_sent: bool) -> String {
        let value = match value_kind(field) {
            Kind::Bool => "boolean".to_owned(),
            Kind::String => "string".to_owned(),
            Kind::Bytes => "string /* base64 */".to_owned(),
            Kind::Enum(inner) => short(self.catalogue, inner.full_name()).replace('.', ""),
            Kind::Message(inner) => match well_known(&inner) {
                Some(WellKnown::Timestamp) if is_sent => "string | Date".to_owned(),
                Some(WellKnown::Timestamp) => "string /* 2026-12-24T18:00:00Z */".to_owned(),
                Some(WellKnown::Duration) => "string /* 90s */".to_owned(),
                Some(WellKnown::Struct) => "{ [name: string]: unknown }".to_owned(),
                None => self.name(&inner, is_sent),
            },
            kind if is_long(&kind) && is_sent => "string | number | bigint".to_owned(),
            kind if is_long(&kind) && !self.json_numbers => "string".to_owned(),
            _ => "number".to_owned(),
        };
        match () {
            () if field.is_map() => format!("Record<string, {value}>"),
            () if field.is_list() => format!("Array<{value}>"),
            () => value,
        }
    }
}

/// Renames the variables of a path to their JSON names.
fn camel_variables(path: &str) -> String {
    let mut pieces = path.split('{');
    let mut renamed = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once('}').unwrap_or((piece, ""));
        let _ = write!(renamed, "{{{}}}{rest}", camel(name));
    }
    renamed
}

fn documentation(about: &str, indent: &str) -> String {
    if about.is_empty() {
        return String::new();
    }
    let lines: Vec<String> =
        about.lines().map(|line| format!("{indent} * {line}").trim_end().to_owned()).collect();
    format!("{indent}/**\n{}\n{indent} */\n", lines.join("\n").replace("*/", "* /"))
}
