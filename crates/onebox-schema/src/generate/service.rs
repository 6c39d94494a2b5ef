//! Generates a marker type for each method, the `Service` implementation that dispatches requests
//! and events, and the static description of the schema.

use std::fmt::Write;

use prost_reflect::MessageDescriptor;

use super::contract_rules::{self, checking_secrets};
use crate::model::{Event, Index, KeyField, Method, Model, Table, contains_secret, names};
use crate::options::Code;
use crate::public_names::PublicName;

/// Returns the generated code of the service. `public` is `model` with the public names.
pub(crate) fn text(model: &Model, public: &Model, draft: u32) -> String {
    let mut text = String::new();
    for (position, method) in model.methods.iter().enumerate() {
        text.push_str(&method_text(model, position, method));
        text.extend(prepared_method_text(model, method));
    }
    text.push_str(contract_rules::static_text(model));
    text.push_str(&service_text(model));
    text.push_str(&schema_text(model, public, draft));
    text
}

fn method_text(model: &Model, position: usize, method: &Method) -> String {
    let name = model.rust_path(method.descriptor.full_name());
    format!(
        "/// The method `{name}`.\n#[derive(Debug, Clone, Copy)]\npub struct {name};\n\
         impl onebox_private::Method for {name} {{\n\
         type Request = {request};\n\
         type Response = {response};\n\
         const ID: onebox_private::MethodId = onebox_private::MethodId({position});\n\
         const NAME: &'static str = {public_name:?};\n{keys}{codec}}}\n\
         impl onebox_private::Request for {request} {{\n\
         type Method = {name};\n\
         const NAME: &'static str = {full_name:?};\n{secrets}{timer_key}{no_timers}}}\n",
        no_timers = match method.timer_key() {
            None => "const FORBIDS_TIMERS: bool = true;\n",
            Some(_) => "",
        },
        timer_key = String::from_iter(method.timer_key().map(|numbers| format!(
            "const TIMER_KEY: ::core::option::Option<&'static [u32]> = \
             ::core::option::Option::Some(&{numbers:?});\n"
        ))),
        public_name = method.descriptor.public_name(),
        codec = super::codecs::functions_text(model, "request", &method.descriptor.input()),
        keys = super::key_fields::function_text(model, "request_keys", &method.descriptor.input()),
        full_name = method.descriptor.input().public_full_name(),
        secrets = if contains_secret(&method.descriptor.input()) {
            "const HAS_SECRETS: bool = true;\n"
        } else {
            ""
        },
        request = model.rust_path(method.descriptor.input().full_name()),
        response = model.rust_path(method.descriptor.output().full_name()),
    )
}

/// Generates one match arm per method, with the expression that `arm` returns.
fn arms(model: &Model, arm: impl Fn(&Method, &str) -> String) -> String {
    let mut arms = String::new();
    for (position, method) in model.methods.iter().enumerate() {
        let _ = writeln!(
            arms,
            "{position} => {},",
            arm(method, &model.rust_path(method.descriptor.full_name()))
        );
    }
    arms.push_str("_ => onebox_private::no_such_method(method, &SCHEMA),\n");
    arms
}

