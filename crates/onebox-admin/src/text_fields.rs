//! Converts a request to and from texts: the form of a query, of a body below `admin/`, and of an
//! operation between nodes. A list is separated by commas, and a map has a field `NAME.KEY` for each
//! entry. An empty text is an absent field.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::{Declaration, Field, Kind, Operation, Presence};

/// The fields of a request, by name.
pub type TextFields = BTreeMap<String, String>;

/// Reads the request of an operation.
///
/// # Errors
/// Names the invalid field, and its valid values.
pub fn from_text<O: Operation>(fields: &TextFields) -> Result<O::Request, String> {
    serde_json::from_value(to_json(O::DECLARATION, fields)?).map_err(|error| error.to_string())
}

/// Writes a request.
pub fn to_text(request: &impl Serialize) -> TextFields {
    let mut fields = TextFields::new();
    for (name, value) in json!(request).as_object().into_iter().flatten() {
        match value {
            Value::Null => {}
            Value::Object(map) => {
                fields.extend(map.iter().map(|(key, it)| (format!("{name}.{key}"), text_of(it))));
            }
            other => drop(fields.insert(name.clone(), text_of(other))),
        }
    }
    fields
}

fn text_of(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => Vec::from_iter(items.iter().map(text_of)).join(","),
        other => other.to_string(),
    }
}

fn to_json(operation: &Declaration, given: &TextFields) -> Result<Value, String> {
    let word = if operation.is_command() { "field" } else { "parameter" };
    check_names(operation, given)?;
    let mut json = Map::new();
    for &Field { name, kind, presence, .. } in operation.request.fields {
        let invalid = |advice| format!("{word} {name}: {advice}");
        let value = match (kind, given.get(name).map_or("", String::as_str)) {
            (Kind::Map(inner), _) => {
                let entries = given.iter().filter_map(|(it, text)| Some((key_of(it, name)?, text)));
                entries.map(|(key, text)| Ok((key, parse(*inner, text)?))).collect()
            }
            (Kind::Enum(_), "") if presence == Presence::Required => parse(kind, ""),
            (_, "") if presence == Presence::Required => Err("it is missing".to_owned()),
            (_, "") => continue,
            (_, text) => parse(kind, text),
        };
        json.insert(name.to_owned(), value.map_err(invalid)?);
    }
    Ok(json.into())
}

fn key_of<'f>(field: &'f str, map: &str) -> Option<&'f str> {
    field.strip_prefix(map)?.strip_prefix('.')
}

/// Returns true for the name of a field of the request, or of an entry in one of its maps.
fn is_declared(operation: &Declaration, name: &str) -> bool {
    let is_entry = |it: &Field| matches!(it.kind, Kind::Map(_)) && key_of(name, it.name).is_some();
    operation.request.fields.iter().any(|field| field.name == name || is_entry(field))
}

fn check_names(operation: &Declaration, given: &TextFields) -> Result<(), String> {
    let fields = operation.request.fields;
    // A node adds `node` when it forwards an operation.
    let is_known = |name: &str| name == "node" || is_declared(operation, name);
    let unknown = given.iter().find(|(name, text)| !is_known(name) && !text.is_empty());
    let Some((unknown, _)) = unknown else { return Ok(()) };
    let names = Vec::from_iter(fields.iter().map(|field| field.name)).join(", ");
    let names = if names.is_empty() { "none" } else { &names };
    let hint =
        operation.reads_tenant_header().then_some("; the header Onebox-Tenant selects the tenant");
    Err(format!("unknown field {unknown:.40}: use {names}{}", hint.unwrap_or_default()))
}

fn parse(kind: Kind, text: &str) -> Result<Value, String> {
    match kind {
        Kind::Text => Ok(text.into()),
        Kind::Bool => onebox_input::switch(text).map(Value::from),
        Kind::Integer => Ok(text.parse::<u64>().map_err(|_| "use a whole number")?.into()),
        Kind::Enum(names) if names.contains(&text) => Ok(text.into()),
        Kind::Enum(names) => Err(format!("use {}", names.join(" or "))),
        Kind::List(inner) => {
            text.split_terminator(',').map(|it| parse(*inner, it.trim())).collect()
        }
        Kind::Number | Kind::Any | Kind::Message(_) | Kind::Map(_) => {
            text.parse().map_err(|_| "use JSON".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ChangeTimer, CreateApiKey, ListRows, NewApiKey, RowQuery, RowQueryOrder};

    fn error<O: Operation>(_: O, fields: &[(&str, &str)]) -> Option<String> {
        let fields = fields.iter().map(|(name, text)| (name.to_string(), text.to_string()));
        from_text::<O>(&fields.collect()).err()
    }

    #[test]
    fn a_request_survives_its_texts() {
        let rows = RowQuery {
            r#where: [("sku".into(), String::new()), ("name".into(), " a,b ".into())].into(),
            table: "products".into(),
            order: Some(RowQueryOrder::Descending),
            ..RowQuery::default()
        };
        assert_eq!(from_text::<ListRows>(&to_text(&rows)), Ok(rows));
        let roles = vec!["a".into(), "b".into()];
        let key = NewApiKey { name: "7".into(), roles, days: Some(3), tenants: Vec::new() };
        assert_eq!(from_text::<CreateApiKey>(&to_text(&key)), Ok(key));
    }

    #[test]
    fn an_invalid_field_is_named() {
        assert_eq!(error(ChangeTimer, &[]).unwrap(), "field action: use retry or cancel");
        assert_eq!(error(CreateApiKey, &[]).unwrap(), "field name: it is missing");
        let days = error(CreateApiKey, &[("name", "a"), ("days", "-1")]);
        assert_eq!(days.unwrap(), "field days: use a whole number");
    }

    #[test]
    fn an_unknown_field_is_refused() {
        let read = error(ListRows, &[("table", "a"), ("limit", "17")]);
        assert!(read.unwrap().starts_with("unknown field limit"));
        let dry = error(ChangeTimer, &[("action", "cancel"), ("id", "1"), ("dryRun", "true")]);
        assert!(dry.unwrap().starts_with("unknown field dryRun"));
        assert!(error(CreateApiKey, &[("name", "a"), ("tenant", "acme")]).is_some());
    }
}
