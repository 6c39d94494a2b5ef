//! Executes and applies the records that erase tenants and delete their rows.

use onebox_service::execute::RecordedEvents;
use onebox_service::row_numbers;
use onebox_service::{Fault, Keyspace, TenantId, Time};
use prost::Message;

use super::{Executor, platform_record};
use crate::capabilities::erasure;
use crate::log::entry::{NewRecord, Record};
use crate::log::record_kind::RecordKind;
use crate::log::rows::{self};
use crate::tenants::tenant_removal::{self, Reason};

/// The request of a record of the kind [`RecordKind::Removal`]. Absent fields have no effect.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RemovalChange {
    /// Erases the tenant with this name.
    #[prost(string, optional, tag = "1")]
    pub(crate) name: Option<String>,
    /// Erases this id, even if it has no name yet.
    #[prost(uint64, optional, tag = "2")]
    erased: Option<u64>,
    /// Ends the removal of this id.
    #[prost(uint64, optional, tag = "3")]
    finished: Option<u64>,
}

impl Executor {
    /// Begins to erase a tenant, in the open entry.
    pub(crate) fn erase_tenant(&mut self, name: &str) -> Result<(), Fault> {
        self.change_removal(&RemovalChange { name: Some(name.to_owned()), ..Default::default() })
    }

    /// Erases the tenants that a partial state lacks, in the first entry of a new timeline.
    pub(super) fn erase_unreadable_tenants(&mut self) -> Result<(), Fault> {
        for TenantId(id) in self.erasures.unreadable().clone() {
            let name =
                self.state.get(&rows::key(TenantId::PLATFORM, row_numbers::TENANT_NAME, &id))?;
            let name = name.map(|name| String::from_utf8_lossy(&name).into_owned());
            self.change_removal(&RemovalChange { name, erased: Some(id), finished: Some(id) })?;
        }
        Ok(())
    }

    /// Takes the next step of a removal, in the open entry.
    pub(crate) fn continue_removal(&mut self, tenant: TenantId) -> Result<(), Fault> {
        let limits = (self.limits.index_fill_rows_max, self.limits.index_fill_bytes_max);
        let next = |from| tenant_removal::next_range(&self.state, tenant, from, limits);
        // The search from the start finds the rows of undone steps, and the last responses.
        let Some(range) =
            next(&self.removed_until)?.map_or_else(|| next(&[]), |it| Ok(Some(it)))?
        else {
            // The end of an erasure removes all expired rows at once, so few of them may be waiting.
            let must_wait = tenant_removal::reason(&self.state, tenant)? == Reason::Erased
                && (self.requests.has_new_responses(tenant) || self.requests.has_expired_rows());
            let finished = (!must_wait).then_some(tenant.0);
            return self.change_removal(&RemovalChange { finished, ..Default::default() });
        };
        tenant_removal::delete_range(&mut self.state, &range)?;
        self.count_bytes(tenant)?;
        let (request, key) = (range.encode_to_vec(), self.hash_key(tenant)?);
        let record = platform_record(RecordKind::RemoveRows, &self.without_session());
        let record = NewRecord { tenant, request: &request, ..record };
        self.push_record(record, key.as_ref(), &RecordedEvents::default());
        self.removed_until = range.end;
        Ok(())
    }

    fn change_removal(&mut self, change: &RemovalChange) -> Result<(), Fault> {
        self.assert_entry_has_begun();
        self.apply_removal(change, self.open.time)?;
        self.add_platform_record(RecordKind::Removal, &change.encode_to_vec());
        Ok(())
    }

    pub(super) fn apply_removal(&mut self, change: &RemovalChange, now: Time) -> Result<(), Fault> {
        if let Some(name) = &change.name {
            erasure::begin(&mut self.state, name, now)?;
        }
        if let Some(id) = change.erased {
            tenant_removal::begin_for(&mut self.state, TenantId(id), Reason::Erased)?;
            self.skip_in_fills(TenantId(id))?;
        }
        let Some(tenant) = change.finished.map(TenantId) else { return Ok(()) };
        if self.erasures.unreadable().contains(&tenant) {
            tenant_removal::delete_schedule(&mut self.state, tenant)?;
        }
        self.requests.forget_tenant(tenant);
        if tenant_removal::finish(&mut self.state, tenant)? == Reason::Erased {
            self.erasures.removed(tenant);
            self.requests.expire_all();
        }
        Ok(())
    }

    /// Moves the fills of indexes past a tenant without rows. A partial state has this position only
    /// if it began with a checkpoint from that part of the fill.
    fn skip_in_fills(&mut self, tenant: TenantId) -> Result<(), Fault> {
        for index in self.service.schema().tables.iter().flat_map(|table| table.added_indexes) {
            if index.next_tenant(&self.state)? == Some(tenant) {
                index.fill(&mut self.state, tenant, index.step(1, 1))?;
            }
        }
        Ok(())
    }

    /// Returns true if a record is unreadable. Applies only its effect on its session.
    pub(super) fn skip_if_erased(&mut self, record: &Record<'_>) -> bool {
        let is_erased = self.erasures.unreadable().contains(&record.tenant)
            && record.kind != RecordKind::FillIndex;
        if is_erased && record.session > 0 {
            self.requests.skip_response(record.session, record.tenant, record.acknowledged_below);
        }
        is_erased
    }

    /// Returns true if a record must write the same rows as at its leader. In a partial state, this
    /// holds only for the requests of tenants.
    pub(super) fn must_match(&self, record: &Record<'_>) -> bool {
        use RecordKind::{Call, Delivery, ImportRows, Migrate, Received, Refuse, Timer};
        !self.is_entry_partial
            || matches!(
                record.kind,
                Call | Delivery | ImportRows | Migrate | Received | Refuse | Timer
            )
    }
}
