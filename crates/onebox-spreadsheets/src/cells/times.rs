//! Rewrites Unix times, serial dates and times with words, so that the module `dates` reads them.

use std::borrow::Cow;

use jiff::civil::{self, DateTime};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use super::Conventions;
use super::durations::{DAY_NANOS, nanos_of};
use super::forms::Form;
use crate::dates::{self, MONTHS, Written};
use crate::numbers::{self, Mark, Number};
use crate::rows::Cell;

const IS_NUMBER: &str =
    "is a number; add --read-as COLUMN=seconds or milliseconds for Unix times, or serial";
/// Excel counts a 29 February 1900, so programs disagree about earlier serial dates.
const FIRST_SERIAL: i128 = 61;
const WEEKDAYS: &str = "monday tuesday wednesday thursday friday saturday sunday";
/// The months in German, French, Spanish, Italian, Portuguese and Dutch.
const OTHER_MONTHS: [&str; 12] = [
    "januari jänner janvier enero gennaio janeiro",
    "februari février febrero febbraio fevereiro",
    "märz mrz mars marzo março maart mrt",
    "aprile avril abril",
    "maio mayo maggio mei",
    "junio juin giugno junho",
    "julio juillet luglio julho",
    "augustus août agosto",
    "septembre septiembre settembre setembro",
    "oktober octobre octubre ottobre outubro",
    "novembre noviembre novembro",
    "dezember décembre diciembre dicembre dezembro",
];

/// A time in a spelling of the module `dates`.
pub(crate) struct Rewritten<'c> {
    pub(crate) text: Cow<'c, str>,
    /// A name like `Europe/Paris`, or an abbreviation like `CST`, which several zones use.
    pub(crate) zone: Option<&'c str>,
}

pub(super) fn time(
    cell: &Cell<'_>,
    form: Option<Form>,
    conventions: &Conventions,
) -> Result<String, &'static str> {
    let Rewritten { text, zone } = rewrite(cell, form)?;
    let own = zone.map(|name| zone_of(name, &text, conventions)).transpose()?;
    let zone = own.as_ref().or(conventions.zone.as_ref());
    match dates::read(&text, conventions.date_style(), zone) {
        Ok(time) => Ok(time.to_string()),
        // The parser of requests decides about the rest of RFC 3339, such as ten decimal places.
        Err(_) if text.get(10..11) == Some("T") && Written::parse(&text).is_none() => {
            Ok(cell.text().trim().to_owned())
        }
        Err(cause) => dates::end_of_calendar(&text, conventions.date_style(), zone).ok_or(cause),
    }
}

pub(super) fn date(
    cell: &Cell<'_>,
    form: Option<Form>,
    conventions: &Conventions,
) -> Result<String, &'static str> {
    let date = dates::read_day(&rewrite(cell, form)?.text, conventions.date_style())?;
    Ok(format!(r#"{{"year":{},"month":{},"day":{}}}"#, date.year(), date.month(), date.day()))
}

pub(crate) fn rewrite<'c>(
    cell: &'c Cell<'_>,
    form: Option<Form>,
) -> Result<Rewritten<'c>, &'static str> {
    let text = cell.text().trim();
    let plain = |text| Ok(Rewritten { text, zone: None });
    let digits = text.strip_prefix('-').unwrap_or(text);
    // These numbers have no groups of digits, so each mark is the decimal one.
    if digits.bytes().all(|it| it.is_ascii_digit() || b".,".contains(&it))
        && digits.matches(['.', ',']).count() <= 1
    {
        let mark = if text.contains(',') { Mark::Comma } else { Mark::Point };
        return match form {
            Some(form) => plain(of_number(&numbers::read(text, Some(mark))?, form)?.into()),
            None => plain(of_digits(text).ok_or(IS_NUMBER)?),
        };
    }
    let has_words = text.bytes().any(|byte| byte >= b'A' && !b"TZ".contains(&byte));
    if !has_words || text.parse::<Timestamp>().is_ok() || is_date(text) {
        return plain(text.into());
    }
    let (text, zone) = match text.rsplit_once(' ') {
        Some((time, zone)) if time.contains(':') && is_zone(zone) => (time, Some(zone)),
        Some(_) | None => (text, None),
    };
    Ok(Rewritten { text: in_english(text).into(), zone })
}

