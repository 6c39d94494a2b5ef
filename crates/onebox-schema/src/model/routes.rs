//! Validates HTTP routes. A path consists of literal and `{variable}` segments and can end with
//! `:action`.
//!
//! No two routes may match the same request. This file rejects every path that the gateway's router
//! does not support.

use std::collections::BTreeMap;

use prost_reflect::MethodDescriptor;

use super::{Method, Route, Verb, contains_secret, is_scalar, is_singular};
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::options::http_rule::Pattern;
use crate::options::{self, HttpRule};

/// First path segments of onebox's own routes.
const RESERVED_PREFIXES: [&str; 7] =
    ["onebox", "console", "health", "docs", "openapi.json", "metrics", "web"];

/// Returns the routes of a method: the main binding, then the additional bindings.
pub(crate) fn read(method: &MethodDescriptor, read_only: bool) -> Result<Vec<Route>, SchemaError> {
    let Some(rule) = options::http(method) else { return Ok(Vec::new()) };
    let fail = |problem: String| {
        method.option_error(options::HTTP, format!("route of {}: {problem}", method.name()))
    };
    let mut routes = vec![read_rule(method, &rule, read_only).map_err(fail)?];
    for additional in &rule.additional_bindings {
        if !additional.additional_bindings.is_empty() {
            return Err(fail(
                "additional_bindings cannot be nested; list all of them in the outer rule"
                    .to_owned(),
            ));
        }
        routes.push(read_rule(method, additional, read_only).map_err(fail)?);
    }
    Ok(routes)
}

fn read_rule(method: &MethodDescriptor, rule: &HttpRule, read_only: bool) -> Result<Route, String> {
    let (verb, path) = match &rule.pattern {
        Some(Pattern::Get(path)) => (Verb::Get, path),
        Some(Pattern::Post(path)) => (Verb::Post, path),
        Some(Pattern::Put(path)) => (Verb::Put, path),
        Some(Pattern::Patch(path)) => (Verb::Patch, path),
        Some(Pattern::Delete(path)) => (Verb::Delete, path),
        Some(Pattern::Custom(_)) | None => {
            return Err("the path is missing; add one of `get`, `post`, `put`, `patch` or \
                        `delete`, for example `get: \"/v1/locations\"`"
                .to_owned());
        }
    };
    if !rule.selector.is_empty() || !rule.response_body.is_empty() {
        return Err("`selector` and `response_body` are not supported; remove them".to_owned());
    }
    let body = match rule.body.as_str() {
        "" => false,
        "*" => true,
        other => {
            return Err(format!(
                "body \"{other}\" is not supported; write `body: \"*\"` to send the whole request \
                 in the body, or remove `body`"
            ));
        }
    };
    match (verb, body) {
        (Verb::Get, true) => {
            return Err(
                "a GET request has no body; remove `body` to send the fields as query parameters"
                    .to_owned(),
            );
        }
        (Verb::Get, false) if !read_only => {
            return Err(
                "GET requires a read-only method; add `option (onebox.method) = { read_only: true \
                 };`, or use `post`"
                    .to_owned(),
            );
        }
        (Verb::Get | Verb::Post | Verb::Put | Verb::Patch | Verb::Delete, _) => {}
    }
    check_path(method, path)?;
    if !body && contains_secret(&method.input()) {
        return Err(format!(
            "{} has a secret field, which would appear in the URL; use `post` with `body: \"*\"`",
            method.input().name()
        ));
    }
    Ok(Route { verb, path: path.clone(), body })
}

fn check_path(method: &MethodDescriptor, path: &str) -> Result<(), String> {
    let Some(inside) = path.strip_prefix('/') else {
        return Err(format!("the path `{path}` does not start with `/`; write `/{path}`"));
    };
    let (segments, action) = split_action(inside);
    let segments: Vec<&str> = segments.split('/').collect();
    if RESERVED_PREFIXES.contains(&segments[0]) {
        return Err(format!(
            "paths under `/{}` are reserved for onebox; choose another path",
            segments[0]
        ));
    }
    let mut variables: Vec<&str> = Vec::new();
    for segment in segments {
        match segment.strip_prefix('{').and_then(|segment| segment.strip_suffix('}')) {
            None => check_literal(path, segment)?,
            Some(name) => {
                check_variable(method, path, name)?;
                if variables.contains(&name) {
                    return Err(format!(
                        "the path `{path}` contains the variable {{{name}}} twice; use each field \
                         once"
                    ));
                }
                variables.push(name);
            }
        }
    }
    action.map_or(Ok(()), |action| check_literal(path, action))
}

/// Splits `:action` off the end of a path.
fn split_action(path: &str) -> (&str, Option<&str>) {
    let last = path.rfind('/').map_or(0, |slash| slash + 1);
    match path[last..].find(':') {
        None => (path, None),
        Some(colon) => (&path[..last + colon], Some(&path[last + colon + 1..])),
    }
}

fn check_literal(path: &str, literal: &str) -> Result<(), String> {
    let plain =
        |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'~');
    if literal.is_empty() {
        return Err(format!("the path `{path}` has an empty segment; remove the extra `/` or `:`"));
    }
    if !literal.bytes().all(plain) || literal.bytes().all(|byte| byte == b'.') {
        return Err(format!(
            "the path `{path}` has the invalid segment `{literal}`; use letters, digits, `-`, `_`, \
             `.` and `~`, or one {{variable}}"
        ));
    }
    Ok(())
}

fn check_variable(method: &MethodDescriptor, path: &str, name: &str) -> Result<(), String> {
    let request = method.input();
    if name.contains(['=', '*', '.']) {
        return Err(format!(
            "the path `{path}` has the unsupported variable {{{name}}}; write only the name of a \
             field of {}",
            request.name()
        ));
    }
    let Some(field) = request.fields().find(|field| field.name() == name) else {
        return Err(format!(
            "the path `{path}` has the variable {{{name}}}, but {} has no field `{name}`",
            request.name()
        ));
    };
    if !is_scalar(&field) || !is_singular(&field) {
        return Err(format!(
            "the path `{path}` has the variable {{{name}}}, but `{name}` of {} is not a single \
             number, bool, string, bytes or enum",
            request.name()
        ));
    }
    if options::field(&field).secret {
        return Err(format!(
            "the path `{path}` has the variable {{{name}}}, which is a secret field and would \
             appear in the URL; send it in the body"
        ));
    }
    Ok(())
}

/// Rejects two routes that match the same requests.
pub(crate) fn check_distinct(methods: &[Method], errors: &mut Vec<SchemaError>) {
    let mut seen: BTreeMap<(Verb, String), &Method> = BTreeMap::new();
    for method in methods {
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

/// Returns the path without the names of its variables: `/v1/{id}` becomes `/v1/{`. Paths with
/// equal shapes match the same requests.
pub(crate) fn shape(path: &str) -> String {
    let mut shape = String::new();
    let mut inside = false;
    for character in path.chars() {
        inside = (inside || character == '{') && character != '}';
        if !inside || character == '{' {
            shape.push(character);
        }
    }
    shape
}
