//! The state that a replica has only while it is the leader: queued requests, entries in flight,
//! and the callers that wait for a response.
//!
//! An entry is first open, then in flight (sealed but not committed), then committed, and finally
//! acknowledged: it meets the ack policy, so its responses may be sent. Entries are numbered from the start of the term, so that a
//! response can name the entry it depends on before that entry has a log index.

use std::collections::VecDeque;

use onebox_service::attempt::Reply;
use onebox_service::{Code, Time};
use onebox_store::LogIndex;

use super::admission::Queue;
use super::reads::{HeldResponse, LinearizableReads};
use crate::consensus::leadership_transfer::LeadershipTransfer;
use crate::health::commit_times::Patience;
use crate::protocol::caller::Token;

/// From this number of callers in an entry on, a saved sync is worth a wait for that entry's commit.
const CROWDED_ENTRY_CALLERS: usize = 8;

/// The state of a leader.
pub(crate) struct Leader {
    /// Requests that wait for execution.
    pub(crate) queue: Queue,
    /// The uptime before which none of them is executed.
    pub(crate) queue_held_until: u64,
    /// The time of the last task of the queue, until a command has overtaken the next one.
    pub(crate) last_task_micros: u64,
    pub(crate) reads: LinearizableReads,
    pub(crate) transfer: LeadershipTransfer,
    pub(crate) patience: Patience,
    /// Responses to send once the open entry is acknowledged.
    open_replies: Vec<(Token, Reply)>,
    in_flight: VecDeque<SealedEntry>,
    committed: VecDeque<SealedEntry>,
    /// The number of the last acknowledged entry.
    acknowledged: u64,
    /// The uptime of the current turn, in microseconds.
    uptime: u64,
    /// The uptime at which the last entry was sealed.
    sealed_at: u64,
    /// The entry that began a membership change, and the caller.
    membership_change: Option<(LogIndex, Token)>,
}

/// An entry that this leader executed.
pub(crate) struct SealedEntry {
    pub(crate) index: LogIndex,
    pub(crate) time: Time,
    pub(crate) replies: Vec<(Token, Reply)>,
}

impl Leader {
    /// Creates the state of a new leader, which has applied all entries up to `applied`.
    ///
    /// It sends no responses until the entries of earlier leaders meet the ack policy.
    pub(crate) fn new(applied: LogIndex, time: Time) -> Leader {
        let inherited = SealedEntry { index: applied, time, replies: Vec::new() };
        Leader {
            queue: Queue::default(),
            queue_held_until: 0,
            last_task_micros: 0,
            patience: Patience::default(),
            reads: LinearizableReads::default(),
            transfer: LeadershipTransfer::default(),
            open_replies: Vec::new(),
            in_flight: VecDeque::new(),
            committed: VecDeque::from([inherited]),
            acknowledged: 0,
            uptime: 0,
            sealed_at: 0,
            membership_change: None,
        }
    }

    /// Adds a response to send once the open entry is acknowledged.
    pub(crate) fn push_reply(&mut self, token: Token, reply: Reply) {
        self.open_replies.push((token, reply));
    }

    /// Takes the responses that wait for the open entry.
    pub(crate) fn take_open_replies(&mut self) -> Vec<(Token, Reply)> {
        std::mem::take(&mut self.open_replies)
    }

    /// Holds the response to a request without an effect until all entries that it depends on are
    /// acknowledged.
    pub(crate) fn hold(&mut self, response: HeldResponse, entry_is_open: bool) {
        let number = self.last_sealed() + u64::from(entry_is_open);
        self.reads.hold(number, response);
    }

    fn last_sealed(&self) -> u64 {
        self.acknowledged + (self.committed.len() + self.in_flight.len()) as u64
    }

    /// Records that the open entry was sealed and proposed.
    pub(crate) fn add_sealed(&mut self, entry: SealedEntry) {
        self.in_flight.push_back(entry);
        self.sealed_at = self.uptime;
    }

    pub(crate) fn set_uptime(&mut self, uptime: u64) {
        self.uptime = uptime;
    }

    pub(crate) fn micros_since_seal(&self) -> u64 {
        self.uptime.saturating_sub(self.sealed_at)
    }

