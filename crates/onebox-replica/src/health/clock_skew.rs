//! Compares this node's clock with the clocks of the other voters, to detect that it is wrong.
//!
//! Log time follows the leader's clock, and decides when sessions and idempotency keys expire. The
//! median of the voters' clocks counts as correct. A leader whose clock differs too much from the
//! median corrects log time and transfers its leadership. Of two clocks that differ, neither counts
//! as wrong. The log time of a new cluster then begins with the earlier one, because it can be
//! moved forward later, but never back.
//!
//! Network delay makes a peer's clock appear to be behind. The sample with the largest offset is
//! therefore the most accurate one.

use std::collections::BTreeMap;

use onebox_service::Time;

use crate::limits::{CLOCK_JUMP_MAX, CLOCK_SAMPLE_TICKS, CLOCK_SKEW_MAX};
use crate::protocol::clock::Clock;
use crate::protocol::membership::{Membership, PeerId};
use crate::protocol::notice::Notice;
use crate::protocol::peer::PeerMessage;

/// The clocks of the other voters, and the skew of this node's clock.
#[derive(Debug, Default)]
pub(crate) struct ClockSkew {
    peers: BTreeMap<PeerId, Sample>,
    /// How far the median is ahead of this node's clock, in microseconds. `None` if the difference
    /// is at most [`CLOCK_SKEW_MAX`] or is not known.
    skew: Option<i64>,
    /// Reused by every call, to avoid an allocation.
    sorted: Vec<i64>,
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    /// The peer's wall clock minus this process's uptime, which never jumps.
    offset: i64,
    /// The tick at which the sample arrived.
    received_at: u64,
}

fn offset(wall: u64, clock: Clock) -> i64 {
    wall.wrapping_sub(clock.uptime).cast_signed()
}

impl ClockSkew {
    /// Records the clock that a message reports.
    pub(crate) fn record(&mut self, message: &PeerMessage, clock: Clock, ticks: u64) {
        let sample = Sample { offset: offset(message.sent_at, clock), received_at: ticks };
        let last = self.peers.entry(PeerId(message.from)).or_insert(sample);
        if sample.offset >= last.offset || ticks - last.received_at >= CLOCK_SAMPLE_TICKS {
            *last = sample;
        }
    }

    /// Removes peers that are no longer voters.
    pub(crate) fn retain(&mut self, members: &Membership) {
        self.peers.retain(|peer, _| members.voters.contains(&peer.0));
    }

    /// Compares this node's clock with the median. Returns a notice when this node's clock becomes
    /// wrong, and when it is correct again.
    pub(crate) fn check(&mut self, clock: Clock, ticks: u64, voters: &[u64]) -> Option<Notice> {
        let ahead = self.median_ahead(clock, ticks, voters);
        if ahead.is_none() && !self.sorted.is_empty() {
            // A follower receives only the leader's clock. Their difference proves no correction.
            return None;
        }
        let skew = ahead.filter(|ahead| ahead.unsigned_abs() > CLOCK_SKEW_MAX);
        let was_skewed = std::mem::replace(&mut self.skew, skew).is_some();
        match skew {
            Some(ahead) if !was_skewed => Some(Notice::ClockSkewed { ahead }),
            None if was_skewed => Some(Notice::ClockSkewEnded),
            Some(_) | None => None,
        }
    }

    /// Returns true if this node's clock was wrong at the last check.
    pub(crate) fn is_skewed(&self) -> bool {
        self.skew.is_some()
    }

    /// Returns true if a peer's clock was close to the median at the last check, or if the peer's
    /// clock is not known.
    pub(crate) fn is_close(&self, peer: PeerId, clock: Clock) -> bool {
        let median = offset(clock.wall.0, clock).saturating_add(self.skew.unwrap_or(0));
        let distance = |sample: &Sample| sample.offset.saturating_sub(median).unsigned_abs();
        self.peers.get(&peer).is_none_or(|sample| distance(sample) <= CLOCK_SKEW_MAX)
    }

    /// Returns the clock for log time: this node's clock, or the median if this node's clock is
    /// wrong. `is_first` is true if no entry has a time yet. Also returns how far this clock may
    /// jump forward before log time stops following it, in microseconds. There is no limit if the
    /// other voters confirm the clock.
    pub(crate) fn correct(
        &mut self,
        clock: Clock,
        ticks: u64,
        voters: &[u64],
        is_first: bool,
    ) -> (Clock, u64) {
        let (ahead, jump_max) = match self.median_ahead(clock, ticks, voters) {
            None if is_first => {
                let lower_middle = self.sorted.len().saturating_sub(1) / 2;
                (self.sorted.get(lower_middle).copied().unwrap_or(0), CLOCK_JUMP_MAX)
            }
            None => (0, CLOCK_JUMP_MAX),
            Some(ahead) if ahead.unsigned_abs() <= CLOCK_SKEW_MAX => (0, u64::MAX),
            Some(ahead) => (ahead, u64::MAX),
        };
        let wall = Time(clock.wall.0.saturating_add_signed(ahead));
        (Clock { wall, ..clock }, jump_max)
    }

