//! Finds the values of one column that have a second meaning.

use std::collections::BTreeMap;

use super::signs::Sign;
use super::{Locale, Place};
use crate::cells::amounts::{self, Amount};
use crate::cells::displayed::LOCAL_MARK;
use crate::cells::forms::Form;
use crate::cells::{Conventions, bytes, lists, times, words};
use crate::decisions::{Doubt, Findings};
use crate::dialect::Dialect;
use crate::fields::Kind;
use crate::input::{Input, is_null_marker};
use crate::numbers;
use crate::options::Named;
use crate::rows::{Cell, Quoting, Row};

/// A column of whole numbers has another unit than its field if one in this many of its values has
/// decimal places. Fewer may be mistakes, and only their rows are rejected.
const DECIMALS_ONE_IN: u64 = 10;

pub(super) struct ColumnSurvey<'s> {
    input: &'s Input,
    given: &'s Conventions,
    /// The cells with a value.
    values: u64,
    /// The values and the items of lists that were examined.
    items: u64,
    signs: BTreeMap<Sign, Sighting>,
    /// The most specific name of the first currency.
    currency: Option<String>,
    /// The same for the number formats of a workbook.
    displayed_currency: Option<String>,
    /// The first locale of a sign like `$` in those formats.
    displayed_locale: Option<String>,
    /// The unit of the first Unix time.
    unit: Option<Form>,
}

struct Sighting {
    count: u64,
    /// Describes the first cell.
    place: String,
}

