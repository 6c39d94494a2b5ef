//! Reads and checks HTTP routes. The crate `onebox-contract` has the syntax of their paths.
//!
//! No two routes may match the same request. This file rejects every path that the gateway's router
//! does not support.

use std::collections::BTreeMap;

use onebox_contract::routes::{Segment, Template, field_path, has_text_form, unwrapped};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};

use super::{Method, Model, Route, Verb, holds_secrets};
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::options::http_rule::Pattern;
use crate::options::{self, HttpRule};

/// First path segments of onebox's own routes.
const RESERVED_PREFIXES: [&str; 7] =
    ["onebox", "console", "health", "docs", "openapi.json", "metrics", "web"];

/// Returns the routes of a method: the main binding, then the additional bindings.
pub(super) fn read(method: &MethodDescriptor) -> Result<Vec<Route>, SchemaError> {
    let routes = bindings(method).into_iter().map(|rule| read_rule(method, &rule));
    routes.map(|route| route.map_err(|problem| error(method, &problem))).collect()
}

pub(super) fn check(Method { descriptor, routes, .. }: &Method) -> Result<(), SchemaError> {
    let rules = bindings(descriptor);
    if rules.iter().skip(1).any(|rule| !rule.additional_bindings.is_empty()) {
        let problem = "additional_bindings cannot be nested; list all of them in the outer rule";
        return Err(error(descriptor, problem));
    }
    rules.iter().zip(routes).try_for_each(|(rule, route)| {
        check_rule(descriptor, rule, route).map_err(|problem| error(descriptor, &problem))
    })
}

fn bindings(method: &MethodDescriptor) -> Vec<HttpRule> {
    let Some(rule) = options::http(method) else { return Vec::new() };
    [vec![rule.clone()], rule.additional_bindings].concat()
}

fn error(method: &MethodDescriptor, problem: &str) -> SchemaError {
    method.option_error(options::HTTP, format!("route of {}: {problem}", method.name()))
}

fn read_rule(method: &MethodDescriptor, rule: &HttpRule) -> Result<Route, String> {
    let (verb, path) = match &rule.pattern {
        Some(Pattern::Get(path)) => (Verb::Get, path),
        Some(Pattern::Post(path)) => (Verb::Post, path),
        Some(Pattern::Put(path)) => (Verb::Put, path),
        Some(Pattern::Patch(path)) => (Verb::Patch, path),
        Some(Pattern::Delete(path)) => (Verb::Delete, path),
        Some(Pattern::Custom(_)) => {
            return Err(
                "`custom` is not supported; use `get`, which also serves HEAD, or `post`, \
                        `put`, `patch` or `delete`"
                    .to_owned(),
            );
        }
        None => {
            return Err("the path is missing; add one of `get`, `post`, `put`, `patch` or \
                        `delete`, for example `get: \"/v1/locations\"`"
                .to_owned());
        }
    };
    let field = |name: &str, message: MessageDescriptor| {
        message.get_field_by_name(name).map_or_else(String::new, |_| name.to_owned())
    };
    Ok(Route {
        verb,
        path: path.clone(),
        body: !rule.body.is_empty(),
        body_field: field(&rule.body, method.input()),
        response_field: field(&rule.response_body, method.output()),
    })
}

fn check_rule(method: &MethodDescriptor, rule: &HttpRule, route: &Route) -> Result<(), String> {
    let Route { verb, path, body, body_field, response_field } = route;
    if !rule.selector.is_empty() {
        return Err("`selector` is not supported in a method; remove it".to_owned());
    }
    if *verb == Verb::Get && *body {
        return Err(
            "a GET request has no body; remove `body` to send the fields as query parameters"
                .to_owned(),
        );
    }
    check_body("body", &rule.body, method.input())?;
    check_body("response_body", &rule.response_body, method.output())?;
    let has_fields = !body_field.is_empty() || !response_field.is_empty();
    if options::method(method).webhook.is_some() && (has_fields || path.contains('*')) {
        return Err(
            "a webhook needs `body: \"*\"`, and has no `response_body` and no wildcard".to_owned()
        );
    }
    check_path(method, path)?;
    let is_exposed = |field: FieldDescriptor| {
        field.name() != body_field && (options::field(&field).secret || holds_secrets(&field))
    };
    if rule.body != "*" && method.input().fields().any(is_exposed) {
        return Err(format!(
            "{} has a secret field, which would appear in the URL; use `post` with `body: \"*\"`",
            method.input().name()
        ));
    }
    Ok(())
}

