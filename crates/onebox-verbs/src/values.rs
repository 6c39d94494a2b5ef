//! Parsers of the values that flags of several verbs take.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PathBufValueParser, StringValueParser, TypedValueParser};
use onebox_service::{Time, Timestamp};
use onebox_tools::archive::TimelineId;

/// The range of most durations. Sums of such durations in microseconds do not overflow.
const DURATIONS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(366 * 24);

/// Parses a duration. A number without a unit means seconds.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    duration_with_unit(&format!("{text}{}", if is_number { "s" } else { "" }))
}

/// Rejects a bare number, for a flag at which `7` may be meant as days.
pub(crate) fn duration_with_unit(text: &str) -> Result<Duration, String> {
    let duration = onebox_input::duration(text)?;
    match DURATIONS.contains(&duration) && duration.subsec_nanos() == 0 {
        true => Ok(duration),
        false => Err("expected a duration from 1s to 366d, in whole seconds".to_owned()),
    }
}

/// Parses a number of days, or a duration of whole days.
pub(crate) fn days(text: &str) -> Result<u32, String> {
    whole(text, (Duration::from_hours(24), "days"))
}

/// Parses a number of seconds, or a duration of whole seconds.
pub(crate) fn seconds(text: &str) -> Result<u32, String> {
    whole(text, (Duration::from_secs(1), "seconds"))
}

fn whole(text: &str, (unit, name): (Duration, &str)) -> Result<u32, String> {
    text.parse().or_else(|_| {
        let (nanos, unit) = (onebox_input::duration(text)?.as_nanos(), unit.as_nanos());
        let count = u32::try_from(nanos / unit).ok().filter(|_| nanos.is_multiple_of(unit));
        count.ok_or_else(|| format!("expected a whole number of {name}, up to {}", u32::MAX))
    })
}

/// Returns the parser of an item of a list, which clap has split at commas.
pub(crate) fn item() -> impl TypedValueParser<Value = String> {
    StringValueParser::new().map(|item| item.trim().to_owned())
}

pub(crate) fn milliseconds(text: &str) -> Result<u64, String> {
    Ok(u64::try_from(onebox_input::duration(text)?.as_millis()).unwrap_or(u64::MAX))
}

pub(crate) fn timestamp(text: &str) -> Result<Timestamp, String> {
    Timestamp::read(text).map_err(|valid| format!("expected {valid}"))
}

pub(crate) fn time(text: &str) -> Result<Time, String> {
    timestamp(text)?.to_log_time().ok_or_else(|| "the time is before 1970".to_owned())
}

/// Returns the parser of a path, in which `~` is the home folder.
pub(crate) fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(onebox_input::path::read)
}

/// Parses the value of `--token` or `ONEBOX_TOKEN`. An error of clap would print the token.
pub(crate) fn token(given: Option<&str>) -> Result<Option<String>, String> {
    onebox_input::token(given.unwrap_or_default())
}

pub(crate) fn timeline(text: &str) -> Result<TimelineId, std::num::ParseIntError> {
    u32::from_str_radix(text, 16).map(TimelineId)
}
