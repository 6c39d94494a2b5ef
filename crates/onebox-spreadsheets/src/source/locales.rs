//! Finds the currency that the locale of a number format gives to a shared sign, as in `[$$-1009]`.

use crate::cells::amounts::may_mean;

/// Currencies, each with its locales: language identifiers of Windows in hex, and a region.
const LOCALES: &[(&str, &str)] = &[
    ("ARS", "2c0a ar"),
    ("AUD", "c09 au"),
    ("CAD", "1009 c0c ca"),
    ("CLP", "340a cl"),
    ("CNY", "804 cn"),
    ("COP", "240a co"),
    ("DKK", "406 438 dk"),
    ("GBP", "809 452 gb"),
    ("HKD", "c04 3c09 hk"),
    ("INR", "439 4009 in"),
    ("ISK", "40f is"),
    ("JPY", "411 jp"),
    ("MXN", "80a mx"),
    ("NOK", "414 814 no"),
    ("NZD", "1409 481 nz"),
    ("PKR", "420 pk"),
    ("RON", "418 ro"),
    ("SEK", "41d se"),
    ("SGD", "1004 4809 sg"),
    ("TWD", "404 tw"),
    ("USD", "409 540a us"),
    ("UYU", "380a uy"),
];

/// Returns the code of the currency, or else the locale in lower case. `locale` is like `1009` or
/// `en-CA`.
pub(super) fn currency_or_name(sign: &str, locale: &str) -> String {
    let name = match u32::from_str_radix(locale, 16) {
        // The higher bytes select digits and a calendar.
        Ok(id) => format!("{:x}", id & 0xffff),
        Err(_) => locale.rsplit('-').next().unwrap_or_default().to_lowercase(),
    };
    let found = LOCALES.iter().find(|(_, names)| names.split(' ').any(|it| it == name));
    found.map(|(code, _)| *code).filter(|code| may_mean(sign, code)).map_or(name, str::to_owned)
}