fn service_text(model: &Model) -> String {
    let execute = arms(model, |method, name| match method.read_only {
        false if method.is_workflow() => {
            format!("onebox_private::run_workflow::<{name}>(tx, request)")
        }
        false => format!("onebox_private::run_feature::<{name}>(tx, request)"),
        true => format!("onebox_private::only_reads({name:?})"),
    });
    let query = arms(model, |method, name| match method.read_only {
        true => format!("onebox_private::run_query::<{name}>(reader, request)"),
        false if method.prepared().is_some() => {
            format!("onebox_private::run_read::<{name}>(reader, request)")
        }
        false => format!("onebox_private::not_read_only({name:?})"),
    });
    let specs = specs_text(model);
    let redact = |kind: &str, message: fn(&Method) -> MessageDescriptor| {
        let arms = arms(model, |method, name| match contains_secret(&message(method)) {
            true => format!(
                "onebox_private::without_secrets::<<{name} as \
                 onebox_private::Method>::{kind}>(bytes)"
            ),
            false => "::std::borrow::Cow::Borrowed(bytes)".to_owned(),
        });
        format!(
            "fn redact_{}<'r>(&self, method: onebox_private::MethodId, bytes: &'r [u8]) -> \
             ::std::borrow::Cow<'r, [u8]> {{\nmatch method.0 {{\n{arms}}}\n}}\n",
            kind.to_ascii_lowercase()
        )
    };
    let mut events = String::new();
    for event in &model.events {
        let _ = writeln!(
            events,
            "{} => onebox_private::apply_event::<{}>(bytes, rows),",
            event.id,
            model.rust_path(event.message.full_name())
        );
    }
    let mut refusals = String::new();
    for refusal in &model.refusals {
        let _ = writeln!(
            refusals,
            "{:?} => onebox_private::refusal_to_json::<{}>(detail),",
            refusal.message.public_full_name(),
            model.rust_path(refusal.message.full_name())
        );
    }
    let followed = followed_events_text(model);
    let preparation = preparation_text(model);
    let webhooks = webhooks_text(model);
    let versions = versions_text(model.versions);
    let runs = super::workflows::query_of_runs_text(model);
    let rules = compaction_rules_text(model);
    let personal = personal_fields_text(model);
    // The compiler counts no use by code that may be unused. Without `warn`, it would report the
    // helpers of an author's features as unused.
    format!(
        "/// The service `{full}`.\n#[derive(Debug, Clone, Copy, Default)]\npub struct {service};\n\
         #[warn(dead_code)]\nimpl onebox_private::Service for {service} {{\n\
         fn schema(&self) -> &'static onebox_private::Schema {{ &SCHEMA }}\n\
         {versions}{followed}{preparation}{webhooks}{rules}{runs}{personal}\
         fn execute(&self, method: onebox_private::MethodId, tx: &mut onebox_private::Tx<'_>, \
         request: &[u8]) \
         -> onebox_private::Outcome<::std::vec::Vec<u8>> {{\nmatch method.0 {{\n{execute}}}\n}}\n\
         fn query(&self, method: onebox_private::MethodId, reader: &onebox_private::Reader<'_>, \
         request: &[u8]) \
         -> onebox_private::Outcome<::std::vec::Vec<u8>> {{\nmatch method.0 {{\n{query}}}\n}}\n\
         fn apply(&self, event: onebox_private::EventId, bytes: &[u8], rows: &mut \
         onebox_private::Rows<'_>) -> ::core::result::Result<(), ::std::string::String> {{\n\
         match event.0 {{\n{events}_ => onebox_private::no_such_event(event),\n}}\n}}\n\
         fn request_from_json(&self, method: onebox_private::MethodId, body: &[u8], variables: \
         &[(&str, &str)]) \
         -> ::core::result::Result<::std::vec::Vec<u8>, onebox_private::BadRequest> {{\nmatch \
         method.0 {{\n{from_json}}}\n}}\n\
         fn request_from_binary(&self, method: onebox_private::MethodId, body: &[u8]) \
         -> ::core::result::Result<::std::vec::Vec<u8>, onebox_private::BadRequest> {{\nmatch \
         method.0 {{\n{from_binary}}}\n}}\n\
         {request_rules}{check_times}{redact_request}{redact_response}\
         fn response_to_json(&self, method: onebox_private::MethodId, response: &[u8]) \
         -> ::core::result::Result<::std::vec::Vec<u8>, ::std::string::String> {{\nmatch method.0 \
         {{\n{to_json}}}\n}}\n\
         fn specs(&self) -> ::std::vec::Vec<onebox_private::Spec> {{\n\
         let mut specs = ::std::vec::Vec::new();\n{specs}specs\n}}\n\
         fn refusal_to_json(&self, kind: &str, detail: &[u8]) -> \
         ::core::option::Option<::std::vec::Vec<u8>> {{\n\
         match kind {{\n{refusals}_ => ::core::option::Option::None,\n}}\n}}\n}}\n",
        full = model.service.full_name(),
        service = model.rust_path(model.service.full_name()),
        request_rules = contract_rules::function_text(model),
        check_times = check_times_text(model),
        redact_request = redact("Request", |method| method.descriptor.input()),
        redact_response = redact("Response", |method| method.descriptor.output()),
        from_json = arms(model, |method, name| {
            let encoded = format!("onebox_private::request_from_json::<{name}>(body, variables)");
            checking_secrets(model, method, encoded)
        }),
        from_binary = arms(model, |method, name| {
            let encoded = format!("onebox_private::request_from_binary::<{name}>(body)");
            checking_secrets(model, method, encoded)
        }),
        to_json =
            arms(model, |_, name| format!("onebox_private::response_to_json::<{name}>(response)")),
    )
}