    /// Returns the time of the last sealed entry that is not committed.
    pub(crate) fn last_time_in_flight(&self) -> Option<Time> {
        self.in_flight.back().map(|last| last.time)
    }

    pub(crate) fn entries_in_flight(&self) -> usize {
        self.in_flight.len()
    }

    /// Returns true if the last entry in flight has many callers, and the open entry has fewer.
    pub(crate) fn expects_more_callers(&self) -> bool {
        let callers = self.in_flight.back().map_or(0, |last| last.replies.len());
        callers >= CROWDED_ENTRY_CALLERS && self.open_replies.len() < callers
    }

    pub(crate) fn committed_unacknowledged(&self) -> usize {
        self.committed.len()
    }

    /// Records that the oldest entry in flight was committed, and returns its time.
    pub(crate) fn mark_committed(&mut self, index: LogIndex) -> Time {
        let entry = self.in_flight.pop_front();
        let entry = entry.expect("a leader commits only entries that it executed");
        assert_eq!(entry.index, index, "entries are committed in the order of their execution");
        let time = entry.time;
        self.committed.push_back(entry);
        time
    }

    /// Replaces the successful responses of a committed entry with an error.
    pub(crate) fn fail_entry(&mut self, index: LogIndex, error: &Reply) {
        let entry = self.committed.iter_mut().find(|entry| entry.index == index);
        for (_, reply) in entry.into_iter().flat_map(|entry| &mut entry.replies) {
            if matches!(reply, Reply::Done { .. }) {
                *reply = error.clone();
            }
        }
    }

    /// Like [`Leader::fail_entry`], but the errors wait for the open entry.
    pub(crate) fn fail_after_open_entry(&mut self, index: LogIndex, error: &Reply) {
        if let Some(entry) = self.committed.iter_mut().find(|entry| entry.index == index) {
            let failed = entry.replies.extract_if(.., |(_, it)| matches!(it, Reply::Done { .. }));
            self.open_replies.extend(failed.map(|(token, _)| (token, error.clone())));
        }
    }

    /// Acknowledges the next committed entry, if it is not after `up_to`.
    pub(crate) fn acknowledge(&mut self, up_to: LogIndex) -> Option<SealedEntry> {
        let entry = self.committed.pop_front_if(|entry| entry.index <= up_to)?;
        self.acknowledged += 1;
        Some(entry)
    }

    /// Returns the next held response that may be sent.
    pub(crate) fn release(&mut self) -> Option<HeldResponse> {
        self.reads.release(self.acknowledged)
    }

    /// Returns true if no caller waits for a response.
    pub(crate) fn is_idle(&self) -> bool {
        self.queue.is_empty()
            && self.open_replies.is_empty()
            && self.in_flight.is_empty()
            && self.committed.is_empty()
            && self.reads.is_empty()
    }

    pub(crate) fn begin_membership_change(&mut self, index: LogIndex, token: Token) {
        self.membership_change = Some((index, token));
    }

    /// Returns the caller of the pending membership change if entry `index` completes the change.
    pub(crate) fn finish_membership_change(&mut self, index: LogIndex) -> Option<Token> {
        self.membership_change.take_if(|(begun, _)| index > *begun).map(|(_, token)| token)
    }

    /// Ends the leadership and returns a response for each waiting caller.
    ///
    /// Sealed entries may be on other disks, where the next leader can still commit them, so their
    /// callers receive `Unknown` with the reason `unknown`. All other requests changed nothing:
    /// their callers receive `Retry` with the reason `retry`.
    pub(crate) fn end(mut self, unknown: &str, retry: &'static str) -> Vec<(Token, Reply)> {
        let mut replies = Vec::new();
        for entry in self.committed.into_iter().chain(self.in_flight) {
            let tokens = entry.replies.into_iter().map(|(token, _)| token);
            replies.extend(tokens.map(|token| (token, Reply::Unknown(unknown.to_owned()))));
        }
        replies.extend(self.open_replies.iter().map(|(token, it)| (*token, after_undo(it, retry))));
        let queued = std::iter::from_fn(|| self.queue.pop()).filter_map(|it| Some(it.attempt()?.0));
        let held = self.reads.take_held().into_iter().map(|held| held.token());
        let reads = self.reads.take_reads().into_iter().map(|read| read.token);
        let tokens = queued.chain(held).chain(reads);
        replies.extend(tokens.map(|token| (token, Reply::Retry(retry))));
        if let Some((_, token)) = self.membership_change {
            let words = "leadership was lost before the membership change was committed: check \
                         the members, then retry if the change is missing";
            replies.push((token, Reply::Unknown(words.to_owned())));
        }
        replies
    }
}

