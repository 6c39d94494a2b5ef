//! Gives SQLite each [`Collation`] when a statement first names it.

use std::ffi::{c_char, c_int, c_void};
use std::ptr::null_mut;

use rusqlite::ffi;

use super::values::array;
use super::{execution, string};
use crate::values::collations::Collation;

/// # Safety
/// The connection is open.
pub(super) unsafe fn register(database: *mut ffi::sqlite3) -> c_int {
    // SAFETY: The caller guarantees it.
    unsafe { ffi::sqlite3_collation_needed(database, null_mut(), Some(create)) }
}

unsafe extern "C" fn create(
    _: *mut c_void,
    database: *mut ffi::sqlite3,
    _: c_int,
    name: *const c_char,
) {
    // SAFETY: SQLite calls this during a session. It owns the box from a successful call on, and
    // returns it once, to `destroy`.
    unsafe {
        let Some(Some(collation)) = execution().guard(|| Ok(Collation::of(&string(name)))) else {
            return;
        };
        let data = Box::into_raw(Box::new(collation)).cast();
        let code = ffi::sqlite3_create_collation_v2(
            database,
            name,
            ffi::SQLITE_UTF8,
            data,
            Some(compare),
            Some(destroy),
        );
        if code != ffi::SQLITE_OK {
            destroy(data);
        }
    }
}

unsafe extern "C" fn destroy(data: *mut c_void) {
    // SAFETY: See `create`.
    drop(unsafe { Box::from_raw(data.cast::<Collation>()) });
}

/// A sort is one instruction of SQLite, so each comparison pays for itself. After a failure, all texts
/// are equal, which ends the sort soon.
unsafe extern "C" fn compare(
    data: *mut c_void,
    left_bytes: c_int,
    left: *const c_void,
    right_bytes: c_int,
    right: *const c_void,
) -> c_int {
    // SAFETY: Only a running statement compares. SQLite passes each text with its length.
    let (execution, collation, left, right) = unsafe {
        let [left, right] = [array(left.cast(), left_bytes), array(right.cast(), right_bytes)];
        (execution(), &*data.cast::<Collation>(), left, right)
    };
    let compare = || {
        execution.charge(collation.work(left, right))?;
        Ok(collation.compare(left, right) as c_int)
    };
    if execution.has_failed() { 0 } else { execution.guard(compare).unwrap_or(0) }
}
