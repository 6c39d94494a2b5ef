//! Lets the survivors of a lost majority continue their log.
//!
//! The high half of a term is its *generation*. Only an operator raises it, on each survivor. The most
//! complete survivor then receives committed entries without a leader, among them the removal of the
//! lost voters.
//!
//! Invariant: no message takes a replica with entries into a later generation. The lost voters can
//! have other committed entries, but they can neither lead nor follow the survivors.

use onebox_service::Fault;
use onebox_store::log::LogEntry;
use onebox_store::{LogIndex, Term};

use super::{Consensus, ENTRY_OVERHEAD_BYTES, convert, validate};
use crate::protocol::peer::{RaftEntry, RaftMessage, RaftMessageKind};

/// The number of recoveries in place that precede a term.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Generation(pub u32);

impl Generation {
    /// Returns the generation of a term.
    pub fn of(term: Term) -> Generation {
        Generation((term.0 >> 32) as u32)
    }

    /// Returns the term that only the first entry of the generation has.
    pub fn first_term(self) -> Term {
        Term(u64::from(self.0) << 32)
    }

    /// Returns the term of the further entries that the recovery appends.
    pub fn middle_term(self) -> Term {
        Term(self.first_term().0 + 1)
    }

    /// Returns the term of the survivors, and of the recovery's last entry. A cluster that is restored
    /// to the middle of a recovery must not reach it by elections.
    pub fn recovery_term(self) -> Term {
        Term(self.first_term().0 + (1 << 24))
    }

    /// Returns true if a replica with this term and this last entry waits for the rest of a recovery.
    pub fn is_unfinished(term: Term, last: impl FnOnce() -> Term) -> bool {
        let generation = Generation::of(term);
        generation.0 > 0 && term == generation.recovery_term() && last() < term
    }

    /// Returns true if an entry of the term `next` can follow one of the term `last`.
    pub(crate) fn continues(last: Term, next: Term) -> bool {
        Generation::of(next) <= Generation::of(last) || next == Generation::of(next).first_term()
    }
}

impl Consensus {
    /// Returns true if a recovery has begun this generation without this replica.
    pub(crate) fn is_left_behind(&self, generation: Generation) -> bool {
        let is_new = || {
            self.membership.is_empty()
                || (self.is_log_empty() && !self.membership.is_voter(self.id))
        };
        generation > Generation::of(self.term()) && !is_new()
    }

    /// Returns true if this replica has a state, and may vote.
    pub(crate) fn is_eligible(&self) -> bool {
        !self.awaiting_snapshot && !self.is_rejoining()
    }

    /// Returns the log hash as of the last applied entry.
    pub(crate) fn log_hash(&self) -> u128 {
        self.log_hash.0
    }

    /// Returns the first entry on the disk that has a later generation.
    pub(crate) fn first_entry_after(&mut self, generation: Generation) -> LogIndex {
        let reader = self.reader();
        let mut range = reader.first().0..reader.last().0;
        while !range.is_empty() {
            let middle = LogIndex(range.start.midpoint(range.end));
            // An old entry can be damaged, and must not keep the partition from serving.
            let entries = reader.read(middle, middle.next(), 0).unwrap_or_default();
            match entries.first().is_some_and(|entry| Generation::of(entry.term) > generation) {
                true => range.end = middle.0,
                false => range.start = middle.0 + 1,
            }
        }
        LogIndex(range.start)
    }

    /// Reads some synced entries, which need not be committed.
    pub(crate) fn read_log(&mut self, from: LogIndex) -> Result<Vec<LogEntry>, Fault> {
        let bytes = self.node.raft.max_msg_size;
        let reader = self.reader();
        let held = reader.first()..reader.last().next();
        if held.contains(&from) { reader.read(from, held.end, bytes) } else { Ok(Vec::new()) }
    }

    /// Enters a generation. Appends and commits as many of the entries as fit into a frame.
    ///
    /// # Errors
    /// The reason why the entries are invalid.
    pub(crate) fn force(
        &mut self,
        generation: Generation,
        mut entries: Vec<RaftEntry>,
    ) -> Result<(), String> {
        let Term(term) = generation.recovery_term();
        let index =
            entries.first().map_or(self.last_index().0, |first| first.index.saturating_sub(1));
        if term < self.term().0
            || !(self.commit_index()..=self.last_index()).contains(&LogIndex(index))
        {
            return Err("the replica has changed since the plan; repeat the command".to_owned());
        }
        let mut bytes = 0;
        let fitting = entries.iter().take_while(|entry| {
            bytes += entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES;
            bytes <= self.frame_bytes_max / 4
        });
        entries.truncate(fitting.count().max(1));
        let log_term = self.node.raft.raft_log.term(index).map_err(|error| error.to_string())?;
        let kind = RaftMessageKind::Append;
        let message = RaftMessage {
            kind: kind as i32,
            term,
            log_term,
            index,
            entries,
            ..RaftMessage::default()
        };
        validate::check(kind, &message)?;
        let entries = convert::message_from_peer(self.id.0, self.id.0, message)?.entries;

        self.node.raft.become_follower(term, raft::INVALID_ID);
        if let Some(last) = entries.last() {
            self.node.raft.raft_log.maybe_append(index, log_term, last.index, &entries);
        }
        self.set_election_timeout();
        Ok(())
    }
}
