//! Collects the state that peers report about themselves.
//!
//! Every message contains the sender's clock, the newest `apply` version of its build, its last
//! applied entry, and whether it can become leader.

use std::collections::{BTreeMap, BTreeSet};

use onebox_store::LogIndex;
use onebox_store::log::WritePosition;

use super::ack_policy::AppliedIndexes;
use super::clock_skew::ClockSkew;
use super::commit_times::CommitTimes;
use super::divergence::DivergedPeers;
use super::flush_gate::FlushGate;
use super::versions::PeerVersions;
use crate::protocol::clock::Clock;
use crate::protocol::membership::{Membership, PeerId};
use crate::protocol::peer::PeerMessage;
use crate::protocol::room::Room;

/// The floor and the write position of a peer. Together, they never go back.
pub(crate) type Written = (LogIndex, WritePosition);

/// The last report of each peer.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    pub(crate) versions: PeerVersions,
    pub(crate) clocks: ClockSkew,
    pub(crate) applied: AppliedIndexes,
    pub(crate) diverged: DivergedPeers,
    pub(crate) flush_gate: FlushGate,
    pub(crate) commit_times: CommitTimes,
    /// The peers that lack space.
    pub(crate) rooms: BTreeMap<PeerId, Room>,
    /// See [`PeerMessage::spare_bytes`].
    pub(crate) spare_bytes: BTreeMap<PeerId, u64>,
    write_positions: BTreeMap<PeerId, Written>,
    /// Peers whose last message declined leadership, see [`PeerMessage::declines_leadership`].
    unfit_to_lead: BTreeSet<PeerId>,
}

impl Peers {
    /// Records what a message reports about its sender.
    pub(crate) fn record(
        &mut self,
        message: &PeerMessage,
        members: &Membership,
        clock: Clock,
        ticks: u64,
    ) {
        let from = PeerId(message.from);
        if !members.contains(from) {
            return;
        }
        self.versions.record(message, clock, ticks);
        if members.voters.contains(&from.0) {
            self.clocks.record(message, clock, ticks);
        }
        self.applied.record(from, LogIndex(message.applied_index));
        self.flush_gate.record_applied(LogIndex(message.applied_index));
        self.record_write_position(
            from,
            (LogIndex(message.floor), WritePosition(message.write_position)),
        );
        self.commit_times.record(message);
        match message.room() {
            Room::Enough => self.rooms.remove(&from),
            room @ (Room::Reserve | Room::Exhausted) => self.rooms.insert(from, room),
        };
        self.spare_bytes.insert(from, message.spare_bytes.unwrap_or(u64::MAX));
        if message.declines_leadership {
            self.unfit_to_lead.insert(from);
        } else {
            self.unfit_to_lead.remove(&from);
        }
    }

    /// Removes peers that are no longer members.
    pub(crate) fn retain(&mut self, members: &Membership) {
        self.versions.retain(members);
        self.clocks.retain(members);
        self.applied.retain(members);
        self.commit_times.retain(members);
        self.rooms.retain(|peer, _| members.contains(*peer));
        self.spare_bytes.retain(|peer, _| members.contains(*peer));
        self.write_positions.retain(|peer, _| members.contains(*peer));
        self.unfit_to_lead.retain(|peer| members.contains(*peer));
    }

    /// Records the write position of a peer's log. Without this record, a node that was started
    /// from an old copy of its data could vote a second time, and acknowledged entries could be
    /// lost.
    pub(crate) fn record_write_position(&mut self, peer: PeerId, position: Written) {
        let last = self.write_positions.entry(peer).or_default();
        *last = (*last).max(position);
    }

    /// Returns the last known write position of a peer's log.
    pub(crate) fn write_position(&self, peer: PeerId) -> Written {
        self.write_positions.get(&peer).copied().unwrap_or_default()
    }

    /// Returns the last known write positions of all peers.
    pub(crate) fn write_positions(&self) -> impl Iterator<Item = (PeerId, Written)> + '_ {
        self.write_positions.iter().map(|(peer, position)| (*peer, *position))
    }

    /// Returns true if the peer can become leader, as far as this replica knows.
    ///
    /// Without this check, two nodes that shut down at the same time would pass leadership to each
    /// other forever.
    pub(crate) fn can_lead(&self, peer: PeerId, ticks: u64) -> bool {
        !self.diverged.contains(peer, ticks) && !self.unfit_to_lead.contains(&peer)
    }
}
