//! Finds a tenant while a partition that it has left is down.
//!
//! The result is only a hint: a partition that lacks the tenant redirects the request as usual.

use std::sync::Arc;
use std::time::Duration;

use onebox_service::{Outcome, Refusal, TenantId};
use tokio::task::JoinSet;

use super::Partitions;
use crate::partition::handle::PartitionHandle;
use crate::peers::placement_wire::HolderRead;

/// The time by which a search delays a request at most.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(1);

impl Partitions {
    /// Returns true if a tenant was led to a partition whose leader this node cannot reach.
    pub(crate) fn needs_detour(&self, tenant: &str, handle: &PartitionHandle) -> bool {
        // Without the setting `replicas`, all partitions have the same nodes, and fail together.
        handle.is_placed()
            && handle.partition != self.home_of(tenant).partition
            && !self.reaches(handle)
    }

    /// Returns another partition that has the tenant if a detour is needed, and otherwise `handle`.
    pub(crate) async fn detour(
        &self,
        tenant: &str,
        handle: Arc<PartitionHandle>,
    ) -> Arc<PartitionHandle> {
        if !self.needs_detour(tenant, &handle) {
            return handle;
        }
        let mut searches = JoinSet::new();
        for other in self.all().filter(|it| self.reaches(it)) {
            let (other, tenant) = (Arc::clone(other), tenant.to_owned());
            searches.spawn(async move { id_in(&other, &tenant).await.map(|_| other.partition) });
        }
        let until = tokio::time::Instant::now() + SEARCH_TIME_MAX;
        while let Ok(Some(found)) = tokio::time::timeout_at(until, searches.join_next()).await {
            if let Ok(Ok(partition)) = found {
                let redirect = Refusal::wrong_partition(tenant, partition);
                return self.record_tenant_placement(tenant, &redirect).unwrap_or(handle);
            }
        }
        handle
    }

    fn reaches(&self, handle: &PartitionHandle) -> bool {
        let both = self.peers.get().zip(handle.overview().leader);
        both.is_some_and(|(peers, leader)| {
            leader == peers.local_node() || peers.is_connected(leader)
        })
    }
}

/// Returns the id of a tenant in one partition.
pub(super) async fn id_in(handle: &PartitionHandle, tenant: &str) -> Outcome<TenantId> {
    match handle.is_remote() {
        true => handle.read_on_holder(HolderRead::Tenant(tenant.to_owned())).await.map(TenantId),
        false => handle.events.tenant(tenant).await,
    }
}
