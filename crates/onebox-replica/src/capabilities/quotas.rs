//! Changes the quotas of tenants, and refuses the requests that exceed them.

pub(super) mod simulation;
mod usage;

pub use self::usage::confirmation;

use onebox_service::execute::RecordedEvents;
use onebox_service::message::MessageSent;
use onebox_service::migration::progress::{PartitionProgress, TenantProgress};
use onebox_service::outside_call::EndpointCalled;
use onebox_service::usage::{Quota, QuotaChange};
use onebox_service::{Event, Fault, Refusal, TenantId};

use super::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, MessageRecord, Place, Policy,
    Response, Room, RunsOn, find_tenant,
};
use crate::limits::REQUEST_COST;
use crate::log::entry::RecordKind;
use crate::protocol::caller::{Consistency, Read};
use crate::tenants::{directory, quotas};
use crate::writer::StateWriter;

impl Command for QuotaChange {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: false,
            needs_room: Room::None,
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let state = &leader.entry().writer.state;
        let tenant = match &self.tenant {
            None => TenantId::PLATFORM,
            Some(name) => find_tenant(state, name)?,
        };
        let old = quotas::own(state, tenant)?;
        let new = self.quota.or(if self.reset { Quota::default() } else { old });
        if new != old {
            leader.begin_entry()?.log(tenant, &new)?;
        }
        Ok(Response::done(&quota(leader.entry().writer, tenant)?))
    }
}

impl MessageRecord for Quota {
    const KIND: RecordKind = RecordKind::SetQuota;
    const DESCRIPTION: &'static str = "a quota";

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        entry.writer.requests.tenants.set_quota(&mut entry.writer.state, place.tenant, *self)
    }
}

/// Counts a read. Returns its refusal if the tenant sends too many requests.
pub(crate) fn check_read_rate(
    writer: &mut StateWriter,
    read: &Read,
) -> Result<Option<Refusal>, Fault> {
    let name = &read.tenant;
    let Some(tenant) = directory::tenant(&writer.state, name)? else { return Ok(None) };
    let refusal = match read.consistency {
        Consistency::Rerun => None,
        Consistency::Linearizable | Consistency::AtLeast(_) => check_rate(writer, tenant, name)?,
    };
    writer.activity.count_cost(name, REQUEST_COST);
    Ok(refusal)
}

/// Returns the quota in effect.
fn quota(writer: &mut StateWriter, tenant: TenantId) -> Result<Quota, Fault> {
    writer.requests.tenants.quota(&writer.state, tenant)
}

/// Counts a request. Returns its refusal if the tenant sends too many.
pub(crate) fn check_rate(
    writer: &mut StateWriter,
    tenant: TenantId,
    name: &str,
) -> Result<Option<Refusal>, Fault> {
    let max = quotas::maximum(quota(writer, tenant)?.requests_per_second);
    Ok((!writer.activity.admit(name, max)).then(|| quotas::rate_exceeded(name, max)))
}

/// Returns a refusal if a request enlarges a tenant beyond its quota.
pub(crate) fn check_growth(
    writer: &mut StateWriter,
    tenant: TenantId,
    name: &str,
    recorded: &RecordedEvents,
) -> Result<Option<Refusal>, Fault> {
    let sends = recorded.iter().any(|(id, _)| id == MessageSent::ID || id == EndpointCalled::ID);
    if sends && let Some(max) = quota(writer, tenant)?.messages.filter(|max| *max > 0) {
        let (waiting, rows) = quotas::waiting_messages(&writer.state, tenant, max)?;
        writer.rows_used += rows;
        if waiting > max {
            writer.activity.count_rejection(name);
            return Ok(Some(quotas::messages_exceeded(name, max)));
        }
    }
    check_bytes(writer, tenant, name)
}

/// Checks the writes since the previous record.
fn check_bytes(
    writer: &mut StateWriter,
    tenant: TenantId,
    name: &str,
) -> Result<Option<Refusal>, Fault> {
    let growth = writer.state.growth() - writer.open.counted;
    if growth <= 0 {
        return Ok(None);
    }
    let stored = writer.requests.tenants.get(&writer.state, tenant)?.map_or(0, |row| row.bytes);
    let needed = stored.saturating_add_signed(growth);
    let max = quotas::maximum(quota(writer, tenant)?.bytes);
    // A tenant has some rows twice during a migration.
    if needed <= max || TenantProgress::read(&writer.state, tenant)?.is_some() {
        return Ok(None);
    }
    // The same holds until the wipe after a push, which can take days.
    let dropped = PartitionProgress::read(&writer.state)?.dropped;
    if dropped.iter().any(|it| it.wipe_at == 0 || needed / 2 <= max) {
        return Ok(None);
    }
    writer.activity.count_rejection(name);
    Ok(Some(quotas::bytes_exceeded(name, needed, max)))
}
