//! Counts the recent requests of each tenant at this replica, and limits their rate.
//!
//! The counters are not replicated. A tenant without recent requests *sleeps*, and has no counters.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use onebox_service::usage::{REPORTED_TENANTS_MAX, TenantUsage};

use crate::limits::TENANT_IDLE_SECONDS_MAX;

const SECOND: u64 = 1_000_000;

/// The tenants that are awake.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    /// Contains only tenants that exist, so `tenants_max` limits the size.
    tenants: BTreeMap<String, Counters>,
    /// The uptime in microseconds.
    now: u64,
    /// The cost of all tenants in the previous second.
    previous_cost: u64,
}

#[derive(Debug, Default)]
struct Counters {
    current: Second,
    previous: Second,
    rejected: u64,
    /// The level of a leaky bucket at `last_request`, in millionths of a request.
    level: u64,
    last_request: u64,
}

#[derive(Debug, Default)]
struct Second {
    requests: u64,
    cost: u64,
}

impl Activity {
    /// Advances the time. Once per second, removes the tenants that sleep.
    pub(crate) fn set_uptime(&mut self, now: u64) {
        let seconds = (now / SECOND).saturating_sub(self.now / SECOND);
        self.now = self.now.max(now);
        if seconds == 0 {
            return;
        }
        self.previous_cost = 0;
        self.tenants.retain(|_, tenant| {
            let current = std::mem::take(&mut tenant.current);
            tenant.previous = if seconds == 1 { current } else { Second::default() };
            self.previous_cost += tenant.previous.cost;
            now - tenant.last_request < TENANT_IDLE_SECONDS_MAX * SECOND
        });
    }

    /// Counts a request. Returns false if the request exceeds the rate. The requests of a whole
    /// second may arrive at once.
    pub(crate) fn admit(&mut self, name: &str, per_second: u64) -> bool {
        let tenant = match self.tenants.get_mut(name) {
            Some(tenant) => tenant,
            None => self.tenants.entry(name.to_owned()).or_default(),
        };
        let capacity = per_second.saturating_mul(SECOND);
        let leaked = (self.now - tenant.last_request).saturating_mul(per_second);
        // The level exceeds the capacity after an operator has lowered the rate.
        tenant.level = tenant.level.min(capacity).saturating_sub(leaked);
        tenant.last_request = self.now;
        tenant.current.requests += 1;
        let is_admitted = tenant.level + SECOND <= capacity;
        tenant.level += u64::from(is_admitted) * SECOND;
        tenant.rejected += u64::from(!is_admitted);
        is_admitted
    }

    pub(crate) fn count_cost(&mut self, name: &str, cost: u64) {
        if let Some(tenant) = self.tenants.get_mut(name) {
            tenant.current.cost += cost;
        }
    }

    pub(crate) fn count_rejection(&mut self, name: &str) {
        if let Some(tenant) = self.tenants.get_mut(name) {
            tenant.rejected += 1;
        }
    }

    pub(crate) fn has_several_tenants(&self) -> bool {
        self.tenants.len() > 1
    }

    /// Returns the names of the tenants with the highest cost in the previous second.
    pub(crate) fn busiest(&self) -> Vec<String> {
        let mut tenants = Vec::from_iter(&self.tenants);
        tenants.sort_by_key(|(_, tenant)| Reverse(tenant.previous.cost));
        tenants.into_iter().take(REPORTED_TENANTS_MAX).map(|(name, _)| name.clone()).collect()
    }

    /// Returns the part of a tenant's usage that is not in rows.
    pub(crate) fn usage(&self, name: &str) -> TenantUsage {
        let asleep = Counters::default();
        let tenant = self.tenants.get(name).unwrap_or(&asleep);
        TenantUsage {
            name: name.to_owned(),
            requests_per_second: tenant.previous.requests,
            busy_share: tenant.previous.cost as f64 / self.previous_cost.max(1) as f64,
            rejected: tenant.rejected,
            ..TenantUsage::default()
        }
    }
}
