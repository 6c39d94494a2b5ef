//! Validates `fields` and `hidden` of the options `get` and `list`.
//!
//! Invariant: a new field of a table reaches no caller until the schema names it for the method. A
//! released method cannot change to another message, so it needs `hidden`.

use super::declared::Declared;
use super::is_optional;
use crate::options::ReadOptions;

/// Returns the reason why the options do not fit the items of the method.
pub(super) fn problem(declared: &Declared<'_>) -> Option<String> {
    let Declared { options, table, item, .. } = declared;
    let message = item.name();
    if *item != table.row {
        return names_fields(options).then(|| {
            format!("{message} selects the fields already; remove `fields` and `hidden`")
        });
    }
    let all = Vec::from_iter(item.fields().map(|field| field.name().to_owned()));
    if !names_fields(options) {
        return Some(format!(
            "it would publish each field that {message} gains; add `fields: {all:?}` after \
                 `table`, or return another message with some of these fields"
        ));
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

fn names_fields(options: &ReadOptions) -> bool {
    !options.fields.is_empty() || !options.hidden.is_empty()
}
