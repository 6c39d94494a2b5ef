//! Finds and fills the patterns of dates, such as `d MMM y`, in the Gregorian calendar.

use icu_calendar::Gregorian;
use icu_datetime::FixedCalendarDateTimeFormatter;
use icu_datetime::fieldsets::builder::{DateFields, FieldSetBuilder, ZoneStyle};
use icu_datetime::fieldsets::enums::CompositeFieldSet;
use icu_datetime::options::{Length, TimePrecision, YearStyle};
use icu_datetime::pattern::{DateTimePattern, FixedCalendarDateTimeNames};
use icu_time::zone::models::AtTime;
use icu_time::zone::{UtcOffset, ZoneNameTimestamp};
use icu_time::{TimeZone, TimeZoneInfo, ZonedDateTime};
use serde::Deserialize;
use writeable::TryWriteable;

use crate::parts::Parts;
use crate::{Result, locales, zones};

/// A time in 2001. ICU4X selects other patterns for distant years.
const RECENT_MILLIS: i64 = 1_000_000_000_000;

/// The fields of a pattern. The texts are the names of ICU4X's variants, or empty.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Skeleton {
    locale: String,
    length: String,
    date: String,
    year: String,
    time: String,
    zone: String,
}

impl Skeleton {
    pub(crate) fn pattern(&self) -> Result<String> {
        use TimePrecision::{Hour, Minute, Second};
        let mut fields = FieldSetBuilder::new();
        fields.length = variant(Length::VALUES, &self.length);
        fields.date_fields = variant(DateFields::VALUES, &self.date);
        fields.year_style = variant(YearStyle::VALUES, &self.year);
        fields.time_precision = variant(&[Hour, Minute, Second], &self.time);
        fields.zone_style = variant(ZoneStyle::VALUES, &self.zone);
        let locale = locales::parse(&self.locale)?;
        let formatter = FixedCalendarDateTimeFormatter::<Gregorian, _>::try_new(
            locale.into(),
            fields.build_composite()?,
        )?;
        Ok(formatter.format(&local_time("UTC", RECENT_MILLIS)?).pattern().to_string())
    }
}

fn variant<T: Copy + std::fmt::Debug>(all: &[T], name: &str) -> Option<T> {
    all.iter().copied().find(|it| format!("{it:?}") == name)
}

#[derive(Deserialize)]
pub(crate) struct Date {
    locale: String,
    pattern: String,
    zone: String,
    millis: i64,
}

impl Date {
    pub(crate) fn format(&self) -> Result<Parts> {
        let pattern: DateTimePattern = self.pattern.parse()?;
        let locale = locales::parse(&self.locale)?;
        let mut names =
            FixedCalendarDateTimeNames::<Gregorian, CompositeFieldSet>::try_new(locale.into())?;
        let time = local_time(&self.zone, self.millis)?;
        let mut parts = Parts::default();
        names
            .include_for_pattern(&pattern)?
            .format(&time)
            .try_write_to_parts(&mut parts)?
            .map_err(|error| format!("cannot format the pattern {pattern}: {error:?}"))?;
        Ok(parts)
    }
}

fn local_time(zone: &str, millis: i64) -> Result<ZonedDateTime<Gregorian, TimeZoneInfo<AtTime>>> {
    let second = millis.div_euclid(1000);
    let offset = UtcOffset::try_from_seconds(zones::offset(zone, second)?)
        .map_err(|_| format!("the timeZone {zone} is more than 18 hours from UTC"))?;
    let local = ZonedDateTime::from_epoch_milliseconds_and_utc_offset(millis, offset);
    let zone = TimeZone::from_iana_id(zone)
        .with_offset(Some(offset))
        .with_zone_name_timestamp(ZoneNameTimestamp::from_epoch_seconds(second));
    Ok(ZonedDateTime { date: local.date.to_calendar(Gregorian), time: local.time, zone })
}
