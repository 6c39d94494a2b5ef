//! A model of the times of a calendar. It shares only the offsets of the zone with the product.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use onebox_service::calendar::{self, Calendar};

const DAY: i64 = 86_400;

/// Returns the first time of a logged calendar after a time, both in microseconds.
pub(super) fn next(calendar: &Calendar, after: u64) -> u64 {
    let zone = calendar::time_zone(&calendar.time_zone).expect("a logged zone exists");
    let parts = calendar.at.split(':').filter_map(|part| part.trim().parse::<i64>().ok());
    let time: i64 = parts.zip([3600, 60, 1]).map(|(part, unit)| part * unit).sum();
    let after = (after / 1_000_000) as i64;
    let days = (after / DAY - 2..).filter(|day| includes(calendar, *day));
    let found = days.map(|day| to_utc(&zone, day * DAY + time)).find(|second| *second > after);
    found.expect("the days do not end") as u64 * 1_000_000
}

/// `day` counts from Thursday, 1 January 1970.
fn includes(calendar: &Calendar, day: i64) -> bool {
    let in_month = |day| i64::from(TimeZone::UTC.to_datetime(instant(day * DAY)).day());
    let mut days = calendar.days.iter().map(|it| i64::from(*it));
    match &calendar.every[..] {
        "week" => days.any(|it| it == (day + 3) % 7 + 1),
        "month" if in_month(day + 1) == 1 => days.any(|it| it >= in_month(day)),
        "month" => days.any(|it| it == in_month(day)),
        _ => true,
    }
}

/// The offset before a change of clocks applies, unless only the later offset yields the local time.
fn to_utc(zone: &TimeZone, local: i64) -> i64 {
    let offset = |second| i64::from(zone.to_offset(instant(second)).seconds());
    let candidates = [local - DAY, local + DAY].map(|near| local - offset(near));
    candidates.into_iter().find(|it| it + offset(*it) == local).unwrap_or(candidates[0])
}

fn instant(second: i64) -> Timestamp {
    Timestamp::from_second(second).expect("a logged time is before the year 10000")
}
