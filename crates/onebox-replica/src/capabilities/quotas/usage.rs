//! Reports the usage of tenants.

use onebox_service::Fault;
use onebox_service::delivery::Subscription;
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::usage::{REPORTED_TENANTS_MAX, TenantUsage, UsageQuery, UsageReport};

use super::quota;
use crate::capabilities::seam::{
    AfterFault, Command, CommandError, LeaderContext, Policy, Response, Room, RunsOn,
};
use crate::limits::SUBSCRIPTIONS_MAX;
use crate::tenants::directory;

/// Returns a query without a result, to which a leader responds only once a majority has confirmed
/// it. The position of the response is not before any acknowledged write. A status would not prove
/// that: a leader may be deposed, or may not know yet what its predecessor has committed.
#[must_use]
pub fn confirmation() -> UsageQuery {
    UsageQuery { after: Some(char::MAX.to_string()), has_default_tenant: false }
}

impl Command for UsageQuery {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Leader,
            is_refused_if_fenced: false,
            needs_disk_space: false,
            needs_room: Room::ForResponse,
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        Ok(Response::done(&usage_report(leader, &self)?))
    }
}

fn usage_report(leader: &mut impl LeaderContext, query: &UsageQuery) -> Result<UsageReport, Fault> {
    let writer = leader.entry().writer;
    let after = query.after.as_deref().unwrap_or_default();
    let mut names = directory::tenant_names(&writer.state, after, REPORTED_TENANTS_MAX)?;
    if query.has_default_tenant && after < "default" {
        names.push("default".to_owned());
        names.sort_unstable();
    }
    if query.after.is_none() {
        let busiest = writer.activity.busiest();
        names.retain(|name| !busiest.contains(name));
        names = [busiest, names].concat();
    }
    let mut report = UsageReport::default();
    for name in names.iter().take(REPORTED_TENANTS_MAX) {
        report.tenants.extend(usage_of(leader, name)?);
    }
    Ok(report)
}

/// Returns `None` if the creation of the tenant was undone.
fn usage_of(leader: &mut impl LeaderContext, name: &str) -> Result<Option<TenantUsage>, Fault> {
    let (queued, writer) = (leader.queued(name) as u64, leader.entry().writer);
    let state = &writer.state;
    let Some(tenant) = directory::tenant(state, name)? else { return Ok(None) };
    let row = writer.requests.tenants.get(state, tenant)?;
    Ok(Some(TenantUsage {
        queued,
        bytes: row.map_or(0, |row| row.bytes),
        keys: row.map_or(0, |row| row.idempotency_keys),
        subscriptions: Subscription::all(state, tenant, SUBSCRIPTIONS_MAX)?.len() as u64,
        quota: quota(writer, tenant)?,
        ..writer.activity.usage(name)
    }))
}
