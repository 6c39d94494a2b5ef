//! Decides whether a partition is [remote](super::remote), and fetches the status of its leader unless
//! the local replica is a ready voter.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onebox_replica::Membership;
use onebox_service::{Format, TenantId};
use onebox_store::LogIndex;
use tokio::time::Instant;

use super::PartitionHandle;
use super::person_keys::KeyDestroyer;
use super::remote::Overview;
use crate::machine::beat;
use crate::machine::mutex::lock;
use crate::peers::Peers;
use crate::peers::gateway_wire::LeaderStatus;

/// The interval between two checks of the local replica, and between two attempts to find the leader.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The interval between two statuses on a node without a replica.
const VACANT_INTERVAL: Duration = Duration::from_secs(1);
/// Microseconds for which the shorter interval applies after a sign of change.
const ALERT_TIME: u64 = 1_000_000;
/// The time for which a leader without a response still counts. It covers an election.
const LEADERLESS_TIME_MAX: Duration = Duration::from_secs(3);
/// The shortest time between two writes of the keyring.
const KEYRING_RETRY_INTERVAL: Duration = Duration::from_secs(5);

impl PartitionHandle {
    /// Runs as long as a node with the setting `replicas`.
    pub(crate) async fn watch_remote(self: Arc<Self>, peers: Arc<Peers>) {
        let mut node = peers.next_connected(self.local_node);
        let (mut heard_at, mut destroy_at) = (Instant::now(), Instant::now());
        let mut destroyer = KeyDestroyer::default();
        loop {
            beat::wait(CHECK_INTERVAL).await;
            if self.is_ready_voter() {
                self.set_remote(false);
                node = self.overview().leader.unwrap_or(node);
                continue;
            }
            // The first partition has the API keys, whose changes must arrive soon.
            if self.is_vacant()
                && self.partition > 0
                && self.alert_until.load(Ordering::Relaxed) < self.uptime()
                && self.overview().leader.is_some()
                && heard_at.elapsed() < VACANT_INTERVAL
            {
                continue;
            }
            match self.fetch_leader_status(node).await {
                Ok(status) if status.term >= lock(&self.remote).overview.term => {
                    heard_at = Instant::now();
                    if heard_at >= destroy_at && self.destroy_keys(&status) {
                        destroy_at = heard_at + KEYRING_RETRY_INTERVAL;
                    }
                    destroyer.follow(&self, node, &status).await;
                    self.adopt_status(node, status);
                }
                Err(Some(leader))
                    if ![node, self.local_node].contains(&leader) && peers.is_connected(leader) =>
                {
                    node = leader
                }
                Ok(_) | Err(_) => node = self.next_candidate(&peers, node, heard_at),
            }
            if heard_at.elapsed() > LEADERLESS_TIME_MAX {
                lock(&self.remote).overview.leader = None;
                if self.is_remote() {
                    self.set_reachable_leader(None);
                }
            }
        }
    }

    /// Fetches the status of the leader often for a while, because the members or the leader change.
    pub(crate) fn expect_change(&self) {
        if self.is_vacant() {
            self.alert_until.store(self.uptime() + ALERT_TIME, Ordering::Relaxed);
        }
    }

    pub(super) fn is_ready_voter(&self) -> bool {
        let is_voter = lock(&self.status).as_ref().is_some_and(|it| {
            it.members.voters.contains(&self.local_node)
                && (it.replica.is_leader || it.replica.has_active_leader)
        });
        is_voter && self.replica_health().ready
    }

    /// Returns the next of the last known voters, or of all nodes once these have failed for a while.
    fn next_candidate(&self, peers: &Peers, node: u64, heard_at: Instant) -> u64 {
        let voters = self.overview().members.voters.into_iter();
        let voter = voters.min_by_key(|next| (*next <= node, *next));
        voter
            .filter(|_| heard_at.elapsed() < LEADERLESS_TIME_MAX)
            .unwrap_or_else(|| peers.next_connected(node))
    }

    fn adopt_status(&self, leader: u64, status: LeaderStatus) {
        // A leader with an older build sends no members.
        let Some(members) = Membership::decode(&status.members).filter(|it| !it.is_empty()) else {
            return;
        };
        let is_voter = members.voters.contains(&self.local_node);
        lock(&self.remote).overview = Overview {
            leader: Some(leader),
            term: status.term,
            members,
            applied: LogIndex(status.applied),
            format: Format::from_field(status.format),
            is_paused: status.is_paused,
        };
        if self.is_remote() || !is_voter {
            // Callers must find the API keys as soon as the partition is remote.
            self.follow_leader(leader, status);
            self.set_remote(true);
            self.events.wake();
        }
    }

    /// Begins to destroy the keys that the leader has destroyed, because the keyring of each node has
    /// those of all partitions. A replica does that itself. Returns true if there are any.
    fn destroy_keys(&self, status: &LeaderStatus) -> bool {
        let Some(keyring) = self.placed_keyring.get().filter(|_| self.is_vacant()).cloned() else {
            return false;
        };
        let ((id, destroyed), partition) = (self.destroyed_keys(), self.partition);
        let remaining =
            status.destroyed_keys.iter().filter(|it| destroyed.binary_search(it).is_err());
        let remaining = Vec::from_iter(remaining.copied().map(TenantId));
        if remaining.is_empty() || id != status.keyring {
            return false;
        }
        tokio::task::spawn_blocking(move || {
            if let Err(error) = keyring.destroy(partition, &remaining) {
                tracing::error!(error, "no erasure of a tenant can complete");
            }
        });
        true
    }
}
