//! Paces the entries for a peer that is so far behind that the leader reads them from its disk.
//!
//! raft-rs fills the whole window of a peer in one turn. It also sends a further message for each
//! response to a heartbeat, in case the others are lost, and a busy peer answers many heartbeats at
//! once. Either way, the writer would read hundreds of megabytes while its requests wait.

use std::collections::BTreeMap;
use std::mem::replace;

use raft::eraftpb::{Message, MessageType};
use raft::{Inflights, ProgressState, StateRole};

use super::Consensus;
use crate::protocol::membership::PeerId;

/// The unacknowledged messages to such a peer. Each has up to `message_bytes_max` bytes.
pub(super) const CATCH_UP_MESSAGES_MAX: usize = 4;

/// Ticks between two messages beyond that window. A probe is repeated after one tick.
const RESEND_TICKS: u32 = 10;

/// The ticks for which the heartbeats of a peer cause no further message.
#[derive(Debug, Default)]
pub(super) struct ResendPauses(BTreeMap<u64, u32>);

impl ResendPauses {
    pub(super) fn tick(&mut self) {
        self.0.values_mut().for_each(|ticks| *ticks -= 1);
        self.0.retain(|_, ticks| *ticks > 0);
    }

    /// Begins a pause. Returns false if the last one still lasts.
    fn begin(&mut self, peer: u64, state: ProgressState) -> bool {
        let is_over = !self.0.contains_key(&peer);
        self.0.entry(peer).or_insert(if state == ProgressState::Probe { 1 } else { RESEND_TICKS });
        is_over
    }
}

impl Consensus {
    /// Returns true if the next entry for a peer is only on the disk.
    pub(super) fn is_catching_up(&self, peer: PeerId) -> bool {
        let cached = self.node.store().recent.front().map(|first| first.index);
        let cached = cached.unwrap_or(self.applied() + 1);
        self.node.raft.prs().get(peer.0).is_some_and(|progress| progress.next_idx < cached)
    }

    /// Passes a message to raft-rs.
    pub(super) fn step_paced(&mut self, message: Message) -> raft::Result<()> {
        let (peer, is_behind) = (message.from, self.is_catching_up(PeerId(message.from)));
        let raft = &mut self.node.raft;
        let leads = raft.state == StateRole::Leader && raft.term == message.term;
        let max = raft.max_inflight.min(if is_behind { CATCH_UP_MESSAGES_MAX } else { usize::MAX });
        let Some(progress) = raft.mut_prs().get_mut(peer).filter(|_| leads) else {
            return self.node.step(message);
        };
        // The messages beyond a smaller window may be lost, and a heartbeat frees only one of them.
        (max..progress.ins.count()).for_each(|_| progress.ins.free_first_one());
        progress.ins.set_cap(max);
        let resends =
            message.get_msg_type() == MessageType::MsgHeartbeatResponse && progress.is_paused();
        if !(is_behind && resends) || self.resend_pauses.begin(peer, progress.state) {
            return self.node.step(message);
        }
        // The response must still count for the quorum and for reads. A closed window sends nothing.
        let before = (
            replace(&mut progress.state, ProgressState::Replicate),
            replace(&mut progress.ins, Inflights::new(0)),
            progress.paused,
        );
        let stepped = self.node.step(message);
        let progress = self.node.raft.mut_prs().get_mut(peer).expect("a heartbeat removes no peer");
        (progress.state, progress.ins, progress.paused) = before;
        stepped
    }
}