/// Returns the response that replaces one whose entry was undone.
pub(crate) fn after_undo(reply: &Reply, reason: &'static str) -> Reply {
    // The error of an unconfirmed result belongs to a request in an earlier, committed entry.
    if matches!(reply, Reply::Refused(refusal) if refusal.code == Code::DataLoss) {
        return Reply::Unknown(reason.to_owned());
    }
    Reply::Retry(reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(index: u64, token: u64) -> SealedEntry {
        let replies = vec![(Token(token), Reply::Overloaded)];
        SealedEntry { index: LogIndex(index), time: Time(index), replies }
    }

    #[test]
    fn entries_are_acknowledged_in_order_once_committed() {
        let mut leader = Leader::new(LogIndex(4), Time(0));
        leader.add_sealed(entry(5, 1));
        leader.add_sealed(entry(6, 2));
        assert_eq!(leader.mark_committed(LogIndex(5)), Time(5));
        let mut acknowledged = |up_to| {
            std::iter::from_fn(|| leader.acknowledge(LogIndex(up_to)))
                .map(|entry| entry.index.0)
                .collect::<Vec<_>>()
        };
        assert_eq!(acknowledged(3), [0; 0], "entries of earlier leaders come first");
        assert_eq!(acknowledged(9), [4, 5], "entry 6 is not committed");
    }

    #[test]
    fn an_error_that_is_not_logged_leaves_the_outcome_unknown() {
        let mut leader = Leader::new(LogIndex(4), Time(0));
        let replies = vec![(Token(1), Reply::Done { response: Vec::new(), repeated: false })];
        leader.add_sealed(SealedEntry { replies, ..entry(5, 1) });
        leader.mark_committed(LogIndex(5));
        leader.fail_after_open_entry(LogIndex(5), &Reply::refused(Code::DataLoss, "unconfirmed"));
        while let Some(entry) = leader.acknowledge(LogIndex(5)) {
            assert!(entry.replies.is_empty());
        }
        assert_eq!(leader.end("lost", "lost"), [(Token(1), Reply::Unknown("lost".to_owned()))]);
    }

    #[test]
    fn a_held_response_waits_for_the_open_entry() {
        let mut leader = Leader::new(LogIndex(4), Time(0));
        leader.hold(HeldResponse::Reply(Token(1), Reply::Overloaded), true);
        let request = leader.reads.next_request().expect("a held response needs a read index");
        leader.reads.confirm(request, LogIndex(4));
        leader.reads.applied(LogIndex(4));
        assert!(leader.acknowledge(LogIndex(4)).is_some());
        assert!(leader.release().is_none(), "the response was computed from the open entry");
        leader.add_sealed(entry(5, 2));
        leader.mark_committed(LogIndex(5));
        assert!(leader.acknowledge(LogIndex(5)).is_some());
        assert!(leader.release().is_some());
    }

    #[test]
    fn only_callers_of_sealed_entries_receive_unknown_when_leadership_ends() {
        let mut leader = Leader::new(LogIndex(4), Time(0));
        leader.add_sealed(entry(5, 1));
        leader.add_sealed(entry(6, 2));
        leader.mark_committed(LogIndex(5));
        leader.push_reply(Token(3), Reply::Overloaded);
        leader.hold(HeldResponse::Reply(Token(4), Reply::Overloaded), true);
        let unknown = |token| (Token(token), Reply::Unknown("lost".to_owned()));
        let retry = |token| (Token(token), Reply::Retry("retry"));
        assert_eq!(leader.end("lost", "retry"), [unknown(1), unknown(2), retry(3), retry(4)]);
    }
}
