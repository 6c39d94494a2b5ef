//! Measures how long the recent syncs of a log took.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::machine::clocks::micros;
use crate::machine::mutex::lock;

/// The moving average of the log's sync times, and the start of the last sync.
#[derive(Default)]
pub(crate) struct RecentSyncs(Mutex<(u64, Option<Instant>)>);

impl RecentSyncs {
    /// An idle node must not report a slow disk forever.
    const AGE_MAX: Duration = Duration::from_secs(30);

    pub(crate) fn add(&self, started: Instant) {
        let mut recent = lock(&self.0);
        *recent = ((7 * recent.0 + micros(started.elapsed())) / 8, Some(started));
    }

    pub(crate) fn micros(&self) -> u64 {
        let (average, last) = *lock(&self.0);
        if last.is_some_and(|last| last.elapsed() < Self::AGE_MAX) { average } else { 0 }
    }
}
