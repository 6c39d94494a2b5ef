//! Permits only the actions of a `SELECT`. Actions that a later SQLite adds are refused.

use std::ffi::{c_char, c_int, c_void};

use onebox_service::{Outcome, Refusal};
use rusqlite::ffi;

use super::{execution, invalid, string};

/// The beginnings of the functions that load code, take pointers, or run statements of their own.
const REFUSED_FUNCTIONS: [&str; 5] = ["load_extension", "fts", "rtree", "sqlcipher", "sqlite_log"];

/// The beginnings of the functions that a declared query cannot use.
const UNSTABLE_FUNCTIONS: [&str; 2] = ["random", "sqlite_"];

pub(super) unsafe extern "C" fn authorize(
    _data: *mut c_void,
    action: c_int,
    first: *const c_char,
    second: *const c_char,
    _database: *const c_char,
    _view: *const c_char,
) -> c_int {
    // SAFETY: Point 2 of the argument. SQLite passes texts or null.
    let (execution, first, second) = unsafe { (execution(), string(first), string(second)) };
    let permitted = execution.guard(|| {
        let is_unstable = action == ffi::SQLITE_FUNCTION
            && UNSTABLE_FUNCTIONS.iter().any(|it| second.starts_with(it));
        if is_unstable && execution.request.is_some() {
            return Err(invalid(format!(
                "{second}() can differ between two runs on the same rows; pass a value in the request"
            )));
        }
        check(action, &first.to_lowercase(), &second)
    });
    permitted.map_or(ffi::SQLITE_DENY, |()| ffi::SQLITE_OK)
}

fn check(action: c_int, table: &str, function: &str) -> Outcome<()> {
    match action {
        // The catalogue of SQLite is empty, which would look like a service without tables.
        ffi::SQLITE_READ if matches!(table, "sqlite_master" | "sqlite_schema") => {
            Err(invalid(format!("{table} is not available; `sql .tables` lists the tables")))
        }
        ffi::SQLITE_FUNCTION if REFUSED_FUNCTIONS.iter().any(|it| function.starts_with(it)) => {
            Err(invalid(format!("the function {function} is not available on a node")))
        }
        ffi::SQLITE_SELECT | ffi::SQLITE_READ | ffi::SQLITE_FUNCTION | ffi::SQLITE_RECURSIVE => {
            Ok(())
        }
        _ => Err(read_only()),
    }
}

pub(super) fn read_only() -> Refusal {
    invalid("SQL on a node is read-only, and runs only SELECT; call a method to change data")
}
