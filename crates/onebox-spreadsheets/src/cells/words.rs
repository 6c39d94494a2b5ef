//! Reads the values that are one of a few words: switches, enums, and numbers that are not finite.

use super::forms::Form;
use super::write_string;
use crate::fields::folded;
use crate::numbers;

/// Adds the words of databases, and of spreadsheets in other languages.
pub(super) fn switch(text: &str) -> Result<bool, &'static str> {
    match &text.to_lowercase()[..] {
        "t" | "y" | "1.0" | "\u{1}" | "ja" | "oui" | "sí" | "sì" | "sim" => Ok(true),
        "f" | "n" | "0.0" | "\0" | "nein" | "nee" | "nej" | "non" | "não" => Ok(false),
        "wahr" | "vrai" | "verdadero" | "verdadeiro" | "vero" | "waar" => Ok(true),
        "falsch" | "faux" | "falso" | "onwaar" => Ok(false),
        other => onebox_input::switch(other).map_err(|_| "is neither true nor false"),
    }
}

pub(super) fn float(text: &str) -> Option<&'static str> {
    if text.bytes().any(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some(match text.parse().ok()? {
        f64::INFINITY => "Infinity",
        f64::NEG_INFINITY => "-Infinity",
        _ => "NaN",
    })
}

pub(super) fn write_enum(
    text: &str,
    names: &[(String, i32)],
    form: Option<Form>,
    json: &mut String,
) {
    // pandas writes the integers of a column with gaps as floats.
    let number = text.strip_suffix(".0").unwrap_or(text);
    match numbers::is_plain(number) {
        true if form == Some(Form::Names) => write_string(enum_value(names, number), json),
        true => json.push_str(number),
        false if names.iter().any(|(name, _)| name == text) => write_string(text, json),
        false => write_string(enum_value(names, text), json),
    }
}

/// Returns true for `7` if the enum has a value like `VAT_7` whose number is not 7.
pub(crate) fn is_name_and_other_number(names: &[(String, i32)], text: &str) -> bool {
    let digits = text.strip_suffix(".0").unwrap_or(text);
    if !numbers::is_plain(digits) {
        return false;
    }
    let named = enum_value(names, digits);
    names.iter().any(|(name, number)| name == named && digits.parse::<i32>() != Ok(*number))
}

/// Finds a value, also without the prefix that all values share. Returns an unknown text as it is,
/// for the error of the request's parser.
fn enum_value<'v>(names: &'v [(String, i32)], text: &'v str) -> &'v str {
    let Some((first, _)) = names.first() else { return text };
    let mut prefixes = first.rmatch_indices('_').map(|(end, _)| &first[..=end]);
    let prefix =
        prefixes.find(|it| names.iter().all(|(name, _)| name.starts_with(it))).unwrap_or("");
    let plain = |name: &str| name.to_uppercase().replace([' ', '-'], "_");
    let find = |skipped: usize| {
        let fits = |name: &&String| {
            plain(&name[skipped..]) == plain(text)
                || folded(&name[skipped..]) == text.to_lowercase()
        };
        names.iter().map(|(name, _)| name).find(fits)
    };
    find(0).or_else(|| find(prefix.len())).map_or(text, String::as_str)
}