fn personal_fields_text(model: &Model) -> String {
    const TYPE: &str = "onebox_private::onebox_service::personal::PersonalFields";
    if !model.has_personal_fields() {
        return String::new();
    }
    let mut names = String::new();
    for message in super::types::all_messages(model) {
        let path = model.rust_path(message.full_name());
        let _ = writeln!(
            names,
            "(::std::any::type_name::<{path}>(), {:?}),",
            message.public_full_name()
        );
    }
    const ENTRIES: &str = "onebox_private::onebox_service::table::RowEntries";
    let indexed = model.tables.iter().filter(|table| !table.indexes.is_empty());
    let entries = String::from_iter(
        indexed.map(|it| format!("{ENTRIES}::of::<{}>(),", model.rust_path(it.row.full_name()))),
    );
    format!(
        "fn row_entries(&self) -> &'static [{ENTRIES}] {{\nconst {{ &[{entries}] }}\n}}\n\
         fn personal_fields(&self) -> Option<&'static {TYPE}> {{\n\
         static FIELDS: ::std::sync::OnceLock<Option<&'static {TYPE}>> = \
         ::std::sync::OnceLock::new();\n\
         *FIELDS.get_or_init(|| {TYPE}::of(&SCHEMA)\
         .inspect(|fields| fields.set_rust_types(&[\n{names}])))\n}}\n"
    )
}

/// Generates `Service::check_times`, if a request contains times.
fn check_times_text(model: &Model) -> String {
    let methods = model.methods.iter().map(|method| &method.descriptor);
    let checks = methods.filter(|it| super::times::contains_time(model, &it.input())).map(|it| {
        format!(
            "if method == <{0} as onebox_private::Method>::ID {{ \
             onebox_private::check_request_times::<{0}>(request)?; }}\n",
            model.rust_path(it.full_name())
        )
    });
    match String::from_iter(checks) {
        checks if checks.is_empty() => checks,
        checks => format!(
            "fn check_times(&self, method: onebox_private::MethodId, request: &[u8]) \
             -> ::core::result::Result<(), onebox_private::BadRequest> {{\n\
             {checks}::core::result::Result::Ok(())\n}}\n"
        ),
    }
}

/// Generates the code that collects the specs of all methods.
fn specs_text(model: &Model) -> String {
    let of = |method: &Method| {
        let role = if method.read_only { "Query" } else { "Feature" };
        format!(
            "specs.extend(<{} as onebox_private::{role}>::specs());\n",
            model.rust_path(method.descriptor.full_name())
        )
    };
    model.methods.iter().map(of).collect()
}

