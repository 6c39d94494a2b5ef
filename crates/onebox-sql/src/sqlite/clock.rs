//! Gives the log time to `'now'` and `current_timestamp` in declared queries.
//!
//! SQLite reads the time from its interface to the operating system. This module registers a copy
//! of the default interface with another clock. A database in memory uses no file.

use std::ffi::{CStr, c_int};
use std::ptr::{null, null_mut};
use std::sync::Once;

use rusqlite::ffi;

use super::execution;

const NAME: &CStr = c"onebox-log-time";
/// The milliseconds from the beginning of the Julian days to 1970.
const UNIX_EPOCH_MILLIS: i64 = 210_866_760_000_000;

/// Returns the name of the interface.
pub(super) fn with_log_time() -> &'static CStr {
    static REGISTERED: Once = Once::new();
    // SAFETY: The default interface exists, and its functions use only fields that the copy has.
    // SQLite keeps the copy, which is never freed.
    REGISTERED.call_once(|| unsafe {
        let Some(default) = ffi::sqlite3_vfs_find(null()).as_ref() else { return };
        let copy = ffi::sqlite3_vfs {
            pNext: null_mut(),
            zName: NAME.as_ptr(),
            xCurrentTimeInt64: Some(now),
            ..*default
        };
        ffi::sqlite3_vfs_register(Box::into_raw(Box::new(copy)), 0);
    });
    NAME
}

unsafe extern "C" fn now(_: *mut ffi::sqlite3_vfs, millis: *mut ffi::sqlite3_int64) -> c_int {
    // SAFETY: Only a running statement reads the time. SQLite passes a place for the result.
    unsafe {
        let execution = execution();
        let time = execution.guard(|| Ok(execution.request.map(|request| request.now())));
        let Some(time) = time.flatten() else { return ffi::SQLITE_ERROR };
        *millis = UNIX_EPOCH_MILLIS + (time.0 / 1_000) as i64;
    }
    ffi::SQLITE_OK
}
