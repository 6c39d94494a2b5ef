//! The words around numbers: plural forms, relative times and lists.

use icu_experimental::relativetime::options::Numeric;
use icu_experimental::relativetime::{RelativeTimeFormatter as R, RelativeTimeFormatterOptions};
use icu_list::ListFormatter;
use icu_list::options::{ListFormatterOptions, ListLength};
use icu_plurals::{PluralCategory, PluralRules};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::digits::{self, Digits};
use crate::parts::Parts;
use crate::{Result, locales};

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Style {
    Long,
    Short,
    Narrow,
}

#[derive(Deserialize)]
pub(crate) struct Plural {
    locale: String,
    value: String,
    digits: Digits,
    r#type: String,
}

impl Plural {
    /// Returns the category of the value, and all categories of the locale.
    pub(crate) fn select(&self) -> Result<Value> {
        let locale = locales::parse(&self.locale)?.into();
        let rules = match &self.r#type[..] {
            "ordinal" => PluralRules::try_new_ordinal(locale)?,
            _ => PluralRules::try_new_cardinal(locale)?,
        };
        let name = |category: PluralCategory| format!("{category:?}").to_lowercase();
        let value = self.digits.round(digits::parse(&self.value)?);
        Ok(json!([name(rules.category_for(&value)), Vec::from_iter(rules.categories().map(name))]))
    }
}

#[derive(Deserialize)]
pub(crate) struct RelativeTime {
    locale: String,
    value: String,
    digits: Digits,
    unit: String,
    style: Style,
    numeric: String,
}

impl RelativeTime {
    pub(crate) fn format(&self) -> Result<Parts> {
        let styles = match &self.unit[..] {
            "second" => [R::try_new_long_second, R::try_new_short_second, R::try_new_narrow_second],
            "minute" => [R::try_new_long_minute, R::try_new_short_minute, R::try_new_narrow_minute],
            "hour" => [R::try_new_long_hour, R::try_new_short_hour, R::try_new_narrow_hour],
            "day" => [R::try_new_long_day, R::try_new_short_day, R::try_new_narrow_day],
            "week" => [R::try_new_long_week, R::try_new_short_week, R::try_new_narrow_week],
            "month" => [R::try_new_long_month, R::try_new_short_month, R::try_new_narrow_month],
            "quarter" => {
                [R::try_new_long_quarter, R::try_new_short_quarter, R::try_new_narrow_quarter]
            }
            "year" => [R::try_new_long_year, R::try_new_short_year, R::try_new_narrow_year],
            other => return Err(format!("the unit {other:.64} is none from second to year").into()),
        };
        let numeric = if self.numeric == "auto" { Numeric::Auto } else { Numeric::Always };
        let options = RelativeTimeFormatterOptions::default().with_numeric(numeric);
        let formatter = styles[self.style as usize](locales::parse(&self.locale)?.into(), options)?;
        Parts::of(&formatter.format(self.digits.round(digits::parse(&self.value)?)))
    }
}

#[derive(Deserialize)]
pub(crate) struct List {
    locale: String,
    items: Vec<String>,
    r#type: String,
    style: Style,
}

impl List {
    pub(crate) fn format(&self) -> Result<Parts> {
        let create = match &self.r#type[..] {
            "disjunction" => ListFormatter::try_new_or,
            "unit" => ListFormatter::try_new_unit,
            _ => ListFormatter::try_new_and,
        };
        let length = [ListLength::Wide, ListLength::Short, ListLength::Narrow][self.style as usize];
        let options = ListFormatterOptions::default().with_length(length);
        Parts::of(&create(locales::parse(&self.locale)?.into(), options)?.format(self.items.iter()))
    }
}