fn prepared_method_text(model: &Model, method: &Method) -> Option<String> {
    let (field, output) = method.prepared()?;
    Some(format!(
        "impl onebox_private::PreparedMethod for {name} {{\ntype Output = {output};\n\
         fn output(request: &mut Self::Request) -> &mut Option<{output}> {{ &mut request.{field} \
         }}\n}}\n",
        name = model.rust_path(method.descriptor.full_name()),
        output = model.rust_path(output.full_name()),
        field = names::field(field.name()),
    ))
}

fn preparation_text(model: &Model) -> String {
    if model.methods.iter().all(|method| method.prepared().is_none()) {
        return String::new();
    }
    let arms = arms(model, |method, name| match method.prepared() {
        Some(_) => format!("Some(onebox_private::Preparation::of(&{name}))"),
        None => "None".to_owned(),
    });
    format!(
        "fn preparation(&self, method: onebox_private::MethodId) -> \
         Option<onebox_private::Preparation> {{\nmatch method.0 {{\n{arms}}}\n}}\n"
    )
}

fn webhooks_text(model: &Model) -> String {
    const MODULE: &str = "onebox_private::onebox_service::webhook";
    if model.methods.iter().all(|method| method.webhook().is_none()) {
        return String::new();
    }
    let arms = arms(model, |method, _| match method.webhook() {
        Some(webhook) => format!("Some(&{})", super::webhooks::info_text(MODULE, &webhook)),
        None => "None".to_owned(),
    });
    format!(
        "fn webhook(&self, method: onebox_private::MethodId) \
         -> Option<&'static {MODULE}::WebhookInfo> {{\n\
         match method.0 {{\n{arms}}}\n}}\n"
    )
}

fn compaction_rules_text(model: &Model) -> String {
    let mut arms = String::new();
    for Event { id, message, .. } in &model.events {
        if crate::options::event(message).is_some_and(|options| options.compact) {
            let _ = writeln!(
                arms,
                "{id} => Some(onebox_private::rule_of::<{}>()),",
                model.rust_path(message.full_name())
            );
        }
    }
    if arms.is_empty() {
        return arms;
    }
    format!(
        "fn compaction_rule(&self, event: onebox_private::EventId) -> \
         Option<onebox_private::CompactionRule> {{\nmatch event.0 {{\n{arms}_ => None,\n}}\n}}\n"
    )
}

fn followed_events_text(model: &Model) -> String {
    let followed = |method: &Method| {
        Some((method.follows.clone()?, method.descriptor.input().public_full_name()))
    };
    let events: Vec<(String, String)> = model.methods.iter().filter_map(followed).collect();
    if events.is_empty() {
        return String::new();
    }
    format!(
        "fn followed_events(&self) -> &'static [(&'static str, &'static str)] {{ &{events:?} }}\n"
    )
}

fn versions_text(versions: (u32, u32)) -> String {
    match versions {
        (1, 1) => String::new(),
        (oldest, newest) => format!(
            "fn versions(&self) -> ::core::ops::RangeInclusive<u32> {{ {oldest}..={newest} }}\n"
        ),
    }
}

/// Generates the description of the schema, which has only public names.
fn schema_text(model: &Model, public: &Model, draft: u32) -> String {
    let methods = public.methods.iter().zip(&model.methods);
    let methods: String = methods
        .map(|(public, method)| method_info(public, &super::functions::info(model, method)))
        .collect();
    let events: String = public
        .events
        .iter()
        .map(|event| {
            format!(
                "onebox_private::EventInfo {{ id: onebox_private::EventId({}), name: {:?} }},\n",
                event.id,
                event.message.name()
            )
        })
        .collect();
    let refusals: String = public
        .refusals
        .iter()
        .map(|refusal| {
            let (name, code) = (refusal.message.full_name(), code_path(refusal.code));
            format!(
                "onebox_private::RefusalInfo {{ name: {name:?}, code: {code}, message: {:?} }},\n",
                refusal.template
            )
        })
        .collect();
    let tables = public.tables.iter().zip(&model.tables);
    let tables: String = tables
        .map(|(public, table)| table_info(public, &model.rust_path(table.row.full_name())))
        .collect();
    format!(
        "/// The description of this schema.\n\
         pub static SCHEMA: onebox_private::Schema = onebox_private::Schema {{\n\
         name: {name:?},\nservice: {service:?},\n\
         methods: &[\n{methods}],\nevents: &[\n{events}],\nrefusals: &[\n{refusals}],\ntables: \
         &[\n{tables}],\n\
         draft: {draft},\ndescriptors: ::core::include_bytes!({descriptors:?}),\n}};\n",
        name = public.name(),
        service = public.service.full_name(),
        descriptors = super::descriptors_file(&model.package),
    )
}