    /// Returns how far the median of the voters' clocks is ahead of this node's clock, in
    /// microseconds. Returns `None` if no other clock is known. With an even number of clocks, also
    /// returns `None` if the two middle ones differ too much, because either could be wrong.
    fn median_ahead(&mut self, clock: Clock, ticks: u64, voters: &[u64]) -> Option<i64> {
        let own = offset(clock.wall.0, clock);
        let sorted = &mut self.sorted;
        sorted.clear();
        let recent = self.peers.iter().filter(|(peer, sample)| {
            ticks - sample.received_at < 2 * CLOCK_SAMPLE_TICKS && voters.contains(&peer.0)
        });
        sorted.extend(recent.map(|(_, sample)| sample.offset.saturating_sub(own)));
        if sorted.is_empty() {
            return None;
        }
        sorted.push(0);
        sorted.sort_unstable();
        let (lower, upper) = (sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2]);
        let nearest = if lower.abs() < upper.abs() { lower } else { upper };
        (upper.saturating_sub(lower) <= CLOCK_SKEW_MAX.cast_signed()).then_some(nearest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    fn message(from: u64, clock: u64) -> PeerMessage {
        PeerMessage { from, sent_at: clock, ..PeerMessage::default() }
    }

    #[test]
    fn the_median_of_the_clocks_counts() {
        let now = Clock { wall: Time(100 * SECOND), uptime: 7 };
        let mut skew = ClockSkew::default();
        assert_eq!(skew.median_ahead(now, 0, &[1, 2, 3]), None, "no other clock is known");
        skew.record(&message(2, 105 * SECOND), now, 0);
        assert_eq!(skew.median_ahead(now, 0, &[1, 2, 3]), None, "either clock may be wrong");
        skew.record(&message(3, 109 * SECOND), now, 0);
        assert_eq!(skew.median_ahead(now, 0, &[1, 2, 3]), Some(5 * SECOND as i64));
        skew.record(&message(3, 91 * SECOND), now, 0);
        assert_eq!(
            skew.median_ahead(now, 0, &[1, 2, 3]),
            Some(5 * SECOND as i64),
            "a delayed message does not replace a faster one"
        );
        let later = CLOCK_SAMPLE_TICKS;
        skew.record(&message(3, 91 * SECOND), now, later);
        skew.record(&message(2, 105 * SECOND), now, later);
        assert_eq!(skew.median_ahead(now, later, &[1, 2, 3]), Some(0), "this clock is the median");
        assert_eq!(skew.median_ahead(now, later, &[1, 2]), None, "node 3 is not a voter");
        skew.record(&message(2, 100 * SECOND), now, later);
        assert_eq!(skew.median_ahead(now, 3 * later, &[1, 2, 3]), None, "the samples are old");
    }

    #[test]
    fn a_jump_of_this_clock_is_noticed_at_once() {
        let mut skew = ClockSkew::default();
        let before = Clock { wall: Time(100 * SECOND), uptime: 1 };
        skew.record(&message(2, 100 * SECOND), before, 0);
        skew.record(&message(3, 100 * SECOND), before, 0);
        assert_eq!(skew.check(before, 0, &[1, 2, 3]), None);
        let after = Clock { wall: Time(103 * SECOND), uptime: 2 };
        let ahead = 1 - 3 * SECOND as i64;
        assert_eq!(skew.check(after, 0, &[1, 2, 3]), Some(Notice::ClockSkewed { ahead }));
        assert!(skew.is_close(PeerId(2), after), "the peer's clock is correct");
        let corrected = Clock { wall: Time(100 * SECOND + 1), uptime: 2 };
        assert_eq!(skew.correct(after, 0, &[1, 2, 3], false), (corrected, u64::MAX));
        assert_eq!(skew.check(after, 0, &[1, 2]), None, "one peer still differs");
        assert_eq!(skew.check(before, 0, &[1, 2, 3]), Some(Notice::ClockSkewEnded));
    }

    #[test]
    fn log_time_begins_with_the_earlier_of_two_clocks() {
        let (early, late) = (100 * SECOND, 900 * SECOND);
        for (own, other) in [(early, late), (late, early)] {
            let mut skew = ClockSkew::default();
            let clock = Clock { wall: Time(own), uptime: 7 };
            skew.record(&message(2, other), clock, 0);
            let first = Clock { wall: Time(early), uptime: 7 };
            assert_eq!(skew.correct(clock, 0, &[1, 2, 3], true), (first, CLOCK_JUMP_MAX));
            assert_eq!(skew.correct(clock, 0, &[1, 2, 3], false), (clock, CLOCK_JUMP_MAX));
        }
    }
}
