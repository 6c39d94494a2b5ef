//! Applies the options of the form `COLUMN=VALUE` to the fields of their columns.

use super::find_column;
use crate::Options;
use crate::cells::forms::Form;
use crate::cells::lists::List;
use crate::cells::{Target, amounts};
use crate::fields::Kind;
use crate::input::Input;
use crate::options::Named;

/// An integer of 64 bits has no more digits.
const SCALE_MAX: usize = 18;

pub(super) fn apply(
    inputs: &mut [Input],
    columns: &[String],
    options: &Options,
) -> Result<(), String> {
    for (name, places) in &options.scale {
        let places = places.parse().ok().filter(|places| *places <= SCALE_MAX);
        let fits = |it: &Target| matches!(it.kind, Kind::Integer) && places.is_some();
        let found =
            targets(inputs, find_column(columns, "--scale", name)?, fits).ok_or_else(|| {
                format!("--scale takes the column of a whole number, and 0 to {SCALE_MAX} places")
            })?;
        found.take(1).for_each(|target| target.scale = places);
    }
    for (name, list) in &options.list {
        let list = List::named(list)?;
        let found = targets(inputs, find_column(columns, "--list", name)?, |it| it.is_repeated);
        found.ok_or("--list takes the column of a list")?.for_each(|it| it.list = Some(list));
    }
    for (name, word) in &options.read_as {
        let form = Form::named(word)?;
        targets(inputs, find_column(columns, "--read-as", name)?, |it| form.fits(&it.kind))
            .ok_or_else(|| format!("--read-as {name}={word} does not fit the field of the column"))?
            .for_each(|target| target.form = Some(form));
    }
    for (name, currency) in &options.currency {
        let is_known = amounts::is_currency(currency) || amounts::code_of(currency).is_some();
        let fits = |it: &Target| it.kind.is_number() && is_known;
        targets(inputs, find_column(columns, "--currency", name)?, fits)
            .ok_or("--currency takes the column of a number, and a code like EUR or a sign")?
            .for_each(|target| target.currency = Some(currency.clone()));
    }
    Ok(())
}

/// Returns `None` if no field of the column fits.
fn targets(
    inputs: &mut [Input],
    column: usize,
    fits: impl Fn(&Target) -> bool,
) -> Option<impl Iterator<Item = &mut Target>> {
    let own = inputs.iter_mut().filter(move |it| it.column() == Some(column) && fits(&it.target));
    let mut targets = own.map(|input| &mut input.target).peekable();
    targets.peek().is_some().then_some(targets)
}
