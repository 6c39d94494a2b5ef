//! Computes with the values of each [type](crate::types::Type), while a query runs.

pub(crate) mod arithmetic;
pub(crate) mod casts;
pub(crate) mod collations;
pub(crate) mod decimal;
pub(crate) mod json;
pub(crate) mod lists;
pub(crate) mod patterns;
pub(crate) mod sum;
pub(crate) mod texts;
pub(crate) mod times;

use std::ffi::CStr;

use onebox_service::Outcome;

use crate::errors::invalid;
use crate::types::Type;
use crate::value::{Held, Value};

/// The SQL function whose arguments are the position of an [`Operation`], and then its own.
pub(crate) const OPERATION: &CStr = c"onebox";
pub(crate) const ARGUMENTS_MAX: usize = 3;

/// Adds work to the cost of a query, in about the time of an instruction of SQLite.
pub(crate) type Charge<'c> = &'c dyn Fn(usize) -> Outcome<()>;
pub(crate) type Function = fn(&Call<'_>) -> Outcome<Held>;

/// A function with the types of its first argument and of its result. It receives no NULL, and
/// returns NULL instead.
#[derive(Clone)]
pub(crate) struct Operation {
    pub(crate) function: Function,
    pub(crate) from: Type,
    pub(crate) to: Type,
}

pub(crate) struct Call<'c> {
    pub(crate) arguments: &'c [Value<'c>],
    pub(crate) from: &'c Type,
    pub(crate) to: &'c Type,
    pub(crate) charge: Charge<'c>,
}

impl<'c> Call<'c> {
    pub(crate) fn text(&self, position: usize) -> Outcome<&'c str> {
        self.arguments[position].text().ok_or_else(|| invalid("a text of the query is not UTF-8"))
    }
}
