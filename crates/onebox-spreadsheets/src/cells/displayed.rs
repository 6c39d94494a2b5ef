//! The signs that a workbook displays around a number. The copy of a sheet and its rejected rows
//! have them after the stored number, as in `900.00 [CHF]` and `0.12 [%]`.

use super::forms::Form;
use crate::rows::Cell;

/// Follows a sign that a spreadsheet replaces with the currency of its user.
pub(crate) const LOCAL_MARK: char = '?';

#[derive(Default)]
pub(crate) struct Displayed<'t> {
    pub(crate) currency: Option<&'t str>,
    /// `DR` or `CR`.
    pub(crate) side: Option<&'t str>,
    is_percent: bool,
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
            Some(Form::DebitNegative | Form::CreditNegative) => {
                self.side.map(|side| format!("{number} {side}"))
            }
            _ => None,
        };
        text.map_or(stored, |text| Cell::Json(text.into()))
    }
}
