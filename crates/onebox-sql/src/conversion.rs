//! Reads the numbers and times that JSON writes as texts. [`crate::rewrite`] inserts these
//! conversions into a query, where the schema gives a value such a type.
//!
//! Invariant: two values of a domain compare like their keys, whatever their spelling. A text that
//! is no value of the domain, such as the default of a `coalesce`, equals only itself.

use onebox_service::{Code, Outcome, Refusal};
use prost_reflect::prost_types::Timestamp;
use serde_json::Value as Json;

use crate::columns::sortable;
use crate::decimal::{Decimal, Fixed};
use crate::value::{Value, parse};

/// The SQL function with the arguments conversion, domain and value.
pub(crate) const FUNCTION: &str = "onebox_convert";
/// Ends the key of a packed value. It sorts before all characters of keys.
const KEY_END: char = '\u{1}';
const LARGE_MIN: f64 = (1_u64 << 63) as f64;
/// A float holds each integer below this one.
const EXACT_FLOAT_END: u64 = 1 << 53;

/// A type whose values do not sort like their texts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Domain {
    Number,
    Decimal,
    Duration,
    Money,
    Time,
    Date,
}

impl Domain {
    pub(crate) const ALL: [Domain; 6] =
        [Self::Number, Self::Decimal, Self::Duration, Self::Money, Self::Time, Self::Date];
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Conversion {
    /// Returns a value that SQLite compares correctly.
    Key,
    /// Like `Key`, for a value that is compared with a time. Fails for a number above the years.
    Bound,
    /// Returns a number for arithmetic.
    Operand,
    /// Like `Operand`, but rounds a large integer.
    Rounded,
    /// Like `Operand`, but returns the digits of a large integer.
    Unquoted,
    /// Returns one text for all spellings. For an integer or a time, it is that of the API.
    Printed,
    /// Returns the key and the value in one text, as the argument of `min` or `max`.
    Pack,
    /// Returns the value in such a text.
    Unpack,
    /// Returns a value of unknown type unchanged, or fails if it could need a key.
    Unambiguous,
    /// Returns the digits of an integer, and any other value unchanged.
    Digits,
    /// Returns a value that is compared with texts of unknown type, or fails if it is a number.
    NoNumber,
    /// Reverses `Digits`, so `007` stays a text. Returns the digits of a large integer.
    Integer,
    /// Returns the integer with exactly these digits, and any other value unchanged.
    IdOfName,
    /// Like `IdOfName`, but makes any other text unlike a number. SQLite would read `007` as 7 beside
    /// a column of integers.
    Id,
}

impl Conversion {
    pub(crate) const ALL: [Conversion; 14] = [
        Self::Key,
        Self::Bound,
        Self::Operand,
        Self::Rounded,
        Self::Unquoted,
        Self::Printed,
        Self::Pack,
        Self::Unpack,
        Self::Unambiguous,
        Self::Digits,
        Self::NoNumber,
        Self::Integer,
        Self::IdOfName,
        Self::Id,
    ];

    /// Returns the SQL that converts an expression.
    pub(crate) fn call(self, domain: Domain, sql: &str) -> String {
        format!("{FUNCTION}({}, {}, {sql})", self as u8, domain as u8)
    }

