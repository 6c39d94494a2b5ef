//! Describes the HTTP API of a service as OpenAPI 3.1. Examples come from the specs.
//!
//! The extension `x-specs` contains the specs of each method, for the page `/docs`. `x-paging`
//! names the fields of a method with pages.

mod dialect;
mod parameters;

use std::collections::BTreeMap;

use onebox_contract::dialect::{Dialect, header_fields};
use onebox_node::{refusal_to_json, webhook_headers};
use onebox_service::spec::{Given, Spec, Then};
use onebox_service::webhook::WebhookInfo;
use onebox_service::{Code, MethodId, Refusal, Service};
use onebox_spec::Catalogue;
use serde_json::{Map, Value, json};

use super::identifiers::Language;
use super::model::{Api, Enum, Field, Message, Method, Paging, Shape, Type};
use super::names::service_class;
use super::routes::ClientRoute;
use crate::describe::{Rules, json_of};

/// The number of examples for each request and each response. `x-specs` has no such limit.
const EXAMPLES_MAX: usize = 3;
/// The document omits a spec with more levels. Common JSON parsers stop at 64 or 128.
const SPEC_NESTING_MAX: usize = 48;
const OPENAPI: Language = Language {
    allows_dots: true,
    keywords: "",
    own_types: "Problem",
    own_functions: "",
    function: str::to_owned,
};

fn first_sentence(text: &str) -> String {
    let line = text.replace('\n', " ");
    line.split_once(". ").map_or(line.clone(), |(sentence, _)| format!("{sentence}."))
}

/// Returns the OpenAPI document of a service.
pub(crate) fn document(service: &dyn Service) -> Value {
    let catalogue = &Catalogue::new(service.schema());
    let dialect = &dialect::service(catalogue).map(|it| Dialect::of(&it)).unwrap_or_default();
    let (api, specs) = (&Api::of(catalogue, &OPENAPI), &service.specs());
    Describer { service, catalogue, api, specs, dialect }.document()
}

/// Adds `x-paging`, descriptions of the parameters, and a link to the next page.
fn describe_paging(operation: &mut Value, paging: &Paging, route: &ClientRoute) {
    let (size, token) = if route.has_whole_body() {
        ("pageSize", "pageToken")
    } else {
        ("page_size", "page_token")
    };
    operation["x-paging"] = json!({
        "size": size,
        "token": token,
        "nextToken": "nextPageToken",
        "items": paging.items.json_name,
    });
    // A link cannot replace one field of a body.
    if route.declared.body {
        return;
    }
    let mut next = Map::new();
    next.insert("Onebox-Tenant".to_owned(), json!("$request.header.Onebox-Tenant"));
    for parameter in operation["parameters"].as_array_mut().into_iter().flatten() {
        let (Some(name), Some(place)) = (parameter["name"].as_str(), parameter["in"].as_str())
        else {
            continue;
        };
        next.insert(name.to_owned(), json!(format!("$request.{place}.{name}")));
        let about = match name {
            "page_size" => "The largest number of items. A page before the last can have fewer.",
            "page_token" => "`nextPageToken` of the previous page. Empty for the first page.",
            _ => continue,
        };
        if parameter["description"] == "" {
            parameter["description"] = json!(about);
        }
    }
    next.insert(token.to_owned(), json!("$response.body#/nextPageToken"));
    operation["responses"]["200"]["links"]["NextPage"] = json!({
        "operationId": operation["operationId"],
        "description": "The next page, unless `nextPageToken` is empty or absent.",
        "parameters": next,
    });
}

/// Adds `x-webhook`, and replaces the token and the headers of onebox by the signature.
fn describe_webhook(operation: &mut Value, webhook: &WebhookInfo) {
    let headers = webhook_headers(webhook).into_iter().map(|name| {
        json!({ "name": name, "in": "header", "required": true, "schema": { "type": "string" } })
    });
    let tenant = json!({
        "name": "tenant",
        "in": "query",
        "description": "The tenant whose secret has signed the request.",
        "schema": { "type": "string" },
    });
    operation["x-webhook"] = json!(true);
    operation["security"] = json!([]);
    operation["parameters"] = headers.chain([tenant]).collect();
    let responses = &mut operation["responses"];
    responses["5XX"]["description"] = json!("The node cannot answer now. Retry with the same id.");
    responses["401"] = responses["5XX"].clone();
    responses["401"]["description"] = json!("The signature is missing, wrong or too old.");
    if !webhook.response_type.is_empty() {
        let text = json!({ "schema": { "type": "string" } });
        responses["200"]["content"] = json!({ (webhook.response_type): text });
    } else if !webhook.events.is_empty() {
        responses["200"]["content"] = json!({ "application/json": { "schema": {} } });
    }
    describe_webhook_body(&mut operation["requestBody"]["content"], webhook);
}

