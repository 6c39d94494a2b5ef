//! The types of message fields that contain a time: `google.protobuf.Timestamp` and
//! `google.protobuf.Duration`.
//!
//! Their text form is that of the proto3 JSON mapping: `2026-12-24T18:00:00Z` and `90.5s`.

use std::fmt;
use std::io::{self, Write};
use std::ops::{Add, Sub};
use std::str::FromStr;

use foundationdb_tuple::{TupleDepth, TuplePack, VersionstampOffset};
use prost::Message;
use serde::de::{Deserialize, Deserializer, Error, Unexpected, Visitor};
use serde::ser::{Serialize, Serializer};

use crate::Time;

const NANOS_PER_SECOND: i128 = 1_000_000_000;
const NANOS_PER_MICRO: i128 = 1_000;
/// The longest `google.protobuf.Duration`: 10,000 years.
const DURATION_SECONDS_MAX: u64 = 315_576_000_000;
const VALID_DURATIONS: &str = "a duration in seconds like \"90s\"";

/// A point in time, before or after 1970: `google.protobuf.Timestamp`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Message)]
pub struct Timestamp {
    /// Seconds since 1970-01-01T00:00:00Z.
    #[prost(int64, tag = "1")]
    pub seconds: i64,
    /// Nanoseconds after that second, from 0 to 999,999,999.
    #[prost(int32, tag = "2")]
    pub nanos: i32,
}

/// A span of time, possibly negative: `google.protobuf.Duration`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Message)]
pub struct Duration {
    /// Whole seconds.
    #[prost(int64, tag = "1")]
    pub seconds: i64,
    /// The rest in nanoseconds, with the same sign as the seconds.
    #[prost(int32, tag = "2")]
    pub nanos: i32,
}

impl Timestamp {
    /// Parses a text such as `2026-12-24T18:00:00Z`. For specs; use [`Timestamp::read`] for input.
    ///
    /// # Panics
    /// If the text is not a valid time.
    #[must_use]
    pub fn of(text: &str) -> Timestamp {
        text.parse().unwrap_or_else(|error| panic!("{text:?} is {error}"))
    }

    /// Returns the log time, or `None` before 1970.
    #[must_use]
    pub fn to_log_time(self) -> Option<Time> {
        u64::try_from(self.total_nanos() / NANOS_PER_MICRO).ok().map(Time)
    }

    fn total_nanos(self) -> i128 {
        i128::from(self.seconds) * NANOS_PER_SECOND + i128::from(self.nanos)
    }

    /// Times beyond the range of the seconds become the first or the last one.
    fn from_nanos(nanos: i128) -> Timestamp {
        Timestamp {
            seconds: saturated(nanos.div_euclid(NANOS_PER_SECOND)),
            nanos: nanos.rem_euclid(NANOS_PER_SECOND) as i32,
        }
    }
}

impl Duration {
    /// Returns a duration of `seconds`.
    #[must_use]
    pub const fn from_secs(seconds: i64) -> Duration {
        Duration { seconds, nanos: 0 }
    }

    /// Returns a duration of `millis` milliseconds.
    #[must_use]
    pub fn from_millis(millis: i64) -> Duration {
        Duration::from_nanos(i128::from(millis) * 1_000_000)
    }

    /// Returns a duration of `minutes`.
    #[must_use]
    pub const fn from_mins(minutes: i64) -> Duration {
        Duration::from_secs(minutes.saturating_mul(60))
    }

    /// Returns a duration of `hours`.
    #[must_use]
    pub const fn from_hours(hours: i64) -> Duration {
        Duration::from_secs(hours.saturating_mul(3_600))
    }

    /// Returns a duration of `days` with 24 hours each.
    #[must_use]
    pub const fn from_days(days: i64) -> Duration {
        Duration::from_secs(days.saturating_mul(86_400))
    }

    /// Reads the JSON form of a duration, such as `90.5s`.
    ///
    /// # Errors
    /// A description of the valid texts.
    pub fn read(text: &str) -> Result<Duration, &'static str> {
        text.parse().ok().filter(|it: &Duration| it.is_valid()).ok_or(VALID_DURATIONS)
    }

    /// Returns true if JSON has a form for this duration: it is at most 10,000 years long.
    #[must_use]
    pub fn is_valid(self) -> bool {
        self.seconds.unsigned_abs() <= DURATION_SECONDS_MAX
            && Duration::from_nanos(self.total_nanos()) == self
    }

    /// Returns the microseconds; 0 for a negative duration.
    #[must_use]
    pub fn to_micros(self) -> u64 {
        u64::try_from(self.total_nanos() / NANOS_PER_MICRO).unwrap_or(0)
    }

    fn total_nanos(self) -> i128 {
        i128::from(self.seconds) * NANOS_PER_SECOND + i128::from(self.nanos)
    }

    fn from_nanos(nanos: i128) -> Duration {
        Duration {
            seconds: saturated(nanos / NANOS_PER_SECOND),
            nanos: (nanos % NANOS_PER_SECOND) as i32,
        }
    }
}

fn saturated(seconds: i128) -> i64 {
    seconds.clamp(i128::from(i64::MIN), i128::from(i64::MAX)) as i64
}

impl Add<Duration> for Timestamp {
    type Output = Timestamp;

    fn add(self, duration: Duration) -> Timestamp {
        Timestamp::from_nanos(self.total_nanos() + duration.total_nanos())
    }
}

