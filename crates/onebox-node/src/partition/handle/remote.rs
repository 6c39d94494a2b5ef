//! A partition that no replica of this data node serves: the node holds none, its replica still
//! catches up, or it is removed. The handle then works with the status of the leader, as on a gateway
//! node.

use std::sync::atomic::Ordering;
use std::time::Duration;

use onebox_gateway::Health;
use onebox_replica::capabilities::erasure::ErasureStatus;
use onebox_replica::{Membership, PeerId};
use onebox_service::attempt::Reply;
use onebox_service::{Code, Format, Outcome, Refusal};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use prost::Message;
use tokio::time::{sleep, timeout};

use super::published::view_of;
use super::{PartitionHandle, PartitionStatus};
use crate::directory::keyring::Keyring;
use crate::machine::mutex::lock;
use crate::peers::gateway_wire::done;
use crate::peers::placement_wire::{HolderRead, HolderRequest};
use crate::peers::wire::RequestBody;

/// The time for all attempts of a read on another node, and the pause between two.
const READ_TIME_MAX: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The facts about a partition that each data node has.
#[derive(Debug, Clone, Default)]
pub(crate) struct Overview {
    pub(crate) leader: Option<u64>,
    pub(crate) term: u64,
    /// Empty while they are unknown.
    pub(crate) members: Membership,
    pub(crate) applied: LogIndex,
    pub(crate) format: Format,
    pub(crate) is_paused: bool,
}

impl PartitionHandle {
    /// Lets the partition become remote. The node then needs its keyring without a replica.
    pub(crate) fn enable_placement(&self, keyring: Keyring) {
        assert!(self.placed_keyring.set(keyring).is_ok(), "the placement is enabled once");
    }

    /// Returns true if the node has the setting `replicas`.
    pub(crate) fn is_placed(&self) -> bool {
        self.placed_keyring.get().is_some()
    }

    pub(crate) fn is_remote(&self) -> bool {
        self.is_remote.load(Ordering::Acquire)
    }

    pub(super) fn set_remote(&self, is_remote: bool) {
        if self.is_remote.swap(is_remote, Ordering::AcqRel) == is_remote {
            return;
        }
        if !is_remote {
            self.update_nodes(&self.overview().members);
            self.set_other_build(false);
        }
        *lock(&self.stuck) = Default::default();
        self.events.clear_caches();
        self.events.wake();
    }

    /// Records that the node has no files of the partition, or that it creates some.
    pub(crate) fn set_vacant(&self, is_vacant: bool) {
        self.is_vacant.store(is_vacant, Ordering::Release);
        if is_vacant {
            self.set_remote(true);
            *lock(&self.status) = None;
        }
    }

    pub(crate) fn is_vacant(&self) -> bool {
        self.is_vacant.load(Ordering::Acquire)
    }

    pub(crate) fn overview(&self) -> Overview {
        if self.is_remote() {
            return lock(&self.remote).overview.clone();
        }
        let of_replica = |PartitionStatus { replica, members, is_paused, .. }| Overview {
            leader: replica.leader.map(|leader| leader.0),
            term: replica.term.0,
            members,
            applied: replica.applied,
            format: replica.format,
            is_paused,
        };
        self.status().map(of_replica).unwrap_or_default()
    }

    /// Returns whether the leader of a remote partition names this node as a member. That is only a
    /// hint, because another leader may exist.
    pub(crate) fn is_member_by_leader(&self) -> Option<bool> {
        self.is_remote().then_some(())?;
        let Overview { leader, members, applied, .. } = self.overview();
        let is_current = self.status().is_none_or(|own| own.replica.applied <= applied);
        (leader.is_some() && is_current).then(|| members.contains(PeerId(self.local_node)))
    }

    pub(super) fn remote_health(&self) -> Health {
        let leader = lock(&self.remote).overview.leader;
        let forwards = |leader| format!("ready: this node forwards to the leader {leader:x}");
        let reason =
            leader.map_or_else(|| "no leader on the other nodes responds".to_owned(), forwards);
        Health { ready: leader.is_some(), reason }
    }

    /// Returns the keys that decrypt the entries of the partition.
    pub(crate) fn keys(&self) -> Outcome<Keys> {
        match self.placed_keyring.get().filter(|_| self.is_remote()) {
            Some(keyring) => Ok(keyring.keys(self.partition)),
            None => Ok(view_of(self)?.keys().clone()),
        }
    }

    /// Returns the id of the keyring, and the tenant ids of the partition whose keys are destroyed.
    pub(super) fn destroyed_keys(&self) -> (u64, Vec<u64>) {
        self.placed_keyring.get().map(|it| it.destroyed(self.partition)).unwrap_or_default()
    }

    /// Returns the status of all erasures on a node without rows of the partition.
    pub(super) fn vacant_erasure_status(&self) -> Reply {
        let (keyring, ids) = self.destroyed_keys();
        done(ErasureStatus { ids, keyring, is_complete: true, ..ErasureStatus::default() })
    }

    /// Executes a read on the leader's node.
    pub(crate) async fn read_on_holder<R: Message + Default>(
        &self,
        read: HolderRead,
    ) -> Outcome<R> {
        let body = RequestBody::Holder(HolderRequest { read: Some(read) });
        let attempts = async {
            loop {
                if let Some(leader) = self.overview().leader.or(self.reachable_leader()) {
                    match self.request(leader, body.clone()).await {
                        Reply::Done { response, .. } => return Ok(response),
                        Reply::Refused(it) if it.code != Code::Unavailable => return Err(it),
                        _ => {}
                    }
                }
                sleep(RETRY_INTERVAL).await;
            }
        };
        let response = timeout(READ_TIME_MAX, attempts).await.map_err(|_| self.no_holder())??;
        R::decode(&response[..]).map_err(|it| Refusal::platform(Code::Internal, it.to_string()))
    }

    pub(crate) fn no_holder(&self) -> Refusal {
        let message = format!(
            "no node that holds partition {} responds; retry, or see `cluster plan`",
            self.partition
        );
        Refusal::platform(Code::Unavailable, message)
    }
}
