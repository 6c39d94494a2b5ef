//! Passes values and arrays between SQLite and Rust.

use std::ffi::{c_char, c_int};

use onebox_service::Outcome;
use rusqlite::ffi;

use super::memory;
use crate::value::{NAN, Value, large_blob};

/// # Safety
/// The value is valid, and does not change during `'v`.
pub(super) unsafe fn read<'v>(value: *mut ffi::sqlite3_value) -> Outcome<Value<'v>> {
    // SAFETY: The length is read after the pointer, as SQLite requires.
    unsafe {
        let bytes = || {
            let is_empty = ffi::sqlite3_value_bytes(value) == 0;
            let start = ffi::sqlite3_value_blob(value).cast::<u8>();
            // SQLite allocates a `zeroblob` only now.
            if start.is_null() && !is_empty {
                return Err(memory::exhausted());
            }
            Ok(array(start, ffi::sqlite3_value_bytes(value)))
        };
        Ok(match ffi::sqlite3_value_type(value) {
            ffi::SQLITE_INTEGER => Value::Integer(ffi::sqlite3_value_int64(value)),
            ffi::SQLITE_FLOAT => Value::Real(ffi::sqlite3_value_double(value)),
            ffi::SQLITE_TEXT => {
                let start = ffi::sqlite3_value_text(value);
                if start.is_null() {
                    return Err(memory::exhausted());
                }
                Value::Text(array(start, ffi::sqlite3_value_bytes(value)))
            }
            ffi::SQLITE_BLOB => Value::of_blob(bytes()?),
            _ => Value::Null,
        })
    }
}

/// # Safety
/// The context is that of the running callback.
pub(super) unsafe fn set_result(context: *mut ffi::sqlite3_context, value: Value<'_>) {
    let copy = ffi::SQLITE_TRANSIENT();
    // SAFETY: SQLite copies the bytes before it returns.
    unsafe {
        let set_blob =
            |it: &[u8]| ffi::sqlite3_result_blob(context, start(it).cast(), length(it), copy);
        match value {
            Value::Null => ffi::sqlite3_result_null(context),
            Value::Integer(number) => ffi::sqlite3_result_int64(context, number),
            Value::Large(number) => set_blob(&large_blob(number)),
            Value::Real(number) if number.is_nan() => set_result(context, Value::Text(NAN)),
            Value::Real(number) => ffi::sqlite3_result_double(context, number),
            Value::Text(text) => ffi::sqlite3_result_text(context, start(text), length(text), copy),
            Value::Blob(blob) => set_blob(blob),
        }
    }
}

/// # Safety
/// The statement is prepared, and does not run.
pub(super) unsafe fn bind(
    statement: *mut ffi::sqlite3_stmt,
    number: c_int,
    value: Value<'_>,
) -> c_int {
    let copy = ffi::SQLITE_TRANSIENT();
    // SAFETY: SQLite copies the bytes before it returns.
    unsafe {
        let bind_blob = |it: &[u8]| {
            ffi::sqlite3_bind_blob(statement, number, start(it).cast(), length(it), copy)
        };
        match value {
            Value::Null => ffi::sqlite3_bind_null(statement, number),
            Value::Integer(integer) => ffi::sqlite3_bind_int64(statement, number, integer),
            Value::Large(integer) => bind_blob(&large_blob(integer)),
            Value::Real(real) if real.is_nan() => bind(statement, number, Value::Text(NAN)),
            Value::Real(real) => ffi::sqlite3_bind_double(statement, number, real),
            Value::Text(it) => {
                ffi::sqlite3_bind_text(statement, number, start(it), length(it), copy)
            }
            Value::Blob(blob) => bind_blob(blob),
        }
    }
}

/// SQLite rejects the largest length before it reads a byte.
fn length(bytes: &[u8]) -> c_int {
    c_int::try_from(bytes.len()).unwrap_or(c_int::MAX)
}

/// An empty slice can have a dangling pointer.
fn start(bytes: &[u8]) -> *const c_char {
    if bytes.is_empty() { c"".as_ptr() } else { bytes.as_ptr().cast() }
}

/// # Safety
/// The array has this length, and does not change during `'a`. An empty array can be null.
pub(super) unsafe fn array<'a, T>(start: *const T, length: c_int) -> &'a [T] {
    match usize::try_from(length) {
        // SAFETY: The caller guarantees it.
        Ok(length @ 1..) => unsafe { std::slice::from_raw_parts(start, length) },
        Ok(0) | Err(_) => &[],
    }
}
