//! Time zones and locale data for the `Intl` of TypeScript services, from jiff and ICU4X. The
//! classes and their options are JavaScript, in `engine/globals` of `onebox-typescript`.
//!
//! Invariant: a result depends only on its lookup and on the data in this build. Bundles and journals
//! store results by the text of their lookups, so both keep their form in later releases.

mod collation;
mod dates;
mod digits;
mod locales;
mod numbers;
mod parts;
mod phrases;
mod zones;

use serde::Deserialize;
use serde_json::{Value, json};

pub use self::collation::Collator;

/// The text of an error becomes a `RangeError` of the script.
type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Lookup {
    Locale(String),
    Zone(String),
    Zones(()),
    Pattern(dates::Skeleton),
    Date(dates::Date),
    CurrencyDigits(String),
    Number(numbers::Number),
    Plural(phrases::Plural),
    RelativeTime(phrases::RelativeTime),
    List(phrases::List),
    Collator(collation::Settings),
    Compare(collation::Settings, String, String),
}

/// Executes a lookup in JSON. Returns `{"value": …}` or `{"error": "…"}`.
#[must_use]
pub fn look_up(lookup: &str) -> String {
    match execute(lookup) {
        Ok(value) => json!({ "value": value }).to_string(),
        Err(error) => json!({ "error": error.to_string() }).to_string(),
    }
}

fn execute(lookup: &str) -> Result<Value> {
    match serde_json::from_str(lookup)? {
        Lookup::Locale(tag) => locales::describe(&tag),
        Lookup::Zone(name) => Ok(zones::canonical_name(&name)?.into()),
        Lookup::Zones(()) => Ok(json!(zones::names())),
        Lookup::Pattern(skeleton) => Ok(skeleton.pattern()?.into()),
        Lookup::Date(date) => Ok(json!(date.format()?)),
        Lookup::CurrencyDigits(code) => Ok(numbers::currency_digits(&code)?.into()),
        Lookup::Number(number) => number.format(),
        Lookup::Plural(plural) => plural.select(),
        Lookup::RelativeTime(time) => Ok(json!(time.format()?)),
        Lookup::List(list) => Ok(json!(list.format()?)),
        Lookup::Collator(settings) => settings.resolve(),
        Lookup::Compare(settings, one, other) => Ok((settings.compare(&one, &other)? as i8).into()),
    }
}