/// Replaces the JSON of one event by a batch or a form.
fn describe_webhook_body(content: &mut Value, webhook: &WebhookInfo) {
    if !webhook.events.is_empty() {
        let event = content["application/json"]["schema"].take();
        let batch = webhook.events.rsplit('.').fold(event, |inner, name| match name {
            "*" => json!({ "type": "array", "items": inner }),
            _ => json!({ "type": "object", "properties": { name: inner } }),
        });
        content["application/json"] = json!({ "schema": batch });
    } else if webhook.is_form {
        *content = json!({ "application/x-www-form-urlencoded": content["application/json"] });
    }
}

/// Replaces the message in a body by one of its fields.
fn narrow(body: &mut Value, field: &Field, schema: Value) {
    let content = &mut body["content"]["application/json"];
    content["schema"] = schema;
    if let Some(examples) = content["examples"].as_object_mut() {
        examples.retain(|_, example| {
            example["value"] = example["value"][&field.json_name].take();
            !example["value"].is_null()
        });
    }
}

struct Describer<'d> {
    service: &'d dyn Service,
    catalogue: &'d Catalogue,
    api: &'d Api,
    specs: &'d [Spec],
    dialect: &'d Dialect,
}

impl Describer<'_> {
    fn document(&self) -> Value {
        let schema = self.catalogue.schema;
        let mut paths: BTreeMap<String, Map<String, Value>> = BTreeMap::new();
        for method in &self.api.methods {
            for (number, route) in (1..).zip(&method.routes) {
                let (path, parameters) =
                    parameters::of(route, |it| self.parameter(&Field::of(self.catalogue, it)));
                let operation = self.operation(method, route, parameters, number);
                paths
                    .entry(path)
                    .or_default()
                    .insert(route.declared.verb.name().to_lowercase(), operation);
            }
        }
        let title = service_class(schema);
        let version = self.catalogue.package().rsplit('.').next().unwrap_or("v1");
        let schemes = dialect::security_schemes(self.dialect);
        let security = schemes.keys().map(|name| json!({ name: [] })).chain([json!({})]);
        json!({
            "openapi": "3.1.0",
            "info": { "title": title, "version": version, "description": self.api.about },
            // Relative to this document, which a proxy may serve under any path.
            "servers": [{ "url": "." }],
            "paths": paths,
            "components": {
                "schemas": self.schemas(),
                "parameters": parameters(),
                "headers": response_headers(),
                "securitySchemes": schemes,
            },
            // Public methods and nodes for development need no token.
            "security": Vec::from_iter(security),
        })
    }

    /// `number` tells the routes of a method apart, from 1.
    fn operation(
        &self,
        method: &Method,
        route: &ClientRoute,
        mut parameters: Vec<Value>,
        number: usize,
    ) -> Value {
        let about = &method.about;
        let summary = first_sentence(about);
        let id = match number {
            1 => method.info.name.to_owned(),
            number => format!("{}_{number}", method.info.name),
        };
        let method_id = self.catalogue.schema.method(method.info.name).unwrap_or(MethodId(0));
        let mut specs: Vec<&Spec> =
            self.specs.iter().filter(|spec| spec.method == method_id).collect();
        specs.retain(|spec| nesting(&self.spec(spec)) <= SPEC_NESTING_MAX);
        let request = &method.request;
        let in_path =
            |field: &Field| route.template.variables.iter().any(|it| it.field == field.name);
        let shared: &[&str] = match method.info.read_only {
            true => &["Tenant", "Timeout", "Read", "AtLeast"],
            false => &["Tenant", "Timeout", "IdempotencyKey"],
        };
        let shared =
            shared.iter().map(|name| json!({ "$ref": format!("#/components/parameters/{name}") }));
        parameters.extend(shared);
        if self.service.query_of_runs(method_id).is_some() {
            parameters.push(json!({
                "name": "Prefer",
                "in": "header",
                "description": "`wait=30` waits up to 30 seconds for the end of the run.",
                "schema": { "type": "string" },
            }));
        }
        let mut operation = json!({
            "operationId": id,
            "summary": summary,
            "description": about,
            "parameters": parameters,
            "responses": self.responses(method, &specs),
            "x-read-only": method.info.read_only,
            "x-public": method.info.is_public,
            "x-allow": method.info.required_roles(),
            "x-specs": specs.iter().map(|spec| self.spec(spec)).collect::<Vec<_>>(),
        });
        if route.declared.body {
            let has_path_fields = request.fields.iter().any(in_path);
            let schema = match has_path_fields {
                true => self.object(request, true, &in_path),
                false => self.reference(&request.name, true),
            };
            let examples = specs.iter().take(EXAMPLES_MAX).map(|spec| {
                let mut value = json_of(request.descriptor.clone(), &spec.request);
                if let Some(members) = value.as_object_mut() {
                    request.fields.iter().filter(|field| in_path(field)).for_each(|field| {
                        members.remove(&field.json_name);
                    });
                }
                (spec.name.clone(), json!({ "value": value }))
            });
            let examples: Map<String, Value> = examples.collect();
            operation["requestBody"] = json!({
                "content": { "application/json": { "schema": schema, "examples": examples } },
            });
        }
        if let Some(field) = &route.binding.body_field {
            let field = Field::of(self.catalogue, field);
            operation["x-body"] = json!(field.json_name);
            narrow(&mut operation["requestBody"], &field, self.field(&field, true));
        }
        if let Some(field) = &route.binding.response_field {
            let field = Field::of(self.catalogue, field);
            let schema = self.field(&field, false);
            let schema = if field.shape == Shape::Optional { or_null(schema) } else { schema };
            narrow(&mut operation["responses"]["200"], &field, schema);
        }
        if let Some(webhook) = self.service.webhook(method_id) {
            describe_webhook(&mut operation, webhook);
        }
        if let Some(paging) = &method.paging
            && route.binding.response_field.is_none()
        {
            describe_paging(&mut operation, paging, route);
        }
        let describe = |field: &_| self.parameter(&Field::of(self.catalogue, field));
        dialect::adapt(&mut operation, (self.catalogue, self.dialect), method.info, describe);
        operation
    }

    fn parameter(&self, field: &Field) -> Value {
        json!({
            "in": "query",
            "required": field.rules.required,
            "description": field.about,
            "schema": self.field(field, true),
        })
    }

    fn responses(&self, method: &Method, specs: &[&Spec]) -> Value {
        let (mut returned, mut refused) = (Map::new(), Map::new());
        for spec in specs {
            match &spec.then {
                Then::Returns { response, .. } if returned.len() < EXAMPLES_MAX => {
                    let value = self.response(spec.method, response);
                    returned.insert(spec.name.clone(), json!({ "value": value }));
                }
                Then::Refused(refusal)
                    if !refusal.kind.is_empty() && refused.len() < EXAMPLES_MAX =>
                {
                    let value = self.problem(refusal);
                    refused.insert(spec.name.clone(), json!({ "value": value }));
                }
                Then::Returns { .. } | Then::Refused(_) => {}
            }
        }
        let headers: Map<String, Value> =
            ["Onebox-Request-Id", "Onebox-Position", "Onebox-Repeated"]
                .map(|name| {
                    (name.to_owned(), json!({ "$ref": format!("#/components/headers/{name}") }))
                })
                .into_iter()
                .collect();
        let problem = |description: &str, examples: Map<String, Value>| {
            let schema = json!({ "$ref": "#/components/schemas/Problem" });
            let content =
                json!({ "application/problem+json": { "schema": schema, "examples": examples } });
            json!({ "description": description, "content": content })
        };
        json!({
            "200": {
                "description": "The request took effect.",
                "headers": headers,
                "content": { "application/json": {
                    "schema": self.reference(&method.response.name, false),
                    "examples": returned,
                } },
            },
            "429": problem(
                "This attempt exceeded a limit, and had no effect. If the header Retry-After is \
                 present, retry after that time with the same Idempotency-Key.",
                Map::new()
            ),
            "4XX": problem("The request is invalid or was refused. It had no effect.", refused),
            "5XX": problem(
                "The node cannot answer now. Retry with the same Idempotency-Key.",
                Map::new()
            ),
        })
    }

    fn response(&self, method: MethodId, response: &[u8]) -> Value {
        let json = self.service.response_to_json(method, response).unwrap_or_default();
        serde_json::from_slice(&json).unwrap_or_default()
    }

    fn problem(&self, refusal: &Refusal) -> Value {
        serde_json::from_slice(&refusal_to_json(refusal, self.service)).unwrap_or_default()
    }

    fn spec(&self, spec: &Spec) -> Value {
        let event = |event: &onebox_service::EncodedEvent| {
            if onebox_service::dialogue::SpecStep::of(event).is_some() {
                let text = onebox_spec::text::event(self.catalogue, event);
                let mut lines = text.lines().map(str::trim);
                let keywords = lines.next();
                return Some(
                    json!({ "event": keywords, "value": Vec::from_iter(lines).join(" ") }),
                );
            }
            let message = self.catalogue.event(event.event)?;
            let name = self.catalogue.short_name(&message).to_owned();
            Some(json!({ "event": name, "value": json_of(message, &event.bytes) }))
        };
        let given = spec.given.iter().filter_map(|given| match given {
            Given::Event(recorded) => event(recorded),
            Given::Request(method, request) => Some(json!({
                "request": self.catalogue.schema.info(*method).name,
                "value": json_of(self.catalogue.request(*method), request),
            })),
            Given::Wait(duration) => Some(json!({ "event": "after", "value": duration })),
        });
        let mut value = json!({
            "name": spec.name,
            "about": spec.about,
            "given": given.collect::<Vec<_>>(),
            "when": json_of(self.catalogue.request(spec.method), &spec.request),
        });
        match &spec.then {
            Then::Returns { response, events } => {
                value["returns"] = self.response(spec.method, response);
                value["records"] = events.iter().filter_map(event).collect::<Vec<_>>().into();
            }
            Then::Refused(refusal) if refusal.kind.is_empty() => {
                value["refused"] = json!({ "code": refusal.code.name() });
            }
            Then::Refused(refusal) => value["refused"] = self.problem(refusal),
        }
        value
    }

    fn schemas(&self) -> Map<String, Value> {
        let mut schemas = Map::new();
        let Api { types, names, .. } = self.api;
        for (name, message) in &types.received {
            schemas.insert(names.of_type(name).to_owned(), self.object(message, false, &|_| false));
        }
        for (name, message) in &types.sent {
            schemas.insert(
                names.of_form(name, true).to_owned(),
                self.object(message, true, &|_| false),
            );
        }
        for (name, enumeration) in &types.enums {
            schemas.insert(names.of_type(name).to_owned(), enum_schema(enumeration));
        }
        let refusals = self.api.refusals.iter().map(|(refusal, message)| {
            let mut schema = self.object(message, false, &|_| false);
            schema["title"] = json!(message.name);
            schema["x-code"] = json!(refusal.code.name());
            schema["x-message"] = json!(refusal.message);
            schema["properties"][message.type_member()] = json!({ "const": refusal.name });
            if let Some(required) = schema["required"].as_array_mut() {
                required.push(json!(message.type_member()));
            }
            schema
        });
        let refusals: Vec<Value> = refusals.collect();
        let mut problem = problem_schema();
        if !refusals.is_empty() {
            problem["properties"]["refusal"] = json!({ "oneOf": refusals });
        }
        schemas.insert("Problem".to_owned(), problem);
        schemas
    }

    fn reference(&self, message: &str, is_sent: bool) -> Value {
        let name = self.api.names.of_form(message, is_sent);
        json!({ "$ref": format!("#/components/schemas/{name}") })
    }

    /// Describes a message without the fields for which `omit` returns true.
    fn object(&self, message: &Message, is_sent: bool, omit: &dyn Fn(&Field) -> bool) -> Value {
        if let Some(value) = message.wrapped() {
            return self.field(value, is_sent);
        }
        let (mut properties, mut required) = (Map::new(), Vec::new());
        let in_headers = header_fields(&message.descriptor);
        let is_in_body = |field: &&Field| in_headers.iter().all(|(it, _)| it.name() != field.name);
        for field in message.fields.iter().filter(|field| !omit(field)).filter(is_in_body) {
            let mut schema = self.field(field, is_sent);
            let can_be_null = self.dialect.nulls && field.shape == Shape::Optional;
            if if is_sent { !field.rules.required } else { can_be_null } {
                schema = or_null(schema);
            }
            if !field.about.is_empty() {
                schema["description"] = json!(field.about);
            }
            properties.insert(field.json_name.clone(), schema);
            let is_required =
                if is_sent { field.rules.required } else { field.shape != Shape::Optional };
            if is_required {
                required.push(json!(field.json_name));
            }
        }
        let mut schema = json!({
            "type": "object",
            "description": message.about,
            "properties": properties,
            "required": required,
        });
        if is_sent
            && !self.dialect.ignore_unknown
            && !self.api.webhook_types.sent.contains_key(&message.name)
        {
            schema["additionalProperties"] = json!(false);
        }
        schema
    }

    fn field(&self, field: &Field, is_sent: bool) -> Value {
        let rules = if is_sent { &field.rules } else { &Rules::default() };
        let mut value = self.value(&field.value, rules, is_sent);
        if field.shape == Shape::Single && rules.required {
            match field.value {
                Type::String | Type::Bytes => value["minLength"] = json!(1),
                Type::Int64 { .. } if !self.api.json_numbers => {
                    value["not"] = json!({ "pattern": "^-?0*$" });
                }
                _ => value["not"] = json!({ "const": 0 }),
            }
        }
        let (mut collection, bound) = match field.shape {
            Shape::Single | Shape::Optional => return value,
            Shape::Map => {
                (json!({ "type": "object", "additionalProperties": value }), "Properties")
            }
            Shape::List => (json!({ "type": "array", "items": value }), "Items"),
        };
        if let Some(max) = rules.max_items {
            collection[format!("max{bound}")] = json!(max);
        }
        if rules.required {
            collection[format!("min{bound}")] = json!(1);
        }
        collection
    }

    fn value(&self, kind: &Type, rules: &Rules, is_sent: bool) -> Value {
        let mut schema = match kind {
            Type::Bool => json!({ "type": "boolean" }),
            Type::String => json!({ "type": "string" }),
            Type::Bytes => {
                json!({ "type": "string", "contentEncoding": "base64", "format": "byte" })
            }
            Type::Float => {
                json!({ "type": ["number", "string"], "pattern": "^(NaN|-?Infinity)$" })
            }
            Type::Timestamp => return json!({ "type": "string", "format": "date-time" }),
            Type::Duration => {
                return json!({ "type": "string", "pattern": "^-?[0-9]{1,12}(\\.[0-9]{1,9})?s$" });
            }
            Type::FieldMask => return json!({ "type": "string", "format": "field-mask" }),
            Type::Value => return json!({}),
            Type::ListValue => return json!({ "type": "array", "items": {} }),
            Type::Struct => return json!({ "type": "object", "additionalProperties": true }),
            Type::Enum(Enum { name, .. }) | Type::Message { name, .. } => {
                return self.reference(name, is_sent);
            }
            Type::Int32 { is_unsigned } => {
                let (min, max) = match *is_unsigned {
                    true => (0, i64::from(u32::MAX)),
                    false => (i64::from(i32::MIN), i64::from(i32::MAX)),
                };
                json!({ "type": "integer", "minimum": min, "maximum": max })
            }
            Type::Int64 { is_unsigned } if self.api.json_numbers => {
                let mut schema = json!({ "type": "integer", "format": "int64" });
                if *is_unsigned {
                    schema["minimum"] = json!(0);
                }
                schema
            }
            Type::Int64 { is_unsigned } => {
                let sign = if *is_unsigned { "" } else { "-?" };
                let digits = if *is_unsigned { 20 } else { 19 };
                json!({ "type": "string", "format": "int64", "pattern": format!("^{sign}[0-9]{{1,{digits}}}$") })
            }
        };
        let is_text_number = matches!(kind, Type::Int64 { .. }) && !self.api.json_numbers;
        for (name, bound) in [("minimum", rules.min), ("maximum", rules.max)] {
            if let Some(bound) = bound {
                let name = if is_text_number { format!("x-{name}") } else { name.to_owned() };
                schema[name] = match bound.fract() == 0.0 {
                    true => json!(bound as i64),
                    false => json!(bound),
                };
            }
        }
        if let Some(max) = rules.max_length.filter(|_| matches!(kind, Type::String)) {
            schema["maxLength"] = json!(max);
        }
        if let Some(pattern) = &rules.pattern {
            schema["pattern"] = json!(pattern);
        }
        schema
    }
}

