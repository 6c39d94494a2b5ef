//! Timers on the leader: the commands with which operators list, retry and cancel them. `firing.rs`
//! executes their requests, and `onebox-service` has their rows.

pub(crate) mod firing;
pub(super) mod monitor;
mod recorded_keys;
mod stored;

use std::ops::ControlFlow;

use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::journal::Run;
use onebox_service::personal::active_fields;
use onebox_service::timer::{self, Timer, TimerCancelled, TimerId, TimerRetried};
use onebox_service::workflow::Wake;
use onebox_service::{Code, Event, EventId, Fault, Keyspace, Refusal, TenantId};
use prost::Message;

pub use self::recorded_keys::RecordedKeys;
pub use self::stored::StoredRequests;
use super::seam::{
    AfterFault, Command, CommandError, LeaderContext, Policy, Response, Room, RunsOn, refuse,
};
use crate::tenants::directory;

/// Timers in one response.
pub const TIMERS_LISTED_MAX: usize = 200;
/// Timers that one command reads. Other requests wait meanwhile.
pub const TIMERS_READ_MAX: usize = 5_000;

/// A command about the timers of one tenant.
#[derive(Clone, PartialEq, Message)]
pub struct TimerCommand {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// A [`TimerAction`].
    #[prost(enumeration = "TimerAction", tag = "2")]
    pub action: i32,
    /// The id of the timer, 16 bytes. For a list, the id after which it continues.
    #[prost(bytes = "vec", tag = "3")]
    pub id: Vec<u8>,
    /// Lists only timers whose last attempt failed.
    #[prost(bool, tag = "4")]
    pub only_failed: bool,
}

/// The action of a [`TimerCommand`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum TimerAction {
    /// Returns a [`TimerList`].
    List = 0,
    /// Executes a request that has failed again.
    Retry = 1,
    /// Removes the timer.
    Cancel = 2,
}

/// Some timers of a tenant, sorted by id.
#[derive(Clone, PartialEq, Message)]
pub struct TimerList {
    /// The timers.
    #[prost(message, repeated, tag = "1")]
    pub timers: Vec<Timer>,
    /// The id after which the list continues. Empty at its end.
    #[prost(bytes = "vec", tag = "2")]
    pub continues_after: Vec<u8>,
    /// The active schema marks a field as personal.
    #[prost(bool, tag = "3")]
    pub has_personal_fields: bool,
}

impl Command for TimerCommand {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: false,
            needs_room: Room::None,
            after_fault: AfterFault::Report,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let mut entry = leader.begin_entry()?;
        let state = &entry.writer.state;
        let tenant = self.find_tenant(state)?;
        if self.action == TimerAction::List as i32 {
            let has_personal_fields = active_fields(&*entry.writer.service, state)?.is_some();
            let list = TimerList { has_personal_fields, ..self.list(state, tenant)? };
            return Ok(Response::done(&list));
        }
        let (id, event) = self.event(state, tenant)?;
        firing::record_timer_event(&mut entry, tenant, id, &event)?;
        Ok(Response::done(&()))
    }
}

impl TimerCommand {
    fn timer(&self) -> TimerId {
        TimerId(self.id[..].try_into().map_or(0, u128::from_be_bytes))
    }

    /// Returns the tenant, or the refusal if this partition does not have it.
    fn find_tenant(&self, state: &dyn Keyspace) -> Result<TenantId, CommandError> {
        if let Some(partition) = directory::placement(state, &self.tenant)? {
            return Err(CommandError::Refused(Refusal::wrong_partition(&self.tenant, partition)));
        }
        match directory::tenant(state, &self.tenant)? {
            Some(tenant) => Ok(tenant),
            None => refuse(Code::NotFound, format!("the tenant {:?} does not exist", self.tenant)),
        }
    }

    /// Returns the timers after the id in this command.
    fn list(&self, state: &dyn Keyspace, tenant: TenantId) -> Result<TimerList, Fault> {
        let mut list = TimerList::default();
        let from =
            if self.id.is_empty() { TimerId(0) } else { TimerId(self.timer().0.saturating_add(1)) };
        let mut read = 0;
        timer::list(state, tenant, from, &mut |timer| {
            read += 1;
            let id = timer.id();
            if !self.only_failed || timer.failures > 0 {
                list.timers.push(timer);
            }
            if list.timers.len() < TIMERS_LISTED_MAX && read < TIMERS_READ_MAX {
                return ControlFlow::Continue(());
            }
            list.continues_after = id.0.to_be_bytes().to_vec();
            ControlFlow::Break(())
        })?;
        Ok(list)
    }

    /// Returns the event that executes the command, or the refusal if it is not possible.
    fn event(
        &self,
        state: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<(EventId, Vec<u8>), CommandError> {
        let Some(timer) = timer::get(state, tenant, self.timer())? else {
            let message = "there is no timer with this id; it may have fired or been cancelled";
            return refuse(Code::NotFound, message);
        };
        let request = Some(timer.stored_identity());
        if self.action == TimerAction::Cancel as i32
            && let Some(wake) = request.as_ref().and_then(|request| Wake::of(&request.value))
            && let Some(run) = Run::get(state, tenant, &wake.run)?
            // The expiry fails for ever in a build without the workflow.
            && !(run.has_ended() && timer.failures > 0)
        {
            let message =
                format!("run {0} of a workflow needs this timer; see `workflows show {0}`", run.id);
            return refuse(Code::FailedPrecondition, message);
        }
        if self.action == TimerAction::Cancel as i32 {
            Ok((TimerCancelled::ID, TimerCancelled { request }.encode_to_vec()))
        } else if timer.failures == 0 {
            let message = "the request of this timer has not failed; it executes at its time";
            refuse(Code::FailedPrecondition, message)
        } else {
            Ok((TimerRetried::ID, TimerRetried { request }.encode_to_vec()))
        }
    }
}
