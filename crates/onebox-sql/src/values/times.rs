//! Times as texts, and the modifiers of SQLite's functions for times.
//!
//! Invariant: no result depends on the zone of the node, or on its files of zones.

use std::cell::RefCell;
use std::collections::BTreeMap;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use onebox_service::{Outcome, Timestamp, calendar};
use prost_reflect::prost_types;

use super::Call;
use crate::columns::sortable;
use crate::errors::invalid;
use crate::value::Held;

pub(crate) const DATE_BYTES: usize = "2026-03-01".len();
/// Completes the beginning of a time.
const FIRST_MOMENT: &str = "0000-01-01T00:00:00";
const NO_EFFECT: &str = "+0 days";
/// The instructions of SQLite that take as long as the conversion of a time.
const WORK: usize = 32;

thread_local! {
    /// The zones that this thread has used, by their names in lower case.
    static ZONES: RefCell<BTreeMap<String, TimeZone>> = const { RefCell::new(BTreeMap::new()) };
}

/// Reads a time, or the beginning of one such as a month. Without a zone, it is in UTC.
pub(crate) fn read(text: &str) -> Option<Timestamp> {
    let in_utc = || {
        let is_whole = matches!(text.len(), 4 | 7 | 10 | 13 | 16 | 19..);
        let rest = FIRST_MOMENT.get(text.len()..).unwrap_or("");
        Timestamp::read(&format!("{text}{rest}Z")).ok().filter(|_| is_whole)
    };
    // Before about 1900, the offset of a zone has seconds.
    let with_seconds = || {
        let time = text.parse::<jiff::Timestamp>().ok()?;
        let (seconds, nanos) = (time.as_second(), time.subsec_nanosecond());
        Some(Timestamp::default() + onebox_service::Duration { seconds, nanos })
    };
    Timestamp::read(text).ok().or_else(in_utc).or_else(with_seconds)
}

pub(crate) fn is_without_zone(text: &str) -> bool {
    read(text).is_some()
        && text.bytes().skip(DATE_BYTES + 1).all(|it| it.is_ascii_digit() || b":.".contains(&it))
}

pub(crate) fn write(time: Timestamp) -> Option<String> {
    let Timestamp { seconds, nanos } = time;
    time.is_valid().then(|| sortable(prost_types::Timestamp { seconds, nanos }))
}

/// Returns the year, the month and the day of a `Date`, each of which can be 0.
pub(crate) fn split_date(text: &str) -> Option<[i32; 3]> {
    let parts = Option::<Vec<i32>>::from_iter(text.split('-').map(|it| it.parse().ok()));
    parts?.try_into().ok()
}

pub(crate) fn join_date([year, month, day]: [i32; 3]) -> String {
    format!("{year:04}-{month:02}-{day:02}")
}

pub(crate) fn zone(name: &str) -> Option<TimeZone> {
    ZONES.with_borrow_mut(|zones| {
        let key = name.to_ascii_lowercase();
        if let Some(known) = zones.get(&key) {
            return Some(known.clone());
        }
        Some(zones.entry(key).or_insert(calendar::time_zone(name)?).clone())
    })
}

/// Fails for a modifier that would give NULL, or read the zone of the node.
pub(crate) fn check_modifier(modifier: &str) -> Outcome<()> {
    const WORDS: [&str; 7] =
        ["unixepoch", "julianday", "auto", "subsec", "subsecond", "ceiling", "floor"];
    const UNITS: [&str; 6] = ["second", "minute", "hour", "day", "month", "year"];
    let text = modifier.to_ascii_lowercase();
    let is_numeric = |text: &str, others: &str| {
        text.chars().all(|it| it.is_ascii_digit() || others.contains(it))
    };
    let is_valid = match text.rsplit_once(' ') {
        Some(("start of", unit)) => UNITS[3..].contains(&unit),
        Some(("weekday", day)) => day.parse().is_ok_and(|it: u8| it < 7),
        Some((count, unit)) if UNITS.contains(&unit.strip_suffix('s').unwrap_or(unit)) => {
            is_numeric(count, "+-.e ") && count.trim_end().parse::<f64>().is_ok()
        }
        _ if is_numeric(&text, "+-:. ") => {
            // A shift like `+05:30`, `+0001-02-03` or both.
            let shape = text.replace(|it: char| it.is_ascii_digit(), "0");
            let shape = shape.strip_prefix(['+', '-']).unwrap_or(&shape);
            let parts =
                text.split(['+', '-', ':', ' ', '.']).filter_map(|it| it.parse::<u32>().ok());
            let is_within = |ends: &[u32]| parts.zip(ends).all(|(part, end)| part < *end);
            match shape.starts_with("0000-00-00") {
                true => is_within(&[10_000, 12, 31, 24, 60, 60]),
                false => shape.starts_with("00:00") && is_within(&[25, 60, 60]),
            }
        }
        _ => WORDS.contains(&&text[..]),
    };
    is_valid.then_some(()).ok_or_else(|| {
        invalid(
            "a modifier of a time is unknown; write one like '+1 day' or 'start of month', and at \
             most one zone like 'Europe/Berlin'",
        )
    })
}

