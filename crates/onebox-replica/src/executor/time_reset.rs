//! Sets log time back, after a wrong clock has moved it into the future.
//!
//! Invariant: no request takes effect because its deadline is in the future again. The first step
//! therefore ends all sessions. Further steps shorten the idempotency keys and the leases of each
//! tenant. Timers keep their times, because only the service can decide whether a time is wrong.

use onebox_service::delivery::Subscription;
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::execute::RecordedEvents;
use onebox_service::mutant::mutant;
use onebox_service::{Fault, TenantId, Time};

use super::{Executor, platform_record};
use crate::limits::{SUBSCRIPTIONS_MAX, TIME_RESET_KEYS_MAX};
use crate::log::entry::{NewRecord, Retention};
use crate::log::record_kind::RecordKind;
use crate::tenants::directory;

impl Executor {
    /// Executes a step in the open entry. Returns the tenant of the next step, if there is one.
    pub(crate) fn reset_time(&mut self, tenant: TenantId) -> Result<Option<TenantId>, Fault> {
        self.assert_entry_has_begun();
        let is_complete = self.apply_time_reset(tenant, (self.open.time, self.retention()))?;
        let key = self.hash_key(tenant)?;
        let record = platform_record(RecordKind::ResetTime, &self.without_session());
        self.push_record(NewRecord { tenant, ..record }, key.as_ref(), &RecordedEvents::default());
        let next = TenantId(tenant.0 + u64::from(is_complete));
        Ok((next <= directory::last_tenant(&self.state)?).then_some(next))
    }

    /// Writes the rows of a step. Returns true if the tenant needs no further step.
    pub(super) fn apply_time_reset(
        &mut self,
        tenant: TenantId,
        (now, retention): (Time, Retention),
    ) -> Result<bool, Fault> {
        if tenant == TenantId::PLATFORM {
            self.state.reset_time(now);
            self.forget_fired_timers();
            if !mutant("sessions survive a reset of log time") {
                self.requests.end_sessions(&mut self.state, now)?;
            }
            return Ok(true);
        }
        for mut row in Subscription::all(&self.state, tenant, SUBSCRIPTIONS_MAX)? {
            if row.leased_until > now.0 {
                row.leased_until = 0;
                row.put(&mut self.state, tenant, &row.name)?;
            }
        }
        let expires = now.plus_micros(retention.idempotency_micros);
        Ok(self.requests.shorten_keys(&mut self.state, tenant, expires)? < TIME_RESET_KEYS_MAX)
    }
}
