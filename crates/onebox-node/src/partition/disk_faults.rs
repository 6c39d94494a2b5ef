//! The faults that the admin API injects into the disk of a partition.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const SLOW_SYNC: Duration = Duration::from_millis(100);

/// The injected faults of a partition's disk.
#[derive(Default)]
pub(crate) struct DiskFaults {
    pub(crate) is_full: AtomicBool,
    pub(crate) is_slow: AtomicBool,
}

impl DiskFaults {
    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    pub(crate) fn delay_sync(&self) {
        if self.is_slow.load(Ordering::Relaxed) {
            std::thread::sleep(SLOW_SYNC);
        }
    }
}
