//! Reads dates and times in the orders of different countries.
//!
//! Invariant: the order and the zone come from the value, the file or the user, and never from the
//! machine.

use jiff::Timestamp;
use jiff::civil::{Date, Time};
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::{Offset, TimeZone};

pub(super) const MONTHS: &str =
    "january february march april may june july august september october november december";
/// The first year that two digits stand for, as in POSIX, if the user has accepted the doubt.
const FIRST_YEAR_DEFAULT: i16 = 1969;

/// The choices on which the meaning of a date can depend.
#[derive(Clone, Copy)]
pub(super) struct DateStyle {
    pub(super) order: Option<Order>,
    pub(super) first_year: Option<i16>,
}

/// The order of a date's parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Dmy,
    Mdy,
    Ymd,
}

impl Order {
    pub(super) fn named(name: &str) -> Result<Order, String> {
        match &name.to_lowercase()[..] {
            "dmy" => Ok(Order::Dmy),
            "mdy" => Ok(Order::Mdy),
            "ymd" => Ok(Order::Ymd),
            _ => Err(format!("--dates is dmy, mdy or ymd, and not {name:?}")),
        }
    }
}

pub(super) fn zone_named(name: &str) -> Result<TimeZone, String> {
    offset(name).or_else(|| TimeZone::get(name).ok()).ok_or_else(|| {
        format!("--time-zone {name:?} is unknown here; examples are UTC, +01:00 and Europe/Paris")
    })
}

fn offset(text: &str) -> Option<TimeZone> {
    match text.trim_start_matches("UTC").trim_start_matches("GMT") {
        "" | "Z" | "z" if !text.is_empty() => Some(TimeZone::UTC),
        rest if rest.starts_with(['+', '-']) => DateTimeParser::new().parse_time_zone(rest).ok(),
        _ => None,
    }
}

pub(super) fn read(
    text: &str,
    style: DateStyle,
    zone: Option<&TimeZone>,
) -> Result<Timestamp, &'static str> {
    if let Ok(time) = text.parse() {
        return Ok(time);
    }
    let (written, date) = read_date(text, style)?;
    let zone = written.zone.as_ref().or(zone);
    let Some(time) = written.time else {
        let midnight = date.to_zoned_datetime(zone.cloned().unwrap_or(TimeZone::UTC));
        return midnight.map(|it| it.timestamp()).map_err(|_| "is outside of the calendar");
    };
    let time = zone.ok_or("needs --time-zone")?.to_ambiguous_timestamp(date.to_datetime(time));
    time.unambiguous().map_err(|_| "falls into a change of the clocks; add its offset, like +01:00")
}

/// Writes a time on the last two days of the year 9999, which a [`Timestamp`] cannot hold.
/// Databases use these days for "never".
pub(super) fn end_of_calendar(
    text: &str,
    style: DateStyle,
    zone: Option<&TimeZone>,
) -> Option<String> {
    let (written, date) =
        read_date(text, style).ok().filter(|it| it.1.year() == Date::MAX.year())?;
    let zone = written.zone.as_ref().or(zone);
    let offset = zone.map_or(Offset::UTC, |zone| zone.to_offset(Timestamp::MAX));
    let time = written.time.unwrap_or_default();
    (date.month() == 12 && (zone.is_some() || written.time.is_none()))
        .then(|| format!("{date}T{time}{offset}"))
}

/// Reads a date without a time of day, or at midnight.
pub(super) fn read_day(text: &str, style: DateStyle) -> Result<Date, &'static str> {
    let (written, date) = read_date(text, style)?;
    let is_midnight = written.time.is_none_or(|time| time == Time::MIN);
    is_midnight.then_some(date).ok_or("has a time of day, but the field is a date")
}

