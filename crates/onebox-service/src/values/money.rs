//! The rules and the arithmetic of `google.type.Money`.

use std::cmp::Ordering;

use bigdecimal::ToPrimitive;

use super::decimal::{self, AmountError, BigDecimal, Operator};

/// The full name of the message.
pub const NAME: &str = "google.type.Money";
const PLACES: u32 = 9;
const NANOS_PER_UNIT: i128 = 10_i128.pow(PLACES);

/// The fields of the message. Its default is 0 in any currency, so that a sum can begin with it.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Money {
    /// The code in ISO 4217.
    #[prost(string, tag = "1")]
    pub currency_code: String,
    /// The part before the decimal point.
    #[prost(int64, tag = "2")]
    pub units: i64,
    /// Billionths of a unit, with the sign of `units`.
    #[prost(int32, tag = "3")]
    pub nanos: i32,
}

/// Only 0 can lack a currency.
pub(crate) fn check_currency(code: &str, is_zero: bool) -> Result<(), AmountError> {
    let is_code = code.len() == 3 && code.bytes().all(|letter| letter.is_ascii_uppercase());
    if is_code || (code.is_empty() && is_zero) { Ok(()) } else { Err(AmountError::Currency) }
}

impl Money {
    /// Rounds the amount to nine places, a half away from zero.
    ///
    /// # Errors
    /// The currency is malformed, or the amount is too large.
    pub fn new(currency: &str, amount: &BigDecimal) -> Result<Money, AmountError> {
        let (nanos, _) = decimal::round(amount, PLACES)?.into_bigint_and_exponent();
        let nanos = nanos.to_i128().ok_or(AmountError::TooMuchMoney)?;
        check_currency(currency, nanos == 0)?;
        Ok(Money {
            currency_code: currency.to_owned(),
            units: (nanos / NANOS_PER_UNIT).try_into().map_err(|_| AmountError::TooMuchMoney)?,
            nanos: (nanos % NANOS_PER_UNIT) as i32,
        })
    }

    /// Checks the fields.
    ///
    /// # Errors
    /// The currency or the nanos are malformed.
    pub fn check(&self) -> Result<(), AmountError> {
        let (units, nanos) = (i128::from(self.units), i128::from(self.nanos));
        if nanos.abs() >= NANOS_PER_UNIT || units * nanos < 0 {
            return Err(AmountError::Nanos);
        }
        check_currency(&self.currency_code, units == 0 && nanos == 0)
    }

    /// Returns the amount without trailing zeros in its places.
    ///
    /// # Errors
    /// Those of [`Money::check`].
    pub fn amount(&self) -> Result<BigDecimal, AmountError> {
        self.check()?;
        let mut digits = i128::from(self.units) * NANOS_PER_UNIT + i128::from(self.nanos);
        let mut places = PLACES;
        while places > 0 && digits % 10 == 0 {
            digits /= 10;
            places -= 1;
        }
        Ok(BigDecimal::new(digits.into(), places.into()))
    }

    /// Adds or subtracts other money.
    ///
    /// # Errors
    /// An operand is malformed, the currencies differ, or the result is too large.
    pub fn combine(&self, operator: Operator, other: &Money) -> Result<Money, AmountError> {
        let result = decimal::calculate(&self.amount()?, operator, &other.amount()?)?;
        Money::new(self.common_currency(other)?, &result)
    }

    /// Multiplies or divides by a number, and rounds once.
    ///
    /// # Errors
    /// The money is malformed, the divisor is 0, or the result is too large.
    pub fn scale(&self, operator: Operator, number: &BigDecimal) -> Result<Money, AmountError> {
        let result = match operator {
            Operator::Divide => decimal::divide(&self.amount()?, number, PLACES.into())?,
            exact => decimal::calculate(&self.amount()?, exact, number)?,
        };
        Money::new(&self.currency_code, &result)
    }

    /// Rounds a half away from zero.
    ///
    /// # Errors
    /// The money is malformed, or the result is too large.
    pub fn round(&self, places: u32) -> Result<Money, AmountError> {
        Money::new(&self.currency_code, &decimal::round(&self.amount()?, places.min(PLACES))?)
    }

    /// Compares the amounts.
    ///
    /// # Errors
    /// An operand is malformed, or the currencies differ.
    pub fn compare(&self, other: &Money) -> Result<Ordering, AmountError> {
        let order = self.amount()?.cmp(&other.amount()?);
        self.common_currency(other).map(|_| order)
    }

    fn common_currency<'m>(&'m self, other: &'m Money) -> Result<&'m str, AmountError> {
        match (&self.currency_code[..], &other.currency_code[..]) {
            ("", currency) | (currency, "") => Ok(currency),
            (own, other) if own == other => Ok(own),
            _ => Err(AmountError::TwoCurrencies),
        }
    }
}
