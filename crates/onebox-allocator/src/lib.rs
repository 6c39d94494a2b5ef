//! Tunes mimalloc, which has no safe interface for its options. A binary with another allocator is
//! not affected.
//!
//! The options are numbers in a static table, which mimalloc reads without a lock. Only the delay of
//! purges changes here. It decides when free pages return to the system, and never which memory is
//! free, so another thread may see the old or the new value.

use std::ffi::{c_int, c_long};
use std::sync::Once;

use libmimalloc_sys as _;

/// `mi_option_purge_delay` in versions 2 and 3 of `mimalloc.h`. The bindings lack this constant.
const PURGE_DELAY: c_int = 15;

/// Version 2 keeps large blocks ten times as long, which covers the time between two flushes.
const PURGE_DELAY_MS: c_long = 500;

// The feature `extended` of the bindings declares these, but adds a dependency.
unsafe extern "C" {
    fn mi_option_get(option: c_int) -> c_long;
    fn mi_option_set_default(option: c_int, value: c_long);
}

/// Keeps freed memory for some seconds, so that the next memtable and flush need no page faults.
/// The variable `MIMALLOC_PURGE_DELAY` takes precedence.
pub fn keep_freed_memory() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        if purge_delay_ms() < PURGE_DELAY_MS {
            // SAFETY: The option exists, and the header of this file covers concurrent reads.
            unsafe { mi_option_set_default(PURGE_DELAY, PURGE_DELAY_MS) }
        }
    });
}

fn purge_delay_ms() -> c_long {
    // SAFETY: The option exists, and mimalloc has initialized its table before `main`.
    unsafe { mi_option_get(PURGE_DELAY) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second run also proves that the number belongs to the option of this name.
    #[test]
    fn the_delay_rises_unless_the_operator_has_set_it() {
        keep_freed_memory();
        if let Ok(chosen) = std::env::var("MIMALLOC_PURGE_DELAY") {
            return assert_eq!(purge_delay_ms().to_string(), chosen);
        }
        assert!(purge_delay_ms() >= PURGE_DELAY_MS);
        let mut again = std::process::Command::new(std::env::current_exe().unwrap());
        assert!(again.env("MIMALLOC_PURGE_DELAY", "7").output().unwrap().status.success());
    }
}