impl Sub<Duration> for Timestamp {
    type Output = Timestamp;

    fn sub(self, duration: Duration) -> Timestamp {
        Timestamp::from_nanos(self.total_nanos() - duration.total_nanos())
    }
}

impl Sub for Timestamp {
    type Output = Duration;

    fn sub(self, earlier: Timestamp) -> Duration {
        Duration::from_nanos(self.total_nanos() - earlier.total_nanos())
    }
}

impl Add for Duration {
    type Output = Duration;

    fn add(self, other: Duration) -> Duration {
        Duration::from_nanos(self.total_nanos() + other.total_nanos())
    }
}

impl Sub for Duration {
    type Output = Duration;

    fn sub(self, other: Duration) -> Duration {
        Duration::from_nanos(self.total_nanos() - other.total_nanos())
    }
}

impl Add<Duration> for Time {
    type Output = Timestamp;

    fn add(self, duration: Duration) -> Timestamp {
        Timestamp::from(self) + duration
    }
}

impl Sub<Duration> for Time {
    type Output = Timestamp;

    fn sub(self, duration: Duration) -> Timestamp {
        Timestamp::from(self) - duration
    }
}

impl From<Time> for Timestamp {
    fn from(time: Time) -> Timestamp {
        let nanos = (time.0 % 1_000_000) as i32 * 1_000;
        Timestamp { seconds: (time.0 / 1_000_000) as i64, nanos }
    }
}

/// In a key, a time has two elements. Earlier times come first.
impl TuplePack for Timestamp {
    fn pack<W: Write>(&self, w: &mut W, depth: TupleDepth) -> io::Result<VersionstampOffset> {
        let mut offset = self.seconds.pack(w, depth)?;
        offset += self.nanos.pack(w, depth)?;
        Ok(offset)
    }
}

/// The text does not describe a time or a duration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InvalidTime;

impl fmt::Display for InvalidTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not a valid time or duration")
    }
}

macro_rules! text_form {
    ($($type:ident: $expected:expr, $read:expr);*) => {
        $(impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                prost_types::$type { seconds: self.seconds, nanos: self.nanos }.fmt(f)
            }
        }

        impl FromStr for $type {
            type Err = InvalidTime;

            fn from_str(text: &str) -> Result<$type, InvalidTime> {
                // prost also accepts a date alone, as midnight. Times contain a T, durations an s.
                if !text.contains(['T', 't', 's']) {
                    return Err(InvalidTime);
                }
                let prost_types::$type { seconds, nanos } =
                    text.parse().map_err(|_| InvalidTime)?;
                Ok($type { seconds, nanos })
            }
        }

        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<$type, D::Error> {
                struct Text;
                impl Visitor<'_> for Text {
                    type Value = $type;

                    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                        f.write_str($expected)
                    }

                    fn visit_str<E: Error>(self, text: &str) -> Result<$type, E> {
                        $read(text).map_err(|valid| E::invalid_value(Unexpected::Str(text), &valid))
                    }
                }
                deserializer.deserialize_str(Text)
            }
        })*
    };
}
text_form! {
    Timestamp: "a time like \"2026-12-24T18:00:00Z\"", Timestamp::read_time_or_date;
    Duration: VALID_DURATIONS, Duration::read
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::keyspace::pack_onto;

    #[test]
    fn text_and_value_correspond() {
        for (text, seconds, nanos) in [
            ("1970-01-01T00:00:00Z", 0, 0),
            ("2026-12-24T18:00:00.500Z", 1_798_135_200, 500_000_000),
            ("1964-05-01T00:00:00Z", -178_934_400, 0),
        ] {
            let time = Timestamp { seconds, nanos };
            assert_eq!((time.to_string(), text.parse()), (text.to_owned(), Ok(time)));
        }
        let with_offset = "2026-12-24T19:00:00+01:00".parse();
        assert_eq!(with_offset, Ok(Timestamp { seconds: 1_798_135_200, nanos: 0 }));
        assert_eq!(Duration::from_millis(-1_500).to_string(), "-1.500s");
        assert_eq!("90s".parse(), Ok(Duration::from_secs(90)));
        assert_eq!("90".parse::<Duration>(), Err(InvalidTime));
        assert_eq!("tomorrow".parse::<Timestamp>(), Err(InvalidTime));
        assert_eq!("2026-12-24".parse::<Timestamp>(), Err(InvalidTime));
    }

    #[test]
    fn arithmetic_crosses_1970_and_stays_in_range() {
        let epoch = Timestamp::default();
        let before = epoch - Duration::from_millis(1);
        assert_eq!(before, Timestamp { seconds: -1, nanos: 999_000_000 });
        assert_eq!(epoch - before, Duration::from_millis(1));
        assert_eq!(
            Time(1_500_000) + Duration::from_mins(1),
            "1970-01-01T00:01:01.5Z".parse().unwrap()
        );
        let last = Timestamp { seconds: i64::MAX, nanos: 0 };
        assert_eq!((last + Duration::from_days(1)).seconds, i64::MAX);
    }

    #[test]
    fn keys_have_the_order_of_times() {
        let times = [-5, -1, 0, 1, 300].map(|seconds| Timestamp { seconds, nanos: 7 });
        let mut keys = times.map(|time| {
            let mut key = Vec::new();
            pack_onto(&time, &mut key);
            key
        });
        let sorted = keys.clone();
        keys.sort();
        assert_eq!(keys, sorted);
    }
}
