//! Changes the description of an operation to the dialect of its service.

use std::collections::BTreeSet;

use onebox_contract::dialect::{Dialect, HeaderForm, fill, header_fields, success_status};
use onebox_service::MethodInfo;
use onebox_spec::Catalogue;
use prost_reflect::{FieldDescriptor, MethodDescriptor, ServiceDescriptor};
use serde_json::{Map, Value, json};

pub(super) fn service(catalogue: &Catalogue) -> Option<ServiceDescriptor> {
    catalogue.pool().get_service_by_name(catalogue.schema.service)
}

/// Returns the ways in which a client can send its token.
pub(super) fn security_schemes(dialect: &Dialect) -> Map<String, Value> {
    let mut schemes = Map::new();
    schemes.insert("token".into(), json!({ "type": "http", "scheme": "bearer" }));
    if !dialect.scheme.is_empty() {
        let about = format!("`{} TOKEN`", dialect.scheme);
        let header = json!({ "type": "apiKey", "in": "header", "name": "Authorization", "description": about });
        schemes.insert("scheme".into(), header);
    }
    if !dialect.login_cookie.is_empty() {
        let cookie = json!({ "type": "apiKey", "in": "cookie", "name": dialect.login_cookie });
        schemes.insert("cookie".into(), cookie);
    }
    schemes
}

/// `describe` returns the parameter for a field.
pub(super) fn adapt(
    operation: &mut Value,
    (catalogue, dialect): (&Catalogue, &Dialect),
    method: &MethodInfo,
    describe: impl Fn(&FieldDescriptor) -> Value,
) {
    let declared =
        service(catalogue).and_then(|it| it.methods().find(|it| it.name() == method.name));
    let Some(declared) = declared else { return };
    add_headers(operation, &declared, describe);
    let Some(responses) = operation["responses"].as_object_mut() else { return };
    if let Some(status) = success_status(&declared)
        && let Some(mut success) = responses.remove("200")
    {
        if let Some(members) = success.as_object_mut().filter(|_| status == 204) {
            members.remove("content");
        }
        responses.insert(status.to_string(), success);
    }
    let of_refusals = dialect.refusals.values().filter_map(|it| it.status);
    for status in BTreeSet::from_iter(dialect.statuses.values().copied().chain(of_refusals)) {
        responses.insert(status.to_string(), responses["4XX"].clone());
    }
    let bodies = dialect.refusals.values().map(|it| &it.body).chain([&dialect.error_body]);
    let bodies = BTreeSet::from_iter(bodies.filter(|it| !it.is_empty()));
    let shapes = bodies.iter().filter_map(|it| serde_json::from_str(it).ok()).map(|it| shape(&it));
    let shapes = Vec::from_iter(shapes);
    for (status, response) in responses.iter_mut().filter(|(it, _)| !it.starts_with('2')) {
        if !dialect.error_body.is_empty() {
            response["content"] = json!({});
        }
        if !shapes.is_empty() {
            response["content"]["application/json"] = json!({ "schema": { "anyOf": shapes } });
        }
        let status = status.replace('X', "0");
        let value =
            |name: &str| if name == "status" { status.clone() } else { name.to_uppercase() };
        if let Ok(example) = serde_json::from_str::<Value>(&fill(&dialect.error_body, value)) {
            response["content"]["application/json"]["example"] = example;
        }
    }
}

fn add_headers(
    operation: &mut Value,
    method: &MethodDescriptor,
    describe: impl Fn(&FieldDescriptor) -> Value,
) {
    let describe = |field: &FieldDescriptor, name: &str| {
        let mut parameter = describe(field);
        match HeaderForm::of(field, name) {
            HeaderForm::Date => {
                let examples = ["Sun, 06 Nov 1994 08:49:37 GMT"];
                parameter["schema"] =
                    json!({ "type": "string", "format": "http-date", "examples": examples });
            }
            HeaderForm::Seconds => parameter["schema"] = json!({ "type": "integer", "minimum": 0 }),
            HeaderForm::AsInJson => {}
        }
        parameter
    };
    for (field, name) in header_fields(&method.output()) {
        let Value::Object(mut header) = describe(&field, &name) else { continue };
        header.retain(|member, _| member == "description" || member == "schema");
        operation["responses"]["200"]["headers"][name] = header.into();
    }
    let Some(parameters) = operation["parameters"].as_array_mut() else { return };
    for (field, name) in header_fields(&method.input()) {
        parameters.retain(|it| it["in"] != "query" || it["name"] != field.name());
        // A parameter must be unique, and the field replaces the one that onebox itself reads.
        let is_same = |other: &Value| match other["name"].as_str() {
            Some(other_name) => other["in"] == "header" && name.eq_ignore_ascii_case(other_name),
            None => {
                other["$ref"] == "#/components/parameters/IdempotencyKey"
                    && name.eq_ignore_ascii_case("idempotency-key")
            }
        };
        parameters.retain(|it| !is_same(it));
        let mut parameter = describe(&field, &name);
        (parameter["in"], parameter["name"]) = (json!("header"), json!(name));
        parameters.push(parameter);
    }
}

/// Returns the JSON schema of a template.
fn shape(template: &Value) -> Value {
    match template {
        Value::String(text) if text == "{status}" => json!({ "type": "integer" }),
        Value::String(text) if text.contains('{') => json!({ "type": "string" }),
        Value::Array(items) if !items.is_empty() => {
            json!({ "type": "array", "items": { "anyOf": Vec::from_iter(items.iter().map(shape)) } })
        }
        Value::Object(members) => {
            let required = Vec::from_iter(members.keys().filter(|name| !name.contains('{')));
            let mut schema = json!({ "type": "object", "required": required });
            for (name, member) in members {
                match name.contains('{') {
                    true => schema["additionalProperties"] = shape(member),
                    false => schema["properties"][name] = shape(member),
                }
            }
            schema
        }
        constant => json!({ "const": constant }),
    }
}
