//! Maps an HTTP method and path to a target.
//!
//! axum's router does not support segments of the form `{variable}:action`. Literal segments take
//! precedence over `{variable}:action`, which takes precedence over `{variable}`. If a value ends
//! like an action, the client must write its `:` as `%3A`.

use std::borrow::Cow;
use std::collections::BTreeSet;

use onebox_service::{MethodId, Schema, Verb};
use percent_encoding::percent_decode_str;

use crate::bounds::limits::COMPARED_PATH_BYTES_MAX;
use crate::request::targets::{Target, platform_routes};

/// The route of a request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RouteMatch<'p> {
    pub(crate) target: Target,
    /// The path of the route, for example `/v1/locations/{location}:move`.
    pub(crate) template: &'static str,
    /// The decoded variables of the path.
    pub(crate) variables: Vec<(&'static str, Cow<'p, str>)>,
}

/// The reason why a request has no route.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RouteError {
    /// No route has this path. `closest` is the method and path of the most similar route.
    UnknownPath { closest: String },
    /// Routes with this path exist for the HTTP methods in `allow`.
    MethodNotAllowed { allow: String },
    /// The value of a variable is not UTF-8 after percent-decoding.
    InvalidUtf8 { variable: &'static str },
}

/// All routes of a gateway, the most specific first.
#[derive(Debug)]
pub(crate) struct Routes {
    routes: Vec<Route>,
}

#[derive(Debug)]
struct Route {
    verb: Verb,
    template: &'static str,
    /// The template up to its first variable.
    prefix: &'static str,
    segments: Vec<Segment>,
    target: Target,
}

#[derive(Debug, PartialEq, Eq)]
enum Segment {
    Literal(&'static str),
    /// `action` is empty, or begins with a colon.
    Variable {
        name: &'static str,
        action: &'static str,
    },
}

impl Routes {
    /// Creates the routes of the platform and of the schema.
    ///
    /// # Panics
    /// If a template is malformed or two routes match the same paths. The build of a service
    /// rejects such schemas.
    pub(crate) fn new(schema: &'static Schema, specs: bool) -> Routes {
        let mut routes: Vec<Route> = platform_routes(specs)
            .map(|(verb, path, target)| parse_route(verb, path, target))
            .collect();
        for (position, method) in schema.methods.iter().enumerate() {
            let id =
                MethodId(u16::try_from(position).expect("a schema has at most 65,535 methods"));
            routes.extend(method.routes.iter().map(|route| {
                parse_route(route.verb, route.path, Target::Method { id, has_body: route.body })
            }));
        }
        for (position, route) in routes.iter().enumerate() {
            let conflicting = routes[..position].iter().find(|other| {
                other.verb == route.verb && match_same_paths(&other.segments, &route.segments)
            });
            if let Some(other) = conflicting {
                panic!("routes {} and {} match the same paths", route.template, other.template);
            }
        }
        routes.sort_by_key(|route| route.segments.iter().map(precedence).collect::<Vec<_>>());
        Routes { routes }
    }

    /// Returns the route of a request. HEAD uses the routes of GET.
    pub(crate) fn find<'p>(
        &self,
        method: &http::Method,
        path: &'p str,
    ) -> Result<RouteMatch<'p>, RouteError> {
        let similar = self.routes.iter().filter(|route| path.starts_with(route.prefix));
        let mut matching = similar.filter(|route| matches(&route.segments, path)).peekable();
        let Some(first) = matching.peek() else {
            return Err(RouteError::UnknownPath { closest: self.closest(path) });
        };
        let first: &Route = first;
        let verb = verb_of(method);
        let mut candidates = matching.filter(|route| !hides(first, route));
        let Some(route) = candidates.find(|route| Some(route.verb) == verb) else {
            return Err(RouteError::MethodNotAllowed { allow: self.allowed_methods(first, path) });
        };
        let variables = variables(&route.segments, path)?;
        Ok(RouteMatch { target: route.target, template: route.template, variables })
    }

    /// Returns the value of the header `Allow` for a path.
    fn allowed_methods(&self, first: &Route, path: &str) -> String {
        let mut names = BTreeSet::new();
        for route in &self.routes {
            if matches(&route.segments, path) && !hides(first, route) {
                names.insert(route.verb.name());
                if route.verb == Verb::Get {
                    names.insert("HEAD");
                }
            }
        }
        names.into_iter().collect::<Vec<_>>().join(", ")
    }

    /// Returns the method and path of the route that is most similar to the path.
    fn closest(&self, path: &str) -> String {
        let end = path.floor_char_boundary(COMPARED_PATH_BYTES_MAX);
        let parts: Vec<&str> = path[..end].trim_start_matches('/').split('/').collect();
        let route = self
            .routes
            .iter()
            .min_by_key(|route| distance(&route.segments, &parts))
            .expect("platform routes always exist");
        format!("{} {}", route.verb.name(), route.template)
    }
}

fn verb_of(method: &http::Method) -> Option<Verb> {
    match method.as_str() {
        "GET" | "HEAD" => Some(Verb::Get),
        "POST" => Some(Verb::Post),
        "PUT" => Some(Verb::Put),
        "PATCH" => Some(Verb::Patch),
        "DELETE" => Some(Verb::Delete),
        _ => None,
    }
}