fn read_date(text: &str, style: DateStyle) -> Result<(Written<'_>, Date), &'static str> {
    let written = Written::parse(text).ok_or("is no time like 2026-12-24 18:00")?;
    let written = Written { first_year: style.first_year.unwrap_or(written.first_year), ..written };
    let date = match style.order {
        Some(order) => written.date(order).ok_or("is no date in the order of --dates")?,
        None if written.is_ambiguous() => return Err("is ambiguous without --dates"),
        None => written.readings().next().ok_or("is no day of the calendar")?.1,
    };
    Ok((written, date))
}

/// A date whose order may be unknown.
pub(super) struct Written<'t> {
    parts: [&'t str; 3],
    /// No country writes the month first with dots.
    has_dots: bool,
    /// The first year that two digits stand for.
    first_year: i16,
    time: Option<Time>,
    zone: Option<TimeZone>,
}

impl<'t> Written<'t> {
    pub(super) fn parse(text: &'t str) -> Option<Written<'t>> {
        let (date, time, zone) = match text.split_once(':') {
            Some((before, _)) => {
                let date = before.trim_end_matches(|letter: char| letter.is_ascii_digit());
                let (time, zone) = time_and_zone(&text[date.len()..])?;
                (date.trim_end_matches(['T', 't']), Some(time), zone)
            }
            None => (text, None, None),
        };
        let parts = match date.len() == 8 && date.bytes().all(|byte| byte.is_ascii_digit()) {
            true if date.starts_with("19") || date.starts_with("20") => {
                vec![&date[..4], &date[4..6], &date[6..]]
            }
            _ => date.split(['-', '/', '.', ',', ' ']).filter(|part| !part.is_empty()).collect(),
        };
        let parts = parts.try_into().ok()?;
        let first_year = FIRST_YEAR_DEFAULT;
        Some(Written { parts, has_dots: date.contains('.'), first_year, time, zone })
    }

    /// Returns true for a date whose year has two digits.
    pub(super) fn lacks_century(&self) -> bool {
        let has_year = |part: &&str| part.len() == 4 && month_named(part).is_none();
        !self.parts.iter().any(has_year)
            && [Order::Dmy, Order::Mdy, Order::Ymd].iter().any(|it| self.date(*it).is_some())
    }

    pub(super) fn lacks_zone(&self) -> bool {
        self.time.is_some() && self.zone.is_none()
    }

    /// Returns the orders in which the date exists.
    pub(super) fn readings(&self) -> impl Iterator<Item = (Order, Date)> {
        let orders = [Order::Dmy, Order::Mdy, Order::Ymd].into_iter();
        let usual = orders.filter(|order| !self.has_dots || *order != Order::Mdy);
        usual.filter_map(|order| Some((order, self.date(order)?)))
    }

    /// Returns the only order in which the numbers are a date.
    pub(super) fn proven_order(&self) -> Option<Order> {
        let mut readings = self.readings();
        let (order, _) = readings.next()?;
        // 31/04/26 may be a mistyped day, and does not prove that the year comes first.
        let has_century = self.parts.iter().any(|part| part.len() == 4);
        (readings.next().is_none() && !self.has_dots && has_century).then_some(order)
    }

    pub(super) fn is_ambiguous(&self) -> bool {
        let mut dates = self.readings().map(|(_, date)| date);
        dates.next().is_some_and(|first| dates.any(|other| other != first))
    }

    fn date(&self, order: Order) -> Option<Date> {
        let [first, second, third] = self.parts;
        let (year, month, day) = match order {
            _ if month_named(first).is_some() => (third, first, second),
            _ if first.len() == 4 => (first, second, third),
            Order::Ymd if third.len() <= 2 => (first, second, third),
            _ if month_named(second).is_some() => (third, second, first),
            Order::Dmy => (third, second, first),
            Order::Mdy => (third, first, second),
            Order::Ymd => return None,
        };
        let year = match (year.len(), year.parse().ok()?) {
            (4, year) => year,
            (2, year) => self.first_year + i16::rem_euclid(year - self.first_year, 100),
            _ => return None,
        };
        Date::new(year, month.parse().ok().or_else(|| month_named(month))?, day.parse().ok()?).ok()
    }
}

fn month_named(text: &str) -> Option<i8> {
    if text.len() < 3 || !text.starts_with(char::is_alphabetic) {
        return None;
    }
    let fits =
        |month: &str| month.get(..text.len()).is_some_and(|it| it.eq_ignore_ascii_case(text));
    MONTHS.split(' ').position(fits).map(|position| position as i8 + 1)
}

fn time_and_zone(text: &str) -> Option<(Time, Option<TimeZone>)> {
    let rest = text.trim_start_matches(|it: char| it.is_ascii_digit() || ":.,".contains(it));
    let (hour, minutes) = text[..text.len() - rest.len()].split_once(':')?;
    let (hour, rest) = (hour.parse::<u8>().ok()?, rest.trim().to_uppercase());
    let (hour, rest) = match rest.split_at_checked(2) {
        Some(("AM", rest)) if hour <= 12 => (hour % 12, rest.trim()),
        Some(("PM", rest)) if hour <= 12 => (hour % 12 + 12, rest.trim()),
        _ => (hour, &rest[..]),
    };
    let zone = if rest.is_empty() { None } else { Some(offset(rest)?) };
    Some((format!("{hour:02}:{minutes}").parse().ok()?, zone))
}
