//! Converts a cell to the JSON of its field. An error continues a sentence about the cell.

pub(super) mod amounts;
pub(super) mod bytes;
pub(super) mod displayed;
mod durations;
pub(super) mod forms;
pub(super) mod lists;
mod python;
pub(super) mod times;
pub(super) mod words;

use jiff::tz::TimeZone;
use serde::de::IgnoredAny;

use self::forms::Form;
use self::lists::List;
use super::Options;
use super::dates::{self, DateStyle, Order};
use super::dialect::Dialect;
use super::fields::Kind;
use super::numbers::{self, Mark};
use super::rows::Cell;

/// The field of a cell, and the options of its column.
#[derive(Clone)]
pub(super) struct Target {
    pub(super) kind: Kind,
    pub(super) is_repeated: bool,
    pub(super) scale: Option<usize>,
    pub(super) list: Option<List>,
    pub(super) form: Option<Form>,
    pub(super) currency: Option<String>,
}

/// The spellings of a file. Without one, only the values with a single meaning are valid.
pub(super) struct Conventions {
    pub(super) mark: Option<Mark>,
    pub(super) order: Option<Order>,
    pub(super) first_year: Option<i16>,
    pub(super) zone: Option<TimeZone>,
    pub(super) dialect: Dialect,
    pub(super) nulls: Vec<String>,
    /// The file is a sheet, and the signs in its number formats count.
    pub(super) reads_formats: bool,
    pub(super) as_former_run: bool,
}

impl Conventions {
    pub(super) fn of(options: &Options, dialect: Dialect) -> Result<Conventions, String> {
        let first_year = |text: &str| {
            let year = text.parse::<i16>().ok().filter(|year| (1000..=9900).contains(year));
            year.ok_or_else(|| format!("--first-year is a year like 1930, and not {text:?}"))
        };
        Ok(Conventions {
            mark: options.decimal.as_deref().map(Mark::named).transpose()?,
            order: options.dates.as_deref().map(Order::named).transpose()?,
            first_year: options.first_year.as_deref().map(first_year).transpose()?,
            zone: options.time_zone.as_deref().map(dates::zone_named).transpose()?,
            dialect,
            nulls: options.null.clone(),
            reads_formats: dialect == Dialect::Xlsx && options.reads_formats(),
            as_former_run: options.as_former_run,
        })
    }

    pub(super) fn date_style(&self) -> DateStyle {
        DateStyle { order: self.order, first_year: self.first_year }
    }

    pub(super) fn mark_of(&self, cell: &Cell<'_>) -> Option<Mark> {
        if matches!(cell, Cell::Json(_)) { Some(Mark::Point) } else { self.mark }
    }
}

pub(super) fn write(
    cell: &Cell<'_>,
    target: &Target,
    conventions: &Conventions,
    json: &mut String,
) -> Result<(), &'static str> {
    if !target.is_repeated {
        return write_item(cell, target, conventions, json);
    }
    if lists::is_request_json(cell, target) {
        json.extend(cell.text().split(['\n', '\r']));
        return Ok(());
    }
    let items = lists::items(cell, target, conventions)?;
    json.push('[');
    for (position, item) in
        items.as_deref().unwrap_or(std::slice::from_ref(cell)).iter().enumerate()
    {
        json.extend((position > 0).then_some(','));
        write_item(item, target, conventions, json)?;
    }
    json.push(']');
    Ok(())
}

fn write_item(
    cell: &Cell<'_>,
    target: &Target,
    conventions: &Conventions,
    json: &mut String,
) -> Result<(), &'static str> {
    let text = cell.text().trim();
    let is_json = matches!(cell, Cell::Json(_));
    match &target.kind {
        Kind::Text | Kind::Bytes if is_json && text.starts_with(['{', '[', '"']) => {
            return Err("is no text");
        }
        Kind::Text => write_string(cell.text(), json),
        Kind::Bytes => write_string(&bytes::base64(cell.text(), target.form)?, json),
        Kind::Integer if target.scale.is_none() && numbers::is_plain(text) => json.push_str(text),
        Kind::Integer => *json += &amounts::integer(cell, target, conventions)?,
        Kind::Float => match words::float(text) {
            Some(word) => write_string(word, json),
            None => *json += &amounts::read(cell, target, conventions)?.float(),
        },
        Kind::Switch => *json += if words::switch(text)? { "true" } else { "false" },
        Kind::Enum(names) => words::write_enum(text, names, target.form, json),
        Kind::Time => write_string(&times::time(cell, target.form, conventions)?, json),
        Kind::Duration => write_string(&durations::read(cell, target.form, conventions)?, json),
        Kind::Message(_) => write_message(text, json)?,
        Kind::Money(_) | Kind::Date(_) | Kind::Decimal(_) if text.starts_with('{') => {
            write_message(text, json)?;
        }
        Kind::Money(_) => *json += &amounts::money(cell, target, conventions)?,
        Kind::Date(_) => *json += &times::date(cell, target.form, conventions)?,
        Kind::Decimal(_) => {
            let value = amounts::read(cell, target, conventions)?.decimal();
            json.extend(["{\"value\":\"", &value, "\"}"]);
        }
    }
    Ok(())
}

pub(super) fn write_string(text: &str, json: &mut String) {
    match text.bytes().any(|byte| byte < b' ' || byte == b'"' || byte == b'\\') {
        true => *json += &serde_json::Value::from(text).to_string(),
        false => json.extend(["\"", text, "\""]),
    }
}

fn write_message(text: &str, json: &mut String) -> Result<(), &'static str> {
    if is_json(text) {
        json.extend(text.split(['\n', '\r']));
    } else {
        *json += &python::to_json(text).ok_or("is not JSON")?;
    }
    Ok(())
}

/// Returns true if the text is exactly one value.
fn is_json(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}
