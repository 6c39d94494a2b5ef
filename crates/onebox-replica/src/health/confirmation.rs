//! The ack policy `Executed`: followers report the results of their
//! [re-execution](crate::writer::reexecution), and the leader counts the reports for each committed
//! entry.
//!
//! Invariant: the leader that executed an entry sends successful responses for the entry only
//! after a majority has confirmed it. An unconfirmed entry stays in the log, and its callers
//! receive an error. The consensus does not depend on this module.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use onebox_service::attempt::{Attempt, Command};
use onebox_service::login::retry;
use onebox_service::mutant::mutant;
use onebox_service::{Fault, Keyspace};
use onebox_store::LogIndex;

use crate::limits::{
    CONFIRMATION_TICKS_MAX, DISPUTED_ENTRIES_MAX, OUTVOTED_TICKS, UNCONFIRMED_HASHES_MAX,
};
use crate::log::entry::Entry;
use crate::protocol::membership::{Membership, PeerId};
use crate::protocol::notice::Notice;
use crate::protocol::peer::{ExecutionReport, PeerMessage};
use crate::requests::request_hashes::RequestHashes;
use crate::tenants::directory;
use crate::writer::reexecution::Unreproduced;

/// The confirmations of one replica, as a follower and as a leader. They are only in memory, until
/// a leader [logs](crate::capabilities::unconfirmed) a failure.
#[derive(Debug, Default)]
pub(crate) struct Confirmations {
    own: ExecutionReport,
    /// The last applied entry of each peer, and its report up to that entry.
    reports: BTreeMap<PeerId, (LogIndex, ExecutionReport)>,
    /// Entries stay here after a loss of leadership. If this replica leads again, repeated
    /// requests must still wait for the result.
    pending: VecDeque<PendingEntry>,
    /// The hashes of requests whose repetitions must not succeed, and the same in order of age.
    unconfirmed: BTreeSet<u128>,
    unconfirmed_order: VecDeque<u128>,
    /// The tick until which this replica declines leadership.
    outvoted_until: u64,
}

/// A committed entry that this replica executed as the leader.
#[derive(Debug)]
struct PendingEntry {
    index: LogIndex,
    requests: Vec<RequestHashes>,
    /// The entry as the log stores it.
    stored: Bytes,
    /// The tick from which the leader no longer waits for more than a majority of the reports.
    deadline: u64,
}

/// The result that a voter reports for an applied entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Vote {
    Confirms,
    Disputes,
    Abstains,
}

impl Confirmations {
    /// Creates the confirmations of a replica whose state contains the entries up to `applied`.
    pub(crate) fn new(applied: LogIndex) -> Confirmations {
        let own = ExecutionReport { executed_after: applied.0, disputed: Vec::new() };
        Confirmations { own, ..Confirmations::default() }
    }

    // ---- follower ----

    /// Records the results for an applied entry: `None` if the entry was only replayed. Returns a
    /// notice if this replica disputes the entry.
    pub(crate) fn applied(
        &mut self,
        at: LogIndex,
        results: Option<Vec<Unreproduced>>,
    ) -> Option<Notice> {
        let Some(results) = results else {
            self.own.executed_after = at.0;
            return None;
        };
        let mut notice = None;
        for Unreproduced { request, method, difference } in results {
            self.add_unconfirmed(request);
            match difference {
                Some(what) => notice = notice.or(Some(Notice::EntryDisputed { at, method, what })),
                None => self.own.executed_after = at.0,
            }
        }
        self.own.disputed.extend(notice.as_ref().map(|_| at.0));
        if self.own.disputed.len() > DISPUTED_ENTRIES_MAX {
            // A forgotten dispute must not count as a confirmation.
            self.own.executed_after = self.own.executed_after.max(self.own.disputed.remove(0));
        }
        notice
    }

    pub(crate) fn report(&self) -> ExecutionReport {
        self.own.clone()
    }

    // ---- leader ----

    /// Records the report in a message, unless a later message has overtaken the message.
    pub(crate) fn receive(&mut self, message: &PeerMessage, members: &Membership) {
        let (from, applied) = (PeerId(message.from), LogIndex(message.applied_index));
        if self.reports.get(&from).is_none_or(|(last, _)| *last < applied) {
            self.reports.insert(from, (applied, message.execution.clone().unwrap_or_default()));
            self.reports.retain(|peer, _| members.contains(*peer));
        }
    }

    /// Begins to wait for the confirmation of an entry that this leader executed.
    ///
    /// # Errors
    /// The reason why the entry is invalid.
    pub(crate) fn committed(
        &mut self,
        index: LogIndex,
        stored: &Bytes,
        decrypted: &[u8],
        ticks: u64,
    ) -> Result<(), String> {
        let mut requests = Vec::new();
        for record in Entry::decode(decrypted)?.records() {
            let record = record?;
            let private = record.private()?;
            if !private.inputs.is_empty() {
                requests.push(RequestHashes::of(&record, &private));
            }
        }
        if !requests.is_empty() {
            let deadline = ticks + CONFIRMATION_TICKS_MAX;
            self.pending.push_back(PendingEntry {
                index,
                requests,
                stored: stored.clone(),
                deadline,
            });
        }
        Ok(())
    }