/// Also allows `null`, which stands for an absent field in a request.
fn or_null(mut schema: Value) -> Value {
    match schema.get_mut("type") {
        Some(Value::Array(types)) => types.push(json!("null")),
        Some(single) => *single = json!([single.take(), "null"]),
        None => return json!({ "anyOf": [schema, { "type": "null" }] }),
    }
    schema
}

fn enum_schema(enumeration: &Enum) -> Value {
    json!({ "type": "string", "description": enumeration.about, "enum": enumeration.values })
}

fn problem_schema() -> Value {
    json!({
        "type": "object",
        "description": "An error, as in RFC 9457.",
        "properties": {
            "status": { "type": "integer" },
            "title": { "type": "string" },
            "detail": { "type": "string", "description": "What is wrong, for people." },
            "code": { "type": "string", "enum": Code::ALL.map(Code::name) },
            "reason": { "type": "string", "description": "Refines the code, for programs." },
            "field": { "type": "string", "description": "The path of the invalid field." },
            "line": { "type": "integer", "description": "The line in the body, from 1." },
            "column": { "type": "integer" },
            "requestId": {
                "type": "string",
                "description": "If the outcome is unknown: GET /onebox/v1/requests/{id} returns it.",
            },
        },
        "required": ["status", "title", "detail", "code"],
    })
}