fn method_info(method: &Method, function: &str) -> String {
    let routes: String = method
        .routes
        .iter()
        .map(|route| {
            format!(
                "onebox_private::Route {{ verb: onebox_private::Verb::{:?}, path: {:?}, \
                 body: {} }},",
                route.verb, route.path, route.body
            )
        })
        .collect();
    format!(
        "onebox_private::MethodInfo {{ name: {:?}, read_only: {}, allow: &{:?}, is_public: {}, \
         routes: &[{routes}], request: {:?}, response: {:?}, limits: {}, function: {function} }},\n",
        method.descriptor.name(),
        method.read_only,
        method.allow,
        method.is_public,
        method.descriptor.input().full_name(),
        method.descriptor.output().full_name(),
        super::functions::limits(method),
    )
}

/// Returns the constant `INDEXES` of a row. `table` has the public names.
pub(super) fn index_infos(table: &Table, version: u32) -> String {
    let index = |index: &Index| {
        let absence = match index.former_times() {
            times if version > 1 && !times.is_empty() => {
                format!("NullSince {{ version: {version}, times: &{times:?} }}")
            }
            _ if index.can_be_absent() => "Null".to_owned(),
            _ => "Never".to_owned(),
        };
        format!(
            "onebox_private::IndexInfo {{ name: {:?}, fields: &[{}], unique: {}, personal: {}, \
             absence: onebox_private::Absence::{absence}, list: {} }},",
            index.name,
            field_infos(&index.fields),
            index.has_unique_entries(),
            index.personal_elements(),
            index.list().map_or("::core::option::Option::None".to_owned(), |at| {
                format!("::core::option::Option::Some({at})")
            })
        )
    };
    let infos = String::from_iter(table.indexes.iter().map(index));
    format!("const INDEXES: &'static [onebox_private::IndexInfo] = &[{infos}];\n")
}

fn table_info(table: &Table, row_type: &str) -> String {
    let row = format!("<{row_type} as onebox_private::Row>");
    let (added_indexes, lifetime) = match table.is_canvas {
        true => ("&[]".to_owned(), "onebox_private::Lifetime::UNLIMITED".to_owned()),
        false => (format!("{row}::ADDED_INDEXES"), format!("{row}::LIFETIME")),
    };
    format!(
        "onebox_private::TableInfo {{ id: {}, name: {:?}, row: {:?}, key: &[{}], indexes: {}, \
         added_indexes: {added_indexes}, lifetime: {lifetime}, is_canvas: {} }},\n",
        table.id,
        table.name,
        table.row.full_name(),
        field_infos(&table.key),
        if table.is_canvas { "&[]".to_owned() } else { format!("{row}::INDEXES") },
        table.is_canvas,
    )
}

fn field_infos(fields: &[KeyField]) -> String {
    fields
        .iter()
        .map(|field| format!("onebox_private::FieldInfo {{ name: {:?} }},", field.name))
        .collect()
}

/// Returns the Rust path of a gRPC code. `onebox_service::Code` has variants of the same names.
pub(crate) fn code_path(code: Code) -> String {
    format!("onebox_private::Code::{code:?}")
}
