//! Finds a tenant while a partition that it has left is down.
//!
//! The result is only a hint: a partition that lacks the tenant redirects the request as usual.
//!
//! Invariant: a detour precedes the first attempt in a partition. A request that was sent stays
//! there until it has an outcome, so it cannot execute in two partitions.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::erased;
use onebox_service::{Outcome, Refusal, TenantId};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::Partitions;
use crate::machine::mutex::lock;
use crate::partition::handle::PartitionHandle;
use crate::peers::placement_wire::HolderRead;

/// The longest search. All requests of a tenant share one search for this time.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(1);
/// The searches that a node begins within that time. Further requests take no detour.
const SEARCHES_MAX: usize = 1_024;
/// The interval at which a search checks whether the partitions have leaders.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Receives the partition of a tenant, or closes.
type SearchResult = watch::Receiver<Option<u32>>;
/// The recent searches, by tenant and by the partition that is down.
pub(super) type Searches = HashMap<(String, u32), SearchResult>;

/// Returns true if [`Partitions::detour`] would search. Takes no lock.
pub(crate) fn is_needed(tenant: &str, handle: &PartitionHandle) -> bool {
    // Every partition would accept the default tenant, which never leaves its home.
    handle.is_down() && tenant != "default"
}

impl Partitions {
    /// Returns another partition that has the tenant if `handle` is down, and otherwise `handle`.
    /// Caches that placement. Takes at most half of `time_left`.
    pub(crate) async fn detour(
        &self,
        tenant: &str,
        handle: Arc<PartitionHandle>,
        time_left: Duration,
    ) -> Arc<PartitionHandle> {
        let Some(mut result) = self.begin_search(tenant, &handle) else { return handle };
        // The result stays empty after either error.
        let _ = timeout(time_left / 2, result.changed()).await;
        let found = *result.borrow();
        let redirect = found.map(|partition| Refusal::wrong_partition(tenant, partition));
        redirect.and_then(|it| self.record_tenant_placement(tenant, &it)).unwrap_or(handle)
    }

    /// Begins the search of [`Self::detour`], unless it is needless or has begun.
    fn begin_search(&self, tenant: &str, down: &Arc<PartitionHandle>) -> Option<SearchResult> {
        is_needed(tenant, down).then_some(())?;
        let key = (tenant.to_owned(), down.partition);
        let mut searches = lock(&self.searches);
        if searches.contains_key(&key) || searches.len() >= SEARCHES_MAX {
            return searches.get(&key).cloned();
        }
        let (sender, result) = watch::channel(None);
        searches.insert(key.clone(), result.clone());
        drop(searches);
        let others =
            Vec::from_iter(self.all().filter(|it| it.partition != down.partition).cloned());
        let searches = Arc::clone(&self.searches);
        let down = Arc::clone(down);
        erased::spawn(async move {
            let until = Instant::now() + SEARCH_TIME_MAX;
            if let Ok(found) = timeout_at(until, search(&key.0, &down, others)).await {
                sender.send_replace(found);
            }
            drop(sender);
            tokio::time::sleep_until(until).await;
            lock(&searches).remove(&key);
        });
        Some(result)
    }
}

/// Queries each partition once it has a leader, which a starting node must find first.
async fn search(
    tenant: &str,
    down: &PartitionHandle,
    mut others: Vec<Arc<PartitionHandle>>,
) -> Option<u32> {
    let mut queries = JoinSet::new();
    while down.is_down() && others.len() + queries.len() > 0 {
        others.retain(|other| {
            if other.is_down() {
                return true;
            }
            let (other, tenant) = (Arc::clone(other), tenant.to_owned());
            queries.spawn(async move {
                id_in(&other, &tenant).await.is_ok().then_some(other.partition)
            });
            false
        });
        sleep(CHECK_INTERVAL).await;
        while let Some(found) = queries.try_join_next() {
            if let Ok(Some(partition)) = found {
                return Some(partition);
            }
        }
    }
    None
}

/// Returns the id of a tenant in one partition.
pub(super) async fn id_in(handle: &PartitionHandle, tenant: &str) -> Outcome<TenantId> {
    match handle.is_remote() || handle.is_on_gateway_node() {
        true => handle.read_on_holder(HolderRead::Tenant(tenant.to_owned())).await.map(TenantId),
        false => handle.events.tenant(handle, tenant).await,
    }
}
