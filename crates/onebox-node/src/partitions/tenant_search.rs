//! Finds a tenant in the replicas of this node, or of the nodes that hold the other partitions.

use std::sync::Arc;
use std::time::Duration;

use onebox_replica::capabilities::moves::Step;
use onebox_service::{Refusal, TenantId};

use crate::partition::handle::PartitionHandle;
use crate::partition::residences;
use crate::partitions::redirects::{self, is_unknown_tenant};
use crate::partitions::{Partitions, detour, move_commands};

/// The time for which the local replicas may disagree about the partition of a tenant.
const FIND_TIME_MAX: Duration = Duration::from_secs(5);

/// Returns the partition and the id of a tenant.
pub(crate) async fn find_tenant(
    partitions: &Partitions,
    tenant: &str,
) -> Result<(Arc<PartitionHandle>, TenantId), Refusal> {
    let find = |handle: Arc<PartitionHandle>, _| async move {
        let id = detour::id_in(&handle, tenant).await;
        if is_unknown_tenant(&id) && handle.partition != partitions.home_of(tenant).partition {
            // The local replica may not have applied the tenant's arrival.
            move_commands::command(partitions, Step::Status, tenant, 0).await?;
            return Err(residences::lagging());
        }
        // The id may be from a cache, which an erasure does not clear.
        handle.check_not_erased(tenant)?;
        Ok((handle, id?))
    };
    redirects::follow(partitions, tenant, FIND_TIME_MAX, find).await
}

/// Returns the partition of a tenant if other nodes hold it.
pub(crate) async fn remote_partition(
    partitions: &Partitions,
    tenant: &str,
) -> Option<Arc<PartitionHandle>> {
    partitions.first().is_placed().then_some(())?;
    // The search caches the partition. The node that holds it reports a failure.
    let _ = find_tenant(partitions, tenant).await;
    Some(partitions.of_tenant(tenant)).filter(|handle| handle.is_remote())
}