fn parameters() -> Value {
    let header = |name: &str, about: &str, example: &str| {
        json!({
            "name": name,
            "in": "header",
            "description": about,
            "schema": { "type": "string" },
            "example": example,
        })
    };
    let mut tenant = header("Onebox-Tenant", "The tenant. Without it: `default`.", "default");
    tenant["schema"] = json!({ "type": "string", "pattern": "^[a-z0-9_-]{1,64}$" });
    let mut timeout = header("Onebox-Timeout", "The deadline, like `500ms`, `2s` or `1m`.", "2s");
    timeout["schema"] = json!({ "type": "string", "pattern": "^([0-9.]+ ?[A-Za-z]+ ?)+$" });
    let mut key = header(
        "Idempotency-Key",
        "Makes the request safe to retry: it takes effect once, and each retry returns the first \
         response.",
        "b8b2c1f0-order-17",
    );
    key["schema"] = json!({ "type": "string", "pattern": "^[ -~]{1,128}$" });
    let mut read = header(
        "Onebox-Read",
        "`linearizable` (the default), `stale`, or `at-least POSITION` with the Onebox-Position of an \
         earlier response.",
        "linearizable",
    );
    read["schema"] =
        json!({ "type": "string", "pattern": "^(linearizable|stale|at-least [ -~]+)$" });
    let at_least = json!({
        "name": "Onebox-At-Least",
        "in": "header",
        "description": "The Onebox-Position of an earlier response, instead of Onebox-Read.",
        "schema": { "type": "string" },
    });
    json!({
        "Tenant": tenant, "Timeout": timeout, "IdempotencyKey": key, "Read": read,
        "AtLeast": at_least,
    })
}

/// Returns the levels of objects and arrays.
fn nesting(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(nesting).max().unwrap_or(0),
        Value::Object(members) => 1 + members.values().map(nesting).max().unwrap_or(0),
        _ => 0,
    }
}

fn response_headers() -> Value {
    let header = |about: &str| json!({ "description": about, "schema": { "type": "string" } });
    json!({
        "Onebox-Request-Id": header("GET /onebox/v1/requests/{id} returns the outcome of the request."),
        "Onebox-Position": header("The log position that the response reflects."),
        "Onebox-Repeated": header("`true` if this is the stored response to an earlier attempt."),
    })
}
