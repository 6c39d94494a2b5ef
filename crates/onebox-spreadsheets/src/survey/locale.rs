//! Learns the decimal mark, the order of dates and the need for a time zone from all columns.

use super::Place;
use crate::cells::Conventions;
use crate::dates::{self, Order, Written};
use crate::decisions::{Decisions, Doubt};
use crate::fields::Kind;
use crate::numbers::{Mark, Number};

#[derive(Default)]
pub(crate) struct Locale {
    marks: Evidence<Mark>,
    orders: Evidence<Order>,
    /// The first time without a zone.
    without_zone: Option<String>,
}

/// The conventions of a dialect, or of the original of rejected rows. They hold unless a value
/// contradicts them, because a spreadsheet may have saved the file since.
#[derive(Default)]
pub(crate) struct Expected {
    pub(crate) mark: Option<Mark>,
    pub(crate) order: Option<Order>,
}

struct Evidence<T> {
    /// Each proven convention, with the first value that proves it.
    proofs: Vec<(T, String)>,
    /// The first value that depends on the convention.
    doubt: Option<String>,
}

impl Locale {
    pub(super) fn add_number(&mut self, digits: &str, place: Place<'_>) {
        let target = &place.input.target;
        // A value that its field rejects may be a typing error, and proves nothing.
        let is_valid = |number: &Number<'_>| {
            !matches!(target.kind, Kind::Integer)
                || number.integer(target.scale.unwrap_or(0)).is_ok()
        };
        match [Mark::Point, Mark::Comma].map(|mark| Number::parse(digits, mark)) {
            [Some(one), Some(other)] if one != other => self.marks.add_doubt(place),
            [Some(number), None] if is_valid(&number) => self.marks.add_proof(Mark::Point, place),
            [None, Some(number)] if is_valid(&number) => self.marks.add_proof(Mark::Comma, place),
            _ => {}
        }
    }

    pub(super) fn add_time(&mut self, text: &str, zone: Option<&str>, place: Place<'_>) {
        if text.parse::<jiff::Timestamp>().is_ok() {
            return;
        }
        let Some(written) = Written::parse(text) else { return };
        let lacks_zone = written.lacks_zone() && !zone.is_some_and(|name| name.contains('/'));
        if lacks_zone && matches!(place.input.target.kind, Kind::Time) {
            self.without_zone.get_or_insert_with(|| place.describe());
        }
        match written.proven_order() {
            Some(order) => self.orders.add_proof(order, place),
            None if written.is_ambiguous() => self.orders.add_doubt(place),
            None => {}
        }
    }

    /// Adds the conventions that the file needs and the options lack.
    pub(crate) fn settle(
        &self,
        conventions: &mut Conventions,
        expected: &Expected,
        decisions: &mut Decisions<'_>,
    ) -> Result<(), String> {
        if conventions.mark.is_none() {
            let doubt = |place: &str| {
                let text = format!("{place} has a decimal mark or a separator of thousands");
                Doubt::new(text, "--decimal", "point or comma")
            };
            let name = self.marks.settle("--decimal", expected.mark, doubt, decisions)?;
            conventions.mark = name.as_deref().map(Mark::named).transpose()?;
        }
        if conventions.order.is_none() {
            let doubt = |place: &str| {
                let text = format!("{place} depends on the order of day, month and year");
                Doubt::new(text, "--dates", "dmy, mdy or ymd")
            };
            let name = self.orders.settle("--dates", expected.order, doubt, decisions)?;
            conventions.order = name.as_deref().map(Order::named).transpose()?;
        }
        if let (None, Some(place)) = (&conventions.zone, &self.without_zone) {
            let text = format!("{place} has no time zone");
            let doubt = Doubt::new(text, "--time-zone", "UTC, or a zone like Europe/Paris");
            let name = decisions.require(doubt)?;
            conventions.zone = Some(dates::zone_named(&name)?);
            decisions.learn("--time-zone", &name)?;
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

    /// Returns the value of the option, if the file needs one.
    fn settle(
        &self,
        option: &str,
        expected: Option<T>,
        doubt: impl Fn(&str) -> Doubt,
        decisions: &mut Decisions<'_>,
    ) -> Result<Option<String>, String> {
        let name = |convention: T| format!("{convention:?}").to_lowercase();
        let value = match (expected, &self.proofs[..], &self.doubt) {
            (Some(expected), proofs, _) if proofs.iter().all(|it| it.0 == expected) => {
                name(expected)
            }
            (_, _, None) => return Ok(None),
            (None, [(proven, place)], _) => {
                decisions.notes.push(format!("{option} {} follows from {place}", name(*proven)));
                name(*proven)
            }
            (_, _, Some(place)) => decisions.require(doubt(place))?,
        };
        decisions.learn(option, &value).map(|()| Some(value))
    }
}
