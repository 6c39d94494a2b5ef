//! The parts of the proto3 JSON mapping that the code of pbjson lacks: `null` for any field, all
//! spellings of integers, numbers that are not finite, and unknown values of enums.
//!
//! `onebox-schema` makes that code call this module.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{self, Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde::ser::{Serialize, Serializer};

/// The smallest number from which on a double does not hold every integer.
const EXACT_INTEGER_END: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
const NO_NUMBER: &str = "expected a number that fits the field, plain or in quotes";

/// Reads the values of fields.
pub trait Fields<'de>: MapAccess<'de> {
    /// Reads a value. `null` stands for the default.
    ///
    /// # Errors
    /// The value is invalid.
    fn next_or_default<T: Deserialize<'de> + Default>(&mut self) -> Result<T, Self::Error> {
        self.next_value::<Option<T>>().map(Option::unwrap_or_default)
    }

    /// Reads a map. `null` stands for an empty one.
    ///
    /// # Errors
    /// The map is invalid, or has a key twice.
    fn next_map<K: Deserialize<'de> + Ord, V: Deserialize<'de>>(
        &mut self,
    ) -> Result<BTreeMap<K, V>, Self::Error> {
        Ok(self.next_value::<Option<Entries<K, V>>>()?.map_or_else(BTreeMap::new, |it| it.0))
    }

    /// Skips a value. Returns true if it is `null`.
    ///
    /// # Errors
    /// The text is not JSON.
    fn skip_null(&mut self) -> Result<bool, Self::Error> {
        Ok(self.next_value::<Option<IgnoredAny>>()?.is_none())
    }
}

impl<'de, M: MapAccess<'de>> Fields<'de> for M {}

struct Entries<K, V>(BTreeMap<K, V>);

impl<'de, K: Deserialize<'de> + Ord, V: Deserialize<'de>> Deserialize<'de> for Entries<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Entries(BTreeMap::new()))
    }
}

impl<'de, K: Deserialize<'de> + Ord, V: Deserialize<'de>> Visitor<'de> for Entries<K, V> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<M: MapAccess<'de>>(mut self, mut map: M) -> Result<Self, M::Error> {
        while let Some((key, value)) = map.next_entry()? {
            if self.0.insert(key, value).is_some() {
                return Err(de::Error::custom("the map has a key twice"));
            }
        }
        Ok(self)
    }
}

/// Bytes in base64.
#[derive(Debug, Default)]
pub struct Base64<T>(pub T);

impl<'de, T: From<Vec<u8>>> Deserialize<'de> for Base64<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        pbjson::private::BytesDeserialize::deserialize(deserializer).map(|bytes| Base64(bytes.0))
    }
}

/// A number, plain or in quotes.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Number<T>(pub T);

/// A numeric type of protobuf. Each function returns `None` if the type lacks the value.
pub trait Numeric: Sized {
    /// Converts a plain number without a fraction and an exponent.
    fn from_integer(number: i128) -> Option<Self>;
    /// Converts any other plain number.
    fn from_double(number: f64) -> Option<Self>;
    /// Converts a number in quotes or in a URL.
    fn from_text(text: &str) -> Option<Self>;
}

macro_rules! integers {
    ($($type:ty),*) => {$(
        impl Numeric for $type {
            fn from_integer(number: i128) -> Option<$type> {
                number.try_into().ok()
            }

            fn from_double(number: f64) -> Option<$type> {
                let is_exact = number.fract() == 0.0 && number.abs() < EXACT_INTEGER_END;
                Self::from_integer(is_exact.then_some(number as i128)?)
            }

            fn from_text(text: &str) -> Option<$type> {
                text.parse().ok().or_else(|| Self::from_integer(whole_number(text)?))
            }
        }
    )*};
}
integers!(i32, u32, i64, u64);

/// Parses a number with a fraction or an exponent, exactly.
fn whole_number(text: &str) -> Option<i128> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
    if !fraction.starts_with(|digit: char| digit.is_ascii_digit()) || whole.parse::<i128>().is_err()
    {
        return None;
    }
    let fraction = fraction.trim_end_matches('0');
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let exponent = i64::from(exponent.parse::<i32>().ok()?) - fraction.len() as i64;
    let scale = || 10_i128.checked_pow(exponent.unsigned_abs().try_into().ok()?);
    match digits {
        0 => Some(0),
        _ if exponent >= 0 => digits.checked_mul(scale()?),
        _ => scale().filter(|scale| digits % scale == 0).map(|scale| digits / scale),
    }
}

impl<'de, T: Numeric> Deserialize<'de> for Number<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let number = deserializer.deserialize_any(NumberVisitor(PhantomData))?;
        number.map(Number).ok_or_else(|| de::Error::custom(NO_NUMBER))
    }
}

struct NumberVisitor<T>(PhantomData<T>);

impl<T: Numeric> Visitor<'_> for NumberVisitor<T> {
    type Value = Option<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(NO_NUMBER.trim_start_matches("expected "))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Option<T>, E> {
        Ok(T::from_integer(number.into()))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Option<T>, E> {
        Ok(T::from_integer(number.into()))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Option<T>, E> {
        Ok(T::from_double(number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Option<T>, E> {
        Ok(T::from_text(text))
    }
}

/// Writes a floating point field, list or map, with a text for each number that is not finite.
#[derive(Debug)]
pub struct Floats<'f, T>(pub &'f T);

macro_rules! floats {
    ($($type:ty),*) => {$(
        impl Numeric for $type {
            fn from_integer(number: i128) -> Option<$type> {
                Some(number as $type)
            }

            fn from_double(number: f64) -> Option<$type> {
                Some(number as $type).filter(|rounded| rounded.is_finite() || !number.is_finite())
            }

            fn from_text(text: &str) -> Option<$type> {
                let is_word = !text.contains(|digit: char| digit.is_ascii_digit());
                text.parse().ok().filter(|number: &$type| number.is_finite() || is_word)
            }
        }

        impl Serialize for Floats<'_, $type> {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                match *self.0 {
                    <$type>::INFINITY => serializer.serialize_str("Infinity"),
                    <$type>::NEG_INFINITY => serializer.serialize_str("-Infinity"),
                    number if number.is_nan() => serializer.serialize_str("NaN"),
                    number => number.serialize(serializer),
                }
            }
        }

        impl Serialize for Floats<'_, Vec<$type>> {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_seq(self.0.iter().map(Floats))
            }
        }

        impl<K: Serialize> Serialize for Floats<'_, BTreeMap<K, $type>> {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_map(self.0.iter().map(|(key, number)| (key, Floats(number))))
            }
        }
    )*};
}
floats!(f32, f64);

/// The value of an enum field: its name, or its number if the schema has no name for it.
#[derive(Debug)]
pub struct EnumValue<E>(Result<E, i32>);

impl<E: Serialize> Serialize for EnumValue<E> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.0 {
            Ok(known) => known.serialize(serializer),
            Err(number) => number.serialize(serializer),
        }
    }
}

/// Completes the lookup of an enum's number.
pub trait OrNumber<E> {
    /// Returns the value, or else its number.
    ///
    /// # Errors
    /// Never. The code around the call expects a result.
    fn or_number<Error>(self, number: i32) -> Result<EnumValue<E>, Error>;
}

impl<E> OrNumber<E> for Result<E, prost::UnknownEnumValue> {
    fn or_number<Error>(self, number: i32) -> Result<EnumValue<E>, Error> {
        Ok(EnumValue(self.map_err(|_| number)))
    }
}
