//! Describes the admin API in OpenAPI 3.1.

use serde_json::{Value, json};

use crate::{Declaration, Field, Kind, OPERATIONS, Presence, Shape, shapes};

/// Returns the document.
#[must_use]
pub fn openapi() -> Value {
    let mut paths = json!({});
    for main in OPERATIONS.iter().filter(|it| it.selected_by.is_empty()) {
        paths[main.path][main.verb.to_lowercase()] = route(main);
    }
    let schemas = shapes().into_iter().map(|(name, shape)| (name, object(shape, json_field)));
    json!({
        "openapi": "3.1.0",
        "info": { "title": "The admin API of onebox", "version": env!("CARGO_PKG_VERSION") },
        "paths": paths,
        "security": [{ "token": [] }, {}],
        "components": {
            "schemas": Value::from_iter(schemas),
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
        },
    })
}

/// OpenAPI has one operation for each route, so it includes those that a field selects.
fn route(main: &Declaration) -> Value {
    let all = OPERATIONS.iter().filter(|it| (it.verb, it.path) == (main.verb, main.path));
    let content = |schema: fn(&Declaration) -> Value| {
        let mut schemas = Vec::from_iter(all.clone().map(|it| schema(it)));
        schemas.dedup();
        let any = if schemas.len() == 1 { schemas.remove(0) } else { json!({ "anyOf": schemas }) };
        json!({ "application/json": { "schema": any } })
    };
    let text = schema(Kind::Text);
    let tenant = json!({ "name": "Onebox-Tenant", "in": "header", "schema": text });
    let mut parameters = Vec::from_iter(main.reads_tenant_header().then_some(tenant));
    if main.path.contains("{name}") {
        parameters.push(json!({ "name": "name", "in": "path", "required": true, "schema": text }));
    }
    let query = all.clone().filter(|it| !it.is_command()).flat_map(|it| it.request.fields);
    parameters.extend(query.map(query_parameter));
    let refusals = Vec::from_iter(all.clone().flat_map(|it| it.refusals).copied()).join(", ");
    let error = json!({ "properties": { "code": text, "reason": text, "detail": text } });
    let mut route = json!({
        "operationId": main.name,
        "tags": [main.service],
        "description": Vec::from_iter(all.clone().map(|it| it.about)).join("\n\n"),
        "parameters": parameters,
        "responses": {
            "2XX": {
                "description": "The result.",
                "content": content(|it| schema(Kind::Message(it.response))),
            },
            "default": {
                "description": format!("An error as in RFC 9457. {refusals}").trim_end(),
                "content": { "application/problem+json": { "schema": error } },
            },
        },
    });
    if main.is_command() && (main.admin_name().is_some() || !main.request.fields.is_empty()) {
        let body = content(|it| match it.admin_name() {
            Some(_) => object(it.request, text_field),
            None => schema(Kind::Message(it.request)),
        });
        route["requestBody"] = json!({ "required": true, "content": body });
    }
    route
}

fn query_parameter(&Field { name, about, kind, presence, .. }: &Field) -> Value {
    let mut schema = schema(kind);
    let is_map = matches!(kind, Kind::Map(_));
    if is_map {
        schema["propertyNames"] = json!({ "pattern": format!("^{name}\\.") });
    }
    json!({
        "name": name, "in": "query", "description": about, "schema": schema, "explode": is_map,
        "required": presence == Presence::Required,
    })
}

fn object(shape: &Shape, schema: fn(&Field) -> Value) -> Value {
    if let [field @ Field { presence: Presence::Bare, .. }] = shape.fields {
        return schema(field);
    }
    let properties = Value::from_iter(shape.fields.iter().map(|field| {
        let mut described = schema(field);
        described["description"] = field.about.into();
        (field.name, described)
    }));
    let required = shape.fields.iter().filter(|field| field.presence == Presence::Required);
    let required = Value::from_iter(required.map(|field| field.name));
    json!({ "type": "object", "properties": properties, "required": required })
}

fn json_field(field: &Field) -> Value {
    match field.presence {
        Presence::Nullable => json!({ "anyOf": [schema(field.kind), { "type": "null" }] }),
        Presence::Default | Presence::Required | Presence::Omitted | Presence::Bare => {
            schema(field.kind)
        }
    }
}

fn text_field(field: &Field) -> Value {
    schema(match field.kind {
        Kind::Enum(_) => field.kind,
        Kind::Bool => Kind::Enum(&["true", "false"]),
        _ => Kind::Text,
    })
}

fn schema(kind: Kind) -> Value {
    match kind {
        Kind::Text => json!({ "type": "string" }),
        Kind::Bool => json!({ "type": "boolean" }),
        Kind::Integer => json!({ "type": "integer", "format": "int64" }),
        Kind::Number => json!({ "type": "number" }),
        Kind::Any => json!({}),
        Kind::Enum(names) => json!({ "type": "string", "enum": names }),
        Kind::Message(shape) => json!({ "$ref": format!("#/components/schemas/{}", shape.name) }),
        Kind::List(inner) => json!({ "type": "array", "items": schema(*inner) }),
        Kind::Map(inner) => json!({ "type": "object", "additionalProperties": schema(*inner) }),
    }
}
