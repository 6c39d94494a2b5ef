//! The checks that follow from the type of a value alone: `Decimal`, `Money` and `Date` of
//! `google.type`. No option disables them.

use chrono::NaiveDate;
use onebox_service::decimal::{self, AmountError, DIGITS_MAX};
use onebox_service::money::{self, Money};
use prost::Message;
use prost_reflect::Kind;

use super::value::Check;
use super::wire::{Scalar, find};

pub(super) fn checks(kind: &Kind) -> Vec<Check> {
    let without = |error, check: fn(&[u8]) -> Result<(), AmountError>, demand: &str| {
        Check::new(demand, move |value| check(value.bytes()) != Err(error))
    };
    match kind.as_message().map(|message| message.full_name()) {
        Some(decimal::NAME) => vec![
            without(
                AmountError::NotANumber,
                check_decimal,
                "have a value like \"-1234.50\", with a point and without spaces or commas",
            ),
            without(
                AmountError::TooManyDigits,
                check_decimal,
                &format!("have at most {DIGITS_MAX} digits when written without an exponent"),
            ),
        ],
        Some(money::NAME) => vec![
            without(
                AmountError::Nanos,
                check_money,
                "have nanos of at most nine digits with the sign of units; -1.75 is units -1 and \
                 nanos -750000000",
            ),
            without(
                AmountError::Currency,
                check_money,
                "have a currencyCode of three capital letters, like \"EUR\"",
            ),
        ],
        Some("google.type.Date") => vec![Check::new(
            "be a day of the calendar in the years 1 to 9999; only the year, the day, or the month \
             and the day can be 0",
            is_date,
        )],
        Some(_) | None => Vec::new(),
    }
}

fn check_decimal(message: &[u8]) -> Result<(), AmountError> {
    let text = str::from_utf8(find(message, 1).unwrap_or_default().bytes);
    text.map_or(Err(AmountError::NotANumber), decimal::check)
}

fn check_money(message: &[u8]) -> Result<(), AmountError> {
    Money::decode(message).map_or(Err(AmountError::Currency), |money| money.check())
}

/// Follows `google/type/date.proto`, and also accepts the default.
fn is_date(value: &Scalar<'_>) -> bool {
    let part = |number| find(value.bytes(), number).unwrap_or_default().bits as u32;
    // The year 0 is a leap year, so an anniversary can be February 29.
    let exists = |year, month, day| NaiveDate::from_ymd_opt(year as i32, month, day).is_some();
    match [1, 2, 3].map(part) {
        [0..=9999, 0, 0] | [1..=9999, 1..=12, 0] => true,
        [year @ 0..=9999, month, day] => exists(year, month, day),
        _ => false,
    }
}
