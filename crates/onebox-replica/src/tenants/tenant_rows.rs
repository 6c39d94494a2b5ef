//! The row of each tenant: the number of its last event, its hash key, its bytes, and the number of
//! its idempotency keys. Also caches the quotas.
//!
//! Invariant: each row is written at most once per entry. Until then the changes are only in this
//! cache, which is cleared after an undo.

use std::collections::BTreeMap;

use onebox_service::usage::Quota;
use onebox_service::{Fault, Keyspace, KeyspaceMut, TenantId, Time, row_numbers};
use onebox_store::LogIndex;
use prost::Message;

use crate::limits::CACHED_TENANTS_MAX;
use crate::log::row_hashes::HashKey;
use crate::log::rows::{self, TenantRow};
use crate::tenants::{event_index, quotas};

/// The rows of tenants with recent requests.
#[derive(Debug, Default)]
pub(crate) struct TenantRows {
    /// The rows in the state. Contains the previous row of each changed tenant.
    stored: BTreeMap<TenantId, Option<TenantRow>>,
    /// The rows that the open entry changes.
    changed: BTreeMap<TenantId, TenantRow>,
    /// The quotas in effect.
    quotas: BTreeMap<TenantId, Quota>,
}

impl TenantRows {
    pub(crate) fn clear(&mut self) {
        self.stored.clear();
        self.changed.clear();
        self.quotas.clear();
    }

    /// Discards the cached row of a tenant, and its changes in the open entry.
    pub(crate) fn forget(&mut self, tenant: TenantId) {
        self.stored.remove(&tenant);
        self.changed.remove(&tenant);
    }

    /// Returns the quota in effect. All of its limits are present.
    pub(crate) fn quota(&mut self, space: &dyn Keyspace, tenant: TenantId) -> Result<Quota, Fault> {
        if let Some(quota) = self.quotas.get(&tenant) {
            return Ok(*quota);
        }
        let inherited = match tenant {
            TenantId::PLATFORM => Quota::UNLIMITED,
            _ => self.quota(space, TenantId::PLATFORM)?,
        };
        let quota = quotas::own(space, tenant)?.or(inherited);
        if self.quotas.len() >= CACHED_TENANTS_MAX {
            self.quotas.clear();
        }
        self.quotas.insert(tenant, quota);
        Ok(quota)
    }

    /// Writes the own limits of a tenant.
    pub(crate) fn set_quota(
        &mut self,
        space: &mut dyn KeyspaceMut,
        tenant: TenantId,
        quota: Quota,
    ) -> Result<(), Fault> {
        self.quotas.clear();
        rows::put(space, tenant, row_numbers::QUOTA, &(), &quota.encode_to_vec())
    }

    /// Returns the row of a tenant, with the changes of the open entry. `None` if the tenant has no
    /// records.
    pub(crate) fn get(
        &mut self,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<Option<TenantRow>, Fault> {
        if let Some(row) = self.changed.get(&tenant) {
            return Ok(Some(*row));
        }
        if let Some(row) = self.stored.get(&tenant) {
            return Ok(*row);
        }
        let value = space.get(&rows::key(tenant, row_numbers::TENANT_ROW, &()))?;
        let row = value.map(|value| TenantRow::decode(&value));
        self.limit_cache();
        self.stored.insert(tenant, row);
        Ok(row)
    }

    /// Creates the row of a tenant without records.
    pub(crate) fn create(&mut self, tenant: TenantId, hash_key: HashKey) {
        self.changed.insert(tenant, TenantRow::new(hash_key));
    }

    /// Returns the row of a tenant with records, to change it in the open entry.
    ///
    /// # Panics
    /// If the tenant has no row.
    pub(crate) fn get_mut(
        &mut self,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<&mut TenantRow, Fault> {
        if !self.changed.contains_key(&tenant) {
            let row = self.get(space, tenant)?.expect("a tenant with records has a row");
            self.changed.insert(tenant, row);
        }
        Ok(self.changed.get_mut(&tenant).expect("the row was inserted"))
    }

    /// Adds the open entry to the index of each tenant whose number of events has changed.
    pub(crate) fn index_events(
        &self,
        space: &mut dyn KeyspaceMut,
        entry: LogIndex,
    ) -> Result<(), Fault> {
        for (tenant, row) in &self.changed {
            let earlier = self.stored.get(tenant).copied().flatten().map_or(0, |it| it.last_event);
            if row.last_event != earlier {
                event_index::add(space, (*tenant, earlier), entry)?;
            }
        }
        Ok(())
    }

    /// Writes the changed rows. Returns the earliest expiry of an idempotency key among the changed
    /// ones.
    pub(crate) fn write(&mut self, space: &mut dyn KeyspaceMut) -> Result<Time, Fault> {
        let mut earliest = TenantRow::NEVER;
        while let Some((tenant, row)) = self.changed.pop_first() {
            let stored = self.stored.insert(tenant, Some(row)).flatten();
            if stored == Some(row) {
                continue;
            }
            rows::put(space, tenant, row_numbers::TENANT_ROW, &(), &row.encode())?;
            let old = stored.map_or(TenantRow::NEVER, |stored| stored.next_key_expiry);
            let new = row.next_key_expiry;
            if old == new {
                continue;
            }
            earliest = earliest.min(new);
            let platform = TenantId::PLATFORM;
            if old != TenantRow::NEVER {
                rows::delete(space, platform, row_numbers::NEXT_KEY_EXPIRY, &(old.0, tenant.0))?;
            }
            if new != TenantRow::NEVER {
                rows::put(space, platform, row_numbers::NEXT_KEY_EXPIRY, &(new.0, tenant.0), &[])?;
            }
        }
        self.limit_cache();
        Ok(earliest)
    }

    fn limit_cache(&mut self) {
        if self.stored.len() >= CACHED_TENANTS_MAX + self.changed.len() {
            self.stored.retain(|tenant, _| self.changed.contains_key(tenant));
        }
    }
}
