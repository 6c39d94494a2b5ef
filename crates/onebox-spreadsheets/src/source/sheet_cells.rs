//! Writes a cell of a workbook as a cell of CSV. Exactly the texts get quotes.

use calamine::{DataRef, ExcelDateTime};

use crate::records::quoted;

/// From this size on, a spreadsheet rounds whole numbers.
pub(super) const EXACT_END: f64 = 1e15;
/// The serial number of the day after the year 9999.
const SERIAL_END: f64 = 2_958_466.0;
const DAY_MILLIS: f64 = 86_400_000.0;

/// `format` is the code by which a spreadsheet displays the cell, like `#,##0.00`.
pub(super) fn text_of(value: &DataRef<'_>, format: &str) -> String {
    match value {
        DataRef::Empty => String::new(),
        DataRef::Int(number) => number.to_string(),
        DataRef::Float(value) => number(*value, format),
        DataRef::Bool(value) => value.to_string().to_uppercase(),
        DataRef::SharedString(text) => quoted(text),
        DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => {
            quoted(text)
        }
        DataRef::DateTime(value) => time(value, format),
        DataRef::Error(error) => {
            let is_special = |it: char| !it.is_ascii_alphanumeric() && !"/!?".contains(it);
            format!("#{}", error.to_string().replace(is_special, ""))
        }
    }
}

/// Adds the zeros that the format displays: 1200.00 is an amount, and 01067 a postal code. Never
/// rounds to the format.
fn number(value: f64, format: &str) -> String {
    if value.abs() >= EXACT_END {
        return format!("{value:E}").replace('E', "E+");
    }
    // A prefix like `[$-409]` names a language, and no currency.
    let language = format.strip_prefix("[$-").and_then(|rest| rest.split_once(']'));
    let format = language.map_or(format, |(_, rest)| rest);
    let zeros = |text: &str| text.bytes().take_while(|byte| *byte == b'0').count();
    // An amount in whole euros needs a scale, too.
    let cents =
        if format.split(';').take(1).any(|it| it.contains(['$', '€', '£'])) { 2 } else { 0 };
    let places = format.split_once("0.").map_or(cents, |(_, rest)| zeros(rest));
    let width = if zeros(format) == format.len() && value >= 0.0 { format.len() } else { 0 };
    let text = value.to_string();
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let padding = |digits: &str, length: usize| "0".repeat(length.saturating_sub(digits.len()));
    let mark = if places + fraction.len() > 0 { "." } else { "" };
    [&padding(whole, width), whole, mark, fraction, &padding(fraction, places)].concat()
}

fn time(value: &ExcelDateTime, format: &str) -> String {
    let days = value.as_f64();
    if value.is_duration() || (0.0..1.0).contains(&days) {
        let sign = if days < 0.0 { "-" } else { "" };
        return format!("{sign}{}", clock((days.abs() * DAY_MILLIS).round() as u64));
    }
    if !(0.0..SERIAL_END).contains(&days) {
        return "#NUM!".to_owned();
    }
    let (year, month, day, hour, minute, second, milli) = value.to_ymd_hms_milli();
    let date = format!("{year:04}-{month:02}-{day:02}");
    let seconds = (u64::from(hour) * 60 + u64::from(minute)) * 60 + u64::from(second);
    match seconds * 1000 + u64::from(milli) {
        0 if !format.contains(':') => date,
        millis => format!("{date} {}", clock(millis)),
    }
}

fn clock(millis: u64) -> String {
    let seconds = millis / 1000;
    let clock = format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    match millis % 1000 {
        0 => clock,
        rest => format!("{clock}.{rest:03}"),
    }
}
