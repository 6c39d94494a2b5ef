//! Permits only the actions of a `SELECT`, in case that a translation has another one. Actions that a
//! later SQLite adds are refused.

use std::ffi::{c_char, c_int, c_void};

use rusqlite::ffi;

pub(super) extern "C" fn authorize(
    _data: *mut c_void,
    action: c_int,
    _first: *const c_char,
    _second: *const c_char,
    _database: *const c_char,
    _view: *const c_char,
) -> c_int {
    match action {
        ffi::SQLITE_SELECT | ffi::SQLITE_READ | ffi::SQLITE_FUNCTION | ffi::SQLITE_RECURSIVE => {
            ffi::SQLITE_OK
        }
        _ => ffi::SQLITE_DENY,
    }
}
