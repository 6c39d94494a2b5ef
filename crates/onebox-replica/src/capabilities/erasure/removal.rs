//! Deletes the rows of tenants that were erased or have moved away, in bounded steps.

use onebox_service::{Fault, Keyspace, TenantId, added_index, row_numbers};
use prost::Message;

use crate::capabilities::erasure;
use crate::capabilities::persons::obsolete_keys;
use crate::capabilities::seam::{EntryContext, LeaderContext, MessageRecord, Place};
use crate::log::entry::{Record, RecordKind};
use crate::log::rows;
use crate::tenants::tenant_removal::{self, Reason, RemovedRange};

/// The progress of the removals at this replica. It only saves reads.
#[derive(Debug, Default)]
pub(crate) struct Removals {
    /// The tick from which the next step may run.
    step_at: u64,
    /// The key at which the removal of a tenant continues.
    removed_until: Vec<u8>,
}

/// The request of a record of the kind [`RecordKind::Removal`]. Absent fields have no effect.
#[derive(Clone, PartialEq, Message)]
pub struct RemovalChange {
    /// Erases the tenant with this name.
    #[prost(string, optional, tag = "1")]
    pub name: Option<String>,
    /// Erases this id, even if it has no name yet.
    #[prost(uint64, optional, tag = "2")]
    erased: Option<u64>,
    /// Ends the removal of this id.
    #[prost(uint64, optional, tag = "3")]
    finished: Option<u64>,
}

impl MessageRecord for RemovalChange {
    const KIND: RecordKind = RecordKind::Removal;
    const DESCRIPTION: &'static str = "the removal of a tenant";

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        if let Some(name) = &self.name {
            erasure::begin(&mut entry.writer.state, name, place.time)?;
        }
        if let Some(id) = self.erased {
            tenant_removal::begin_for(&mut entry.writer.state, TenantId(id), Reason::Erased)?;
            skip_in_fills(entry, TenantId(id))?;
        }
        let Some(tenant) = self.finished.map(TenantId) else { return Ok(()) };
        if entry.memory.erasures.unreadable().contains(&tenant) {
            tenant_removal::delete_schedule(&mut entry.writer.state, tenant)?;
        }
        entry.writer.requests.forget_tenant(tenant);
        if tenant_removal::finish(&mut entry.writer.state, tenant)? == Reason::Erased {
            entry.memory.erasures.removed(tenant);
            entry.writer.requests.expire_all();
        }
        Ok(())
    }
}

impl MessageRecord for RemovedRange {
    const KIND: RecordKind = RecordKind::RemoveRows;
    const DESCRIPTION: &'static str = "a range of rows";

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        tenant_removal::delete_range(&mut entry.writer.state, self)
    }
}

/// Executes one step of a removal. The fill of an index comes first, because it visits the rows of
/// all tenants.
pub(crate) fn step(leader: &mut impl LeaderContext) -> Result<(), Fault> {
    let ticks = leader.ticks();
    if ticks < leader.entry().memory.removals.step_at || !leader.can_take_freeing_step() {
        return Ok(());
    }
    let EntryContext { writer, memory } = leader.entry();
    match tenant_removal::next_tenant(&writer.state)? {
        Some(tenant)
            if added_index::next_fill(writer.active_schema()?, &writer.state)?.is_none() =>
        {
            continue_removal(&mut leader.begin_entry()?, tenant)?;
        }
        Some(_) | None => memory.removals.step_at = ticks + 1,
    }
    Ok(())
}

/// Begins to erase a tenant, in the open entry.
pub(crate) fn erase_tenant(entry: &mut EntryContext<'_>, name: &str) -> Result<(), Fault> {
    entry.log(
        TenantId::PLATFORM,
        &RemovalChange { name: Some(name.to_owned()), ..Default::default() },
    )
}

/// Erases the tenants that a partial state lacks, in the first entry of a new timeline.
pub(crate) fn erase_unreadable_tenants(entry: &mut EntryContext<'_>) -> Result<(), Fault> {
    for TenantId(id) in entry.memory.erasures.unreadable().clone() {
        let name = entry.writer.state.get(&rows::key(
            TenantId::PLATFORM,
            row_numbers::TENANT_NAME,
            &id,
        ))?;
        let name = name.map(|name| String::from_utf8_lossy(&name).into_owned());
        entry.log(
            TenantId::PLATFORM,
            &RemovalChange { name, erased: Some(id), finished: Some(id) },
        )?;
    }
    Ok(())
}

/// Takes the next step of a removal, in the open entry.
fn continue_removal(entry: &mut EntryContext<'_>, tenant: TenantId) -> Result<(), Fault> {
    let limits =
        (entry.writer.limits.index_fill_rows_max, entry.writer.limits.index_fill_bytes_max);
    let next = |from| tenant_removal::next_range(&entry.writer.state, tenant, from, limits);
    // The search from the start finds the rows of undone steps, and the last responses.
    let Some(range) =
        next(&entry.memory.removals.removed_until)?.map_or_else(|| next(&[]), |it| Ok(Some(it)))?
    else {
        // The end of an erasure removes all expired rows at once, so few of them may be waiting.
        // A partial state lacks the unlisted keys of the tenant's persons.
        let must_wait = tenant_removal::reason(&entry.writer.state, tenant)? == Reason::Erased
            && (entry.writer.requests.has_new_responses(tenant)
                || entry.writer.requests.has_expired_rows()
                || obsolete_keys::has_unlisted(&entry.writer.state, tenant)?);
        let finished = (!must_wait).then_some(tenant.0);
        return entry.log(TenantId::PLATFORM, &RemovalChange { finished, ..Default::default() });
    };
    entry.log(tenant, &range)?;
    entry.memory.removals.removed_until = range.end;
    Ok(())
}

/// Moves the fills of indexes past a tenant without rows. A partial state has this position only
/// if it began with a checkpoint from that part of the fill.
fn skip_in_fills(entry: &mut EntryContext<'_>, tenant: TenantId) -> Result<(), Fault> {
    for index in entry.writer.active_schema()?.tables.iter().flat_map(|table| table.added_indexes) {
        if index.next_tenant(&entry.writer.state)? == Some(tenant) {
            index.fill(&mut entry.writer.state, tenant, index.step(1, 1))?;
        }
    }
    Ok(())
}

/// Returns true if a record is unreadable. Applies only its effect on its session.
pub(crate) fn skip_if_erased(entry: &mut EntryContext<'_>, record: &Record<'_>) -> bool {
    let is_erased = entry.memory.erasures.unreadable().contains(&record.tenant)
        && record.kind != RecordKind::FillIndex;
    if is_erased && record.session > 0 {
        entry.writer.requests.skip_response(
            record.session,
            record.tenant,
            record.acknowledged_below,
        );
    }
    is_erased
}
