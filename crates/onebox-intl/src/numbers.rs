//! Formats numbers, amounts, percentages and durations.
//!
//! ICU4X's formatters for the last three have no options for digits, and report no parts. This file
//! therefore reads their patterns.

use fixed_decimal::{Decimal, Sign, SignDisplay};
use icu_decimal::options::GroupingStrategy;
use icu_decimal::provider::{Baked as Decimals, DecimalDigitsV1, DecimalSymbolsV1};
use icu_decimal::{CompactDecimalFormatter, DecimalFormatter};
use icu_experimental::dimension::currency::CurrencyType;
use icu_experimental::dimension::provider::currency::essentials::CurrencyEssentialsV1;
use icu_experimental::dimension::provider::currency::extended::CurrencyExtendedDataV1;
use icu_experimental::dimension::provider::currency::fractions::CurrencyFractionsV1;
use icu_experimental::dimension::provider::currency::patterns::CurrencyPatternsDataV1;
use icu_experimental::dimension::provider::currency::symbols::{
    CurrencyDecimalSymbolsV1, CurrencySymbolsV1,
};
use icu_experimental::dimension::provider::percent::DecimalPercentV1;
use icu_experimental::dimension::provider::units::categorized_display_names::{
    UnitsNamesDurationCoreV1, UnitsNamesDurationOutlierV1,
};
use icu_experimental::provider::Baked;
use icu_locale::Locale;
use icu_plurals::PluralRules;
use icu_provider::prelude::*;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::Result;
use crate::digits::{self, Digits};
use crate::locales::{self, load};
use crate::parts::Parts;

/// The placeholders of a pattern.
const DIGITS: &str = "{0}";
const CURRENCY: &str = "{1}";
const SIGN: &str = "{-}";
const SIGNED_DIGITS: &str = "{-}{0}";

#[derive(Deserialize)]
pub(crate) struct Number {
    locale: String,
    value: String,
    digits: Digits,
    options: Options,
}

/// The resolved options of `Intl.NumberFormat`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Options {
    style: String,
    currency: String,
    currency_display: String,
    currency_sign: String,
    unit: String,
    unit_display: String,
    compact_display: String,
    sign_display: String,
    use_grouping: Value,
}

pub(crate) fn currency_digits(code: &str) -> Result<u8> {
    let currency = CurrencyType::try_from_str(code).map_err(|_| "the currency is invalid")?;
    Ok(load::<CurrencyFractionsV1>(&Baked, &Locale::UNKNOWN, "")?
        .payload
        .get()
        .resolve(currency)
        .digits)
}

impl Number {
    /// Returns a pattern, and the values of its placeholders.
    pub(crate) fn format(&self) -> Result<Value> {
        let options = &self.options;
        let locale = locales::parse(&self.locale)?;
        let (rounded, mut parts) = self.format_digits(&locale)?;
        let sign = (rounded.sign != Sign::None).then(|| parts.list.remove(0));
        let (pattern, currency) = match &options.style[..] {
            "currency" if options.currency_display == "name" => {
                options.with_name(&locale, &rounded)?
            }
            "currency" => options.with_symbol(&locale, rounded.sign)?,
            "percent" => (percent_pattern(&locale, rounded.sign)?, String::new()),
            "unit" => (options.unit_pattern(&locale, &rounded)?, String::new()),
            _ => (SIGNED_DIGITS.to_owned(), String::new()),
        };
        Ok(json!([pattern, parts, currency, sign]))
    }

    /// Also returns the rounded value, with the displayed sign.
    fn format_digits(&self, locale: &Locale) -> Result<(Decimal, Parts)> {
        let options = &self.options;
        let value =
            scaled(digits::parse(&self.value)?, if options.style == "percent" { 2 } else { 0 });
        let round = |exponent: u8| {
            let significand = scaled(value.clone(), -i16::from(exponent));
            self.digits.round(significand).with_sign_display(options.sign_display())
        };
        let grouping = options.grouping();
        let compact = match &options.compact_display[..] {
            "" => {
                let symbols = Symbols(options);
                let formatter =
                    DecimalFormatter::try_new_unstable(&symbols, locale.into(), grouping.into())?;
                let rounded = round(0);
                let parts = Parts::of(&formatter.format(&rounded))?;
                return Ok((rounded, parts));
            }
            "long" => CompactDecimalFormatter::try_new_long(locale.into(), grouping.into())?,
            _ => CompactDecimalFormatter::try_new_short(locale.into(), grouping.into())?,
        };
        // Rounding can lead to the next exponent, as from 999,999 to 1M.
        let exponent = compact.compact_exponent_for_magnitude(value.nonzero_magnitude_start());
        let magnitude = round(exponent).nonzero_magnitude_start() + i16::from(exponent);
        let exponent = compact.compact_exponent_for_magnitude(magnitude);
        let rounded = round(exponent);
        let parts = Parts::of(
            &compact.format_with_exponent(&rounded, exponent).map_err(|it| it.to_string())?,
        )?;
        Ok((scaled(rounded, exponent.into()), parts))
    }
}

fn scaled(mut value: Decimal, exponent: i16) -> Decimal {
    value.absolute.multiply_pow10(exponent);
    value
}

fn percent_pattern(locale: &Locale, sign: Sign) -> Result<String> {
    let patterns = load::<DecimalPercentV1>(&Baked, locale, "")?.payload;
    Ok(match sign {
        Sign::None => patterns.get().unsigned_pattern.interpolate([DIGITS]).to_string(),
        _ => patterns.get().signed_pattern.interpolate((DIGITS, SIGN)).to_string(),
    })
}

