//! Compares the states of the replicas, and decides whose state is correct: the state of a
//! majority.
//!
//! A leader with faulty memory writes entries whose hashes no other replica can reproduce. Then the
//! log cannot tell which state is correct, and the voters decide by comparing digests of their
//! states. A replica asks all voters about one entry if its state after the entry differs from the
//! log or from a peer. The leader also reports its digest regularly, which reveals replicas whose
//! state changed without a write.

use std::collections::{BTreeMap, VecDeque};

use onebox_store::LogIndex;
use onebox_store::state::StateDigest;

use crate::protocol::membership::{Membership, PeerId};
use crate::transfer::snapshot_transfer::REQUEST_RETRY_TICKS;

/// The number of last entries whose digests are kept.
const RECENT_MAX: usize = 256;
/// Of older entries, the digests are kept if their index is a multiple of this number.
const SAMPLE_INTERVAL: u64 = 64;
const SAMPLES_MAX: usize = 1_024;
/// Ticks between two reports of the leader.
const REPORT_TICKS: u64 = 20;
/// Ticks after which an inquiry about a peer's report ends without a decision.
const INQUIRY_TICKS_MAX: u64 = 200;
/// Ticks after which a leader reopens its state if a peer disagrees, and no majority decides. A
/// diverged follower reopens its state earlier.
const LEADER_DOUBT_TICKS: u64 = 150;

/// The digests of this replica's state, and the inquiry about one of them.
#[derive(Debug, Default)]
pub(crate) struct StateComparison {
    recent: VecDeque<(LogIndex, StateDigest)>,
    samples: VecDeque<(LogIndex, StateDigest)>,
    inquiry: Option<Inquiry>,
    reported_at: u64,
    /// The last entry at the time of the last report.
    reported: LogIndex,
}

/// A question to all voters: what is the digest of your state after this entry?
#[derive(Debug)]
struct Inquiry {
    at: LogIndex,
    own: StateDigest,
    answers: BTreeMap<PeerId, StateDigest>,
    begun_at: u64,
    asked_at: Option<u64>,
    /// The state of this replica differs from the log. The inquiry continues until it is decided.
    is_diverged: bool,
}

/// The decision of the voters about the state of this replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// A majority has the same state as this replica.
    Correct(LogIndex),
    /// A majority has another state.
    Wrong(LogIndex),
}

impl StateComparison {
    /// Records the digest of the state after a committed entry.
    pub(crate) fn applied(&mut self, index: LogIndex, digest: StateDigest) {
        push(&mut self.recent, (index, digest), RECENT_MAX);
        if index.0.is_multiple_of(SAMPLE_INTERVAL) {
            push(&mut self.samples, (index, digest), SAMPLES_MAX);
        }
    }

    /// Begins an inquiry, because the state after this entry differs from the log.
    pub(crate) fn diverged(&mut self, at: LogIndex, own: StateDigest, ticks: u64) {
        self.begin_inquiry(at, own, ticks).is_diverged = true;
    }

    fn begin_inquiry(&mut self, at: LogIndex, own: StateDigest, ticks: u64) -> &mut Inquiry {
        self.inquiry.insert(Inquiry {
            at,
            own,
            answers: BTreeMap::new(),
            begun_at: ticks,
            asked_at: None,
            is_diverged: false,
        })
    }

    /// Records a peer's digest. Returns this replica's digest after the same entry, if known.
    pub(crate) fn receive(
        &mut self,
        from: PeerId,
        at: LogIndex,
        digest: StateDigest,
        ticks: u64,
    ) -> Option<StateDigest> {
        let own = self.digest_after(at)?;
        if own != digest && self.inquiry.is_none() {
            self.begin_inquiry(at, own, ticks);
        }
        if let Some(inquiry) = self.inquiry.as_mut().filter(|inquiry| inquiry.at == at) {
            inquiry.answers.insert(from, digest);
        }
        Some(own)
    }

