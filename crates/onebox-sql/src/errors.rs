//! The refusals of a query. None contains a value of a row, which may be personal.

use onebox_service::{Code, Refusal};

pub(crate) fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::platform(Code::InvalidArgument, message)
}

pub(crate) fn out_of_range(message: impl Into<String>) -> Refusal {
    Refusal::platform(Code::OutOfRange, message)
}

pub(crate) fn read_only() -> Refusal {
    invalid("SQL on a node is read-only, and runs only SELECT; call a method to change data")
}

pub(crate) fn too_large() -> Refusal {
    let size = crate::limits::SQL_VALUE_BYTES_MAX >> 20;
    let message = format!("a value of the query exceeds {size} MiB; select less");
    Refusal::platform(Code::ResourceExhausted, message)
}
