//! `schema`: prints the methods, events, refusals and tables of the service.

use std::fmt::Write;
use std::process::ExitCode;

use onebox_service::Schema;
use onebox_service::service::FieldInfo;
use onebox_spec::Catalogue;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Value, json};

use crate::context::Context;
use crate::terminal::Form;

/// Prints the methods, events, refusals and tables
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    form: Form,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    arguments.form.print(&to_json(context.schema()), || text(context.schema()))?;
    Ok(ExitCode::SUCCESS)
}

fn text(schema: &'static Schema) -> String {
    let catalogue = Catalogue::new(schema);
    let mut out = format!("SERVICE {}\n\nMETHODS\n", schema.service);
    for method in schema.methods {
        let kind = if method.read_only { " (read only)" } else { "" };
        let (request, response) =
            (catalogue.message(method.request), catalogue.message(method.response));
        let _ = writeln!(out, "  {}{kind}", method.name);
        for route in method.routes {
            let _ = writeln!(out, "    {} {}", route.verb.name(), route.path);
        }
        let _ = writeln!(out, "    request   {}", shape(&catalogue, &request));
        let _ = writeln!(out, "    response  {}", shape(&catalogue, &response));
    }
    out.push_str("\nEVENTS\n");
    for event in schema.events {
        let shape = catalogue
            .event(event.id)
            .map_or_else(|| event.name.to_owned(), |message| shape(&catalogue, &message));
        let _ = writeln!(out, "  {:>3} {shape}", event.id.0);
    }
    out.push_str("\nREFUSALS\n");
    for refusal in schema.refusals {
        let _ = writeln!(
            out,
            "  {} {}",
            refusal.code.name(),
            shape(&catalogue, &catalogue.message(refusal.name))
        );
        let _ = writeln!(out, "    \"{}\"", refusal.message);
    }
    out.push_str("\nTABLES\n");
    for table in schema.tables {
        let _ = writeln!(
            out,
            "  {:>3} {} of {}",
            table.id,
            table.name,
            shape(&catalogue, &catalogue.message(table.row))
        );
        let _ = writeln!(out, "      key {}", names(table.key));
        for index in table.indexes {
            let unique = if table.is_unique(index) { ", unique" } else { "" };
            let _ = writeln!(out, "      index {} on {}{unique}", index.name, names(index.fields));
        }
    }
    out
}

fn to_json(schema: &'static Schema) -> Value {
    let catalogue = Catalogue::new(schema);
    let message = |message: MessageDescriptor| {
        let fields = message.fields().map(|field| {
            json!({ "name": field.name(), "number": field.number(), "type": type_of(&catalogue, &field) })
        });
        json!({ "name": message.full_name(), "fields": Value::from_iter(fields) })
    };
    let named = |name| message(catalogue.message(name));
    let names = |fields: &[FieldInfo]| Value::from_iter(fields.iter().map(|field| field.name));
    let methods = schema.methods.iter().map(|method| {
        let routes = method.routes.iter().map(|it| format!("{} {}", it.verb.name(), it.path));
        json!({
            "name": method.name,
            "isReadOnly": method.read_only,
            "routes": Value::from_iter(routes),
            "request": named(method.request),
            "response": named(method.response),
        })
    });
    let events = schema.events.iter().map(
        |event| json!({ "id": event.id.0, "message": catalogue.event(event.id).map(message) }),
    );
    let refusals = schema.refusals.iter().map(|refusal| {
        json!({ "code": refusal.code.name(), "text": refusal.message, "message": named(refusal.name) })
    });
    let tables = schema.tables.iter().map(|table| {
        let indexes = table.indexes.iter().map(|index| {
            json!({ "name": index.name, "fields": names(index.fields), "isUnique": table.is_unique(index) })
        });
        json!({
            "id": table.id,
            "name": table.name,
            "row": named(table.row),
            "key": names(table.key),
            "indexes": Value::from_iter(indexes),
        })
    });
    json!({
        "service": schema.service,
        "methods": Value::from_iter(methods),
        "events": Value::from_iter(events),
        "refusals": Value::from_iter(refusals),
        "tables": Value::from_iter(tables),
    })
}

fn names(fields: &[FieldInfo]) -> String {
    fields.iter().map(|field| field.name).collect::<Vec<_>>().join(", ")
}

/// A message with the names, types and numbers of its fields.
fn shape(catalogue: &Catalogue, message: &MessageDescriptor) -> String {
    let mut fields: Vec<FieldDescriptor> = message.fields().collect();
    fields.sort_by_key(FieldDescriptor::number);
    let fields = fields.iter().map(|field| {
        format!(
            "{} {} = {}{}",
            type_of(catalogue, field),
            field.name(),
            field.number(),
            options(field)
        )
    });
    let fields: Vec<String> = fields.collect();
    let name = catalogue.short_name(message);
    if fields.is_empty() {
        format!("{name} {{}}")
    } else {
        format!("{name} {{ {} }}", fields.join("; "))
    }
}

fn type_of(catalogue: &Catalogue, field: &FieldDescriptor) -> String {
    if let (true, Kind::Message(entry)) = (field.is_map(), field.kind()) {
        let (key, value) = (entry.map_entry_key_field(), entry.map_entry_value_field());
        return format!("map<{}, {}>", type_of(catalogue, &key), type_of(catalogue, &value));
    }
    let name = match field.kind() {
        Kind::Message(message) => catalogue.short_name(&message).to_owned(),
        Kind::Enum(enumeration) => enumeration.name().to_owned(),
        scalar => format!("{scalar:?}").to_lowercase(),
    };
    match () {
        () if field.is_list() => format!("repeated {name}"),
        () if field.field_descriptor_proto().proto3_optional() => format!("optional {name}"),
        () => name,
    }
}

/// The options of a field that its readers need, for example ` [secret]`.
fn options(field: &FieldDescriptor) -> String {
    let options = field.options();
    let Some((_, own)) =
        options.extensions().find(|(extension, _)| extension.full_name() == "onebox.field")
    else {
        return String::new();
    };
    let Some(own) = own.as_message() else { return String::new() };
    let set: Vec<String> = own
        .fields()
        .filter(|(_, value)| value.as_bool() == Some(true))
        .map(|(field, _)| field.name().to_owned())
        .collect();
    if set.is_empty() { String::new() } else { format!(" [{}]", set.join(", ")) }
}
