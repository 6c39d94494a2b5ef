//! The orders of texts that SQLite lacks.

use std::cmp::Ordering;

use icu_collator::options::CollatorOptions;
use icu_collator::{Collator, CollatorBorrowed};
use icu_locale::Locale;

use super::patterns::fold;
use super::{decimal, times};
use crate::types::{DECIMAL_COLLATION, TIME_COLLATION, Type};
use crate::value::Value;

/// Precedes the names that a query gives, because SQLite has its own `NOCASE`.
const PREFIX: &str = "onebox_text_";

pub(crate) enum Collation {
    Decimal,
    Time,
    NoCase,
    Trimmed,
    Language(Box<CollatorBorrowed<'static>>),
}

/// Returns the name in SQLite for the name after `COLLATE`, if such a collation exists.
pub(crate) fn name_of(given: &str) -> Option<String> {
    Some(format!("{PREFIX}{}", given.to_ascii_lowercase())).filter(|it| Collation::of(it).is_some())
}

impl Collation {
    pub(crate) fn of(name: &str) -> Option<Collation> {
        let tag = match name {
            DECIMAL_COLLATION => return Some(Collation::Decimal),
            TIME_COLLATION => return Some(Collation::Time),
            _ => match name.strip_prefix(PREFIX)? {
                "nocase" => return Some(Collation::NoCase),
                "rtrim" => return Some(Collation::Trimmed),
                "unicode" => "und",
                tag => tag,
            },
        };
        let locale = Locale::try_from_str(tag).ok()?;
        let collator = Collator::try_new(locale.into(), CollatorOptions::default()).ok()?;
        Some(Collation::Language(collator.into()))
    }

    pub(crate) fn compare(&self, left: &[u8], right: &[u8]) -> Ordering {
        let texts = || [left, right].map(String::from_utf8_lossy);
        match self {
            Collation::Decimal => decimal::compare(left, right),
            // Texts without an offset, or with the same one, sort like their times.
            Collation::Time if left.get(19..) == right.get(19..) => left.cmp(right),
            Collation::Time => {
                let [left, right] =
                    texts().map(|it| times::read(&it).map(|it| (it.seconds, it.nanos)));
                left.cmp(&right)
            }
            Collation::NoCase => {
                let [left, right] = texts();
                left.chars().map(fold).cmp(right.chars().map(fold))
            }
            Collation::Trimmed => {
                let [left, right] = texts();
                left.trim_end_matches(' ').cmp(right.trim_end_matches(' '))
            }
            // As in PostgreSQL, only the same text is equal.
            Collation::Language(it) => it.compare_utf8(left, right).then_with(|| left.cmp(right)),
        }
    }

    /// Returns the instructions of SQLite that take as long as a comparison.
    pub(crate) fn work(&self, left: &[u8], right: &[u8]) -> usize {
        match self {
            Collation::Language(_) | Collation::NoCase => 2 + left.len().min(right.len()) / 4,
            Collation::Decimal | Collation::Time | Collation::Trimmed => 1 + left.len() / 32,
        }
    }
}

/// Returns true if `IS` is true for two values of a type.
pub(crate) fn are_equal(left: Value<'_>, right: Value<'_>, kind: &Type) -> bool {
    match (left, right) {
        _ if left == right => true,
        _ if let Some((left, right)) =
            left.real().zip(right.real()).filter(|_| *kind == Type::Real) =>
        {
            left == right || (left.is_nan() && right.is_nan())
        }
        (Value::Text(left), Value::Text(right)) => {
            let collation = kind.collation().and_then(Collation::of);
            collation.is_some_and(|it| it.compare(left, right).is_eq())
        }
        (Value::Integer(integer), Value::Real(real))
        | (Value::Real(real), Value::Integer(integer)) => integer as f64 == real,
        _ => false,
    }
}
