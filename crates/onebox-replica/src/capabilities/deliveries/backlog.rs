//! Counts the outgoing work of a partition that waits for `resume`.

use std::ops::ControlFlow;

use onebox_service::delivery_rows::{ACTIVE, DeliveryRow};
use onebox_service::keyspace::end_of_prefix;
use onebox_service::message::Outbox;
use onebox_service::outside_call::{CallQueue, DueCall, EndpointCalled};
use onebox_service::timer::{self, DueTimer};
use onebox_service::{Fault, Keyspace, TenantId, Time};
use prost::Message;

use super::repetition::Terms;
use crate::capabilities::seam::{
    AfterFault, Command, CommandError, LeaderContext, Policy, Response, Room, RunsOn,
};
use crate::limits::BACKLOG_ROWS_MAX;
use crate::log::rows;
use crate::tenants::directory;

/// Queries a [`Backlog`].
#[derive(Debug, Clone, Copy)]
pub struct CountBacklog;

/// The waiting work of a partition.
#[derive(Clone, PartialEq, Message)]
pub struct Backlog {
    /// The timers that are due, including the sleeps of runs.
    #[prost(uint64, tag = "1")]
    pub timers: u64,
    /// The messages in all outboxes.
    #[prost(uint64, tag = "2")]
    pub messages: u64,
    /// The calls of each tenant and endpoint.
    #[prost(message, repeated, tag = "3")]
    pub calls: Vec<WaitingCalls>,
    /// The partition has more rows than one command reads.
    #[prost(bool, tag = "4")]
    pub is_incomplete: bool,
}

/// The calls of a tenant to an endpoint.
#[derive(Clone, PartialEq, Message)]
pub struct WaitingCalls {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// The name of the endpoint.
    #[prost(string, tag = "2")]
    pub endpoint: String,
    /// The calls that will be sent.
    #[prost(uint64, tag = "3")]
    pub to_send: u64,
    /// The calls that are parked, or will be.
    #[prost(uint64, tag = "4")]
    pub to_park: u64,
}

impl Command for CountBacklog {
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
        let now = leader.log_time();
        let state = &leader.entry().writer.state;
        let timers = timer::due_after(state, DueTimer::end_of(Time(0)), now, BACKLOG_ROWS_MAX)?;
        let (outboxes, queues) = (active::<Outbox>(state)?, active::<CallQueue>(state)?);
        let mut backlog = Backlog { timers: timers.len() as u64, ..Backlog::default() };
        for (tenant, name) in &outboxes {
            backlog.messages += Outbox::get(state, *tenant, name)?.map_or(0, |it| it.waiting());
        }
        let mut left = BACKLOG_ROWS_MAX;
        for (tenant, endpoint) in queues {
            if left > 0 {
                let calls = count_calls(state, (tenant, endpoint), now, left)?;
                left -= (calls.to_send + calls.to_park) as usize;
                backlog.calls.push(calls);
            }
        }
        backlog.is_incomplete = left == 0 || timers.len().max(outboxes.len()) == BACKLOG_ROWS_MAX;
        Ok(Response::done(&backlog))
    }
}

/// Returns the tenants and the names of the first active rows of a type.
fn active<R: DeliveryRow>(space: &dyn Keyspace) -> Result<Vec<(TenantId, String)>, Fault> {
    let (head, mut found) = (rows::key(TenantId::PLATFORM, ACTIVE, &R::INDEX), Vec::new());
    space.scan(&head, &end_of_prefix(head.clone()), &mut |key, _| {
        let (tenant, name) = rows::unpack(&key[head.len()..]);
        found.push((TenantId(tenant), name));
        if found.len() < BACKLOG_ROWS_MAX {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    })?;
    Ok(found)
}

fn count_calls(
    space: &dyn Keyspace,
    (tenant, endpoint): (TenantId, String),
    now: Time,
    limit: usize,
) -> Result<WaitingCalls, Fault> {
    let [from, to] = [0, u64::MAX].map(|bound| (&endpoint, bound, bound));
    let (rows, mut to_park) = (DueCall::range(space, tenant, (&from, &to), limit)?, 0);
    for row in &rows {
        let call =
            EndpointCalled::get(space, tenant, &(&endpoint, row.number))?.unwrap_or_default();
        let terms = Terms::of((space, tenant), (row, &call), now.0)?;
        to_park += u64::from(row.is_parked() || terms.doubt.is_some() || terms.may_be_spent);
    }
    let (tenant, to_send) = (directory::tenant_name(space, tenant)?, rows.len() as u64 - to_park);
    Ok(WaitingCalls { tenant, endpoint, to_send, to_park })
}
