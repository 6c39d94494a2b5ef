//! Parsers of the values that flags of several verbs take.

use std::time::Duration;

use onebox_node::archive::TimelineId;
use onebox_service::{Time, Timestamp};

/// The units of durations, in seconds.
const UNITS: [(char, u64); 4] = [('s', 1), ('m', 60), ('h', 3_600), ('d', 86_400)];
/// The longest duration. Sums of such durations in microseconds do not overflow.
const DURATION_SECONDS_MAX: u64 = 366 * 86_400;

/// Parses a whole number of seconds, minutes, hours or days.
pub(crate) fn duration(text: &str) -> Result<Duration, &'static str> {
    let with_unit =
        UNITS.iter().find_map(|(unit, seconds)| Some((text.strip_suffix(*unit)?, *seconds)));
    let (digits, unit_seconds) = with_unit.unwrap_or((text, 1));
    let number = if digits.starts_with('+') { None } else { digits.parse::<u64>().ok() };
    let seconds = number.and_then(|number| number.checked_mul(unit_seconds));
    seconds
        .filter(|seconds| (1..=DURATION_SECONDS_MAX).contains(seconds))
        .map(Duration::from_secs)
        .ok_or("expected a duration from 1s to 366d, for example 90, 90s, 5m, 1h or 1d")
}

pub(crate) fn time(text: &str) -> Result<Time, &'static str> {
    let time = text.parse().ok().and_then(Timestamp::to_log_time);
    time.ok_or("expected a time like 2026-11-27T18:30:00Z")
}

pub(crate) fn timeline(text: &str) -> Result<TimelineId, std::num::ParseIntError> {
    u32::from_str_radix(text, 16).map(TimelineId)
}
