//! The state of `sum` and `avg`. Unlike SQLite's own, it adds integers and decimals exactly.

use std::collections::BTreeMap;
use std::ffi::CStr;

use bigdecimal::BigDecimal;
use onebox_service::Outcome;
use onebox_service::decimal::{Operator, calculate};

use super::arithmetic::{amount, mixed_currencies, no_number, with_currency};
use super::decimal::places;
use crate::value::{Held, NAN, Value};

pub(crate) const SUM: &CStr = c"onebox_sum";
pub(crate) const AVERAGE: &CStr = c"onebox_avg";

#[derive(Default)]
pub(crate) struct Sum {
    values: i64,
    integer: i128,
    reals: i64,
    real: f64,
    /// The rounding errors of `real`, as in Neumaier's summation.
    error: f64,
    /// The numbers of positive infinities, of negative ones, and of NaNs. They can leave a window.
    specials: [i64; 3],
    /// The total and the number of its values, for each currency.
    decimals: BTreeMap<String, (BigDecimal, i64)>,
    places: i64,
    is_money: bool,
}

impl Sum {
    /// Adds a number. With the sign -1, removes a number that leaves a window.
    pub(crate) fn add(&mut self, number: Value<'_>, sign: i8) -> Outcome<()> {
        match number {
            Value::Null => return Ok(()),
            Value::Integer(_) | Value::Large(_) => {
                let added = number.integer().map(|it| it * i128::from(sign));
                match added.and_then(|it| self.integer.checked_add(it)) {
                    Some(total) => self.integer = total,
                    None => return Held::integer(None).map(drop),
                }
            }
            Value::Real(real) => self.add_real(real, sign),
            Value::Text(NAN) => self.add_real(f64::NAN, sign),
            Value::Text(text) => {
                let (added, currency) = amount(number)?;
                self.is_money = text.contains(&b' ');
                self.places = self.places.max(places(&added));
                let (total, count) = self.decimals.entry(currency.to_owned()).or_default();
                *total += if sign < 0 { -added } else { added };
                *count += i64::from(sign);
            }
            Value::Blob(_) => return Err(no_number()),
        }
        self.values += i64::from(sign);
        Ok(())
    }

    fn add_real(&mut self, real: f64, sign: i8) {
        self.reals += i64::from(sign);
        if !real.is_finite() {
            let position = if real.is_nan() { 2 } else { usize::from(real < 0.0) };
            self.specials[position] += i64::from(sign);
            return;
        }
        let real = real * f64::from(sign);
        let (large, small) =
            if self.real.abs() > real.abs() { (self.real, real) } else { (real, self.real) };
        self.real = large + small;
        if self.real.is_finite() {
            self.error += (large - self.real) + small;
        }
    }

    pub(crate) fn result(&self, is_average: bool) -> Outcome<Held> {
        if self.values == 0 {
            return Ok(Held::NULL);
        }
        if self.decimals.is_empty() {
            let real = match self.specials.map(|count| count > 0) {
                [false, false, false] => self.integer as f64 + self.real + self.error,
                [true, false, false] => f64::INFINITY,
                [false, true, false] => f64::NEG_INFINITY,
                _ => f64::NAN,
            };
            return match (is_average, self.reals) {
                (true, _) => Ok((real / self.values as f64).into()),
                (false, 0) => Held::integer(Some(self.integer)),
                (false, _) => Ok(real.into()),
            };
        }
        let mut currencies = self.decimals.iter().filter(|(name, it)| !name.is_empty() && it.1 > 0);
        let currency = currencies.next().map_or("", |it| it.0);
        if currencies.next().is_some() {
            return Err(mixed_currencies());
        }
        let total = self.decimals.values().map(|it| &it.0).sum::<BigDecimal>();
        let mut total = total.with_scale(self.places);
        if is_average {
            total = calculate(&total, Operator::Divide, &self.values.into()).unwrap_or_default();
        }
        with_currency(&total, self.is_money.then_some(currency))
    }
}