    /// A new text is stored in `buffer`.
    pub(crate) fn apply<'v>(
        self,
        domain: Domain,
        value: Value<'v>,
        buffer: &'v mut String,
    ) -> Outcome<Value<'v>> {
        if (self, domain) == (Conversion::Key, Domain::Number) {
            return Ok(match number(value) {
                Value::Real(real) if real >= LARGE_MIN => Value::Large(real as u128),
                other => other,
            });
        }
        let Some(text) = text_of(value) else { return Ok(value) };
        *buffer = match self {
            Conversion::Bound if text.parse().is_ok_and(|it: f64| it.abs() > 9999.0) => {
                return Err(no_time(&text));
            }
            Conversion::Key | Conversion::Bound => key(domain, &text),
            Conversion::Operand | Conversion::Rounded => {
                return match amount(&text).and_then(|it| read_number(&it)).unwrap_or(value) {
                    Value::Large(large) if self == Self::Rounded => Ok(Value::Real(large as f64)),
                    Value::Large(large) => Err(would_round(large)),
                    // SQLite would divide 10.00 euros as an integer, but not 10.50.
                    Value::Integer(whole)
                        if domain == Domain::Decimal && whole.unsigned_abs() < EXACT_FLOAT_END =>
                    {
                        Ok(Value::Real(whole as f64))
                    }
                    other => Ok(other),
                };
            }
            Conversion::Unquoted => match number(value) {
                Value::Large(large) => large.to_string(),
                other => return Ok(other),
            },
            Conversion::Printed => printed(domain, &text).unwrap_or(text),
            Conversion::Digits if matches!(value, Value::Integer(_) | Value::Large(_)) => text,
            Conversion::Digits => return Ok(value),
            Conversion::NoNumber if matches!(value, Value::Text(_)) => text,
            Conversion::NoNumber => return Err(ambiguous(&text)),
            Conversion::Integer => match text.parse::<i64>() {
                Ok(integer) if integer.to_string() == text => return Ok(Value::Integer(integer)),
                _ if matches!(value, Value::Large(_)) => text,
                _ => return Ok(value),
            },
            Conversion::IdOfName | Conversion::Id if is_integer(&text) => return Ok(number(value)),
            Conversion::IdOfName => return Ok(value),
            Conversion::Id => format!("#{text}"),
            Conversion::Pack => {
                let value = if domain == Domain::Number { number(value) } else { value };
                let is_number = matches!(value, Value::Integer(_) | Value::Real(_));
                let key = key(domain, &text).replace(KEY_END, " ");
                format!("{key}{KEY_END}{}{text}", if is_number { 'n' } else { 't' })
            }
            Conversion::Unpack => {
                match text.split_once(KEY_END).and_then(|(_, it)| it.split_at_checked(1)) {
                    Some(("n", number)) => return Ok(read_number(number).unwrap_or(Value::Null)),
                    Some((_, original)) => original.to_owned(),
                    None => text,
                }
            }
            Conversion::Unambiguous => {
                let has_key = amount(&text).is_some() || date(&text).is_some();
                let has_key = has_key || time(unquoted(&text)).is_some();
                let is_text = matches!(value, Value::Text(_));
                return if is_text && has_key { Err(ambiguous(&text)) } else { Ok(value) };
            }
        };
        Ok(Value::Text(buffer.as_bytes()))
    }
}

pub(crate) fn text_of(value: Value<'_>) -> Option<String> {
    match value {
        Value::Integer(number) => Some(number.to_string()),
        Value::Large(number) => Some(number.to_string()),
        Value::Real(number) => Some(format!("{number:?}")),
        Value::Text(text) => parse(text),
        Value::Null | Value::Blob(_) => None,
    }
}

/// The operator `->`, and a column with a duration, keep the quotes of JSON.
fn unquoted(text: &str) -> &str {
    text.strip_prefix('"').and_then(|it| it.strip_suffix('"')).unwrap_or(text).trim_ascii()
}

fn number(value: Value<'_>) -> Value<'_> {
    let Value::Text(text) = value else { return value };
    str::from_utf8(text).ok().and_then(read_number).unwrap_or(value)
}

pub(crate) fn read_number(text: &str) -> Option<Value<'static>> {
    let text = unquoted(text).as_bytes();
    let integer = parse(text).map(Value::unsigned).or_else(|| parse(text).map(Value::Integer));
    integer.or_else(|| parse::<f64>(text).filter(|it| !it.is_nan()).map(Value::Real))
}

/// Returns the digits of a number, of a `Decimal`, of a `Money`, or of the seconds of a duration.
pub(crate) fn amount(text: &str) -> Option<String> {
    let digits = if let Some(decimal) = object(text, &["value"]) {
        decimal.get("value").map_or(Some(""), Json::as_str)?.to_owned()
    } else if let Some(money) = object(text, &["currencyCode", "units", "nanos"]) {
        let units = integer(&money["units"])? * 1_000_000_000 + integer(&money["nanos"])?;
        Fixed { units, scale: 9 }.shortest().to_string()
    } else {
        let text = unquoted(text);
        let digits = text.strip_suffix('s').unwrap_or(text);
        let is_infinite = matches!(text.trim_start_matches('-'), "Infinity" | "inf");
        return (is_infinite || Decimal::read(digits).is_some()).then(|| digits.to_owned());
    };
    if digits.is_empty() { Some("0".to_owned()) } else { Decimal::read(&digits).map(|_| digits) }
}