pub(crate) fn modifier(call: &Call<'_>) -> Outcome<Held> {
    (call.charge)(WORK)?;
    check_modifier(call.text(0)?).map(|()| call.arguments[0].hold())
}

/// Like [`modifier`], but a zone becomes a modifier without an effect.
pub(crate) fn modifier_or_zone(call: &Call<'_>) -> Outcome<Held> {
    if zone(call.text(0)?).is_some() { Ok(Held::Text(NO_EFFECT.into())) } else { modifier(call) }
}

/// Returns the second modifier if it is a zone, and otherwise the first one.
pub(crate) fn either_zone(call: &Call<'_>) -> Outcome<Held> {
    Ok(call.arguments[usize::from(zone(call.text(1)?).is_some())].hold())
}

/// Returns true for a modifier that adds hours, minutes or seconds.
pub(crate) fn is_exact_length(modifier: &str) -> bool {
    let text = modifier.to_ascii_lowercase();
    let has_unit = ["second", "minute", "hour"].iter().any(|it| text.contains(&format!(" {it}")));
    has_unit || (text.contains(':') && !text.contains(' '))
}

/// Replaces a modifier of the other kind with one that has no effect.
pub(crate) fn only_if_exact<const IS_EXACT: bool>(call: &Call<'_>) -> Outcome<Held> {
    let modifier = call.text(0)?;
    Ok(Held::Text(if is_exact_length(modifier) == IS_EXACT { modifier } else { NO_EFFECT }.into()))
}

/// Converts a time in UTC to the clock of a zone. Any other modifier leaves it as it is.
pub(crate) fn to_local(call: &Call<'_>) -> Outcome<Held> {
    (call.charge)(WORK)?;
    let Some(zone) = zone(call.text(1)?) else { return Ok(call.arguments[0].hold()) };
    let local = instant(call.text(0)?).map(|it| zone.to_datetime(it));
    Ok(local.map_or(Held::NULL, |it| Held::Text(format!("{it:.3}"))))
}

/// Appends the offset of a zone to a time of its clock. If the clock shows that time twice, the third
/// argument decides: it is the time in UTC before the modifiers.
pub(crate) fn with_offset(call: &Call<'_>) -> Outcome<Held> {
    (call.charge)(WORK)?;
    let (text, original) = (call.text(0)?, instant(call.text(2)?));
    let Some(zone) = zone(call.text(1)?) else { return Ok(call.arguments[0].hold()) };
    let Ok(local) = text.parse::<DateTime>() else { return Ok(Held::NULL) };
    let candidates = zone.to_ambiguous_timestamp(local);
    let is_kept = |time: &jiff::Timestamp| {
        original.is_some_and(|original| zone.to_offset(original) == zone.to_offset(*time))
            && zone.to_datetime(*time) == local
    };
    let time = candidates.later().ok().filter(is_kept).or(candidates.compatible().ok());
    Ok(time.map_or(Held::NULL, |time| {
        let zoned = time.to_zoned_datetime(zone);
        let fraction = text.get(FIRST_MOMENT.len()..).unwrap_or("");
        Held::Text(format!("{}{fraction}{}", zoned.strftime("%F %T"), zoned.strftime("%:z")))
    }))
}

/// Removes the offset from the result of `datetime`.
pub(crate) fn without_offset(call: &Call<'_>) -> Outcome<Held> {
    let text = call.text(0)?;
    let offset = text.rfind(['+', '-']).filter(|at| *at >= FIRST_MOMENT.len());
    Ok(Held::Text(text[..offset.unwrap_or(text.len())].to_owned()))
}

fn instant(in_utc: &str) -> Option<jiff::Timestamp> {
    TimeZone::UTC.to_timestamp(in_utc.parse().ok()?).ok()
}