/// Checks the option `body` or `response_body`.
fn check_body(option: &str, name: &str, message: MessageDescriptor) -> Result<(), String> {
    let kind = match message.get_field_by_name(name) {
        Some(field) => field.kind(),
        None if matches!(name, "" | "*") => Kind::Message(message),
        None => {
            return Err(format!(
                "{option} \"{name}\" is not a field of {}; name one of its own fields, or \
                 write \"*\"",
                message.name()
            ));
        }
    };
    if kind.as_message().is_some_and(|it| it.full_name() == "google.api.HttpBody") {
        return Err(
            "google.api.HttpBody is not supported, because bodies are JSON; use a message \
                    with a field of type bytes"
                .to_owned(),
        );
    }
    Ok(())
}

fn check_path(method: &MethodDescriptor, path: &str) -> Result<(), String> {
    let template = Template::parse(path).map_err(|error| format!("the path `{path}` {error}"))?;
    match template.segments[..] {
        [Segment::Literal(first), ..] if RESERVED_PREFIXES.contains(&first) => {
            return Err(format!(
                "paths under `/{first}` are reserved for onebox; choose another path"
            ));
        }
        [Segment::Literal("") | Segment::Many, ..] => {
            return Err(format!(
                "the path `{path}` matches routes of onebox; begin it with a segment like `/v1`"
            ));
        }
        _ => {}
    }
    template.variables.iter().try_for_each(|variable| {
        let name = variable.field;
        check_variable(&method.input(), name, template.pattern(variable))
            .map_err(|problem| format!("the path `{path}` has the variable {{{name}}}, {problem}"))
    })
}

fn check_variable(
    request: &MessageDescriptor,
    name: &str,
    pattern: &[Segment<'_>],
) -> Result<(), String> {
    let fields = field_path(request, name).unwrap_or_default();
    let has_schema_names = fields.iter().map(FieldDescriptor::name).eq(name.split('.'));
    let Some(field) = fields.last().filter(|_| has_schema_names) else {
        return Err(format!("but {} has no field `{name}`", request.name()));
    };
    if field.is_list() || !has_text_form(field) {
        return Err(format!(
            "but `{name}` of {} is not a single number, bool, string, bytes or enum",
            request.name()
        ));
    }
    if pattern.len() > 1 && unwrapped(field.kind()) != Kind::String {
        return Err("whose pattern has a `/`; make the field a string".to_owned());
    }
    if fields.iter().any(|field| options::field(field).secret) {
        return Err(
            "which is a secret field and would appear in the URL; send it in the body".to_owned()
        );
    }
    Ok(())
}

/// Rejects two routes that match the same requests.
pub(super) fn check_distinct(model: &Model, errors: &mut Vec<SchemaError>) {
    let mut seen: BTreeMap<(Verb, String), &Method> = BTreeMap::new();
    for method in &model.methods {
        for route in &method.routes {
            if let Some(other) = seen.insert((route.verb, shape(&route.path)), method) {
                errors.push(method.descriptor.option_error(
                    options::HTTP,
                    format!(
                        "route of {}: `{}` matches the same requests as a route of {}; change one \
                         of the paths",
                        method.descriptor.name(),
                        route.path,
                        other.descriptor.name()
                    ),
                ));
            }
        }
    }
}

/// Returns the path without the names of its variables: `/v1/{id}` becomes `/v1/{}`. Paths with
/// equal shapes match the same requests.
pub(crate) fn shape(path: &str) -> String {
    let Ok(Template { segments, action, .. }) = Template::parse(path) else {
        return path.to_owned();
    };
    format!("/{}{action}", Segment::join(&segments).replace('*', "{}"))
}
