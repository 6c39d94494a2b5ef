//! The operators and functions for numbers. Unlike SQLite's own, none turns an integer or a decimal
//! into a float.

use bigdecimal::BigDecimal;
use onebox_service::decimal::{Operator, calculate};
use onebox_service::{Duration, Outcome, Refusal};

use super::decimal::{self, places, split_money};
use super::{Call, times};
use crate::errors::{invalid, out_of_range};
use crate::limits::SQL_DECIMAL_DIGITS_MAX;
use crate::types::Type;
use crate::value::{Held, Value};

/// The instructions of SQLite that take as long as an operation on short decimals.
pub(crate) const DECIMAL_WORK: usize = 16;

/// `OPERATOR` is one of `+-*/%`. A division by zero is NULL.
pub(crate) fn binary<const OPERATOR: char>(call: &Call<'_>) -> Outcome<Held> {
    let (left, right) = (call.arguments[0], call.arguments[1]);
    if call.to.collation().is_some() {
        return of_decimals(OPERATOR, call);
    }
    if let Some((left, right)) = left.integer().zip(right.integer()) {
        return Held::integer(match OPERATOR {
            '+' => left.checked_add(right),
            '-' => left.checked_sub(right),
            '*' => left.checked_mul(right),
            _ if right == 0 => return Ok(Held::NULL),
            '/' => Some(left / right),
            _ => Some(left % right),
        });
    }
    let (left, right) = left.real().zip(right.real()).ok_or_else(no_number)?;
    Ok(Held::from(match OPERATOR {
        '+' => left + right,
        '-' => left - right,
        '*' => left * right,
        _ if right == 0.0 => return Ok(Held::NULL),
        '/' => left / right,
        _ => left % right,
    }))
}

fn of_decimals(operator: char, call: &Call<'_>) -> Outcome<Held> {
    let bytes = call.arguments[0].bytes() + call.arguments[1].bytes();
    (call.charge)(DECIMAL_WORK + bytes * bytes / 256)?;
    let ((left, own), (right, other)) = (amount(call.arguments[0])?, amount(call.arguments[1])?);
    let currency = common_currency(own, other)?;
    let result = match operator {
        '+' => calculate(&left, Operator::Add, &right).ok(),
        '-' => calculate(&left, Operator::Subtract, &right).ok(),
        '*' => calculate(&left, Operator::Multiply, &right).ok(),
        '/' => calculate(&left, Operator::Divide, &right).ok(),
        _ if right == BigDecimal::default() => None,
        _ => Some((&left % &right).with_scale(places(&left).max(places(&right)))),
    };
    let Some(result) = result else { return Ok(Held::NULL) };
    with_currency(&result, (*call.to == Type::Money).then_some(currency))
}

/// Returns the number and the currency of an exact value.
pub(crate) fn amount(value: Value<'_>) -> Outcome<(BigDecimal, &str)> {
    if let Some(integer) = value.integer() {
        return Ok((integer.into(), ""));
    }
    let (digits, currency) = split_money(value.text().ok_or_else(no_number)?);
    Ok((decimal::read(digits).ok_or_else(no_number)?, currency))
}

/// Money without a currency is the default of its message, and adds to any other.
fn common_currency<'c>(own: &'c str, other: &'c str) -> Outcome<&'c str> {
    match (own, other) {
        ("", only) | (only, "") => Ok(only),
        _ if own == other => Ok(own),
        _ => Err(mixed_currencies()),
    }
}

pub(crate) fn has_same_currency(call: &Call<'_>) -> Outcome<Held> {
    Ok((split_money(call.text(0)?).1 == split_money(call.text(1)?).1).into())
}

pub(crate) fn with_currency(number: &BigDecimal, currency: Option<&str>) -> Outcome<Held> {
    let digits = decimal::write(number)?;
    Ok(Held::Text(if let Some(it) = currency { format!("{digits} {it}") } else { digits }))
}

/// Applies the form of a function that suits the type of its argument.
fn unary(
    call: &Call<'_>,
    of_integer: fn(i128) -> i128,
    of_real: impl Fn(f64) -> f64,
    of_decimal: impl Fn(BigDecimal) -> BigDecimal,
) -> Outcome<Held> {
    let value = call.arguments[0];
    if call.from.collation().is_some() {
        (call.charge)(DECIMAL_WORK + value.bytes())?;
        let (number, currency) = amount(value)?;
        return with_currency(&of_decimal(number), (*call.to == Type::Money).then_some(currency));
    }
    match value.integer() {
        Some(integer) => Held::integer(Some(of_integer(integer))),
        None => Ok(of_real(value.real().ok_or_else(no_number)?).into()),
    }
}

pub(crate) fn negate(call: &Call<'_>) -> Outcome<Held> {
    unary(call, |it| -it, |it| -it, |it| -it)
}

pub(crate) fn abs(call: &Call<'_>) -> Outcome<Held> {
    unary(call, i128::abs, f64::abs, |it| it.abs())
}

/// Negative places round to tens, hundreds and so on.
pub(crate) fn round(call: &Call<'_>) -> Outcome<Held> {
    let max = SQL_DECIMAL_DIGITS_MAX as i128;
    let places = call.arguments[1].integer().ok_or_else(no_number)?.clamp(-max, max) as i64;
    (call.charge)(DECIMAL_WORK + places.unsigned_abs() as usize)?;
    // A float is rounded as it is printed, so 2.675 becomes 2.68.
    let of_real = |real: f64| {
        let rounded = decimal::read(&format!("{real:e}")).map(|it| decimal::round(&it, places));
        rounded.and_then(|it| it.to_scientific_notation().parse().ok()).unwrap_or(real)
    };
    unary(call, |it| it, of_real, |it| decimal::round(&it, places))
}

/// Returns an integer to a function of SQLite, which would misread a large one.
pub(crate) fn narrow(call: &Call<'_>) -> Outcome<Held> {
    match call.arguments[0] {
        Value::Large(_) => Err(out_of_range(
            "an integer is 2^63 or more, where SQLite computes with 64 bits; cast it to a text or \
             a float",
        )),
        other => Ok(other.hold()),
    }
}

/// Adds seconds to a time.
pub(crate) fn shift_time(call: &Call<'_>) -> Outcome<Held> {
    (call.charge)(DECIMAL_WORK)?;
    let shift =
        decimal::to_nanos(call.text(1)?).map(|(seconds, nanos)| Duration { seconds, nanos });
    let time = times::read(call.text(0)?).zip(shift).map(|(time, shift)| time + shift);
    let message = "a time is outside of the years 1 to 9999";
    time.and_then(times::write).map(Held::Text).ok_or_else(|| out_of_range(message))
}

pub(crate) fn subtract_times(call: &Call<'_>) -> Outcome<Held> {
    (call.charge)(DECIMAL_WORK)?;
    let length = times::read(call.text(0)?).zip(times::read(call.text(1)?)).map(|(a, b)| a - b);
    let text = length.map(|it| decimal::of_nanos(it.seconds.into(), it.nanos.into()));
    Ok(text.map_or(Held::NULL, Held::Text))
}

pub(crate) fn no_number() -> Refusal {
    invalid("the query computes with a value that is not a number; filter or cast it")
}

pub(crate) fn mixed_currencies() -> Refusal {
    invalid("the query adds money in different currencies; filter or group by ->> 'currencyCode'")
}
