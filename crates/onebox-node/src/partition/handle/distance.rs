//! The time that links, disks and a slow processor need for a call. Admission must not take it for a backlog.

use std::sync::atomic::Ordering;
use std::time::Duration;

use onebox_replica::{Delays, PeerId};

use super::PartitionHandle;

impl PartitionHandle {
    /// Returns the round trip to the leader, plus the time of a write there.
    pub(crate) fn distance(&self) -> Duration {
        Duration::from_micros(self.distance.load(Ordering::Relaxed))
    }

    /// Keeps the last distance while the leader has reported no time.
    pub(super) fn set_distance(&self, leader: u64, commit_micros: u64) {
        if let Some(peers) = self.peers.get().filter(|_| commit_micros > 0) {
            let distance = peers.round_trips.micros_to(leader).saturating_add(commit_micros);
            self.distance.store(distance, Ordering::Relaxed);
        }
    }

    /// Returns the measurements for the local replica.
    pub(crate) fn delays(&self) -> Delays {
        let links = self.peers.get().map_or_else(Vec::new, |peers| peers.round_trips.open());
        Delays {
            sync: self.recent_syncs.least_micros(),
            processor: crate::machine::processor::delay_micros(),
            round_trips: links.into_iter().map(|(node, link)| (PeerId(node), link.now)).collect(),
        }
    }
}
