//! Uses transparent huge pages only once the process has much data. They save most page faults of
//! memtables and flushes, but would add tens of MiB to each small node.
//!
//! The allocator requests these pages. This module only withholds the permission.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::machine::memory_limit::usable_memory;

/// The rows of a partition, and the memory of the process, from which huge pages are worth their cost.
const ROWS_MIN: u64 = 400_000;
const MEMORY_BYTES_MIN: u64 = 4 << 30;

/// False also if the operator has disabled huge pages.
static IS_WITHHELD: AtomicBool = AtomicBool::new(false);

/// Disables huge pages until a partition is large.
pub fn withhold() {
    if set_disabled(true) {
        IS_WITHHELD.store(true, Ordering::Relaxed);
    }
}

/// Enables huge pages if a partition with so many rows is large.
pub(crate) fn permit_for(rows: u64) {
    if rows >= ROWS_MIN
        && IS_WITHHELD.load(Ordering::Relaxed)
        && usable_memory() >= MEMORY_BYTES_MIN
    {
        permit();
    }
}

/// Undoes [`withhold`]. A new program would inherit it, and take it for the choice of the operator.
pub fn permit() {
    if IS_WITHHELD.swap(false, Ordering::Relaxed) {
        set_disabled(false);
    }
}

/// Returns true if this has changed the state of the process.
#[cfg(target_os = "linux")]
fn set_disabled(is_disabled: bool) -> bool {
    rustix::thread::transparent_huge_pages_are_disabled() == Ok(!is_disabled)
        && rustix::thread::disable_transparent_huge_pages(is_disabled).is_ok()
}

#[cfg(not(target_os = "linux"))]
fn set_disabled(_is_disabled: bool) -> bool {
    false
}
