//! Decimals, durations and money as texts: a number without an exponent, like `-9.50`, and for money
//! a space and the currency.

use std::cmp::Ordering;

use bigdecimal::{BigDecimal, RoundingMode, ToPrimitive};
use onebox_service::Outcome;
use onebox_service::decimal::AmountError;

use crate::errors::out_of_range;
use crate::limits::SQL_DECIMAL_DIGITS_MAX;

const NANO_PLACES: i64 = 9;
const NANOS_PER_UNIT: i128 = 1_000_000_000;

/// Reads the text of a `google.type.Decimal`, or of a result with more digits.
pub(crate) fn read(text: &str) -> Option<BigDecimal> {
    match onebox_service::decimal::parse(text) {
        Ok(number) => (!text.is_empty()).then_some(number),
        Err(AmountError::TooManyDigits) if text.len() <= 2 * SQL_DECIMAL_DIGITS_MAX => {
            text.parse().ok().filter(is_within_limit)
        }
        Err(_) => None,
    }
}

fn is_within_limit(number: &BigDecimal) -> bool {
    let (digits, scale) = (number.digits(), number.fractional_digit_count());
    let length = if scale < 0 { digits + scale.unsigned_abs() } else { digits.max(scale as u64) };
    length <= SQL_DECIMAL_DIGITS_MAX as u64
}

pub(crate) fn write(number: &BigDecimal) -> Outcome<String> {
    if !is_within_limit(number) {
        let max = SQL_DECIMAL_DIGITS_MAX;
        return Err(out_of_range(format!("a decimal has more than {max} digits; use round(x, n)")));
    }
    Ok(number.with_scale(places(number)).to_plain_string())
}

pub(crate) fn places(number: &BigDecimal) -> i64 {
    number.fractional_digit_count().max(0)
}

/// Returns true if [`write`] can return this text, and it is short.
pub(crate) fn is_plain(text: &[u8]) -> bool {
    let unsigned = text.strip_prefix(b"-").unwrap_or(text);
    let (whole, fraction) = split(unsigned, b'.');
    let are_digits = |part: &[u8]| !part.is_empty() && part.iter().all(u8::is_ascii_digit);
    text.len() <= SQL_DECIMAL_DIGITS_MAX
        && are_digits(whole)
        && (whole.len() == 1 || whole[0] != b'0')
        && (whole.len() == unsigned.len() || are_digits(fraction))
        && (unsigned.len() == text.len() || unsigned.iter().any(|it| (b'1'..=b'9').contains(it)))
}

/// Rounds a half away from zero.
pub(crate) fn round(number: &BigDecimal, places: i64) -> BigDecimal {
    number.with_scale_round(places, RoundingMode::HalfUp)
}

/// Returns the amount and the currency, which is empty for a decimal.
pub(crate) fn split_money(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

/// Returns the shortest text for the fields of a duration or of money.
pub(crate) fn of_nanos(units: i128, nanos: i128) -> String {
    let total = units * NANOS_PER_UNIT + nanos;
    let (whole, fraction) = (total.abs() / NANOS_PER_UNIT, total.abs() % NANOS_PER_UNIT);
    let text = format!("{}{whole}.{fraction:09}", if total < 0 { "-" } else { "" });
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Reverses [`of_nanos`], and rounds.
pub(crate) fn to_nanos(text: &str) -> Option<(i64, i32)> {
    let total = round(&read(text)?, NANO_PLACES).into_bigint_and_scale().0.to_i128()?;
    Some(((total / NANOS_PER_UNIT).try_into().ok()?, (total % NANOS_PER_UNIT) as i32))
}

/// Orders by currency, and then by value.
pub(crate) fn compare(left: &[u8], right: &[u8]) -> Ordering {
    let [(left, own), (right, other)] = [left, right].map(|it| split(it, b' '));
    own.cmp(other).then_with(|| match (left.strip_prefix(b"-"), right.strip_prefix(b"-")) {
        (None, None) => magnitude(left).cmp(&magnitude(right)),
        (Some(left), Some(right)) => magnitude(right).cmp(&magnitude(left)),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
    })
}

fn magnitude(digits: &[u8]) -> (usize, &[u8], &[u8]) {
    let (whole, fraction) = split(digits, b'.');
    let end = fraction.iter().rposition(|it| *it != b'0').map_or(0, |at| at + 1);
    (whole.len(), whole, &fraction[..end])
}

fn split(text: &[u8], separator: u8) -> (&[u8], &[u8]) {
    let position = text.iter().position(|it| *it == separator);
    position.map_or((text, &[]), |at| (&text[..at], &text[at + 1..]))
}
