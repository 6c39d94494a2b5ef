//! The signs that a workbook displays around a number. The copy of a sheet and its rejected rows
//! have them after the stored number, as in `900.00 [CHF]` and `0.12 [%]`.

use super::forms::Form;
use crate::rows::Cell;

/// Follows a sign that a spreadsheet replaces with the currency of its user.
pub(crate) const LOCAL_MARK: char = '?';
/// Precedes the locale of a sign that several currencies share, as in `$ @CAD`.
pub(crate) const LOCALE_MARK: char = '@';
/// Precedes a side that the format displays instead of the sign of the number.
pub(crate) const SIGN_MARK: char = '±';
/// Precedes an unknown word.
pub(crate) const WORD_MARK: char = '~';
/// A percent sign for which the format does not multiply the number by 100.
pub(crate) const LITERAL_PERCENT: &str = "~%";

#[derive(Default)]
pub(crate) struct Displayed<'t> {
    pub(crate) currency: Option<&'t str>,
    /// The currency of the locale, or else its name.
    pub(crate) locale: Option<&'t str>,
    pub(crate) has_unknown_word: bool,
    /// `DR` or `CR`, if positive and negative numbers have the same side.
    pub(crate) side: Option<&'t str>,
    /// `DR` or `CR`, if the sign of the number selects the side.
    side_of_sign: Option<&'t str>,
    is_percent: bool,
    is_literal_percent: bool,
}

/// Returns a cell without its signs, and the signs.
pub(crate) fn split(cell: &str) -> (&str, Displayed<'_>) {
    let parts = cell.strip_suffix(']').and_then(|rest| rest.split_once(" ["));
    let (number, signs) = parts.filter(|it| it.0.parse::<f64>().is_ok()).unwrap_or((cell, ""));
    let mut displayed = Displayed::default();
    for sign in signs.split_whitespace() {
        match sign {
            "%" => displayed.is_percent = true,
            "DR" | "CR" => displayed.side = Some(sign),
            LITERAL_PERCENT => displayed.is_literal_percent = true,
            _ if sign.starts_with(WORD_MARK) => displayed.has_unknown_word = true,
            _ if sign.starts_with(LOCALE_MARK) => displayed.locale = sign.strip_prefix(LOCALE_MARK),
            _ if sign.starts_with(SIGN_MARK) => {
                displayed.side_of_sign = sign.strip_prefix(SIGN_MARK);
            }
            _ => displayed.currency = Some(sign),
        }
    }
    (number, displayed)
}

impl Displayed<'_> {
    /// Returns the stored number, unless `--read-as` refers to one of the signs.
    pub(crate) fn apply<'c>(&self, stored: Cell<'c>, form: Option<Form>) -> Cell<'c> {
        let number = stored.text();
        let text = match form {
            // A multiplication would turn 0.07 into 7.000000000000001.
            Some(Form::Percent) if self.is_percent => {
                format!("{number}e2").parse::<f64>().ok().map(|percent| percent.to_string())
            }
            Some(Form::Fraction) if self.is_literal_percent => Some(format!("{number}%")),
            Some(Form::DebitNegative | Form::CreditNegative) => match self.side_of_sign {
                Some(side) => Some(format!("{} {side}", number.trim_start_matches('-'))),
                None => self.side.map(|side| format!("{number} {side}")),
            },
            _ => None,
        };
        text.map_or(stored, |text| Cell::Json(text.into()))
    }
}
