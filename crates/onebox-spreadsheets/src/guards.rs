//! The apostrophe that keeps a spreadsheet from running a text as a formula.
//!
//! Invariant: [`unguarded`] reverses [`guarded`], also for a text that begins with apostrophes.

use std::borrow::Cow;

/// The characters with which a formula can begin, also in their wide forms.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// Returns a text as a cell of CSV must have it, so that a spreadsheet does not run it.
#[must_use]
pub fn guarded(text: &str) -> Cow<'_, str> {
    if is_formula(text.trim_start_matches('\'')) { format!("'{text}").into() } else { text.into() }
}

pub(super) fn unguarded(cell: &str) -> &str {
    cell.strip_prefix('\'').filter(|it| is_formula(it.trim_start_matches('\''))).unwrap_or(cell)
}

/// Returns the text in `'=a`, `'007` and `="007"`, as other programs protect it.
pub(super) fn guarded_text(cell: &str) -> Option<&str> {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
    let text = cell.strip_prefix('\'').filter(|it| is_formula(it) || is_number(it));
    text.or_else(|| cell.strip_prefix("=\"")?.strip_suffix('"').filter(|it| !it.contains('"')))
}

fn is_formula(text: &str) -> bool {
    let visible = text.trim_start_matches(|it: char| it.is_whitespace() || it.is_control());
    visible.starts_with(FORMULA_STARTS)
}