impl Options {
    /// Returns the pattern and the symbol of the currency.
    fn with_symbol(&self, locale: &Locale, sign: Sign) -> Result<(String, String)> {
        let find = |suffix| {
            load::<CurrencySymbolsV1>(&Baked, locale, &format!("{}{suffix}", self.currency)).ok()
        };
        let found = match &self.currency_display[..] {
            "code" => None,
            "narrowSymbol" => find("n").or_else(|| find("")),
            _ => find(""),
        };
        let symbol = found.as_ref().map(|it| it.payload.get());
        let starts = symbol.is_none_or(|it| it.starts_with_letter());
        let ends = symbol.is_none_or(|it| it.ends_with_letter());
        let patterns =
            load::<CurrencyEssentialsV1>(&Baked, locale, &locales::numbering_system(locale)?)
                .or_else(|_| load(&Baked, locale, ""))?;
        let patterns = patterns.payload.get();
        let (positive, negative) = match &self.currency_sign[..] {
            "accounting" => (
                patterns.get_positive_accounting(starts, ends),
                patterns.get_negative_accounting(starts, ends),
            ),
            _ => (patterns.get_positive(starts, ends), patterns.get_negative(starts, ends)),
        };
        // A plus takes the place of a minus, but not that of parentheses.
        let pattern = negative
            .map(|it| it.interpolate((DIGITS, CURRENCY)).to_string().replace(['-', '−'], SIGN))
            .filter(|it| sign == Sign::Negative || (sign == Sign::Positive && it.contains(SIGN)))
            .unwrap_or_else(|| format!("{SIGN}{}", positive.interpolate((DIGITS, CURRENCY))));
        Ok((pattern, symbol.map_or(&self.currency[..], |it| it.as_str()).to_owned()))
    }

    /// Returns the pattern and the name of the currency.
    fn with_name(&self, locale: &Locale, value: &Decimal) -> Result<(String, String)> {
        let rules = PluralRules::try_new_cardinal(locale.into())?;
        let name = match load::<CurrencyExtendedDataV1>(&Baked, locale, &self.currency) {
            Ok(names) => names.payload.get().get(value.into(), &rules).to_owned(),
            Err(_) => self.currency.clone(),
        };
        let patterns = load::<CurrencyPatternsDataV1>(&Baked, locale, "")?.payload;
        Ok((
            patterns
                .get()
                .get(value.into(), &rules)
                .interpolate((SIGNED_DIGITS, CURRENCY))
                .to_string(),
            name,
        ))
    }

    fn unit_pattern(&self, locale: &Locale, value: &Decimal) -> Result<String> {
        let rules = PluralRules::try_new_cardinal(locale.into())?;
        let name = format!("{}-{}", self.unit_display, self.unit);
        let patterns = match load::<UnitsNamesDurationCoreV1>(&Baked, locale, &name) {
            Ok(common) => common.payload,
            Err(_) => load::<UnitsNamesDurationOutlierV1>(&Baked, locale, &name)?.payload.cast(),
        };
        Ok(patterns.get().get(value.into(), &rules).interpolate([SIGNED_DIGITS]).to_string())
    }

    fn grouping(&self) -> GroupingStrategy {
        match self.use_grouping.as_str() {
            None => GroupingStrategy::Never,
            Some("always") => GroupingStrategy::Always,
            Some("min2") => GroupingStrategy::Min2,
            Some(_) => GroupingStrategy::Auto,
        }
    }

    fn sign_display(&self) -> SignDisplay {
        match &self.sign_display[..] {
            "never" => SignDisplay::Never,
            "always" => SignDisplay::Always,
            "exceptZero" => SignDisplay::ExceptZero,
            "negative" => SignDisplay::Negative,
            _ => SignDisplay::Auto,
        }
    }
}

/// Provides the separators, which can depend on the currency.
struct Symbols<'o>(&'o Options);

impl DataProvider<DecimalSymbolsV1> for Symbols<'_> {
    fn load(
        &self,
        mut request: DataRequest,
    ) -> std::result::Result<DataResponse<DecimalSymbolsV1>, DataError> {
        // A debug build would print each currency that has no separators of its own.
        request.metadata.silent = true;
        let currency =
            DataMarkerAttributes::try_from_str(&self.0.currency).ok().filter(|it| !it.is_empty());
        let special = currency.and_then(|currency| {
            let id = DataIdentifierBorrowed::for_marker_attributes_and_locale(
                currency,
                request.id.locale,
            );
            DataProvider::<CurrencyDecimalSymbolsV1>::load(&Baked, DataRequest { id, ..request })
                .ok()
        });
        let mut symbols: DataResponse<DecimalSymbolsV1> =
            special.map_or_else(|| Decimals.load(request), |it| Ok(it.cast()))?;
        // ICU4X treats `Always` like `Auto`.
        if self.0.grouping() == GroupingStrategy::Always {
            symbols.payload.with_mut(|it| it.grouping_sizes.min_grouping = 1);
        }
        Ok(symbols)
    }
}

impl DataProvider<DecimalDigitsV1> for Symbols<'_> {
    fn load(
        &self,
        request: DataRequest,
    ) -> std::result::Result<DataResponse<DecimalDigitsV1>, DataError> {
        Decimals.load(request)
    }
}
