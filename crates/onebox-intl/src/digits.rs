//! Rounds and pads a decimal number as ECMA-402 does, without floating point.

use fixed_decimal::{Decimal, RoundingIncrement, SignedRoundingMode, UnsignedRoundingMode};
use serde::Deserialize;

use crate::Result;

/// Digits of a number before its point, and after it.
const DIGITS_MAX: i16 = 1_000;

/// The options for digits, which the script has checked. A pair is a minimum and a maximum.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Digits {
    integer: u8,
    fraction: Option<(u8, u8)>,
    significant: Option<(u8, u8)>,
    rounding_increment: u16,
    rounding_mode: String,
    rounding_priority: String,
    trailing_zero_display: String,
}

pub(crate) fn parse(text: &str) -> Result<Decimal> {
    let is_small = |it: &Decimal| {
        it.nonzero_magnitude_start() < DIGITS_MAX && it.nonzero_magnitude_end() >= -DIGITS_MAX
    };
    let error = || format!("the number {text:.64} has more than {DIGITS_MAX} digits").into();
    text.parse().ok().filter(is_small).ok_or_else(error)
}

impl Digits {
    pub(crate) fn round(&self, mut value: Decimal) -> Decimal {
        let (fraction_min, fraction_max) = self.fraction.unwrap_or_default();
        let last_of =
            |value: &Decimal, digits: u8| value.nonzero_magnitude_start() + 1 - i16::from(digits);
        let significant = self.significant.filter(|(_, max)| {
            let is_more_precise = last_of(&value, *max) <= -i16::from(fraction_max);
            self.fraction.is_none()
                || is_more_precise == (self.rounding_priority == "morePrecision")
        });
        let padded_to = if let Some((min, max)) = significant {
            value.round_with_mode(last_of(&value, max), self.mode());
            last_of(&value, min)
        } else {
            let (zeros, increment) = self.increment();
            value.round_with_mode_and_increment(
                zeros - i16::from(fraction_max),
                self.mode(),
                increment,
            );
            -i16::from(fraction_min)
        };
        value.absolute.trim_start();
        value.absolute.trim_end();
        value.absolute.pad_start(self.integer.into());
        value.absolute.pad_end(padded_to.min(0));
        if self.trailing_zero_display == "stripIfInteger" {
            value.absolute.trim_end_if_integer();
        }
        value
    }

    /// Also returns the number of the increment's trailing zeros.
    fn increment(&self) -> (i16, RoundingIncrement) {
        let text = self.rounding_increment.to_string();
        let digits = text.trim_end_matches('0');
        let increment = match digits {
            "2" => RoundingIncrement::MultiplesOf2,
            "5" => RoundingIncrement::MultiplesOf5,
            "25" => RoundingIncrement::MultiplesOf25,
            _ => RoundingIncrement::MultiplesOf1,
        };
        ((text.len() - digits.len()) as i16, increment)
    }

    fn mode(&self) -> SignedRoundingMode {
        use SignedRoundingMode::{Ceil, Floor, HalfCeil, HalfFloor, Unsigned};
        match &self.rounding_mode[..] {
            "ceil" => Ceil,
            "floor" => Floor,
            "halfCeil" => HalfCeil,
            "halfFloor" => HalfFloor,
            "expand" => Unsigned(UnsignedRoundingMode::Expand),
            "trunc" => Unsigned(UnsignedRoundingMode::Trunc),
            "halfTrunc" => Unsigned(UnsignedRoundingMode::HalfTrunc),
            "halfEven" => Unsigned(UnsignedRoundingMode::HalfEven),
            _ => Unsigned(UnsignedRoundingMode::HalfExpand),
        }
    }
}
