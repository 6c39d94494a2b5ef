//! Reads lengths of time as people, PostgreSQL, MySQL, Python and ISO 8601 write them.
//!
//! Invariant: a day has 24 hours. Months and years are refused, because their length varies.

use jiff::SignedDuration;

use super::Conventions;
use super::forms::Form;
use crate::numbers::{self, Mark, Number};
use crate::rows::Cell;

const SECOND_NANOS: i128 = 1_000_000_000;
pub(super) const DAY_NANOS: i128 = 86_400 * SECOND_NANOS;

pub(super) fn read(
    cell: &Cell<'_>,
    form: Option<Form>,
    conventions: &Conventions,
) -> Result<String, &'static str> {
    let text = cell.text().trim();
    let nanos = match (form, numbers::read(text, conventions.mark_of(cell))) {
        (Some(form), Ok(number)) => nanos_of(&number, form)?,
        (_, number) => {
            with_sign(text, of_person).or_else(|| of_program(text)).ok_or(match number {
                Ok(_) => "has no unit; add --read-as COLUMN=seconds, or another unit",
                Err(_) => "is no duration like 90s, 1h 30m or 01:30:00, without months and years",
            })?
        }
    };
    let sign = if nanos < 0 || (nanos == 0 && text.starts_with('-')) { "-" } else { "" };
    Ok(format!("{sign}{}.{:09}s", (nanos / SECOND_NANOS).abs(), (nanos % SECOND_NANOS).abs()))
}

/// Converts a number of units or days. Spreadsheets keep days to a millisecond.
pub(super) fn nanos_of(number: &Number<'_>, form: Form) -> Result<i128, &'static str> {
    let nanos = match form {
        Form::Units(places) => number.exact_integer(places).ok().and_then(|it| it.parse().ok()),
        _ => number
            .float()
            .parse::<f64>()
            .ok()
            .map(|days| ((days * 86_400_000.0).round() as i128).saturating_mul(1_000_000)),
    };
    let fits = |nanos: &i128| i64::try_from(nanos / SECOND_NANOS).is_ok();
    nanos.filter(fits).ok_or("is too large, or finer than a nanosecond")
}

fn with_sign(text: &str, read: impl Fn(&str) -> Option<i128>) -> Option<i128> {
    text.strip_prefix('-').map_or_else(|| read(text), |rest| read(rest)?.checked_neg())
}

fn of_person(text: &str) -> Option<i128> {
    let clock = || text.parse::<SignedDuration>().ok()?.try_into().ok();
    onebox_input::duration(text).ok().or_else(clock)?.as_nanos().try_into().ok()
}

fn of_program(text: &str) -> Option<i128> {
    // `sql --csv` writes a string of JSON.
    let text = text.strip_prefix('"').and_then(|it| it.strip_suffix('"')).unwrap_or(text);
    let seconds = text.strip_suffix('s').and_then(|number| in_units(number, 1));
    seconds.or_else(|| with_sign(text, of_iso)).or_else(|| of_days_and_clock(text))
}

fn in_units(number: &str, unit_seconds: i128) -> Option<i128> {
    let number = Number::parse(number, Mark::Point).filter(|_| !number.contains([',', ' ']))?;
    nanos_of(&number, Form::Units(9)).ok()?.checked_mul(unit_seconds)
}

/// Each part has its own sign, as in `P-1DT2H`.
fn of_iso(text: &str) -> Option<i128> {
    let text = text.strip_prefix('P').filter(|it| it.len() > 1 && it.is_ascii())?;
    let mut is_time = false;
    text.split_inclusive(char::is_alphabetic).try_fold(0_i128, |sum, part| {
        let (number, unit) = part.split_at(part.len() - 1);
        is_time |= part == "T";
        sum.checked_add(match (number, unit, is_time) {
            ("", "T", _) | ("0", "Y" | "M", false) => 0,
            (_, "W", false) => in_units(number, 7 * 86_400)?,
            (_, "D", false) => in_units(number, 86_400)?,
            (_, "H", true) => in_units(number, 3600)?,
            (_, "M", true) => in_units(number, 60)?,
            (_, "S", true) => in_units(number, 1)?,
            _ => return None,
        })
    })
}

/// Both parts have their own sign, as in `-1 days +23:00:00`.
fn of_days_and_clock(text: &str) -> Option<i128> {
    let (days, rest) = text.split_once(" day")?;
    let clock = rest.trim_start_matches(['s', ',', ' ']).parse::<SignedDuration>().ok()?;
    Some(i128::from(days.parse::<i32>().ok()?) * DAY_NANOS + clock.as_nanos())
}
