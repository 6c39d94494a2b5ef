//! Writes the fields of a request as a form or a query.
//!
//! Invariant: the value of a field never changes the structure of the form.

use serde_json::{Map, Value as Json};

/// The spelling of a list of scalars. A list of messages always has indexes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Lists {
    /// `a[0]=1&a[1]=2`
    #[default]
    Indexed,
    /// `a=1&a=2`
    Repeated,
    /// `a[]=1&a[]=2`
    Brackets,
    /// `a=1,2`
    Commas,
}

/// Writes nested values as `a[b]=1`.
pub(super) fn form(fields: &Map<String, Json>, lists: Lists) -> Result<String, String> {
    let mut pending = Vec::from_iter(fields.iter().map(|(name, value)| (name.clone(), value)));
    let mut pairs = Vec::new();
    while let Some((name, value)) = pending.pop() {
        match value {
            Json::Object(all)
                if all.keys().any(|key| key.is_empty() || key.contains(['[', ']'])) =>
            {
                return Err(format!(
                    "in a form, a key of `{name}` cannot be empty or have brackets"
                ));
            }
            Json::Object(all) => {
                pending.extend(all.iter().map(|(key, it)| (format!("{name}[{key}]"), it)))
            }
            Json::Array(all) if lists == Lists::Commas && !all.iter().any(Json::is_object) => {
                let items = Vec::from_iter(all.iter().map(text));
                if items.iter().any(|item| item.contains(',')) {
                    return Err(format!("commas separate `{name}`, so an item cannot have one"));
                }
                pairs.push(format!("{}={}", escaped(&name), escaped(&items.join(","))));
            }
            Json::Array(all) => pending.extend(all.iter().enumerate().map(|(index, it)| {
                match if it.is_object() { Lists::Indexed } else { lists } {
                    Lists::Indexed | Lists::Commas => (format!("{name}[{index}]"), it),
                    Lists::Repeated => (name.clone(), it),
                    Lists::Brackets => (format!("{name}[]"), it),
                }
            })),
            value => pairs.push(format!("{}={}", escaped(&name), escaped(&text(value)))),
        }
    }
    pairs.reverse();
    Ok(pairs.join("&"))
}

pub(super) fn text(value: &Json) -> String {
    match value {
        Json::String(text) => text.clone(),
        Json::Null => String::new(),
        other => other.to_string(),
    }
}

/// Escapes a text for a path or a form. A path would keep the `+` that stands for a space.
pub(super) fn escaped(text: &str) -> String {
    String::from_iter(form_urlencoded::byte_serialize(text.as_bytes())).replace('+', "%20")
}