    /// Decides pending entries, oldest first. Returns the next entry that no majority confirms.
    pub(crate) fn next_unconfirmed(
        &mut self,
        leader: PeerId,
        members: &Membership,
        ticks: u64,
    ) -> Option<(LogIndex, Bytes)> {
        loop {
            let PendingEntry { index, deadline, .. } = *self.pending.front()?;
            let vote = |voter: PeerId| match voter == leader {
                true => Some(Vote::Confirms),
                false => self.vote(voter, index),
            };
            if is_majority(members, |voter| vote(voter) == Some(Vote::Confirms)) {
                self.pending.pop_front();
                continue;
            }
            if is_majority(members, |voter| vote(voter) == Some(Vote::Disputes)) {
                self.outvoted_until = ticks + OUTVOTED_TICKS;
            } else if ticks < deadline || !is_majority(members, |voter| vote(voter).is_some()) {
                return None;
            }
            let PendingEntry { requests, stored, .. } = self.pending.pop_front()?;
            for request in requests {
                self.add_unconfirmed(request);
            }
            return Some((index, stored));
        }
    }

    fn vote(&self, peer: PeerId, index: LogIndex) -> Option<Vote> {
        let (_, report) = self.reports.get(&peer).filter(|(applied, _)| *applied >= index)?;
        Some(if report.disputed.contains(&index.0) && !mutant("disputes ignored") {
            Vote::Disputes
        } else if index.0 <= report.executed_after {
            Vote::Abstains
        } else {
            Vote::Confirms
        })
    }

    /// Returns the last entry up to `index` that does not wait for a confirmation.
    pub(crate) fn decided_up_to(&self, index: LogIndex) -> LogIndex {
        self.pending.front().map_or(index, |first| index.min(LogIndex(first.index.0 - 1)))
    }

    /// Returns true if a majority has recently disputed an entry of this replica.
    pub(crate) fn is_outvoted(&self, ticks: u64) -> bool {
        ticks < self.outvoted_until
    }

    // ---- repeated requests ----

    fn add_unconfirmed(&mut self, request: RequestHashes) {
        for hash in request.0.into_iter().flatten() {
            if self.unconfirmed.insert(hash) {
                self.unconfirmed_order.push_back(hash);
            }
            if self.unconfirmed.len() > UNCONFIRMED_HASHES_MAX
                && let Some(oldest) = self.unconfirmed_order.pop_front()
            {
                self.unconfirmed.remove(&oldest);
            }
        }
    }

    /// Returns true if an attempt repeats a request whose stored response may be wrong.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub(crate) fn is_unconfirmed(
        &self,
        attempt: &Attempt,
        state: &impl Keyspace,
    ) -> Result<bool, Fault> {
        if self.unconfirmed.is_empty() || mutant("disputed response repeated") {
            return Ok(false);
        }
        let is_disputed = |key| {
            let hashes = RequestHashes::new(attempt.id.session.0, attempt.id.sequence.0, key);
            hashes.0.iter().flatten().any(|hash| self.unconfirmed.contains(hash))
        };
        let Command::Call { tenant, key: Some(key), caller, .. } = &attempt.command else {
            return Ok(is_disputed(None));
        };
        let tenant = directory::tenant(state, tenant)?;
        let of_person = retry::key_of_person(key, &caller.name);
        Ok([key, &of_person].iter().any(|key| is_disputed(tenant.map(|it| (it, &key[..])))))
    }
}

/// Returns true if a condition holds for a majority of both the old and the new voters.
fn is_majority(members: &Membership, holds: impl Fn(PeerId) -> bool) -> bool {
    [&members.voters, &members.voters_outgoing].into_iter().all(|voters| {
        let count = voters.iter().filter(|voter| holds(PeerId(**voter))).count();
        voters.is_empty() || count > voters.len() / 2
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replayed_entries_and_forgotten_disputes_are_not_confirmed() {
        let mut follower = Confirmations::new(LogIndex(1));
        let vote = |follower: &Confirmations, index| {
            let reports = [(PeerId(2), (LogIndex(1_000), follower.report()))].into();
            Confirmations { reports, ..Confirmations::default() }.vote(PeerId(2), LogIndex(index))
        };
        follower.applied(LogIndex(2), None);
        follower.applied(LogIndex(3), Some(Vec::new()));
        assert_eq!(vote(&follower, 2), Some(Vote::Abstains));
        assert_eq!(vote(&follower, 3), Some(Vote::Confirms));
        for index in 4..=4 + DISPUTED_ENTRIES_MAX as u64 {
            let request = RequestHashes::new(1, index, None);
            let result = Unreproduced { request, method: String::new(), difference: Some("") };
            follower.applied(LogIndex(index), Some(vec![result]));
        }
        assert_eq!(vote(&follower, 4), Some(Vote::Abstains));
        assert_eq!(vote(&follower, 5), Some(Vote::Disputes));
    }

    #[test]
    fn unconfirmed_hashes_max() {
        let mut replica = Confirmations::default();
        for sequence in 0..=UNCONFIRMED_HASHES_MAX as u64 {
            replica.add_unconfirmed(RequestHashes::new(1, sequence, None));
        }
        assert_eq!(replica.unconfirmed.len(), UNCONFIRMED_HASHES_MAX);
    }
}
