//! The rejoin of a replica that may have lost acknowledged entries in an unclean stop.
//!
//! ```text
//! replica   adds a random id to its messages; does not vote; acknowledges only committed entries
//! leader    appends an empty entry for each new id, and adds the entry's index to its messages
//! others    commit that entry, which confirms the leader without the replica
//! replica   has rejoined when that entry is committed and synced in its own log
//! ```
//!
//! The entry is newer than the process of the replica, and the term of the replica was synced. The
//! entry therefore follows all entries that were committed with a lost acknowledgement. Delayed
//! messages to or from an earlier process never contain the id.

use std::collections::BTreeMap;

use onebox_service::mutant::mutant;
use raft::StateRole;

use super::Consensus;
use crate::protocol::membership::PeerId;
use crate::protocol::peer::{PeerBody, PeerMessage, RaftMessage, RaftMessageKind};

/// The rejoins of this replica and of its peers.
#[derive(Debug)]
pub(super) struct Rejoins {
    own: Option<Rejoin>,
    peers: BTreeMap<u64, Rejoin>,
}

#[derive(Debug, Clone, Copy)]
struct Rejoin {
    id: u64,
    /// Term and index of the entry that completes the rejoin.
    entry: Option<(u64, u64)>,
    /// The last term in which this replica, as the leader, has dropped the acknowledgements of the
    /// peer's earlier process.
    dropped_in: Option<u64>,
}

impl Rejoin {
    fn new(id: u64) -> Rejoin {
        Rejoin { id, entry: None, dropped_in: None }
    }

    /// Returns the index of the entry, if the leader of this term has appended it.
    fn index_in(&self, term: u64) -> Option<u64> {
        self.entry.filter(|entry| entry.0 == term).map(|entry| entry.1)
    }
}

impl Rejoins {
    pub(super) fn new(is_unclean: bool, seed: u64) -> Rejoins {
        // The seed itself stays secret, because it is the key of hash tables.
        let id = xxhash_rust::xxh3::xxh3_64_with_seed(b"rejoin", seed).max(1);
        Rejoins { own: is_unclean.then(|| Rejoin::new(id)), peers: BTreeMap::new() }
    }

    pub(super) fn contains(&self, peer: u64) -> bool {
        self.peers.contains_key(&peer)
    }

    /// Removes the peers for which `is_member` returns false.
    pub(super) fn retain(&mut self, is_member: impl Fn(u64) -> bool) {
        self.peers.retain(|peer, _| is_member(*peer));
    }

    /// Adapts an outgoing message whose sender or recipient rejoins.
    pub(super) fn adapt(&self, message: &mut PeerMessage) {
        let Some(PeerBody::Raft(raft)) = &mut message.body else { return };
        if let Some(own) = self.own {
            raft.rejoin_id = own.id;
            // Without its context, a heartbeat response confirms no read index.
            raft.context.clear();
            if !raft.reject && !mutant("rejoining replica counted in the quorum") {
                raft.index = raft.index.min(raft.commit);
            }
        } else if let Some(peer) = self.peers.get(&message.to)
            && let Some(index) = peer.index_in(raft.term)
        {
            (raft.rejoin_id, raft.rejoin_index) = (peer.id, index);
        }
    }
}

impl Consensus {
    /// Returns true if this replica may lack entries that it has acknowledged.
    pub(crate) fn is_rejoining(&self) -> bool {
        self.rejoins.own.is_some()
    }

    /// Ends the rejoin if this replica has caught up. Returns true in that case.
    pub(crate) fn complete_rejoin(&mut self) -> bool {
        let index = self.rejoins.own.and_then(|own| own.index_in(self.node.raft.term));
        let is_complete = index.is_some_and(|index| {
            index <= self.commit_index().min(self.synced_index()).0
                || mutant("rejoined without catching up")
        });
        self.rejoins.own.take_if(|_| is_complete).is_some()
    }

    /// Adapts a received message while this replica rejoins. Returns false to ignore the message.
    pub(super) fn continue_own_rejoin(&mut self, message: &mut RaftMessage) -> bool {
        let Some(own) = &mut self.rejoins.own else { return true };
        if message.rejoin_id == own.id && message.term >= self.node.raft.term {
            own.entry = Some((message.term, message.rejoin_index));
        }
        if message.kind() == RaftMessageKind::Heartbeat {
            // The leader derives this index from acknowledgements of entries that may be lost.
            message.commit = 0;
        }
        matches!(message.kind(), RaftMessageKind::Append | RaftMessageKind::Heartbeat)
            || mutant("rejoining replica votes")
    }

    /// Records whether the sender of a message rejoins. A leader appends the entry for the rejoin,
    /// and sends lost entries again.
    pub(super) fn continue_peer_rejoin(&mut self, from: PeerId, message: &RaftMessage) {
        let (id, term) = (message.rejoin_id, self.node.raft.term);
        if id == 0 || message.rejoin_index != 0 || !self.membership.contains(from) {
            self.rejoins.peers.remove(&from.0);
            return;
        }
        let leads = self.node.raft.state == StateRole::Leader && message.term == term;
        let known = self.rejoins.peers.get(&from.0).copied().filter(|known| known.id == id);
        let mut rejoin = known.unwrap_or_else(|| Rejoin::new(id));
        if leads && self.is_leader() && rejoin.index_in(term).is_none() {
            rejoin.entry = self.propose(Vec::new()).map(|index| (term, index.0));
        }

        // The peer's present process loses nothing. If each of its delayed rejections began the
        // replication again, each delayed acknowledgement would cause a window of new messages.
        let last = self.last_index().0;
        if leads
            && message.reject
            && rejoin.dropped_in != Some(term)
            && let Some(progress) = self.node.raft.mut_prs().get_mut(from.0)
            && message.index.min(message.reject_hint + 1) <= progress.matched
        {
            // raft-rs would ignore the rejection of an entry that the peer has acknowledged.
            progress.matched = 0;
            progress.become_probe();
            progress.next_idx = message.index.min(last) + 1;
            rejoin.dropped_in = Some(term);
        }
        self.rejoins.peers.insert(from.0, rejoin);
    }

    /// Excludes rejoining peers from the quorum check, so that a leader steps down if it cannot
    /// commit without them.
    pub(super) fn deactivate_rejoining_peers(&mut self) {
        for peer in self.rejoins.peers.keys() {
            if let Some(progress) = self.node.raft.mut_prs().get_mut(*peer) {
                progress.recent_active = false;
            }
        }
    }
}
