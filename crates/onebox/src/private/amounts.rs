//! Gives the generated `Decimal` and `Money` of a schema their arithmetic, and their form in keys.
//!
//! Each schema has its own copies of these messages, because they follow its options `json_numbers`
//! and `inline_text`. The macros here implement the traits for such a copy.

pub use onebox_service::amount_keys::{
    self, DecimalKey, TupleDepth, TuplePack, VersionstampOffset,
};
pub use onebox_service::decimal::{self, AmountError, BigDecimal, Operator};
pub use onebox_service::key_fields::KeyFields;
pub use onebox_service::money::Money;

/// An operand of a calculation: a `Decimal`, an integer, or a text like `"1.19"`.
pub trait Number {
    /// Returns the value.
    ///
    /// # Errors
    /// The operand is malformed.
    fn number(&self) -> Result<BigDecimal, AmountError>;
}

impl<T: Number + ?Sized> Number for &T {
    fn number(&self) -> Result<BigDecimal, AmountError> {
        (**self).number()
    }
}

macro_rules! numbers {
    ($($type:ty),* => |$it:ident| $number:expr) => {
        $(impl Number for $type {
            fn number(&self) -> Result<BigDecimal, AmountError> {
                let $it = self;
                $number
            }
        })*
    };
}
numbers!(str, String => |text| decimal::parse(text));
numbers!(i32, i64, u32, u64 => |integer| Ok(BigDecimal::from(*integer)));
numbers!(usize => |count| Ok(BigDecimal::from(*count as u64)));

/// Returns the result of a calculation.
///
/// # Panics
/// If it has none, like an overflow of an integer.
#[track_caller]
pub fn result<T>(calculate: impl FnOnce() -> Result<T, AmountError>) -> T {
    match calculate() {
        Ok(value) => value,
        Err(error) => panic!("cannot calculate: {error}"),
    }
}

/// Implements operators for a type and for a reference to it. Both call its function `$function`.
#[doc(hidden)]
#[macro_export]
macro_rules! amount_operators {
    ($type:ty, $operand:path, $function:ident: $($trait:ident $name:ident $operator:ident),*) => {
        $($crate::amount_operators!(@ $type, $type, $operand, $function, $trait $name $operator);
        $crate::amount_operators!(@ &$type, $type, $operand, $function, $trait $name $operator);)*
    };
    (@ $left:ty, $type:ty, $operand:path, $function:ident, $trait:ident $name:ident $op:ident) => {
        impl<T: $operand> ::core::ops::$trait<T> for $left {
            type Output = $type;

            #[track_caller]
            fn $name(self, other: T) -> $type {
                self.$function($crate::private::amounts::Operator::$op, other)
            }
        }
    };
}

/// Implements the traits that a decimal and money have in common. `$key` is the field of a key.
#[doc(hidden)]
#[macro_export]
macro_rules! amount_traits {
    ($type:ty, |$it:ident| $key:expr) => {
        impl<T: ::core::borrow::Borrow<$type>> ::core::iter::Sum<T> for $type {
            fn sum<I: ::core::iter::Iterator<Item = T>>(items: I) -> Self {
                items.fold(Self::default(), |sum, item| sum + item.borrow())
            }
        }

        impl $crate::private::amounts::KeyFields for &$type {
            fn append_to(&self, out: &mut ::std::vec::Vec<u8>) {
                let $it = self;
                $crate::private::amounts::KeyFields::append_to(&$key, out);
            }
        }

        impl $crate::private::amounts::TuplePack for $type {
            fn pack<W: ::std::io::Write>(
                &self,
                out: &mut W,
                _: $crate::private::amounts::TupleDepth,
            ) -> ::std::io::Result<$crate::private::amounts::VersionstampOffset> {
                $crate::private::amounts::amount_keys::pack(&self, out)
            }
        }
    };
}