impl<'s> ColumnSurvey<'s> {
    pub(super) fn new(input: &'s Input, given: &'s Conventions) -> ColumnSurvey<'s> {
        let signs = BTreeMap::new();
        ColumnSurvey {
            input,
            given,
            values: 0,
            items: 0,
            signs,
            currency: None,
            displayed_currency: None,
            displayed_locale: None,
            unit: None,
        }
    }

    pub(super) fn values(&self) -> u64 {
        self.values
    }

    pub(super) fn add(&mut self, row: &Row, locale: &mut Locale) {
        let input = self.input;
        if input.plain_integer(row, self.given).is_some() {
            self.values += 1;
            self.items += 1;
            return;
        }
        let cell = input.cell(row, self.given);
        if input.target.kind.is_text() && !row.is_json {
            self.add_written_text(row, cell.is_some());
        }
        let Some(cell) = cell else { return };
        self.values += 1;
        if self.given.reads_formats {
            self.add_format(row);
        }
        if !input.target.is_repeated {
            return self.add_item(&cell, row, locale);
        }
        if lists::is_request_json(&cell, &input.target) {
            return;
        }
        match lists::items(&cell, &input.target, self.given) {
            Ok(Some(items)) => items.iter().for_each(|item| self.add_item(item, row, locale)),
            Ok(None) => {
                self.add_single_item(&cell, row);
                self.add_item(&cell, row, locale);
            }
            Err(_) => {}
        }
    }

    /// Examines a text before its dialect is decoded.
    fn add_written_text(&mut self, row: &Row, has_value: bool) {
        let Some(column) = self.input.column() else { return };
        let text = row.cells.get(column).unwrap_or_default();
        let place = Place { line: row.line, input: self.input, text };
        let dialect = self.given.dialect;
        let is_quoted = row.quoting(column) != Quoting::None;
        if !has_value {
            // The client of MySQL writes the text NULL like no value.
            let may_be_text = is_quoted || (text == "NULL" && !dialect.has_quotes());
            return self.see_if(may_be_text && !text.is_empty(), Sign::NullOrText, place);
        }
        let may_be_null = match dialect {
            Dialect::Mysql => text == "NULL",
            Dialect::PostgresCsv => text == "\\N" && !is_quoted,
            _ => !dialect.is_database() && is_null_marker(text),
        };
        let is_settled = || self.given.nulls.iter().any(String::is_empty);
        self.see_if(may_be_null && !is_settled(), Sign::NullMarker, place);
        let is_unguarded = matches!(dialect, Dialect::Onebox | Dialect::Spreadsheet)
            && text.starts_with('\'')
            && dialect.decode(text) != text;
        self.see_if(is_unguarded, Sign::Apostrophe, place);
        let is_enclosed = text.len() > 1 && text.starts_with('"') && text.ends_with('"');
        self.see_if(is_enclosed && dialect.with_quotes() != dialect, Sign::Enclosed, place);
    }

    /// Examines the signs that a workbook displays around a number.
    fn add_format(&mut self, row: &Row) {
        let input = self.input;
        let given = self.given;
        let target = &input.target;
        let Some(text) = input.column().and_then(|column| row.cells.get(column)) else { return };
        let place = Place { line: row.line, input, text };
        let displayed = input.displayed(row, given);
        self.see_if(displayed.side.is_some() && target.form.is_none(), Sign::FormatSide, place);
        self.see_if(displayed.has_unknown_word, Sign::FormatWord, place);
        let Some(written) = displayed.currency else { return };
        self.see_if(true, Sign::FormatCurrency, place);
        let sign = written.trim_end_matches(LOCAL_MARK);
        let code = input.currency.as_ref().and_then(|source| source.cell(row, given));
        let code = code.map(|cell| cell.text().trim().to_uppercase());
        // A known sign that contradicts --currency rejects its row instead.
        let option = target.currency.as_deref();
        if code.is_none()
            && amounts::is_currency(written)
            && option.is_some_and(|it| !amounts::may_agree(sign, it))
        {
            return;
        }
        if let (Some(locale), None) = (displayed.locale, &code) {
            let first = self.displayed_locale.get_or_insert_with(|| locale.to_owned());
            let is_second = first.as_str() != locale;
            self.see_if(is_second, Sign::SecondFormatLocale, place);
        }
        let sign = displayed.locale.filter(|it| amounts::is_currency(it)).unwrap_or(sign);
        let differs = code.as_deref().or(option).is_some_and(|it| !amounts::may_agree(sign, it));
        self.see_if(differs, Sign::OtherFormatCurrency, place);
        let known = self.displayed_currency.get_or_insert_with(|| sign.to_owned());
        if !narrow_currency(known, sign) {
            self.see_if(true, Sign::SecondFormatCurrency, place);
        }
    }

    fn add_single_item(&mut self, cell: &Cell<'_>, row: &Row) {
        let target = &self.input.target;
        let text = cell.text().trim();
        let has_braces = text.starts_with('{');
        let is_object = has_braces && !target.kind.is_text();
        if target.list.is_some() || is_object {
            return;
        }
        let place = Place { line: row.line, input: self.input, text };
        if lists::may_join_numbers(text, target, self.given) {
            return self.see_if(true, Sign::JoinedNumbers, place);
        }
        let items = lists::array(text).map(|items| items.len());
        self.see_if(has_braces || text.contains([',', ';', '|', '\n']), Sign::SeveralItems, place);
        self.see_if(items.is_ok(), Sign::Braces, place);
        self.see_if(items.is_ok_and(|count| count != 1), Sign::Array, place);
    }

    fn add_item(&mut self, cell: &Cell<'_>, row: &Row, locale: &mut Locale) {
        let target = &self.input.target;
        let text = cell.text().trim();
        let place = Place { line: row.line, input: self.input, text };
        let is_open = target.form.is_none() && !row.is_json;
        self.items += 1;
        match &target.kind {
            Kind::Text if is_open => self.add_text(place),
            Kind::Bytes if is_open => {
                let is_hex = !text.starts_with('\\') && bytes::from_hex(text).is_some();
                let is_known = self.given.dialect == Dialect::Onebox;
                self.see_if(
                    (is_hex && !is_known) || self.given.dialect.is_mysql(),
                    Sign::OtherBytes,
                    place,
                );
            }
            Kind::Enum(names) if target.form.is_none() => {
                // A number of JSON Lines has the meaning that it has in the API.
                let is_number = row.is_json && matches!(cell, Cell::Json(_));
                let is_name = !is_number && words::is_name_and_other_number(names, text);
                self.see_if(is_name, Sign::NumberOrName, place);
            }
            Kind::Time | Kind::Date(_) => match times::rewrite(cell, target.form) {
                Ok(time) => {
                    locale.add_time(&time.text, time.zone, place);
                    let is_short =
                        self.given.first_year.is_none() && times::lacks_century(cell, target.form);
                    self.see_if(is_short, Sign::ShortYear, place);
                }
                Err(_) if target.form.is_none() => {
                    let unit = times::unix_unit(text);
                    self.unit = self.unit.or(unit);
                    self.see_if(true, Sign::NumberAsTime, place);
                    self.see_if(unit.is_some() && unit == self.unit, Sign::UnixTime, place);
                }
                Err(_) => {}
            },
            kind if kind.is_number() && !numbers::is_plain(text) => {
                self.see_if(
                    is_open
                        && matches!(text, "NaN" | "nan")
                        && matches!(kind, Kind::Float)
                        && !self.given.dialect.is_database(),
                    Sign::NotANumber,
                    place,
                );
                self.add_number(cell, place, locale);
            }
            _ => {}
        }
    }

    fn add_text(&mut self, place: Place<'_>) {
        let text = place.text;
        self.see_if(!text.is_ascii() && is_garbled(text), Sign::Garbled, place);
        if text.starts_with(|it: char| it.is_ascii_digit()) && !self.given.dialect.is_database() {
            let is_rounded = text.contains("E+") && text.replace(',', ".").parse::<f64>().is_ok();
            self.see_if(is_rounded, Sign::Rounded, place);
            self.see_if(
                text.strip_suffix(".0").is_some_and(numbers::is_plain),
                Sign::FloatAsText,
                place,
            );
        }
    }

    fn add_number(&mut self, cell: &Cell<'_>, place: Place<'_>, locale: &mut Locale) {
        let target = &self.input.target;
        let amount = Amount::of(place.text);
        if self.given.mark_of(cell).is_none() {
            locale.add_number(amount.digits, place);
        }
        if let Some(currency) = amount.currency {
            self.add_currency(currency, place);
        }
        if matches!(target.kind, Kind::Integer)
            && target.scale.unwrap_or(0) == 0
            && let Ok(number) = numbers::read(amount.digits, self.given.mark_of(cell))
            && !number.fraction.is_empty()
        {
            let integer = number.integer(0);
            let is_float =
                target.form.is_none() && (number.has_exponent() || number.fraction == "0");
            let is_large = integer.as_deref().is_ok_and(amounts::exceeds_double);
            self.see_if(is_float && is_large, Sign::Rounded, place);
            if target.scale.is_none() && !number.has_exponent() {
                self.see_if(true, Sign::Decimals, place);
                self.see_if(integer.is_err(), Sign::Fraction, place);
            }
        }
    }

    fn add_currency(&mut self, written: &str, place: Place<'_>) {
        let known = self.currency.get_or_insert_with(|| written.to_owned());
        if !narrow_currency(known, written) {
            self.see_if(true, Sign::SecondCurrency, place);
        }
        self.see_if(true, Sign::Currency, place);
    }

    fn see_if(&mut self, is_found: bool, sign: Sign, place: Place<'_>) {
        if is_found {
            let first = || Sighting { count: 0, place: place.describe() };
            self.signs.entry(sign).or_insert_with(first).count += 1;
        }
    }

    fn count(&self, sign: Sign) -> u64 {
        self.signs.get(&sign).map_or(0, |sighting| sighting.count)
    }

    fn lacks_currency(&self) -> bool {
        self.input.target.currency.is_none() && !matches!(self.input.target.kind, Kind::Money(_))
    }

    /// Adds the options that follow from all values of the column.
    pub(super) fn prove(&self, findings: &mut Findings) {
        let has_one_currency = self.lacks_currency() && self.count(Sign::SecondCurrency) == 0;
        let unit = self.unit.filter(|_| self.count(Sign::UnixTime) == self.items);
        for (sign, option, value) in [
            (Sign::Array, "--list", (self.count(Sign::Braces) == self.values).then_some("braces")),
            (Sign::UnixTime, "--read-as", unit.map(Form::name)),
            (Sign::Currency, "--currency", self.currency.as_deref().filter(|_| has_one_currency)),
        ] {
            if let (Some(seen), Some(value), Some(_)) =
                (self.signs.get(&sign), value, self.input.column())
            {
                let doubt = Doubt::proven(seen.place.clone(), option, value);
                findings.doubts.push(doubt.about(&self.input.name));
            }
        }
    }

    pub(super) fn report(&self, rows: u64, findings: &mut Findings) {
        let target = &self.input.target;
        let decimals = self.count(Sign::Decimals);
        // Otherwise 12.50 euros would be rejected, and 12.00 euros would become 12 cents.
        let needs_scale =
            self.count(Sign::Fraction) > 0 && decimals > 1 && decimals * DECIMALS_ONE_IN >= rows;
        // pandas writes the integers of a column with gaps as floats.
        let has_gaps = self.values < rows;
        let is_explained = self.given.dialect == Dialect::Pandas && has_gaps;
        for (sign, Sighting { count, place }) in &self.signs {
            let matters = match sign {
                Sign::Fraction => needs_scale,
                Sign::Decimals => !needs_scale && (!is_explained || self.count(Sign::Fraction) > 0),
                Sign::Currency | Sign::FormatCurrency => {
                    matches!((&target.kind, target.scale), (Kind::Integer, None)) && decimals == 0
                }
                Sign::SecondCurrency | Sign::SecondFormatCurrency => self.lacks_currency(),
                // Outside of amounts, the word is a unit like `kg`.
                Sign::FormatWord => !self.lacks_currency() || self.count(Sign::FormatCurrency) > 0,
                Sign::JoinedNumbers | Sign::NumberOrName => !self.given.as_former_run,
                Sign::Enclosed | Sign::OtherBytes => *count >= self.items,
                Sign::FloatAsText => *count == self.items && has_gaps,
                _ => true,
            };
            if matters && self.input.column().is_some() {
                sign.report(place, &self.input.name, findings);
            }
        }
    }
}

/// Keeps the more specific name of a currency. Returns false for two currencies.
fn narrow_currency(known: &mut String, written: &str) -> bool {
    let agrees = amounts::may_agree(written, known);
    if agrees && !amounts::may_mean(written, known) {
        *known = written.to_owned();
    }
    agrees
}

/// Recognizes a replacement character, and UTF-8 that a program has read as windows-1252.
fn is_garbled(text: &str) -> bool {
    text.contains('\u{fffd}')
        || text.contains("â€")
        || text.split('Ã').skip(1).any(|rest| rest.starts_with(|it| ('\u{a1}'..='¿').contains(&it)))
}
