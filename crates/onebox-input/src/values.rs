//! Reads the values that fit into one line.

use std::time::Duration;

/// With more digits, a value can be near 2^64, where both parsing libraries panic.
const DIGITS_MAX: usize = 18;

/// Reads a duration with its unit, such as `500ms`, `1.5h` or `1h 30m`.
///
/// # Errors
/// The unit is missing, or its length varies.
pub fn duration(text: &str) -> Result<Duration, String> {
    let is_ambiguous =
        |unit: &str| unit == "M" || unit.starts_with(['y', 'Y']) || unit.starts_with("mo");
    if text.split(|letter: char| !letter.is_alphabetic()).any(is_ambiguous) {
        return Err(format!("{text:?} is ambiguous; write m for minutes, or d for days"));
    }
    let parsed = with_few_digits(text.trim()).and_then(|it| humantime::parse_duration(it).ok());
    parsed.ok_or_else(|| {
        format!("{text:?} is not a duration with its unit, like 500ms, 10s, 5m, 1h or 7d")
    })
}

/// Reads a number of bytes, such as `4096`, `256MiB`, `256Mi` or `1.5 GB`.
///
/// # Errors
/// The text is no size, or its unit has several meanings.
pub fn size(text: &str) -> Result<u64, String> {
    let text = text.trim();
    // Kubernetes reads `256M` as decimal. Docker and Java read it as binary.
    if text.ends_with(['k', 'K', 'm', 'M', 'g', 'G', 't', 'T']) {
        return Err(format!(
            "{text:?} is ambiguous; write MiB for 1,048,576 bytes, or MB for 1,000,000"
        ));
    }
    let number = text.trim_end_matches(char::is_alphabetic);
    let has_fraction_of_a_byte = number.contains('.') && text[number.len()..].len() < 2;
    let parsed = with_few_digits(text).and_then(|it| parse_size::parse_size(it).ok());
    let parsed = parsed.filter(|_| !has_fraction_of_a_byte).or_else(|| text.parse().ok());
    parsed.ok_or_else(|| format!("{text:?} is not a size like 4096, 256MiB or 1.5GB"))
}

fn with_few_digits(text: &str) -> Option<&str> {
    (text.bytes().filter(u8::is_ascii_digit).count() <= DIGITS_MAX).then_some(text)
}

/// Reads a value that is on or off.
///
/// # Errors
/// The text is none of the usual words.
pub fn switch(text: &str) -> Result<bool, String> {
    match &text.trim().to_ascii_lowercase()[..] {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => Err(format!("{text:?} is neither true nor false")),
    }
}

/// Returns the items of a list, which commas or line ends separate.
pub fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', '\n']).map(str::trim).filter(|item| !item.is_empty())
}

/// Reads a bearer token, without what files and copied headers add to it. Returns `None` for an
/// empty text.
///
/// # Errors
/// A header cannot contain the token. The error does not repeat the token.
pub fn token(text: &str) -> Result<Option<String>, String> {
    let text = crate::text::text_without_mark(text).trim();
    let token = match text.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.trim_start(),
        Some(_) | None => text,
    };
    match token.chars().position(|letter| !(' '..='~').contains(&letter)) {
        Some(position) => Err(format!(
            "character {} of the token is a line end or not ASCII; copy the token again",
            position + 1
        )),
        None => Ok((!token.is_empty()).then(|| token.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_needs_a_unit_of_fixed_length() {
        for (text, millis) in
            [("500ms", 500), (" 10 s\r", 10_000), ("1.5h", 5_400_000), ("1h 30min", 5_400_000)]
        {
            assert_eq!(duration(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        assert_eq!(duration("2 days"), Ok(Duration::from_hours(48)));
        for text in ["5M", "1month", "1y"] {
            assert!(duration(text).unwrap_err().contains("ambiguous"), "{text}");
        }
        for text in ["", "10", "-1s", "1,5s", "soon", "18446744073709551615s 1000ms"] {
            assert!(duration(text).unwrap_err().contains("not a duration"), "{text}");
        }
    }

    #[test]
    fn a_size_is_binary_or_decimal() {
        for (text, bytes) in [
            ("4096", 4096),
            ("18446744073709551615", u64::MAX),
            ("1_000", 1_000),
            ("256MiB", 256 << 20),
            ("256Mi", 256 << 20),
            ("1.5 GB", 1_500_000_000),
            ("64kb", 64_000),
        ] {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
        assert!(size("256M").unwrap_err().contains("ambiguous"));
        for text in
            ["", "-1", "1,5GB", "1.000", "1.5B", "MiB", "10s", "20EiB", "184467440737095516155"]
        {
            assert!(size(text).is_err(), "{text}");
        }
    }

    #[test]
    fn switches_and_lists_ignore_white_space() {
        assert_eq!(["1", "Yes", "OFF\r"].map(switch), [Ok(true), Ok(true), Ok(false)]);
        assert!(switch("2").is_err());
        assert_eq!(Vec::from_iter(list("a:1, b:1\r\nc:1,")), ["a:1", "b:1", "c:1"]);
    }

    #[test]
    fn a_token_is_trimmed_and_never_repeated() {
        for text in ["ob_1\r", " ob_1\r\n", "Bearer ob_1", "\u{feff}ob_1"] {
            assert_eq!(token(text), Ok(Some("ob_1".to_owned())), "{text:?}");
        }
        assert_eq!(token(" \n"), Ok(None));
        let error = token("ob_secret\u{200b}").unwrap_err();
        assert!(error.starts_with("character 10 ") && !error.contains("secret"), "{error}");
    }
}
