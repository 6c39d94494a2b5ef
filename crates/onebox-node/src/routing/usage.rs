//! Sends the admin commands about tenants to the leaders of their partitions.

use std::sync::Arc;

use onebox_replica::PartitionCommand;
use onebox_service::Refusal;
use onebox_service::usage::{Quota, QuotaChange, REPORTED_TENANTS_MAX, UsageQuery, UsageReport};
use tokio::time::Instant;

use crate::partition::handle::PartitionHandle;
use crate::partitions::leader_commands::send;
use crate::partitions::{Partitions, redirects};

/// See [`onebox_gateway::Backend::usage`].
pub(super) async fn report(
    partitions: Arc<Partitions>,
    after: Option<String>,
    until: Instant,
) -> Result<UsageReport, Refusal> {
    let mut tenants = Vec::new();
    for handle in partitions.all() {
        let has_default_tenant = partitions.home_of("default").partition == handle.partition;
        let query = UsageQuery { after: after.clone(), has_default_tenant };
        let mut report: UsageReport = send(handle, PartitionCommand::Usage(query), until).await?;
        report.tenants.iter_mut().for_each(|tenant| tenant.partition = handle.partition);
        tenants.append(&mut report.tenants);
    }
    tenants.sort_by(|a, b| a.name.cmp(&b.name));
    if after.is_none() {
        tenants.sort_by(|a, b| b.busy_share.total_cmp(&a.busy_share));
    }
    tenants.truncate(REPORTED_TENANTS_MAX);
    Ok(UsageReport { tenants })
}

/// See [`onebox_gateway::Backend::change_quota`].
pub(super) async fn change_quota(
    partitions: Arc<Partitions>,
    change: QuotaChange,
    until: Instant,
) -> Result<Quota, Refusal> {
    let command = || PartitionCommand::ChangeQuota(change.clone());
    let Some(tenant) = &change.tenant else {
        let (mut quota, known) = (Quota::default(), partitions.count());
        for handle in partitions.all() {
            quota = send(handle, command(), until).await?;
        }
        return partitions.confirm_count(known, until).await.map(|()| quota);
    };
    let send =
        |handle: Arc<PartitionHandle>, _| async move { send(&handle, command(), until).await };
    redirects::follow(&partitions, tenant, until - Instant::now(), send).await
}
