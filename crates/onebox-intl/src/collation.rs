//! The alphabetical order of texts in a language.

use std::cmp::Ordering;

use icu_collator::options::{AlternateHandling, CaseLevel, CollatorOptions, Strength};
use icu_collator::provider::{Baked, CollationMetadataV1};
use icu_collator::{CollatorBorrowed, CollatorPreferences};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{Result, locales};

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Sensitivity {
    Base,
    Accent,
    Case,
    Variant,
}

/// The options of `Intl.Collator`. The keywords `co`, `kf` and `kn` of the locale hold the others.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Settings {
    locale: String,
    sensitivity: Sensitivity,
    ignore_punctuation: Option<bool>,
}

impl Settings {
    fn collator(&self) -> Result<CollatorBorrowed<'static>> {
        let mut options = CollatorOptions::default();
        options.strength = Some(match self.sensitivity {
            Sensitivity::Base | Sensitivity::Case => Strength::Primary,
            Sensitivity::Accent => Strength::Secondary,
            Sensitivity::Variant => Strength::Tertiary,
        });
        options.case_level = matches!(self.sensitivity, Sensitivity::Case).then_some(CaseLevel::On);
        options.alternate_handling = self.ignore_punctuation.map(|ignores| match ignores {
            true => AlternateHandling::Shifted,
            false => AlternateHandling::NonIgnorable,
        });
        Ok(CollatorBorrowed::try_new(locales::parse(&self.locale)?.into(), options)?)
    }

    pub(crate) fn compare(&self, one: &str, other: &str) -> Result<Ordering> {
        Ok(self.collator()?.compare(one, other))
    }

    /// Returns the values of the options whose defaults depend on the language.
    pub(crate) fn resolve(&self) -> Result<Value> {
        let (options, locale) =
            (self.collator()?.resolved_options(), locales::parse(&self.locale)?);
        let requested = CollatorPreferences::from(&locale).collation_type.map(|it| it.as_str());
        let exists =
            |name: &&str| locales::load::<CollationMetadataV1>(&Baked, &locale, name).is_ok();
        Ok(json!({
            "ignorePunctuation": options.alternate_handling == AlternateHandling::Shifted,
            "collation": requested.filter(exists).unwrap_or("default"),
            "caseFirst": options.case_first.as_str(),
        }))
    }
}

/// Gives the results of the lookup `compare` without JSON, because a sort compares many texts.
pub struct Collator {
    settings: String,
    collator: CollatorBorrowed<'static>,
}

impl Collator {
    /// Takes the settings of the lookup in JSON. Returns `None` if the lookup would fail.
    #[must_use]
    pub fn new(settings: &str) -> Option<Collator> {
        let collator = serde_json::from_str::<Settings>(settings).ok()?.collator().ok()?;
        Some(Collator { settings: settings.to_owned(), collator })
    }

    /// Returns the argument of [`Collator::new`].
    #[must_use]
    pub fn settings(&self) -> &str {
        &self.settings
    }

    /// Returns the order of two texts.
    #[must_use]
    pub fn compare(&self, one: &str, other: &str) -> Ordering {
        self.collator.compare(one, other)
    }
}
