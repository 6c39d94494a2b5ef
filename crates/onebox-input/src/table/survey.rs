//! Reads all rows once, to learn how the file spells numbers and dates.
//!
//! Invariant: a value with two meanings gets one only from the user, or from other values that all
//! prove the same convention.

use super::cells::Conventions;
use super::dates::{self, Order, Written};
use super::fields::Kind;
use super::mapping::{Input, Mapping};
use super::numbers::{self, Mark, Number};
use super::rows::{Cell, Rows};
use super::{Question, shown};

/// A column of whole numbers has another unit than its field if one in this many of its values has
/// decimal places. Fewer are mistakes, and only their rows are rejected.
const DECIMALS_ONE_IN: u64 = 10;

#[derive(Default)]
pub(super) struct Survey {
    pub(super) rows: u64,
    pub(super) import: Option<String>,
    pub(super) note_on_key: Option<String>,
    marks: Evidence<Mark>,
    orders: Evidence<Order>,
    /// The first time without a zone.
    without_zone: Option<String>,
}

struct Evidence<T> {
    /// Each proven convention, with the first value that proves it.
    proofs: Vec<(T, String)>,
    /// The first value that depends on the convention.
    doubt: Option<String>,
}

/// The values with decimal places in a column of whole numbers.
#[derive(Default, Clone)]
struct Decimals {
    count: u64,
    /// The first one whose places are not zero.
    example: Option<String>,
}

/// A cell, for messages.
#[derive(Clone, Copy)]
struct Place<'p> {
    line: u64,
    input: &'p Input,
    text: &'p str,
}

impl Place<'_> {
    fn describe(self) -> String {
        format!("line {}, {}: {}", self.line, self.input.label, shown(self.text))
    }
}

pub(super) fn run(
    rows: &mut Rows,
    mapping: &Mapping,
    given: &Conventions,
) -> Result<Survey, String> {
    let mut survey = Survey::default();
    let mut decimals = vec![Decimals::default(); mapping.inputs.len()];
    while let Some(row) = rows.advance()? {
        survey.rows += 1;
        survey.add_import(mapping.former_import(row))?;
        if row.damage.is_some() {
            continue;
        }
        mapping.check_unnamed(row)?;
        if survey.note_on_key.is_none() {
            survey.note_on_key = mapping.note_on_key(row);
        }
        for (input, decimals) in mapping.inputs.iter().zip(&mut decimals) {
            if !matches!(input.target.kind, Kind::Integer | Kind::Float | Kind::Time) {
                continue;
            }
            let Some(cell) = input.cell(row) else { continue };
            let place = Place { line: row.line, input, text: cell.text().trim() };
            match (&input.target.kind, &cell) {
                (Kind::Time, _) => survey.add_time(place),
                _ if numbers::is_plain(place.text) => {}
                (_, Cell::Json(_)) => decimals.add(place, Some(Mark::Point)),
                (_, Cell::Text(_)) => {
                    decimals.add(place, given.mark);
                    survey.add_number(place);
                }
            }
        }
    }
    decimals.iter().try_for_each(|decimals| decimals.check(survey.rows))?;
    rows.rewind().map(|()| survey)
}

impl Survey {
    fn add_import(&mut self, name: String) -> Result<(), String> {
        if name.is_empty() || *self.import.get_or_insert_with(|| name.clone()) == name {
            return Ok(());
        }
        Err(format!("it mixes rejected rows of {name:?} with those of another import; split it"))
    }

