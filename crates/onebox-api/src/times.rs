//! Refuses a time or a duration in a gRPC request if JSON has no form for it. Other clients could
//! not read the value.

use std::fmt::Arguments;

use onebox_service::{BadRequest, Duration, Method, Timestamp};

use crate::json::decode_request_of;

/// A time, a duration, or a message that contains some. Generated code implements it.
pub trait Times {
    /// Checks all times and durations.
    ///
    /// # Errors
    /// The first one that is invalid.
    fn check_times(&self) -> Result<(), BadRequest>;
}

impl Times for Timestamp {
    fn check_times(&self) -> Result<(), BadRequest> {
        require(self.is_valid(), "is no time in the years 1 to 9999")
    }
}

impl Times for Duration {
    fn check_times(&self) -> Result<(), BadRequest> {
        require(self.is_valid(), "is no duration of at most 10,000 years")
    }
}

impl<M: Times> Times for Box<M> {
    fn check_times(&self) -> Result<(), BadRequest> {
        (**self).check_times()
    }
}

fn require(is_valid: bool, problem: &str) -> Result<(), BadRequest> {
    let invalid = || BadRequest { problem: problem.to_owned(), ..BadRequest::default() };
    is_valid.then_some(()).ok_or_else(invalid)
}

/// Checks the value of a field.
///
/// # Errors
/// The invalid value, with the path of its field.
pub fn check_times_in(field: Arguments<'_>, value: &impl Times) -> Result<(), BadRequest> {
    value.check_times().map_err(|error| {
        let dot = if error.field.is_empty() { "" } else { "." };
        BadRequest { field: format!("{field}{dot}{}", error.field), ..error }
    })
}

/// Checks an encoded request of `M`.
///
/// # Errors
/// The invalid value, with the path of its field.
pub fn check_request_times<M: Method<Request: Times>>(request: &[u8]) -> Result<(), BadRequest> {
    decode_request_of::<M>(request).map_or(Ok(()), |request| request.check_times())
}