/// Reads a JSON object that has no other members than these.
fn object(text: &str, members: &[&str]) -> Option<Json> {
    let json: Json = text.starts_with('{').then(|| text.parse().ok())??;
    let is_known = json.as_object()?.keys().all(|it| members.contains(&it.as_str()));
    is_known.then_some(json)
}

/// A text in a query can omit a field that is 0.
fn integer(member: &Json) -> Option<i128> {
    let number = member.as_i64().or_else(|| member.as_str()?.parse().ok());
    if member.is_null() { Some(0) } else { number.map(i128::from) }
}

fn printed(domain: Domain, text: &str) -> Option<String> {
    if domain == Domain::Time {
        return time(unquoted(text)).map(|it| it.to_string());
    }
    let number = Fixed::default().plus(&Decimal::read(&amount(text)?)?, 1)?.shortest();
    Some(format!("{number}{}", if domain == Domain::Duration { "s" } else { "" }))
}

fn key(domain: Domain, text: &str) -> String {
    let of_amount = || match amount(text) {
        Some(digits) => match Decimal::read(&digits) {
            Some(decimal) => decimal.sort_key(),
            // The infinities surround all decimals.
            None => if digits.starts_with('-') { "A" } else { "E" }.to_owned(),
        },
        None => format!("F{text}"),
    };
    match domain {
        Domain::Number | Domain::Decimal | Domain::Duration => of_amount(),
        Domain::Money => {
            let money: Json = text.parse().unwrap_or_default();
            format!("{} {}", money["currencyCode"].as_str().unwrap_or_default(), of_amount())
        }
        Domain::Time => time_key(unquoted(text)),
        Domain::Date => match date(text).unwrap_or_else(|| time_key(unquoted(text))) {
            day if day.len() == DATE_BYTES => day + "T00:00:00.000000000Z",
            other => other,
        },
    }
}

const DATE_BYTES: usize = "2026-03-01".len();
const TIME_BYTES_MIN: usize = "2026-03-01T09:30:00".len();

fn date(text: &str) -> Option<String> {
    let members = ["year", "month", "day"];
    let date = object(text, &members)?;
    let [year, month, day] = members.map(|it| integer(&date[it]));
    Some(format!("{:04}-{:02}-{:02}", year?, month?, day?))
}

/// Reads a time as the API does. A time with seconds and without a zone is in UTC, as in SQLite.
pub(crate) fn time(text: &str) -> Option<Timestamp> {
    let read = |text: &str| onebox_service::Timestamp::read(text).ok();
    let in_utc = || (text.len() >= TIME_BYTES_MIN).then(|| read(&format!("{text}Z")))?;
    read(text).or_else(in_utc).map(|it| Timestamp { seconds: it.seconds, nanos: it.nanos })
}

/// The beginning of a time, such as a month, sorts before all times that begin with it.
fn time_key(text: &str) -> String {
    match time(text) {
        Some(time) => sortable(time),
        None if text.find(' ') == Some(DATE_BYTES) => text.replacen(' ', "T", 1),
        None => text.to_owned(),
    }
}

fn no_time(number: &str) -> Refusal {
    let message = format!(
        "the query compares a time with the number {number:.40}; convert the time with \
         unixepoch(x) or julianday(x), or write a time like '2026-03-01T09:30:00Z'"
    );
    Refusal::platform(Code::InvalidArgument, message)
}

fn would_round(number: u128) -> Refusal {
    let message = format!(
        "{number} is 2^63 or more, and SQLite would round it in this query; use approximate(x) to \
         round, or uint(x) to compare and sum"
    );
    Refusal::platform(Code::OutOfRange, message)
}

fn ambiguous(text: &str) -> Refusal {
    let message = format!(
        "cannot compare or sort '{text:.40}', because the schema gives its expression no single \
         type; select one event with WHERE type = '...' and name the field in the path, or write \
         decimal(x) for a number, unixepoch(x, 'subsec') for a time, or cast(x as text)"
    );
    Refusal::platform(Code::InvalidArgument, message)
}

/// Returns true for `7`, and false for `007`.
fn is_integer(text: &str) -> bool {
    text.parse::<i128>().is_ok_and(|it| it.to_string() == text)
}
