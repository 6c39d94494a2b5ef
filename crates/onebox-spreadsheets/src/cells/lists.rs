//! Splits the cell of a list into its items.

use std::fmt;

use serde_json::value::RawValue;

use super::amounts::Amount;
use super::{Conventions, Target, is_json, python};
use crate::dialect::Dialect;
use crate::fields::Kind;
use crate::numbers::{Mark, Number};
use crate::rows::Cell;

const NULL_ITEM: &str = "has an item without a value, which a list cannot hold";

/// The spelling of the lists that are neither JSON nor Python.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum List {
    /// The cell is one item.
    Single,
    /// An array of PostgreSQL.
    Braces,
    Separated(char),
}

const NAMES: [(&str, List); 7] = [
    ("none", List::Single),
    ("braces", List::Braces),
    ("comma", List::Separated(',')),
    ("semicolon", List::Separated(';')),
    ("bar", List::Separated('|')),
    ("space", List::Separated(' ')),
    ("line", List::Separated('\n')),
];

impl List {
    pub(crate) fn named(name: &str) -> Result<List, String> {
        let word = NAMES.iter().find(|it| it.0.eq_ignore_ascii_case(name)).map(|it| it.1);
        word.or_else(|| name.parse().ok().map(List::Separated)).ok_or_else(|| {
            let names = NAMES.map(|it| it.0).join(", ");
            format!("--list takes one character or one of {names}, and not {name:?}")
        })
    }
}

impl fmt::Display for List {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (NAMES.iter().find(|it| it.1 == *self), self) {
            (None, List::Separated(separator)) => write!(f, "{separator}"),
            (named, _) => f.write_str(named.map_or("", |it| it.0)),
        }
    }
}

/// Returns true if the cell is a list of JSON that no option changes.
pub(crate) fn is_request_json(cell: &Cell<'_>, target: &Target) -> bool {
    let has_options = target.scale.is_some() || target.form.is_some() || target.currency.is_some();
    cell.text().starts_with('[') && !has_options && is_json(cell.text())
}

/// Returns true for a cell like `128,256` or `128 256`, which is one number or several.
pub(crate) fn may_join_numbers(text: &str, target: &Target, conventions: &Conventions) -> bool {
    if !target.is_repeated || !target.kind.is_number() {
        return false;
    }
    let digits = Amount::of(text).digits;
    let has_comma = digits.contains(',') && conventions.mark != Some(Mark::Comma);
    (has_comma || digits.contains(' '))
        && [Mark::Point, Mark::Comma].into_iter().any(|mark| Number::parse(digits, mark).is_some())
}

/// Returns `None` if the cell is one item.
pub(crate) fn items(
    cell: &Cell<'_>,
    target: &Target,
    conventions: &Conventions,
) -> Result<Option<Vec<Cell<'static>>>, &'static str> {
    let text = cell.text().trim();
    // In a list of texts, `[1 2]` is rather a label.
    if text.starts_with('[')
        && (!target.kind.is_text() || text.contains(['"', '\'']) || text == "[]")
        && let Some(items) = json_items(text).or_else(|| json_items(&python::to_json(text)?))
    {
        return items.into_iter().collect::<Option<_>>().map(Some).ok_or(NULL_ITEM);
    }
    // Only a text or a message can begin with a brace itself.
    let expects_braces = conventions.dialect.with_quotes() == Dialect::PostgresCsv
        || !matches!(target.kind, Kind::Text | Kind::Message(_));
    let is_array = text.starts_with('{') && (text == "{}" || !is_json(text));
    match target.list {
        _ if matches!(cell, Cell::Json(_)) => Ok(None),
        Some(List::Separated(separator)) => Ok(Some(separated(text, separator))),
        Some(List::Braces) => array(text).map(Some),
        Some(List::Single) | None if expects_braces && is_array => array(text).map(Some),
        Some(List::Single) | None => Ok(None),
    }
}

fn json_items(text: &str) -> Option<Vec<Option<Cell<'static>>>> {
    let item = |item: &RawValue| match serde_json::from_str::<Option<String>>(item.get()) {
        Ok(text) => text.map(|text| Cell::Text(text.into())),
        Err(_) => Some(Cell::Json(item.get().to_owned().into())),
    };
    Some(serde_json::from_str::<Vec<&RawValue>>(text).ok()?.into_iter().map(item).collect())
}

/// A backslash protects a separator, as in the exports of WooCommerce.
fn separated(text: &str, separator: char) -> Vec<Cell<'static>> {
    let mut previous = separator;
    let items = text.split(|it| std::mem::replace(&mut previous, it) != '\\' && it == separator);
    let escaped = format!("\\{separator}");
    let items = items.map(str::trim).filter(|item| !item.is_empty());
    items.map(|item| Cell::Text(item.replace(&escaped, &escaped[1..]).into())).collect()
}

/// Reads an array of one dimension, as PostgreSQL writes it.
pub(crate) fn array(text: &str) -> Result<Vec<Cell<'static>>, &'static str> {
    const INVALID: &str = "is no array like {a,\"b c\"}; see --list";
    let mut rest = text.strip_prefix('{').and_then(|it| it.strip_suffix('}')).ok_or(INVALID)?;
    let mut items = Vec::new();
    while !rest.is_empty() {
        if !items.is_empty() {
            rest = rest.strip_prefix(',').ok_or(INVALID)?;
        }
        let (item, later) = array_item(rest).ok_or(INVALID)?;
        if item == "NULL" && !rest.starts_with('"') {
            return Err(NULL_ITEM);
        }
        items.push(Cell::Text(item.into()));
        rest = later;
    }
    Ok(items)
}

fn array_item(text: &str) -> Option<(String, &str)> {
    let Some(quoted) = text.strip_prefix('"') else {
        let end = text.find([',', '{', '}', '"', '\\', ' ']).unwrap_or(text.len());
        return (end > 0).then(|| (text[..end].to_owned(), &text[end..]));
    };
    let mut letters = quoted.chars();
    let mut item = String::new();
    loop {
        match letters.next()? {
            '"' => return Some((item, letters.as_str())),
            '\\' => item.push(letters.next()?),
            letter => item.push(letter),
        }
    }
}