/// Implements the API of a generated `Decimal`.
#[doc(hidden)]
#[macro_export]
macro_rules! decimal_type {
    ($type:ty) => {
        const _: () = {
            use ::core::cmp::Ordering;
            use ::core::result::Result;
            use $crate::private::amounts as api;

            impl $type {
                /// Converts an integer, or a text like `"1.50"`. Panics if that is malformed.
                #[track_caller]
                pub fn of(number: impl api::Number) -> Self {
                    Self::from_result(|| number.number())
                }

                /// Rounds a half away from zero. The result has exactly these places.
                #[track_caller]
                pub fn round(&self, places: u32) -> Self {
                    Self::from_result(|| api::decimal::round(&api::Number::number(self)?, places))
                }

                /// Compares the values, so that 1.0 equals 1.00. `==` compares the texts.
                #[track_caller]
                pub fn compare(&self, other: impl api::Number) -> Ordering {
                    let own = api::result(|| api::Number::number(self));
                    own.cmp(&api::result(|| other.number()))
                }

                #[track_caller]
                fn with_number(&self, operator: api::Operator, other: impl api::Number) -> Self {
                    Self::from_result(|| {
                        let own = api::Number::number(self)?;
                        api::decimal::calculate(&own, operator, &other.number()?)
                    })
                }

                #[track_caller]
                fn from_result(
                    number: impl FnOnce() -> Result<api::BigDecimal, api::AmountError>,
                ) -> Self {
                    Self { value: api::result(|| api::decimal::write(&number()?)).into() }
                }
            }

            impl api::Number for $type {
                fn number(&self) -> Result<api::BigDecimal, api::AmountError> {
                    api::decimal::parse(&self.value)
                }
            }

    $crate::amount_operators!($type, api::Number, with_number:
                Add add Add, Sub sub Subtract, Mul mul Multiply, Div div Divide);
            $crate::amount_traits!($type, |it| api::DecimalKey(&it.value));
        };
    };
}

/// Implements the API of a generated `Money`.
#[doc(hidden)]
#[macro_export]
macro_rules! money_type {
    ($type:ty) => {
        const _: () = {
            use ::core::borrow::Borrow;
            use ::core::cmp::Ordering;
            use ::core::result::Result;
            use $crate::private::amounts as api;

            impl $type {
                /// Takes a code like `"EUR"`, and a `Decimal`, an integer or a text like `"1.50"`.
                /// Panics if one of them is malformed.
                #[track_caller]
                pub fn of(currency: &str, amount: impl api::Number) -> Self {
                    Self::from_result(|| api::Money::new(currency, &amount.number()?))
                }

                /// Returns the amount as the text of a decimal, like `1.5`.
                #[track_caller]
                pub fn amount(&self) -> ::std::string::String {
                    api::result(|| api::decimal::write(&self.fields().amount()?))
                }

                /// Rounds a half away from zero.
                #[track_caller]
                pub fn round(&self, places: u32) -> Self {
                    Self::from_result(|| self.fields().round(places))
                }

                /// Compares the amounts. Panics if the currencies differ.
                #[track_caller]
                pub fn compare(&self, other: impl Borrow<Self>) -> Ordering {
                    api::result(|| self.fields().compare(&other.borrow().fields()))
                }

                #[track_caller]
                fn with_money(&self, operator: api::Operator, other: impl Borrow<Self>) -> Self {
                    Self::from_result(|| self.fields().combine(operator, &other.borrow().fields()))
                }

                #[track_caller]
                fn with_number(&self, operator: api::Operator, other: impl api::Number) -> Self {
                    Self::from_result(|| self.fields().scale(operator, &other.number()?))
                }

                fn fields(&self) -> api::Money {
                    let currency_code = self.currency_code.as_str().into();
                    api::Money { currency_code, units: self.units, nanos: self.nanos }
                }

                #[track_caller]
                fn from_result(
                    money: impl FnOnce() -> Result<api::Money, api::AmountError>,
                ) -> Self {
                    let api::Money { currency_code, units, nanos } = api::result(money);
                    Self { currency_code: currency_code.into(), units, nanos }
                }
            }

    $crate::amount_operators!($type, Borrow<$type>, with_money:
                Add add Add, Sub sub Subtract);
    $crate::amount_operators!($type, api::Number, with_number:
                Mul mul Multiply, Div div Divide);
            $crate::amount_traits!($type, |it| it.fields());
        };
    };
}
