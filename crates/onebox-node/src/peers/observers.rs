//! Observers: admin clients that read the state of the replicas, for a backup.
//!
//! An observer sends the same messages as a replica that fetches a snapshot, and receives the same
//! chunks. It is not a member: it has an id that no node can have, and sends nothing that could
//! change a replica.

use std::collections::BTreeMap;
use std::sync::Mutex;

use onebox_replica::peer::PeerBody;
use onebox_service::Backoff;

use super::wire::{Packet, ReplicaMessage};
use super::{Outbox, SendError};
use crate::machine::mutex::lock;

/// Observers of a node at the same time. Each may keep a snapshot open.
const OBSERVERS_MAX: usize = 8;

/// The milliseconds after which an observer repeats a request. The node may have dropped the
/// request, or may be writing a new checkpoint first.
pub(crate) const REQUEST_RETRY_MS: Backoff = Backoff { first: 50, max: 2_000 };

/// Set in the ids of observers. The ids of nodes have 63 bits.
const OBSERVER_BIT: u64 = 1 << 63;

/// Returns a new id for an observer.
pub(crate) fn observer_id(random: u64) -> u64 {
    random | OBSERVER_BIT
}

pub(super) fn is_observer(id: u64) -> bool {
    id & OBSERVER_BIT != 0
}

/// Returns true if an observer may send the message: it reads, and the reply goes to the observer.
pub(super) fn may_send(message: &ReplicaMessage) -> bool {
    let Some(message) = &message.message else { return false };
    is_observer(message.from)
        && match &message.body {
            Some(PeerBody::SnapshotRequest(request)) => request.diverged_at == 0,
            Some(PeerBody::EntriesRequest(_)) => true,
            Some(
                PeerBody::Raft(_)
                | PeerBody::SnapshotRequired(_)
                | PeerBody::LogPosition(_)
                | PeerBody::SnapshotChunk(_)
                | PeerBody::HistoryRequest(_)
                | PeerBody::HistoryBlock(_)
                | PeerBody::EntriesChunk(_)
                | PeerBody::StateReport(_),
            )
            | None => false,
        }
}

/// The connected observers and their outboxes.
#[derive(Default)]
pub(super) struct Observers(Mutex<BTreeMap<u64, Outbox>>);

impl Observers {
    /// Adds the sender of a message. Returns false if there are too many observers. The message
    /// must be dropped then, and the observer repeats it.
    pub(super) fn add(&self, message: &ReplicaMessage, outbox: &Outbox) -> bool {
        let Some(message) = &message.message else { return false };
        let mut observers = lock(&self.0);
        if let Some(known) = observers.get_mut(&message.from) {
            // Each request of a relayed observer arrives on a stream of its own.
            known.clone_from(outbox);
            return true;
        }
        observers.retain(|_, outbox| !outbox.is_closed());
        let has_room = observers.len() < OBSERVERS_MAX;
        if has_room {
            observers.insert(message.from, outbox.clone());
        }
        has_room
    }

    pub(super) fn send(&self, to: u64, packet: Packet) -> Result<(), SendError> {
        lock(&self.0).get(&to).map_or(Err(SendError::NotConnected), |outbox| outbox.send(packet))
    }
}
