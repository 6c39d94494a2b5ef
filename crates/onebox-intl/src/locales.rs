//! Reads language tags, and loads the data of a locale.

use icu_calendar::AnyCalendarKind;
use icu_calendar::week::WeekInformation;
use icu_datetime::provider::names::DatetimeNamesMonthGregorianV1;
use icu_decimal::provider::{Baked as Decimals, DecimalDigitsV1, DecimalSymbolsV1};
use icu_locale::extensions::unicode::key;
use icu_locale::{Locale, LocaleCanonicalizer, LocaleExpander};
use icu_provider::prelude::*;
use serde_json::{Value, json};

use crate::Result;

pub(crate) fn parse(tag: &str) -> Result<Locale> {
    tag.parse()
        .map_err(|_| format!("the locale \"{tag:.64}\" is invalid; use a tag like de-CH").into())
}

/// Returns the type `LocaleInfo` of `intl_options.js`.
pub(crate) fn describe(tag: &str) -> Result<Value> {
    let mut locale = parse(tag)?;
    LocaleCanonicalizer::new_common().canonicalize(&mut locale);
    let [mut maximal, mut minimal] = [locale.clone(), locale.clone()];
    LocaleExpander::new_common().maximize(&mut maximal.id);
    LocaleExpander::new_common().minimize(&mut minimal.id);
    let week = WeekInformation::try_new((&locale).into())?;
    let calendar = match AnyCalendarKind::try_new((&maximal).into())? {
        AnyCalendarKind::Gregorian => "gregory".to_owned(),
        other => format!("{other:?}").to_lowercase(),
    };
    // Only the root has no names for the months.
    let months =
        load::<DatetimeNamesMonthGregorianV1>(&icu_datetime::provider::Baked, &locale, "5")?;
    Ok(json!({
        "tag": locale.to_string(),
        "maximal": maximal.to_string(),
        "minimal": minimal.to_string(),
        "isSupported": !locale.id.language.is_unknown()
            && months.metadata.locale.is_none_or(|it| !it.language.is_unknown()),
        "numberingSystem": numbering_system(&locale)?,
        "calendar": calendar,
        "firstDay": week.first_weekday as u8,
        "weekend": Vec::from_iter(week.weekend().map(|day| day as u8)),
    }))
}

/// Returns the system that the tag requests, if it has digits, or else the usual one.
pub(crate) fn numbering_system(locale: &Locale) -> Result<String> {
    match locale.extensions.unicode.keywords.get(&key!("nu")).map(ToString::to_string) {
        Some(name) if load::<DecimalDigitsV1>(&Decimals, &Locale::UNKNOWN, &name).is_ok() => {
            Ok(name)
        }
        _ => Ok(load::<DecimalSymbolsV1>(&Decimals, locale, "")?
            .payload
            .get()
            .strings
            .numsys()
            .to_owned()),
    }
}

pub(crate) fn load<M: DataMarker>(
    provider: &impl DataProvider<M>,
    locale: &Locale,
    attributes: &str,
) -> Result<DataResponse<M>> {
    let attributes = DataMarkerAttributes::try_from_str(attributes)
        .map_err(|_| format!("the name {attributes:.64} is invalid"))?;
    let locale = M::make_locale(locale.into());
    let id = DataIdentifierBorrowed::for_marker_attributes_and_locale(attributes, &locale);
    let mut request = DataRequest { id, ..DataRequest::default() };
    request.metadata.silent = true;
    Ok(provider.load(request)?)
}
