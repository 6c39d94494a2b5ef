//! The [added partitions](onebox_replica::capabilities::growth) of a node, and the partition of a new
//! tenant.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::growth::{CountTenants, Growth, GrowthCommand};
use onebox_service::{Code, Outcome, Refusal};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::partition::handle::PartitionHandle;
use crate::partitions::Partitions;
use crate::partitions::leader_commands::send;

/// The wait for the number of tenants. A partition without a response gets no new tenant.
const COUNT_TIME_MAX: Duration = Duration::from_millis(500);
/// The time for which a node adds its own creations to these numbers.
const COUNT_AGE_MAX: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct TenantCounts {
    /// The time of the count, and the number of partitions that were open then.
    counted: Option<(Instant, u32)>,
    /// Each number of tenants, with its partition.
    counts: Vec<(u64, u32)>,
}

impl Partitions {
    /// Appends the handle of the next added partition.
    pub(crate) fn push(&self, handle: &Arc<PartitionHandle>) {
        assert_eq!(handle.partition, self.count(), "partitions are added in order");
        handle.is_starting.store(handle.partition >= self.established(), Ordering::Release);
        handle.set_tracer(Arc::clone(self.first().tracer()));
        handle.set_peers(Arc::clone(self.peers.get().expect("the node has started")));
        self.handles[handle.partition as usize].get_or_init(|| Arc::clone(handle));
        self.all().for_each(|it| it.set_partitions(handle.partition + 1));
    }

    /// Returns the number of partitions without which a joining node is not ready.
    pub(super) fn established(&self) -> u32 {
        self.first().established.load(Ordering::Acquire)
    }

    /// Fails if the cluster has more than the `known` partitions, which a command for all has visited.
    pub(crate) async fn confirm_count(&self, known: u32, until: Instant) -> Outcome<()> {
        let read = PartitionCommand::Growth(GrowthCommand::default());
        if send::<Growth>(self.first(), read, until).await?.partitions() > known {
            return Err(Refusal::platform(
                Code::Unavailable,
                "the cluster has added partitions meanwhile; retry",
            ));
        }
        Ok(())
    }

    /// Returns the number of partitions that are known to accept tenants.
    pub(crate) fn open_count(&self) -> u32 {
        self.first().growth.borrow().open.clamp(self.first().homes, self.count())
    }

    /// Returns a partition that an operator has selected for a tenant.
    pub(crate) async fn for_tenants(
        &self,
        partition: u32,
        until: Instant,
    ) -> Outcome<&Arc<PartitionHandle>> {
        let handle = self.get(partition).ok_or_else(|| {
            let last = self.count() - 1;
            let message =
                format!("there is no partition {partition}; the partitions are 0 to {last}");
            Refusal::platform(Code::InvalidArgument, message)
        })?;
        if partition >= self.open_count() {
            let read = PartitionCommand::Growth(GrowthCommand::default());
            self.first().learn_growth(send(self.first(), read, until).await?);
        }
        if partition >= self.open_count() {
            let message =
                format!("partition {partition} is being added; retry, or see `cluster status`");
            return Err(Refusal::platform(Code::Unavailable, message));
        }
        Ok(handle)
    }

    /// Returns the partition with the fewest tenants. Without added partitions, that is `home`, because
    /// the hash spreads the tenants.
    pub(crate) async fn emptiest(&self, home: u32) -> u32 {
        if self.open_count() < self.count() {
            // Without a response, the partitions that are known to be open suffice.
            let _ = self.for_tenants(self.count() - 1, Instant::now() + COUNT_TIME_MAX).await;
        }
        let open = self.open_count();
        if open == self.first().homes {
            return home;
        }
        let mut known = self.tenant_counts.lock().await;
        if known.counted.is_none_or(|(at, of)| of != open || at.elapsed() > COUNT_AGE_MAX) {
            let until = Instant::now() + COUNT_TIME_MAX;
            let count = |handle: Arc<PartitionHandle>| async move {
                let count =
                    send(&handle, PartitionCommand::CountTenants(CountTenants), until).await;
                count.map(|count| (count, handle.partition))
            };
            let counts = JoinSet::from_iter(self.all().take(open as usize).cloned().map(count));
            known.counts = counts.join_all().await.into_iter().flatten().collect();
            known.counted = Some((Instant::now(), open));
        }
        let emptiest = known.counts.iter_mut().min_by_key(|it| (it.0, it.1 != home, it.1));
        let Some((count, partition)) = emptiest else { return home };
        *count += 1;
        *partition
    }
}