    fn digest_after(&self, index: LogIndex) -> Option<StateDigest> {
        if let Some(inquiry) = self.inquiry.as_ref().filter(|inquiry| inquiry.at == index) {
            return Some(inquiry.own);
        }
        [&self.recent, &self.samples].into_iter().find_map(|kept| {
            let position = kept.binary_search_by_key(&index, |(at, _)| *at).ok()?;
            Some(kept[position].1)
        })
    }

    /// Returns the entry about which a peer disagrees with this leader, if no majority has decided
    /// for a while.
    pub(crate) fn doubtful_entry(&self, ticks: u64) -> Option<LogIndex> {
        let inquiry = self.inquiry.as_ref()?;
        let is_contested = inquiry.answers.values().any(|digest| *digest != inquiry.own);
        (is_contested && ticks - inquiry.begun_at > LEADER_DOUBT_TICKS).then_some(inquiry.at)
    }

    /// Returns the digest to send to all peers now, if there is one.
    pub(crate) fn next_report(
        &mut self,
        is_leader: bool,
        ticks: u64,
    ) -> Option<(LogIndex, StateDigest)> {
        self.inquiry.take_if(|inquiry| {
            !inquiry.is_diverged && ticks - inquiry.begun_at > INQUIRY_TICKS_MAX
        });
        if let Some(inquiry) = &mut self.inquiry {
            if inquiry.asked_at.is_some_and(|asked| ticks - asked < REQUEST_RETRY_TICKS) {
                return None;
            }
            inquiry.asked_at = Some(ticks);
            return Some((inquiry.at, inquiry.own));
        }
        if !is_leader || ticks - self.reported_at < REPORT_TICKS {
            return None;
        }
        self.reported_at = ticks;
        let last = *self.recent.back()?;
        let reported = std::mem::replace(&mut self.reported, last.0);
        // Under load, the followers have not applied the last entry yet.
        let is_old = |sample: &&(LogIndex, StateDigest)| sample.0 <= reported;
        if reported == last.0 {
            Some(last)
        } else {
            self.samples.iter().rev().find(is_old).copied()
        }
    }

    /// Returns the decision of the voters, once there is one. An inquiry about a peer's report then
    /// ends.
    pub(crate) fn verdict(&mut self, id: PeerId, members: &Membership) -> Option<Verdict> {
        let inquiry = self.inquiry.as_ref()?;
        let digest_of = |voter: &u64| match PeerId(*voter) {
            voter if voter == id => Some(inquiry.own),
            voter => inquiry.answers.get(&voter).copied(),
        };
        let is_majority = |digest: StateDigest| {
            [&members.voters, &members.voters_outgoing].into_iter().all(|voters| {
                let equal = voters.iter().filter(|voter| digest_of(voter) == Some(digest)).count();
                voters.is_empty() || equal > voters.len() / 2
            })
        };
        let verdict = if is_majority(inquiry.own) {
            Verdict::Correct(inquiry.at)
        } else if inquiry.answers.values().any(|digest| is_majority(*digest)) {
            Verdict::Wrong(inquiry.at)
        } else {
            return None;
        };
        self.inquiry.take_if(|inquiry| !inquiry.is_diverged);
        Some(verdict)
    }
}

/// Appends a digest, and removes the oldest one above `most`.
fn push(
    kept: &mut VecDeque<(LogIndex, StateDigest)>,
    digest: (LogIndex, StateDigest),
    most: usize,
) {
    if kept.len() == most {
        kept.pop_front();
    }
    kept.push_back(digest);
}

#[cfg(test)]
mod tests {
    use super::*;

    const RIGHT: StateDigest = StateDigest(1);
    const WRONG: StateDigest = StateDigest(2);

    fn voters() -> Membership {
        Membership::of_voters([1, 2, 3].map(PeerId))
    }

    /// A replica whose state has this digest after each of the first 1,000 entries.
    fn replica(digest: StateDigest) -> StateComparison {
        let mut comparison = StateComparison::default();
        (1..=1_000).for_each(|index| comparison.applied(LogIndex(index), digest));
        comparison
    }

