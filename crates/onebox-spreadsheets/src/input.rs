//! The source of one field: decodes its cell, and recognizes a missing value.
//!
//! Invariant: no message quotes the value of a secret field.

use super::cells::displayed::{self, Displayed};
use super::cells::forms::Form;
use super::cells::{self, Conventions, Target, amounts, lists, times, words};
use super::dialect::Dialect;
use super::fields::Kind;
use super::guards::guarded_text;
use super::numbers::{LOST_DIGITS, is_plain};
use super::rows::{Cell, Quoting, Row};
use super::shown;

/// The digits that a spreadsheet displays.
const SHEET_DIGITS: usize = 15;

pub(super) struct Input {
    /// Names the column or the option in messages.
    pub(super) label: String,
    /// Names the column in options; empty for a constant.
    pub(super) name: String,
    /// The path of the field, with dots.
    pub(super) field: String,
    pub(super) is_secret: bool,
    pub(super) target: Target,
    pub(super) source: Source,
    /// For an amount of money, the source of its `currency_code`.
    pub(super) currency: Option<Source>,
}

#[derive(Clone, PartialEq)]
pub(super) enum Source {
    Column(usize),
    Constant(String),
}

impl Source {
    /// Returns the decoded cell, unless it stands for no value in any field.
    pub(super) fn cell<'r>(&'r self, row: &'r Row, conventions: &Conventions) -> Option<Cell<'r>> {
        let column = match self {
            Source::Column(column) => *column,
            Source::Constant(text) => return Some(Cell::Text(text.into())),
        };
        let is_given_null =
            |text: &str| conventions.nulls.iter().any(|null| null == text && !null.is_empty());
        if row.is_json {
            return row.cell(column).filter(|cell| !is_given_null(cell.text()));
        }
        let dialect = conventions.dialect;
        let text = row.cells.get(column)?;
        let is_quoted = row.quoting(column) != Quoting::None;
        let is_typed = dialect == Dialect::Xlsx && !is_quoted;
        let text = if is_typed { displayed::split(text).0 } else { text };
        if !(is_quoted && dialect.quotes_values()) && (dialect.is_null(text) || is_given_null(text))
        {
            return None;
        }
        let is_number = is_typed && text.parse::<f64>().is_ok();
        Some(if is_number { Cell::Json(text.into()) } else { Cell::Text(dialect.decode(text)) })
    }
}

impl Input {
    pub(super) fn column(&self) -> Option<usize> {
        match self.source {
            Source::Column(column) => Some(column),
            Source::Constant(_) => None,
        }
    }

    pub(super) fn cell<'r>(&'r self, row: &'r Row, conventions: &Conventions) -> Option<Cell<'r>> {
        let cell = self.source.cell(row, conventions)?;
        let Target { kind, is_repeated, form, .. } = &self.target;
        if conventions.dialect == Dialect::Xlsx && matches!(cell, Cell::Json(_)) {
            let stored = if matches!(kind, Kind::Float) { cell } else { as_displayed(cell) };
            return Some(self.displayed(row, conventions).apply(stored, *form));
        }
        let text = cell.text().trim();
        if kind.is_text() {
            let has_no_items = *is_repeated && text.is_empty() && conventions.dialect.is_database();
            return (!has_no_items).then_some(cell);
        }
        if matches!(text, "" | "NULL" | "null" | "\\N") || conventions.dialect.is_missing(text) {
            let is_name = matches!(kind, Kind::Enum(names) if names.iter().any(|it| it.0 == text));
            return is_name.then_some(cell);
        }
        if text.starts_with(['\'', '='])
            && let Some(value) = guarded_text(text)
        {
            return Some(Cell::Text(value.to_owned().into()));
        }
        Some(cell)
    }

