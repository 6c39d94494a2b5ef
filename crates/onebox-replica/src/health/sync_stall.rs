//! Detects a disk that hangs: the sync of a log frame has not returned for `sync_stall_max`.
//!
//! A sync that returns with an error is not a stall. It stops the replica.

use crate::protocol::notice::Notice;

/// The longest time that one tick adds. After a suspension of the process, many seconds lie between
/// two ticks, but the sync may have returned long ago.
const TICK_TIME_MAX: u64 = 200_000;

/// Measures the current sync of the log.
#[derive(Debug, Default)]
pub(crate) struct SyncStall {
    /// Microseconds that the current sync has taken so far.
    waited: u64,
    ticked_at: u64,
    stalled: bool,
}

impl SyncStall {
    pub(crate) fn is_stalled(&self) -> bool {
        self.stalled
    }

    /// Returns the microseconds that the current sync has taken, if the disk hangs.
    pub(crate) fn duration(&self) -> Option<u64> {
        self.stalled.then_some(self.waited)
    }

    /// Records a tick. Returns a notice when a stall begins.
    pub(crate) fn tick(&mut self, uptime: u64, is_syncing: bool, max: u64) -> Option<Notice> {
        let passed = uptime.saturating_sub(std::mem::replace(&mut self.ticked_at, uptime));
        if !is_syncing {
            return None;
        }
        self.waited += passed.min(TICK_TIME_MAX);
        let begins = self.waited > max && !std::mem::replace(&mut self.stalled, self.waited > max);
        begins.then_some(Notice::SyncStalled { micros: self.waited })
    }

    /// Records that the current sync returned. Returns a notice when a stall ends.
    pub(crate) fn synced(&mut self) -> Option<Notice> {
        let micros = std::mem::take(&mut self.waited);
        std::mem::take(&mut self.stalled).then_some(Notice::SyncStallEnded { micros })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_begins_after_the_limit_and_ends_with_the_sync() {
        let mut stall = SyncStall::default();
        assert_eq!(stall.tick(100_000, true, 250_000), None);
        assert_eq!(stall.tick(200_000, true, 250_000), None);
        let begun = Notice::SyncStalled { micros: 300_000 };
        assert_eq!(stall.tick(300_000, true, 250_000), Some(begun));
        assert_eq!(stall.tick(400_000, true, 250_000), None, "the stall is reported once");
        assert_eq!(stall.duration(), Some(400_000));
        assert_eq!(stall.synced(), Some(Notice::SyncStallEnded { micros: 400_000 }));
        assert_eq!((stall.is_stalled(), stall.synced()), (false, None));
    }

    #[test]
    fn neither_idle_time_nor_a_suspended_process_is_a_stall() {
        let mut stall = SyncStall::default();
        assert_eq!(stall.tick(90_000_000, false, 250_000), None);
        assert_eq!(stall.tick(180_000_000, true, 250_000), None);
        assert!(!stall.is_stalled());
    }
}
