//! The invariant "promises are kept": a replica that starts still knows its last vote and all writes
//! that it has reported to its peers. If the disk has lost such writes without an error, the replica
//! stops when the message of a peer shows that they are missing.

use onebox_replica::peer::{PeerBody, PeerMessage, RaftMessage, RaftMessageKind};
use onebox_replica::{PeerId, Replica, Status};

use crate::report::verdict::Violation;

const INVARIANT: &str = "promises are kept";

/// A replica that lacks writes must stop within this number of turns with peer messages. It may need
/// more than one, because a rare condition of `buggify` drops messages.
const TURNS_MAX: u32 = 3;

/// The promises that a replica has sent to its peers.
#[derive(Debug, Clone, Default)]
pub(crate) struct Promises {
    /// The latest term in which the replica voted, and the candidate.
    vote: (u64, u64),
    /// The latest term in which the replica acknowledged entries, and the last of these entries.
    acknowledged: (u64, u64),
    /// The position up to which the log was durable.
    write_position: u64,
    /// The number of consecutive turns in which a peer proved that the log lacks writes.
    turns_without_writes: u32,
}

impl Promises {
    /// Records a message that the replica sends.
    pub(crate) fn sent(&mut self, message: &PeerMessage) {
        self.write_position = self.write_position.max(message.write_position);
        let Some(PeerBody::Raft(raft)) = &message.body else { return };
        let candidate = match raft.kind() {
            RaftMessageKind::RequestVote => message.from,
            RaftMessageKind::RequestVoteResponse if !raft.reject => message.to,
            _ => return,
        };
        if raft.term > self.vote.0 {
            self.vote = (raft.term, candidate);
        }
    }

    /// Checks a sent message with a quorum in memory: a replica that has lost acknowledged entries
    /// rejoins, and a rejoining replica is part of no quorum.
    pub(crate) fn check_rejoin(
        &mut self,
        id: PeerId,
        status: &Status,
        sent: &RaftMessage,
    ) -> Result<(), Violation> {
        let (term, index) = self.acknowledged;
        if !status.is_rejoining && status.term.0 == term && status.last.0 < index {
            return Err((INVARIANT, format!("node {id} lost entry {index}, but does not rejoin")));
        }
        let counts = match sent.kind() {
            _ if sent.reject => false,
            RaftMessageKind::AppendResponse => {
                self.acknowledged = self.acknowledged.max((sent.term, sent.index));
                sent.index > status.committed.0
            }
            RaftMessageKind::HeartbeatResponse => !sent.context.is_empty(),
            _ => true,
        };
        if status.is_rejoining && counts {
            return Err((INVARIANT, format!("node {id} rejoins, but sent {sent:?}")));
        }
        Ok(())
    }

    /// Checks a replica that has just been opened.
    pub(crate) fn check_start(&self, replica: &Replica) -> Result<(), Violation> {
        if replica.write_position().0 < self.write_position {
            let message = format!("node {} started without its last durable writes", replica.id());
            return Err((INVARIANT, message));
        }
        let (term, vote) = replica.vote();
        if (term.0, vote) == self.vote || term.0 > self.vote.0 {
            return Ok(());
        }
        let (promised_term, candidate) = self.vote;
        let message = format!(
            "node {} voted for {candidate} in term {promised_term}, but started in term {} with \
             the vote {vote}",
            replica.id(),
            term.0
        );
        Err((INVARIANT, message))
    }

    /// Checks a turn with peer messages, if the replica has not stopped in it. `lacks_writes` is true
    /// if a message proved that the log lacks writes.
    pub(crate) fn check_turn(&mut self, lacks_writes: bool) -> Result<(), Violation> {
        self.turns_without_writes = if lacks_writes { self.turns_without_writes + 1 } else { 0 };
        if self.turns_without_writes <= TURNS_MAX {
            return Ok(());
        }
        Err((INVARIANT, "a replica continues although its log lacks writes".to_owned()))
    }
}