    /// Returns the signs that a workbook displays around the value of a numeric field.
    pub(super) fn displayed<'r>(&self, row: &'r Row, conventions: &Conventions) -> Displayed<'r> {
        let has_signs = conventions.reads_formats && self.target.kind.is_number();
        let column = self.column().filter(|it| has_signs && row.quoting(*it) == Quoting::None);
        let cell = column.and_then(|column| row.cells.get(column));
        cell.map(|cell| displayed::split(cell).1).unwrap_or_default()
    }

    /// Returns a whole number that needs no decoding, and can have no second meaning.
    pub(super) fn plain_integer<'r>(
        &self,
        row: &'r Row,
        conventions: &Conventions,
    ) -> Option<&'r str> {
        if !matches!(
            self.target,
            Target { kind: Kind::Integer, is_repeated: false, scale: None, .. }
        ) || matches!(conventions.dialect, Dialect::Xlsx)
            || !conventions.nulls.is_empty()
        {
            return None;
        }
        let text = row.cells.get(self.column()?)?;
        is_plain(text).then_some(text)
    }

    /// Returns false if the cell is empty.
    pub(super) fn write(
        &self,
        row: &Row,
        conventions: &Conventions,
        json: &mut String,
    ) -> Result<bool, String> {
        if let Some(text) = self.plain_integer(row, conventions) {
            json.push_str(text);
            return Ok(true);
        }
        let Some(cell) = self.cell(row, conventions) else { return Ok(false) };
        self.write_cell(&cell, row, conventions, json).map(|()| true).map_err(|why| {
            let text = cell.text().trim();
            let is_placeholder = is_null_marker(text) || text == "-" || text.starts_with("0000-");
            let advice =
                if is_placeholder { "; if it means no value, name it with --null" } else { "" };
            let currency = self.displayed(row, conventions).currency;
            let value = Vec::from_iter([cell.text()].into_iter().chain(currency)).join(" ");
            format!("{}: {} {why}{advice}", self.label, self.shown(&value))
        })
    }

    fn write_cell(
        &self,
        cell: &Cell<'_>,
        row: &Row,
        conventions: &Conventions,
        json: &mut String,
    ) -> Result<(), &'static str> {
        if conventions.dialect == Dialect::Xlsx
            && self.column().is_some_and(|column| row.quoting(column) == Quoting::None)
        {
            self.check_sheet_value(cell)?;
        }
        if self.column().is_none() && !conventions.as_former_run {
            self.check_constant(cell.text().trim(), conventions)?;
        }
        match self.currency.as_ref().and_then(|source| source.cell(row, conventions)) {
            None => self.write_in_displayed_currency(cell, row, conventions, json),
            Some(_) if cell.text().contains('{') => Err("is JSON, so it needs no currency_code"),
            Some(code) => {
                let currency = Some(code.text().trim().to_uppercase());
                cells::write(cell, &Target { currency, ..self.target.clone() }, conventions, json)
            }
        }
    }

    fn write_in_displayed_currency(
        &self,
        cell: &Cell<'_>,
        row: &Row,
        conventions: &Conventions,
        json: &mut String,
    ) -> Result<(), &'static str> {
        let sign = self.displayed(row, conventions).currency.filter(|it| amounts::is_currency(it));
        match (sign, &self.target.currency) {
            (Some(sign), Some(currency)) if !amounts::may_agree(sign, currency) => {
                Err("has another currency than its column; see --currency and --formats")
            }
            (Some(sign), None) if matches!(self.target.kind, Kind::Money(_)) => {
                let currency = Some(sign.to_owned());
                cells::write(cell, &Target { currency, ..self.target.clone() }, conventions, json)
            }
            _ => cells::write(cell, &self.target, conventions, json),
        }
    }

    /// The options that select a meaning take a column, so a constant must have only one meaning.
    fn check_constant(&self, text: &str, conventions: &Conventions) -> Result<(), &'static str> {
        match &self.target.kind {
            Kind::Enum(names) if words::is_name_and_other_number(names, text) => {
                Err("is the name of a value that has another number; write the whole name")
            }
            Kind::Time | Kind::Date(_)
                if conventions.first_year.is_none()
                    && times::lacks_century(&Cell::Text(text.into()), None) =>
            {
                Err("has no century; write the year with four digits")
            }
            _ if lists::may_join_numbers(text, &self.target, conventions) => {
                Err("is one number or several; write a list like [128, 256]")
            }
            _ => Ok(()),
        }
    }

    fn check_sheet_value(&self, cell: &Cell<'_>) -> Result<(), &'static str> {
        let Target { kind, form, .. } = &self.target;
        let may_round = matches!(kind, Kind::Float) || *form == Some(Form::Exact);
        match cell {
            Cell::Json(number) if number.contains('E') && !may_round => Err(LOST_DIGITS),
            Cell::Text(text) if is_formula_error(text) => Err("is the error of a formula"),
            Cell::Json(_) | Cell::Text(_) => Ok(()),
        }
    }

    /// Quotes a value for a message.
    pub(super) fn shown(&self, text: &str) -> String {
        if self.is_secret { "a secret value".to_owned() } else { shown(text) }
    }
}

/// Returns true if some program writes this text for a missing value.
pub(super) fn is_null_marker(text: &str) -> bool {
    matches!(text, "\\N" | "NULL" | "null" | "(null)" | "[NULL]" | "N/A" | "n/a" | "NA")
        || matches!(text, "NaN" | "nan" | "NaT" | "None" | "<NA>")
        || is_formula_error(text)
}

fn is_formula_error(text: &str) -> bool {
    text.strip_prefix('#').is_some_and(|name| {
        let is_word = !name.contains(|it: char| it == ' ' || it.is_lowercase());
        matches!(name, "N/A" | "NV") || (is_word && name.len() > 3 && name.ends_with(['!', '?']))
    })
}

/// A spreadsheet stores 0.1 + 0.2 as 0.30000000000000004, and displays 0.3.
fn as_displayed(cell: Cell<'_>) -> Cell<'_> {
    let text = cell.text();
    let is_long = text.len() > SHEET_DIGITS + 1 && text.contains('.') && !text.contains('E');
    let round = |number: f64| format!("{number:.*e}", SHEET_DIGITS - 1).parse::<f64>().ok();
    let rounded = is_long.then(|| round(text.parse().ok()?)).flatten();
    rounded.map_or(cell, |number| Cell::Json(number.to_string().into()))
}
