//! Counts the stored bytes of tenants, and checks and changes their quotas.
//!
//! Invariant: a record writes counted rows only of its own tenant. The growth of the state since the
//! previous record is therefore the growth of that tenant.

use onebox_service::execute::RecordedEvents;
use onebox_service::message::MessageSent;
use onebox_service::migration::progress::TenantProgress;
use onebox_service::usage::Quota;
use onebox_service::{Event, Fault, Refusal, TenantId};
use prost::Message;

use super::{Executor, platform_record};
use crate::log::entry::NewRecord;
use crate::log::record_kind::RecordKind;
use crate::tenants::quotas;

impl Executor {
    /// Returns the cost of all requests so far. The unit is one row.
    pub(crate) fn cost(&self) -> u64 {
        self.rows_used + self.other_cost
    }

    /// Returns the quota in effect.
    pub(crate) fn quota(&mut self, tenant: TenantId) -> Result<Quota, Fault> {
        self.requests.tenants.quota(&self.state, tenant)
    }

    /// Replaces the own limits of a tenant, in the open entry.
    pub(crate) fn set_quota(&mut self, tenant: TenantId, quota: Quota) -> Result<(), Fault> {
        self.assert_entry_has_begun();
        self.requests.tenants.set_quota(&mut self.state, tenant, quota)?;
        let (request, key) = (quota.encode_to_vec(), self.hash_key(tenant)?);
        let record = platform_record(RecordKind::SetQuota, &self.without_session());
        let record = NewRecord { tenant, request: &request, ..record };
        self.push_record(record, key.as_ref(), &RecordedEvents::default());
        Ok(())
    }

    /// Counts a request. Returns its refusal if the tenant sends too many.
    pub(crate) fn check_rate(
        &mut self,
        tenant: TenantId,
        name: &str,
    ) -> Result<Option<Refusal>, Fault> {
        let max = quotas::maximum(self.quota(tenant)?.requests_per_second);
        Ok((!self.activity.admit(name, max)).then(|| quotas::rate_exceeded(name, max)))
    }

    /// Returns a refusal if a request enlarges a tenant beyond its quota.
    pub(super) fn check_growth(
        &mut self,
        tenant: TenantId,
        name: &str,
        recorded: &RecordedEvents,
    ) -> Result<Option<Refusal>, Fault> {
        let sends = recorded.iter().any(|(id, _)| id == MessageSent::ID);
        if sends && let Some(max) = self.quota(tenant)?.messages.filter(|max| *max > 0) {
            let (waiting, rows) = quotas::waiting_messages(&self.state, tenant, max)?;
            self.rows_used += rows;
            if waiting > max {
                self.activity.count_rejection(name);
                return Ok(Some(quotas::messages_exceeded(name, max)));
            }
        }
        self.check_bytes(tenant, name)
    }

    /// Checks the writes since the previous record.
    fn check_bytes(&mut self, tenant: TenantId, name: &str) -> Result<Option<Refusal>, Fault> {
        let growth = self.state.growth() - self.open.counted;
        if growth <= 0 {
            return Ok(None);
        }
        let stored = self.requests.tenants.get(&self.state, tenant)?.map_or(0, |row| row.bytes);
        let needed = stored.saturating_add_signed(growth);
        let max = quotas::maximum(self.quota(tenant)?.bytes);
        // A tenant has some rows twice during a migration.
        if needed <= max || TenantProgress::read(&self.state, tenant)?.is_some() {
            return Ok(None);
        }
        self.activity.count_rejection(name);
        Ok(Some(quotas::bytes_exceeded(name, needed, max)))
    }

    /// Adds the writes since the previous record to the bytes of a tenant.
    pub(super) fn count_bytes(&mut self, tenant: TenantId) -> Result<(), Fault> {
        let total = self.state.growth();
        let growth = total - std::mem::replace(&mut self.open.counted, total);
        // Specs write their given rows outside of records. Only their counts can be wrong.
        if growth != 0 && tenant != TenantId::PLATFORM {
            let row = self.requests.tenants.get_mut(&self.state, tenant)?;
            row.bytes = row.bytes.saturating_add_signed(growth);
        }
        Ok(())
    }
}
