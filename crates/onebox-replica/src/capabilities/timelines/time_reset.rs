//! Sets log time back, after a wrong clock has moved it into the future.
//!
//! Invariant: no request takes effect because its deadline is in the future again. The first step
//! therefore ends all sessions. Further steps shorten the idempotency keys and the leases of each
//! tenant. Timers keep their times, because only the service can decide whether a time is wrong.

use onebox_service::attempt::Reply;
use onebox_service::delivery::Subscription;
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::mutant::mutant;
use onebox_service::{Code, Fault, TenantId};

use crate::capabilities::seam::{
    AfterFault, Build, Command, CommandError, EntryContext, LeaderContext, Place, PlatformRecord,
    Policy, Response, Room, RunsOn,
};
use crate::limits::{SUBSCRIPTIONS_MAX, TIME_RESET_KEYS_MAX};
use crate::log::entry::RecordKind;
use crate::tenants::directory;

/// Sets the log time of a new timeline back to the wall clock. `step` sends
/// [`ResetTime`] with a tenant, and returns the reply.
///
/// # Errors
/// The error of `step`, or the replica rejected a step.
pub fn reset_time(mut step: impl FnMut(TenantId) -> Result<Reply, String>) -> Result<(), String> {
    let mut next = Some(TenantId::PLATFORM);
    while let Some(tenant) = next {
        next = match step(tenant)? {
            Reply::Done { response, .. } => {
                response.try_into().ok().map(u64::from_be_bytes).map(TenantId)
            }
            other => return Err(format!("the replica replied {other:?}")),
        };
    }
    Ok(())
}

/// Executes a step that sets log time back, at the only member of a new timeline before it has
/// clients. The response is the tenant of the next step, and empty after the last step.
#[derive(Debug, Clone, Copy)]
pub struct ResetTime(pub TenantId);

impl Command for ResetTime {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::AnyReplica,
            is_refused_if_fenced: false,
            needs_disk_space: false,
            needs_room: Room::None,
            after_fault: AfterFault::Report,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        if !leader.accepts_writes() || !leader.is_alone_and_idle() {
            let reason =
                "cannot set log time back while the partition has other voters or requests";
            return Ok(Response::Immediate(Reply::refused(Code::FailedPrecondition, reason)));
        }
        let ResetTime(tenant) = self;
        if tenant == TenantId::PLATFORM {
            leader.reset_log_time();
        }
        let mut entry = leader.begin_entry()?;
        let next = match entry.log(tenant, &ResetStep)? {
            true => directory::ids(&entry.writer.state)?.next(tenant),
            false => Some(tenant),
        };
        Ok(Response::bytes(next.map_or_else(Vec::new, |next| next.0.to_be_bytes().to_vec())))
    }
}

/// The record of a step. Its output is true if the tenant needs no further step.
pub(crate) struct ResetStep;

impl PlatformRecord for ResetStep {
    const KIND: RecordKind = RecordKind::ResetTime;
    type Output = bool;
    type Error = Fault;

    fn to_request(&self) -> Vec<u8> {
        Vec::new()
    }

    fn from_request(_: &[u8], _: Build<'_>) -> Result<Self, String> {
        Ok(ResetStep)
    }

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<bool, Fault> {
        let Place { tenant, time: now, retention, .. } = place;
        super::restore_time::reset(&mut entry.writer.state, tenant, now)?;
        if tenant == TenantId::PLATFORM {
            entry.writer.state.reset_time(now);
            entry.memory.timers.forget();
            if !mutant("sessions survive a reset of log time") {
                entry.writer.requests.end_sessions(&mut entry.writer.state, now)?;
            }
            return Ok(true);
        }
        for mut row in Subscription::all(&entry.writer.state, tenant, SUBSCRIPTIONS_MAX)? {
            if row.leased_until > now.0 {
                row.leased_until = 0;
                row.put(&mut entry.writer.state, tenant, &row.name)?;
            }
        }
        let expires = now.plus_micros(retention.idempotency_micros);
        Ok(entry.writer.requests.shorten_keys(&mut entry.writer.state, tenant, expires)?
            < TIME_RESET_KEYS_MAX)
    }
}