fn parse_route(verb: Verb, template: &'static str, target: Target) -> Route {
    let path = template
        .strip_prefix('/')
        .unwrap_or_else(|| panic!("route {template}: the path must start with /"));
    let segments = path.split('/').map(|text| segment(template, text)).collect();
    let prefix = template.split_once('{').map_or(template, |(prefix, _)| prefix);
    Route { verb, template, prefix, segments, target }
}

fn segment(template: &'static str, text: &'static str) -> Segment {
    let Some(rest) = text.strip_prefix('{') else {
        assert!(!text.contains(['{', '}']), "route {template}: a variable must start its segment");
        return Segment::Literal(text);
    };
    let (name, action) = rest
        .split_once('}')
        .unwrap_or_else(|| panic!("route {template}: a variable lacks its closing brace"));
    assert!(!name.is_empty(), "route {template}: a variable has no name");
    assert!(
        action.is_empty() || (action.starts_with(':') && action.len() > 1),
        "route {template}: {action} after a variable is not an :action"
    );
    Segment::Variable { name, action }
}

fn precedence(segment: &Segment) -> u8 {
    match segment {
        Segment::Literal(_) => 0,
        Segment::Variable { action, .. } => 1 + u8::from(action.is_empty()),
    }
}

/// Returns whether two routes match the same paths.
fn match_same_paths(one: &[Segment], other: &[Segment]) -> bool {
    let is_same = |(one, other): (&Segment, &Segment)| match (one, other) {
        (Segment::Literal(one), Segment::Literal(other)) => one == other,
        (Segment::Variable { action: one, .. }, Segment::Variable { action: other, .. }) => {
            one == other
        }
        (Segment::Literal(_), Segment::Variable { .. })
        | (Segment::Variable { .. }, Segment::Literal(_)) => false,
    };
    one.len() == other.len() && one.iter().zip(other).all(is_same)
}

/// Returns whether `first` matches the path with an `:action` where `route` has only a variable.
///
/// `route` must then not handle the path, whatever the HTTP method. Example: `GET
/// /v1/locations/5:move` uses the wrong method for a move. It does not read a location with the
/// name `5:move`.
fn hides(first: &Route, route: &Route) -> bool {
    let hidden = |(first, other): (&Segment, &Segment)| match (first, other) {
        (Segment::Variable { action: first, .. }, Segment::Variable { action: other, .. }) => {
            !first.is_empty() && other.is_empty()
        }
        (Segment::Literal(_), _) | (_, Segment::Literal(_)) => false,
    };
    first.segments.iter().zip(&route.segments).any(hidden)
}

fn matches(segments: &[Segment], path: &str) -> bool {
    let Some(path) = path.strip_prefix('/') else { return false };
    let mut parts = path.split('/');
    let all = segments.iter().all(|segment| match (segment, parts.next()) {
        (_, None) => false,
        (Segment::Literal(literal), Some(part)) => *literal == part,
        (Segment::Variable { action, .. }, Some(part)) => {
            part.len() > action.len() && part.ends_with(action)
        }
    });
    all && parts.next().is_none()
}

fn variables<'p>(
    segments: &[Segment],
    path: &'p str,
) -> Result<Vec<(&'static str, Cow<'p, str>)>, RouteError> {
    let mut variables = Vec::new();
    for (segment, part) in segments.iter().zip(path[1..].split('/')) {
        if let Segment::Variable { name, action } = segment {
            let value = percent_decode_str(&part[..part.len() - action.len()])
                .decode_utf8()
                .map_err(|_| RouteError::InvalidUtf8 { variable: name })?;
            variables.push((*name, value));
        }
    }
    Ok(variables)
}

/// Returns how different a path is from a route: the edit distance of the literal segments, plus a
/// penalty for each missing or surplus segment.
fn distance(segments: &[Segment], parts: &[&str]) -> usize {
    let shared: usize = segments
        .iter()
        .zip(parts)
        .map(|(segment, part)| match segment {
            Segment::Literal(literal) => edit_distance(literal, part),
            Segment::Variable { action, .. } => usize::from(!part.ends_with(action)),
        })
        .sum();
    let missing: usize = segments.iter().skip(parts.len()).map(|_| 4).sum();
    let surplus: usize = parts.iter().skip(segments.len()).map(|part| part.len().max(1)).sum();
    shared + missing + surplus
}

/// Returns the Levenshtein distance in bytes.
fn edit_distance(one: &str, other: &str) -> usize {
    let mut row: Vec<usize> = (0..=other.len()).collect();
    for (position, byte) in one.bytes().enumerate() {
        let mut diagonal = row[0];
        row[0] = position + 1;
        for (column, against) in other.bytes().enumerate() {
            let replaced = diagonal + usize::from(byte != against);
            diagonal = row[column + 1];
            row[column + 1] = replaced.min(diagonal + 1).min(row[column] + 1);
        }
    }
    row[other.len()]
}

#[cfg(test)]
#[path = "routes_tests.rs"]
mod tests;