/// Returns the unit in which a number is a Unix time of the years 2001 to 2029. Later ones could
/// be dates without separators, like 2024030112.
pub(crate) fn unix_unit(text: &str) -> Option<Form> {
    let digits = text.split(['.', ',']).next()?;
    let places = 19_usize.checked_sub(digits.len()).filter(|it| [0, 3, 6, 9].contains(it))?;
    ("10".."19").contains(&digits).then_some(Form::Units(places))
}

/// Returns true for a date whose year has two digits.
pub(crate) fn lacks_century(cell: &Cell<'_>, form: Option<Form>) -> bool {
    rewrite(cell, form)
        .is_ok_and(|it| Written::parse(&it.text).is_some_and(|it| it.lacks_century()))
}

fn is_date(text: &str) -> bool {
    Written::parse(text).is_some_and(|written| written.readings().next().is_some())
}

fn is_zone(word: &str) -> bool {
    let is_short = (3..=5).contains(&word.len()) && word.bytes().all(|it| it.is_ascii_uppercase());
    (is_short && !["UTC", "GMT"].contains(&word))
        || (word.contains('/') && word.starts_with(char::is_uppercase))
}

/// Reads `20261224` and `20261224180000`.
fn of_digits(text: &str) -> Option<Cow<'_, str>> {
    if text.len() != 14 || !is_date(&text[..8]) {
        return is_date(text).then_some(text.into());
    }
    Some(DateTime::strptime("%Y%m%d%H%M%S", text).ok()?.to_string().into())
}

fn of_number(number: &Number<'_>, form: Form) -> Result<String, &'static str> {
    let nanos = nanos_of(number, form)?;
    let epoch = match form {
        Form::Serial if nanos < FIRST_SERIAL * DAY_NANOS => return Err("is before March 1900"),
        Form::Serial => civil::date(1899, 12, 30),
        Form::Serial1904 => civil::date(1904, 1, 1),
        _ => civil::date(1970, 1, 1),
    };
    let time = DateTime::from(epoch).checked_add(SignedDuration::from_nanos_i128(nanos));
    let time = time.ok().filter(|time| time.year() > 0).ok_or("is outside of the calendar")?;
    Ok(match form {
        Form::Units(_) => format!("{time}Z"),
        _ if nanos % DAY_NANOS == 0 => time.date().to_string(),
        _ => time.to_string(),
    })
}

/// Translates months, and removes weekdays, the endings of ordinals and filler words.
fn in_english(text: &str) -> String {
    let mut english = String::new();
    let mut rest = text;
    while let Some(start) = rest.find(char::is_alphabetic) {
        let later = rest[start..].trim_start_matches(char::is_alphabetic);
        let word = &rest[start..rest.len() - later.len()];
        english.extend([&rest[..start], translation(&word.to_lowercase()).unwrap_or(word)]);
        rest = later;
    }
    english + rest
}

fn translation(word: &str) -> Option<&'static str> {
    let is_in = |names: &str| word.len() > 2 && names.split(' ').any(|it| it.starts_with(word));
    if is_in(WEEKDAYS)
        || "st nd rd th of at de uhr 年 月 日 년 월 일".split(' ').any(|it| it == word)
    {
        return Some(" ");
    }
    let mut months = MONTHS.split(' ').zip(OTHER_MONTHS).filter(|(_, others)| is_in(others));
    months.next().filter(|_| months.next().is_none()).map(|(english, _)| english)
}

/// An abbreviation must be one that `--time-zone` has within a day of the time.
fn zone_of(name: &str, text: &str, conventions: &Conventions) -> Result<TimeZone, &'static str> {
    if name.contains('/') {
        return TimeZone::get(name).map_err(|_| "has an unknown time zone");
    }
    let zone = conventions.zone.as_ref().ok_or("needs --time-zone")?;
    let near = dates::read(text, conventions.date_style(), Some(&TimeZone::UTC))?;
    let days = [-24, 24].map(|hours| near.checked_add(SignedDuration::from_hours(hours)));
    let mut offsets = days.into_iter().flatten().map(|time| zone.to_offset_info(time));
    let found = offsets.find(|offset| offset.abbreviation() == name);
    found.map(|it| it.offset().to_time_zone()).ok_or("has another zone than --time-zone")
}
