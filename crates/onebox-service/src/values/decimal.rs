//! The grammar and the arithmetic of `google.type.Decimal`, for Rust, TypeScript and SQL.
//!
//! Invariant: `apply` may calculate, so no result and no limit here changes between releases. Each
//! result states its places, because those that the library chooses are not a part of its contract.

use std::fmt;

pub use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::{BigInt, Sign};
use bigdecimal::{RoundingMode, Signed, Zero};

/// The full name of the message.
pub const NAME: &str = "google.type.Decimal";
/// The digits of a decimal that is written without an exponent.
pub const DIGITS_MAX: i64 = 100;
/// The places of a quotient.
pub const QUOTIENT_PLACES: i64 = 18;

/// The reason why a decimal or money is invalid, or has no result. Its text contains no value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AmountError {
    /// The text does not follow the grammar.
    NotANumber,
    /// The number has more than [`DIGITS_MAX`] digits.
    TooManyDigits,
    /// The code is not three capital letters.
    Currency,
    /// The nanos are out of range, or differ from the units in their sign.
    Nanos,
    /// The units exceed 64 bits.
    TooMuchMoney,
    /// Two amounts of money have different currencies.
    TwoCurrencies,
    /// The divisor is 0.
    DivisionByZero,
}

impl fmt::Display for AmountError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotANumber => f.write_str("a decimal must be a number like \"-12.50\""),
            Self::TooManyDigits => write!(f, "a decimal must have at most {DIGITS_MAX} digits"),
            Self::Currency => f.write_str("a currency must be three capital letters, like \"EUR\""),
            Self::Nanos => {
                f.write_str("nanos must have at most nine digits, and the sign of units")
            }
            Self::TooMuchMoney => f.write_str("the units of money must fit into 64 bits"),
            Self::TwoCurrencies => f.write_str("both amounts must have the same currency"),
            Self::DivisionByZero => f.write_str("the divisor must not be 0"),
        }
    }
}

impl std::error::Error for AmountError {}

/// An operation on two numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    /// The result has the places of the operand with more of them.
    Add,
    /// Like `Add`.
    Subtract,
    /// The result has the places of both operands together.
    Multiply,
    /// See [`divide`].
    Divide,
}

/// A valid decimal, whose value is `digits` × 10^-`places`.
pub(crate) struct Digits {
    pub(crate) is_negative: bool,
    /// In ASCII, without leading zeros. Empty for 0.
    pub(crate) digits: String,
    /// Negative for a text like `1e3`.
    pub(crate) places: i64,
}

impl Digits {
    /// Follows the grammar in `google/type/decimal.proto`, in which an empty text is 0.
    pub(crate) fn read(text: &str) -> Result<Digits, AmountError> {
        fn unsigned(text: &str) -> &str {
            text.strip_prefix(['+', '-']).unwrap_or(text)
        }
        let text = if text.is_empty() { "0" } else { text };
        let number = unsigned(text);
        let (significand, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
        let (whole, fraction) = significand.split_once('.').unwrap_or((significand, ""));
        let mut digits = [whole, fraction].concat();
        let is_number = |it: &str| !it.is_empty() && it.bytes().all(|byte| byte.is_ascii_digit());
        if !is_number(&digits) || !is_number(unsigned(exponent)) {
            return Err(AmountError::NotANumber);
        }
        let exponent: i32 = exponent.parse().map_err(|_| AmountError::TooManyDigits)?;
        digits.drain(..digits.len() - digits.trim_start_matches('0').len());
        let places = fraction.len() as i64 - i64::from(exponent);
        let places = if digits.is_empty() { places.max(0) } else { places };
        check_size(digits.len() as i64, places)?;
        Ok(Digits { is_negative: text.starts_with('-'), digits, places })
    }
}

fn check_size(digits: i64, places: i64) -> Result<(), AmountError> {
    let written = (digits - places).max(1) + places.max(0);
    if written <= DIGITS_MAX { Ok(()) } else { Err(AmountError::TooManyDigits) }
}

/// Checks the text of a decimal.
///
/// # Errors
/// The text is malformed, or has too many digits.
pub fn check(text: &str) -> Result<(), AmountError> {
    Digits::read(text).map(drop)
}

/// Reads the text of a decimal. The number keeps its places: `1.50` has two, and `1e3` has none.
///
/// # Errors
/// Those of [`check`].
pub fn parse(text: &str) -> Result<BigDecimal, AmountError> {
    let Digits { is_negative, digits, places } = Digits::read(text)?;
    let size = digits.parse::<BigInt>().unwrap_or_default();
    Ok(BigDecimal::new(if is_negative { -size } else { size }, places).with_scale(places.max(0)))
}

/// Writes a number with all its places, and without an exponent.
///
/// # Errors
/// The number has too many digits.
pub fn write(number: &BigDecimal) -> Result<String, AmountError> {
    let places = number.fractional_digit_count();
    check_size(number.digits() as i64, places)?;
    Ok(number.with_scale(places.max(0)).to_plain_string())
}

/// Only a quotient is rounded.
///
/// # Errors
/// The divisor is 0.
pub fn calculate(
    left: &BigDecimal,
    operator: Operator,
    right: &BigDecimal,
) -> Result<BigDecimal, AmountError> {
    let places = [left, right].map(BigDecimal::fractional_digit_count);
    Ok(match operator {
        Operator::Add => (left + right).with_scale(places[0].max(places[1])),
        Operator::Subtract => (left - right).with_scale(places[0].max(places[1])),
        Operator::Multiply => (left * right).with_scale(places[0] + places[1]),
        Operator::Divide => divide(left, right, QUOTIENT_PLACES)?,
    })
}

/// Rounds the exact quotient to `places`, a half away from zero. Then removes the trailing zeros
/// beyond the places of the dividend: 10.00 / 4 is 2.50.
///
/// # Errors
/// The divisor is 0.
pub fn divide(
    dividend: &BigDecimal,
    divisor: &BigDecimal,
    places: i64,
) -> Result<BigDecimal, AmountError> {
    if divisor.is_zero() {
        return Err(AmountError::DivisionByZero);
    }
    // The library would round to a number of digits first, so this function divides integers.
    let own_places = dividend.fractional_digit_count();
    let shift = own_places.max(divisor.fractional_digit_count() + places);
    let (above, _) = dividend.with_scale(shift).into_bigint_and_exponent();
    let (below, _) = divisor.with_scale(shift - places).into_bigint_and_exponent();
    let size = (above.abs() * 2u8 + below.abs()) / (below.abs() * 2u8);
    let is_negative = above.sign() * below.sign() == Sign::Minus;
    let quotient = BigDecimal::new(if is_negative { -size } else { size }, places).normalized();
    Ok(quotient.with_scale(quotient.fractional_digit_count().max(own_places.clamp(0, places))))
}

/// Rounds a half away from zero. The result has exactly these places.
///
/// # Errors
/// No decimal has so many places.
pub fn round(number: &BigDecimal, places: u32) -> Result<BigDecimal, AmountError> {
    check_size(0, places.into())?;
    Ok(number.with_scale_round(places.into(), RoundingMode::HalfUp))
}