    #[test]
    fn a_majority_decides_whose_state_is_correct() {
        let at = LogIndex(1_000);
        for (own, verdict) in [(RIGHT, Verdict::Correct(at)), (WRONG, Verdict::Wrong(at))] {
            let mut comparison = replica(own);
            let other = if own == RIGHT { WRONG } else { RIGHT };
            assert_eq!(comparison.receive(PeerId(2), at, other, 0), Some(own));
            assert_eq!(comparison.verdict(PeerId(1), &voters()), None, "one against one");
            assert_eq!(comparison.next_report(false, 0), Some((at, own)), "it asks the others");
            assert_eq!(comparison.next_report(false, 1), None, "not at every tick");
            assert_eq!(comparison.receive(PeerId(9), at, RIGHT, 0), Some(own));
            assert_eq!(comparison.verdict(PeerId(1), &voters()), None, "9 is not a voter");
            assert_eq!(comparison.receive(PeerId(3), at, RIGHT, 0), Some(own));
            assert_eq!(comparison.verdict(PeerId(1), &voters()), Some(verdict));
            assert_eq!(comparison.verdict(PeerId(1), &voters()), None, "the inquiry has ended");
        }
    }

    #[test]
    fn during_a_membership_change_the_old_and_the_new_voters_must_agree() {
        let at = LogIndex(1_000);
        let mut members = voters();
        members.voters_outgoing = vec![1, 4, 5];
        let mut comparison = replica(RIGHT);
        comparison.diverged(at, RIGHT, 0);
        comparison.receive(PeerId(2), at, RIGHT, 0);
        assert_eq!(comparison.verdict(PeerId(1), &members), None);
        comparison.receive(PeerId(4), at, RIGHT, 0);
        assert_eq!(comparison.verdict(PeerId(1), &members), Some(Verdict::Correct(at)));
    }

    #[test]
    fn a_leader_reports_an_entry_that_its_followers_have_applied() {
        let mut leader = replica(RIGHT);
        assert_eq!(leader.next_report(true, REPORT_TICKS - 1), None);
        assert_eq!(leader.next_report(true, REPORT_TICKS), None, "all entries are new");
        leader.applied(LogIndex(1_001), RIGHT);
        assert_eq!(leader.next_report(true, 2 * REPORT_TICKS), Some((LogIndex(960), RIGHT)));
        assert_eq!(leader.next_report(true, 3 * REPORT_TICKS), Some((LogIndex(1_001), RIGHT)));
        assert_eq!(leader.next_report(false, 4 * REPORT_TICKS), None, "a follower only answers");
        for (entry, is_kept) in [(64, true), (65, false), (744, false), (745, true), (1_000, true)]
        {
            let answer = replica(RIGHT).receive(PeerId(2), LogIndex(entry), RIGHT, 0);
            assert_eq!(answer.is_some(), is_kept, "entry {entry}");
        }
    }

    #[test]
    fn a_leader_doubts_its_state_if_a_peer_disagrees_and_nobody_decides() {
        let at = LogIndex(1_000);
        for (answer, doubtful) in [(RIGHT, None), (WRONG, Some(at))] {
            let mut leader = replica(RIGHT);
            leader.receive(PeerId(2), at, answer, 0);
            assert_eq!(leader.doubtful_entry(LEADER_DOUBT_TICKS), None);
            assert_eq!(leader.doubtful_entry(LEADER_DOUBT_TICKS + 1), doubtful);
        }
    }

    #[test]
    fn an_inquiry_without_answers_ends_unless_the_state_diverged() {
        for is_diverged in [true, false] {
            let mut comparison = replica(RIGHT);
            if is_diverged {
                comparison.diverged(LogIndex(1_000), RIGHT, 0);
            } else {
                comparison.receive(PeerId(2), LogIndex(1_000), WRONG, 0);
            }
            let report = comparison.next_report(false, INQUIRY_TICKS_MAX + 1);
            assert_eq!(report.is_some(), is_diverged);
        }
    }
}