    fn add_number(&mut self, place: Place<'_>) {
        let target = &place.input.target;
        // A value that its field rejects may be a typing error, and proves nothing.
        let is_valid = |number: &Number<'_>| {
            matches!(target.kind, Kind::Float) || number.integer(target.scale.unwrap_or(0)).is_ok()
        };
        match [Mark::Point, Mark::Comma].map(|mark| Number::parse(place.text, mark)) {
            [Some(one), Some(other)] if one != other => self.marks.add_doubt(place),
            [Some(number), None] if is_valid(&number) => self.marks.add_proof(Mark::Point, place),
            [None, Some(number)] if is_valid(&number) => self.marks.add_proof(Mark::Comma, place),
            _ => {}
        }
    }

    fn add_time(&mut self, place: Place<'_>) {
        if place.text.parse::<jiff::Timestamp>().is_ok() {
            return;
        }
        let Some(written) = Written::parse(place.text) else { return };
        if written.lacks_zone() {
            self.without_zone.get_or_insert_with(|| place.describe());
        }
        match written.proven_order() {
            Some(order) => self.orders.add_proof(order, place),
            None if written.is_ambiguous() => self.orders.add_doubt(place),
            None => {}
        }
    }

    /// Adds the conventions that the file needs and the options lack.
    pub(super) fn settle(
        &self,
        conventions: &mut Conventions,
        ask: &mut dyn FnMut(&Question) -> Option<String>,
        notes: &mut Vec<String>,
    ) -> Result<(), String> {
        let mut answer = |doubt: String, option, answers| {
            let question = Question { doubt, option, answers };
            ask(&question).ok_or_else(|| format!("{}; add {option} {answers}", question.doubt))
        };
        if let (None, Some(place)) = (conventions.mark, &self.marks.doubt) {
            let doubt = format!("{place} has a decimal mark or a separator of thousands");
            conventions.mark = Some(match self.marks.conclude("--decimal", notes) {
                Some(mark) => mark,
                None => Mark::named(&answer(doubt, "--decimal", "point or comma")?)?,
            });
        }
        if let (None, Some(place)) = (conventions.order, &self.orders.doubt) {
            let doubt = format!("{place} depends on the order of day, month and year");
            conventions.order = Some(match self.orders.conclude("--dates", notes) {
                Some(order) => order,
                None => Order::named(&answer(doubt, "--dates", "dmy, mdy or ymd")?)?,
            });
        }
        if let (None, Some(place)) = (&conventions.zone, &self.without_zone) {
            let doubt = format!("{place} has no time zone");
            let name = answer(doubt, "--time-zone", "UTC, or a zone like Europe/Paris")?;
            conventions.zone = Some(dates::zone_named(&name)?);
        }
        Ok(())
    }
}

impl<T> Default for Evidence<T> {
    fn default() -> Self {
        Evidence { proofs: Vec::new(), doubt: None }
    }
}

impl<T: Copy + PartialEq + std::fmt::Debug> Evidence<T> {
    fn add_doubt(&mut self, place: Place<'_>) {
        self.doubt.get_or_insert_with(|| place.describe());
    }

    fn add_proof(&mut self, convention: T, place: Place<'_>) {
        if self.proofs.iter().all(|(known, _)| *known != convention) {
            self.proofs.push((convention, place.describe()));
        }
    }

    fn conclude(&self, option: &str, notes: &mut Vec<String>) -> Option<T> {
        let [(convention, place)] = &self.proofs[..] else { return None };
        let value = format!("{convention:?}").to_lowercase();
        notes.push(format!("{option} {value} follows from {place}"));
        Some(*convention)
    }
}

impl Decimals {
    fn add(&mut self, place: Place<'_>, mark: Option<Mark>) {
        let target = &place.input.target;
        if let (Kind::Integer, None) = (&target.kind, target.scale)
            && let Ok(number) = numbers::read(place.text, mark)
            && !number.fraction.is_empty()
            && !place.text.contains(['e', 'E'])
        {
            self.count += 1;
            if number.integer(0).is_err() {
                self.example.get_or_insert_with(|| place.describe());
            }
        }
    }

    /// Otherwise 12.50 euros would be rejected, and 12.00 euros would become 12 cents.
    fn check(&self, rows: u64) -> Result<(), String> {
        match &self.example {
            Some(place) if self.count > 1 && self.count * DECIMALS_ONE_IN >= rows => Err(format!(
                "{place} and other values have decimal places, but the field is a whole number; \
                 add --scale COLUMN=2 to import hundredths, or --scale COLUMN=0 to reject them"
            )),
            Some(_) | None => Ok(()),
        }
    }
}
