//! Compares the voters by their *commit time*: the time that a write would take if they led.
//!
//! Each replica computes its own time from its syncs, its round trips and its processor. The times do not
//! depend on who leads, so a comparison has the same result before and after a transfer. A load can still
//! make a leader look slow, for example by filling its link. A replica that has left therefore keeps
//! reporting its time for a while, which ends a round of transfers at the last voter.

use std::collections::BTreeMap;

use crate::protocol::membership::{Membership, PeerId};
use crate::protocol::peer::PeerMessage;
use crate::protocol::recent_times::RecentTimes;

/// A voter is slow beyond twice the best time plus these microseconds. It gets a leadership only within
/// half of that distance.
const SLOW_MARGIN: u64 = 40_000;
/// Microseconds for which a leader has had a better successor, before it transfers its leadership.
const PATIENCE_MIN: u64 = 3_000_000;
/// The patience doubles after each attempt, because writes wait during a transfer.
const PATIENCE_DOUBLINGS_MAX: u32 = 5;
/// Microseconds for which an attempt repeats its request. Raft gives up after one election timeout, which can
/// be shorter than a round trip to the successor.
const ATTEMPT_TIME: u64 = 1_500_000;
/// Microseconds for which a slow leader reports its time after it has left.
const HELD_FOR: u64 = 300_000_000;

/// The times of the last syncs of a log.
pub type SyncTimes = RecentTimes<8>;

/// The measurements of a host, in microseconds.
#[derive(Debug, Clone, Default)]
pub struct Delays {
    /// The shortest of the [`SyncTimes`].
    pub sync: u64,
    /// The [delay](crate::ProcessorTimes::delay) of a slow processor.
    pub processor: u64,
    /// The [round trip](crate::dialer::Dialer::round_trip) to each connected node.
    pub round_trips: Vec<(PeerId, u64)>,
}

/// A voter that could lead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Candidate {
    /// 0 if unknown.
    pub(crate) micros: u64,
    pub(crate) is_preferred: bool,
    pub(crate) peer: PeerId,
}

/// The commit time of this replica, and the last report of each peer.
#[derive(Debug, Default)]
pub(crate) struct CommitTimes {
    own: u64,
    /// The delays of the processor in about five seconds.
    processor: RecentTimes<25>,
    /// The part of their highest one that `own` lacks. Under a quota the delay varies widely, and a
    /// follower must not look faster by chance.
    processor_spread: u64,
    /// The time at which this replica was too slow, and the uptime until which it reports that one.
    held: (u64, u64),
    peers: BTreeMap<PeerId, Candidate>,
}

/// The wait of a leader that has a better successor.
#[derive(Debug, Default)]
pub(crate) struct Patience {
    since: Option<u64>,
    attempts: u32,
    /// The successor of the last attempt, and the uptime of its beginning.
    attempt: Option<(PeerId, u64)>,
}

impl CommitTimes {
    /// A write waits for the running sync, for its own one, and for the nearest majority.
    pub(crate) fn measure(&mut self, delays: &Delays, own: PeerId, members: &Membership) {
        let others = delays
            .round_trips
            .iter()
            .filter(|(peer, _)| *peer != own && members.voters.contains(&peer.0));
        let mut round_trips = Vec::from_iter(others.map(|(_, micros)| *micros).chain([0]));
        round_trips.sort_unstable();
        self.processor.add(delays.processor);
        self.processor_spread = self.processor.most() - delays.processor;
        let majority = round_trips.get(members.voters.len() / 2);
        self.own =
            majority.map_or(0, |micros| (micros + 2 * delays.sync + delays.processor).max(1));
    }

    pub(crate) fn record(&mut self, message: &PeerMessage) {
        let peer = PeerId(message.from);
        let (micros, is_preferred) = (message.commit_micros, message.prefers_to_lead);
        self.peers.insert(peer, Candidate { micros, is_preferred, peer });
    }

    pub(crate) fn retain(&mut self, members: &Membership) {
        self.peers.retain(|peer, _| members.contains(*peer));
    }

    pub(crate) fn own(&self) -> u64 {
        self.own
    }

    pub(crate) fn of(&self, peer: PeerId) -> Option<Candidate> {
        self.peers.get(&peer).copied()
    }

    /// Returns the time that a follower reports.
    pub(crate) fn reported(&self, uptime: u64) -> u64 {
        let (micros, until) = self.held;
        let own = if self.own == 0 { 0 } else { self.own + self.processor_spread };
        if uptime < until { own.max(micros) } else { own }
    }

    /// Records that this leader leaves, because it is slow.
    pub(crate) fn hold(&mut self, uptime: u64) {
        self.held = (self.own, uptime + HELD_FOR);
    }
}

impl Patience {
    /// Returns the successor of an attempt that has not ended.
    pub(crate) fn attempted(&self, uptime: u64) -> Option<PeerId> {
        self.attempt.filter(|(_, since)| uptime - since < ATTEMPT_TIME).map(|(peer, _)| peer)
    }

    /// Returns true if the leader should begin an attempt now.
    pub(crate) fn is_over(&mut self, better_successor: Option<PeerId>, uptime: u64) -> bool {
        self.since = better_successor.is_some().then(|| self.since.unwrap_or(uptime));
        let patience = PATIENCE_MIN << self.attempts.min(PATIENCE_DOUBLINGS_MAX);
        let is_over = self.since.take_if(|since| uptime - *since >= patience).is_some();
        self.attempts += u32::from(is_over);
        self.attempt = better_successor.filter(|_| is_over).map(|peer| (peer, uptime));
        is_over
    }
}

fn best(all: &[Candidate]) -> u64 {
    all.iter().map(|it| it.micros).filter(|micros| *micros > 0).min().unwrap_or(0)
}

/// Returns true if a voter is much slower than the best one.
pub(crate) fn is_slow(micros: u64, all: &[Candidate]) -> bool {
    micros > best(all).saturating_mul(2).saturating_add(SLOW_MARGIN)
}

/// Returns the voters that should get a leadership: those near the best time, and of these only the
/// preferred ones, if there are any. The time of a preferred voter must be known.
pub(crate) fn wanted(all: &[Candidate]) -> Vec<Candidate> {
    let micros_max = (best(all).saturating_mul(3) / 2).saturating_add(SLOW_MARGIN / 2);
    let mut near = Vec::from_iter(all.iter().copied().filter(|it| it.micros <= micros_max));
    let is_preferred = |it: &Candidate| it.is_preferred && it.micros > 0;
    if near.iter().any(is_preferred) {
        near.retain(is_preferred);
    }
    near
}
