//! Encodes an amount, which is a decimal or money, as one element of a key.
//!
//! Invariant: equal amounts have equal bytes, and the bytes have the order of the amounts.
//!
//! An element is [`AMOUNT`], the letters of the currency if there is one, the number, and a zero:
//!
//! | number | bytes |
//! |---|---|
//! | -0.`digits` × 10^`exponent` | 1, 128 - `exponent`, the complement of each digit to 9, `:` |
//! | 0 | 2 |
//! | 0.`digits` × 10^`exponent` | 3, 128 + `exponent`, the digits |
//!
//! The digits are ASCII, without leading or trailing zeros. Old events can have malformed amounts,
//! and must still apply. Such an amount is [`MALFORMED`] and a zero, and is in no range.

use std::io::{self, Write};

pub use foundationdb_tuple::{TupleDepth, TuplePack, VersionstampOffset};
use prost::Message;

use super::key_fields::{AMOUNT, KeyFields, MALFORMED, NULL, elements};
use crate::Timestamp;
use crate::values::decimal::{self, AmountError, BigDecimal, Digits};
use crate::values::money::{self, Money, check_currency};

const NEGATIVE: u8 = 1;
const ZERO: u8 = 2;
const POSITIVE: u8 = 3;
const EXPONENT_OFFSET: i64 = 128;
/// Sorts after each digit, because -0.12 is greater than -0.123.
const END_OF_NEGATIVE: u8 = b'9' + 1;

/// The text of a decimal, as a field of a key.
pub struct DecimalKey<'t>(pub &'t str);

impl KeyFields for DecimalKey<'_> {
    fn append_to(&self, out: &mut Vec<u8>) {
        if append_decimal(self.0, out).is_err() {
            out.extend([MALFORMED, 0]);
        }
    }
}

impl KeyFields for Money {
    fn append_to(&self, out: &mut Vec<u8>) {
        let amount = self.amount().map(|amount| amount.to_plain_string());
        if amount.and_then(|it| append_money(&self.currency_code, &it, out)).is_err() {
            out.extend([MALFORMED, 0]);
        }
    }
}

/// Appends the key field of a decimal.
///
/// # Errors
/// The text is malformed, or has too many digits. `out` is unchanged.
pub fn append_decimal(text: &str, out: &mut Vec<u8>) -> Result<(), AmountError> {
    Digits::read(text).map(|number| append("", &number, out))
}

/// Appends the key field of money. The amount is the text of a decimal, and is not rounded.
///
/// # Errors
/// The currency or the amount is malformed. `out` is unchanged.
pub fn append_money(currency: &str, amount: &str, out: &mut Vec<u8>) -> Result<(), AmountError> {
    let number = Digits::read(amount)?;
    check_currency(currency, number.digits.is_empty()).map(|()| append(currency, &number, out))
}

fn append(currency: &str, Digits { is_negative, digits, places }: &Digits, out: &mut Vec<u8>) {
    out.push(AMOUNT);
    out.extend(currency.bytes());
    let exponent = digits.len() as i64 - places;
    let digits = digits.trim_end_matches('0').bytes();
    if digits.len() == 0 {
        out.push(ZERO);
    } else if *is_negative {
        out.extend([NEGATIVE, (EXPONENT_OFFSET - exponent) as u8]);
        out.extend(digits.map(complement).chain([END_OF_NEGATIVE]));
    } else {
        out.extend([POSITIVE, (EXPONENT_OFFSET + exponent) as u8]);
        out.extend(digits);
    }
    out.push(0);
}

fn complement(digit: u8) -> u8 {
    (b'0' + b'9').wrapping_sub(digit)
}

/// Decodes the amount at the beginning of a key, and removes it. Returns the currency, which is empty
/// for a decimal, and the number without trailing zeros in its places.
pub fn take_amount<'k>(key: &mut &'k [u8]) -> Option<(&'k str, BigDecimal)> {
    let element = elements(key).next()?;
    let content = element.strip_prefix(&[AMOUNT])?.strip_suffix(&[0])?;
    let (currency, number) = content.split_at(content.iter().position(|it| *it <= POSITIVE)?);
    let (sign, exponent, digits) = match number {
        [ZERO] => ("", 0, Vec::new()),
        [POSITIVE, exponent, digits @ ..] => {
            ("", i64::from(*exponent) - EXPONENT_OFFSET, digits.to_vec())
        }
        [NEGATIVE, exponent, digits @ .., END_OF_NEGATIVE] => {
            let digits = digits.iter().copied().map(complement).collect();
            ("-", EXPONENT_OFFSET - i64::from(*exponent), digits)
        }
        _ => return None,
    };
    let number = decimal::parse(&format!("{sign}0.{}e{exponent}", str::from_utf8(&digits).ok()?));
    *key = &key[element.len()..];
    Some((str::from_utf8(currency).ok()?, number.ok()?))
}

/// Returns true if one of the encoded fields is a malformed amount.
#[inline]
pub fn has_malformed(fields: &[u8]) -> bool {
    elements(fields).any(|element| element == [MALFORMED, 0])
}

/// Returns true if a message with this full name is an amount.
pub fn is_amount(name: &str) -> bool {
    name == decimal::NAME || name == money::NAME
}

/// Appends the key field of a valid encoded message with this full name: an amount or a time. `None`
/// is an absent field.
pub fn append_message(name: &str, message: Option<&[u8]>, out: &mut Vec<u8>) {
    fn decode<M: Message + Default>(bytes: &[u8]) -> M {
        M::decode(bytes).expect("the row is valid")
    }
    match (name, message) {
        // A decimal has the encoding of a `StringValue`, which prost implements for `String`.
        (decimal::NAME, Some(bytes)) => DecimalKey(&decode::<String>(bytes)).append_to(out),
        (money::NAME, Some(bytes)) => decode::<Money>(bytes).append_to(out),
        (decimal::NAME | money::NAME, None) => out.push(NULL),
        (_, time) => time.map(decode::<Timestamp>).append_to(out),
    }
}

/// Implements [`TuplePack`] for an amount.
///
/// # Errors
/// Those of the writer.
pub fn pack(amount: &impl KeyFields, out: &mut impl Write) -> io::Result<VersionstampOffset> {
    let mut bytes = Vec::new();
    amount.append_to(&mut bytes);
    out.write_all(&bytes).map(|()| VersionstampOffset::None { size: bytes.len() as u32 })
}
