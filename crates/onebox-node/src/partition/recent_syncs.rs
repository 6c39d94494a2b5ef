//! Measures how long the recent syncs of a log took.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use onebox_replica::SyncTimes;

use crate::machine::clocks::micros;
use crate::machine::mutex::lock;

/// The moving average of the log's sync times, the start of the last sync, and the last times.
#[derive(Default)]
pub(crate) struct RecentSyncs(Mutex<(u64, Option<Instant>, SyncTimes)>);

impl RecentSyncs {
    /// An idle node must not report a slow disk forever.
    const AGE_MAX: Duration = Duration::from_secs(30);

    pub(crate) fn add(&self, started: Instant) {
        let (time, (average, last, times)) = (micros(started.elapsed()), &mut *lock(&self.0));
        (*average, *last) = ((7 * *average + time) / 8, Some(started));
        times.add(time);
    }

    pub(crate) fn least_micros(&self) -> u64 {
        lock(&self.0).2.least()
    }

    pub(crate) fn micros(&self) -> u64 {
        let (average, last, _) = *lock(&self.0);
        if last.is_some_and(|last| last.elapsed() < Self::AGE_MAX) { average } else { 0 }
    }
}
