//! Validates `fields` and `hidden` of the options `get` and `list`.
//!
//! Invariant: from edition 2027 on, a new field of a table reaches no caller until the schema names
//! it for the method. A released method cannot change to another message, so it needs `hidden`.

use prost_reflect::{MessageDescriptor, MethodDescriptor, ServiceDescriptor};

use super::declared::Declared;
use super::{Edition, Method, is_optional};
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::options::{self, MethodOptions, ReadOptions};

impl Method {
    /// Returns true if the method has `fields` or `hidden`, which release 0.3.0 cannot parse.
    pub fn names_published_fields(&self) -> bool {
        read_options(&self.descriptor).is_some_and(|it| names_fields(&it))
    }
}

/// Returns the reason why the options do not fit the items of the method.
pub(super) fn problem(edition: Edition, declared: &Declared<'_>) -> Option<String> {
    let Declared { options, table, item, .. } = declared;
    let message = item.name();
    if *item != table.row {
        return names_fields(options).then(|| {
            format!("{message} selects the fields already; remove `fields` and `hidden`")
        });
    }
    let all = Vec::from_iter(item.fields().map(|field| field.name().to_owned()));
    if !names_fields(options) {
        return (edition >= Edition::E2027).then(|| {
            format!(
                "it would publish each field that {message} gains; add `fields: {all:?}` after \
                 `table`, or return another message with some of these fields"
            )
        });
    }
    let ReadOptions { fields, hidden, .. } = options;
    if let Some(name) = fields.iter().chain(hidden).find(|name| !all.contains(name)) {
        return Some(format!("{message} has no field `{name}`; correct `fields` or `hidden`"));
    }
    item.fields().zip(&all).find_map(|(field, name)| {
        let is_in_oneof = field.containing_oneof().is_some() && !is_optional(&field);
        let advice = match (fields.contains(name), hidden.contains(name)) {
            (false, false) => "is undecided; add it to `fields` to publish it, or to `hidden`",
            (true, true) => "is in both `fields` and `hidden`; remove it from one",
            (false, true) if is_in_oneof => "is in a oneof; write a query to hide it",
            (true, false) | (false, true) => return None,
        };
        Some(format!("the field `{name}` of {message} {advice}"))
    })
}

/// Returns a warning for each method of edition 2026 that returns whole rows.
pub(super) fn warnings(service: &ServiceDescriptor) -> Vec<SchemaError> {
    if Edition::of(service) >= Edition::E2027 {
        return Vec::new();
    }
    let message = "the method publishes each field that its table gains; name the current ones in \
                   `fields`, see docs/reference/editions.md";
    let methods = service.methods().filter(|method| whole_row(method).is_some());
    methods.map(|method| method.option_error(options::METHOD, message)).collect()
}

/// Returns the row that a `get` or a `list` publishes without naming its fields.
pub(crate) fn whole_row(method: &MethodDescriptor) -> Option<MessageDescriptor> {
    read_options(method).filter(|it| !names_fields(it))?;
    let response = method.output();
    let inner = response.fields().filter_map(|field| field.kind().as_message().cloned());
    [response.clone()].into_iter().chain(inner).find(|it| options::table(it).is_some())
}

fn read_options(method: &MethodDescriptor) -> Option<ReadOptions> {
    let MethodOptions { get, list, .. } = options::method(method);
    get.or(list)
}

fn names_fields(options: &ReadOptions) -> bool {
    !options.fields.is_empty() || !options.hidden.is_empty()
}
