//! Keeps rows that only this replica has computed out of its checkpoint.
//!
//! A follower compares its rows with the hashes in the log, but a leader writes those hashes. If a
//! leader with faulty memory flushed its rows, a lagging voter could receive them in a snapshot,
//! and would then vote for them. A flush therefore waits until a peer has applied its entries.
//! Until then, the older checkpoint and the log let every voter compute the state itself.
//!
//! The wait is bounded, because the only other running voter may need the flush for its snapshot.

use onebox_store::LogIndex;

/// An entry that no peer applies or disputes may be flushed after one to two times so many ticks.
const SILENCE_TICKS: u64 = 10;
/// Ticks after which a replica replays a disputed entry, and thus computes its rows a second time.
const DISPUTE_TICKS_MAX: u64 = 200;

/// The entries that this replica has executed as a leader, and their confirmation by its peers.
#[derive(Debug, Default)]
pub(crate) struct FlushGate {
    /// The last committed entry that this replica has executed.
    executed: LogIndex,
    /// Two replicas have computed the rows of all entries up to this one.
    reproduced: LogIndex,
    /// The values of `executed` at the last two multiples of [`SILENCE_TICKS`], the older first.
    samples: [LogIndex; 2],
    /// An entry after `reproduced` at which a peer has diverged, and the tick of its first report.
    dispute: Option<(LogIndex, u64)>,
}

impl FlushGate {
    /// Records the commit of an entry that this replica has executed.
    pub(crate) fn record_executed(&mut self, index: LogIndex) {
        if self.executed <= self.reproduced {
            self.reproduced = self.reproduced.max(LogIndex(index.0 - 1));
        }
        self.executed = index;
    }

    /// Records the last entry that a peer has applied.
    pub(crate) fn record_applied(&mut self, index: LogIndex) {
        self.reproduced = self.reproduced.max(index);
        self.dispute.take_if(|(at, _)| *at <= index);
    }

    /// Records that a peer has other rows after an entry.
    pub(crate) fn record_dispute(&mut self, at: LogIndex, ticks: u64) {
        if self.dispute.is_none() && self.reproduced < at && at <= self.executed {
            self.dispute = Some((at, ticks));
        }
    }

    pub(crate) fn is_disputed(&self) -> bool {
        self.dispute.is_some()
    }

    /// Counts a tick. Returns true if this replica must reopen its state.
    pub(crate) fn tick(&mut self, ticks: u64) -> bool {
        if ticks.is_multiple_of(SILENCE_TICKS) {
            self.samples = [self.samples[1], self.executed];
        }
        self.dispute.is_some_and(|(_, since)| ticks - since > DISPUTE_TICKS_MAX)
    }

    /// Returns the last entry up to `synced` that a flush may contain.
    pub(crate) fn flushable(&self, synced: LogIndex) -> LogIndex {
        let last = match self.dispute {
            Some((at, _)) => LogIndex(at.0 - 1),
            None => self.reproduced.max(self.samples[0]),
        };
        if last < self.executed { synced.min(last) } else { synced }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SYNCED: LogIndex = LogIndex(9);

    #[test]
    fn a_flush_waits_briefly_for_silent_peers() {
        let mut gate = FlushGate::default();
        gate.record_executed(LogIndex(5));
        gate.record_dispute(LogIndex(4), 0);
        assert!(!gate.is_disputed(), "another leader has executed entry 4");
        for ticks in 1..=2 * SILENCE_TICKS {
            assert_eq!(gate.flushable(SYNCED), LogIndex(4));
            assert!(!gate.tick(ticks));
        }
        assert_eq!(gate.flushable(SYNCED), SYNCED);
    }

    #[test]
    fn a_disputed_entry_needs_another_peer_or_a_replay() {
        let mut gate = FlushGate::default();
        gate.record_executed(LogIndex(5));
        gate.record_dispute(LogIndex(5), 0);
        assert_eq!((1..1_000).find(|ticks| gate.tick(*ticks)), Some(DISPUTE_TICKS_MAX + 1));
        assert_eq!(gate.flushable(SYNCED), LogIndex(4));
        gate.record_applied(LogIndex(5));
        assert_eq!(gate.flushable(SYNCED), SYNCED);
    }
}
