//! Sends a call to the partition of its tenant, and formats the answer.

use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::{Answer, Call, Consistency, Pending};
use onebox_replica::request_ids::RequestOwner;
use onebox_replica::{self as replica, EndedTimelines};
use onebox_service::attempt::Command;
use onebox_service::delivery::DeliveryCommand;
use onebox_service::{Code, Refusal};
use onebox_store::LogIndex;
use prost::Message;
use tokio::sync::oneshot;

use crate::access::client_ids::ClientIds;
use crate::machine::clocks::micros;
use crate::partition::handle::{Completed, PartitionHandle, ReadRequest};
use crate::partitions::redirects::{self, Redirects, is_unknown_tenant};
use crate::partitions::{Partitions, detour};
use crate::routing::running_calls::RunningCalls;

/// Sends a call to the partition of its tenant, and follows redirects.
///
/// The call starts before the function returns, so that the reads of a stream run in parallel.
pub(super) fn send_to_tenant(partitions: &Arc<Partitions>, mut call: Call) -> Pending<Answer> {
    let mut handle = partitions.of_tenant(&call.tenant);

    let is_read = handle.service().schema().info(call.method).read_only;
    // A position is valid only in its own partition, which either has the tenant or redirects.
    let named = match &call.consistency {
        Consistency::AtLeast(token) if is_read && call.tenant != "default" => {
            ClientIds::read(token)
                .filter(|position| position.index != LogIndex(0))
                .and_then(|position| partitions.get(position.partition))
        }
        Consistency::AtLeast(_)
        | Consistency::Linearizable
        | Consistency::Stale
        | Consistency::Rerun => None,
    };
    let has_position = named.is_some();
    handle = named.cloned().unwrap_or(handle);
    let (mut redirects, partitions) = (Redirects::within(call.deadline), Arc::clone(partitions));
    let is_direct =
        !detour::is_needed(&call.tenant, &handle) || (is_read && stays(&handle, &call.consistency));
    let mut first = is_direct.then(|| send(&handle, call.clone()));
    Box::pin(async move {
        loop {
            let pending = match first.take() {
                Some(first) => first,
                None => {
                    let before = handle.partition;
                    handle = partitions.detour(&call.tenant, handle, redirects.time_left()).await;
                    if has_position && handle.partition != before {
                        call.consistency = Consistency::Linearizable;
                    }
                    send(&handle, Call { deadline: redirects.time_left(), ..call.clone() })
                }
            };
            let mut answer = pending.await;
            let home = partitions.home_of(&call.tenant);
            let is_missing = is_read
                && !matches!(call.consistency, Consistency::Linearizable)
                && handle.partition != home.partition
                && is_unknown_tenant(&answer.outcome);
            if let Some(next) = redirects.next(&partitions, &call.tenant, &mut answer.outcome) {
                handle = next;
                if has_position {
                    // The leader of the next partition has all writes before the move.
                    call.consistency = Consistency::Linearizable;
                }
            } else if is_missing && has_position {
                // `send` rejects the position, because it belongs to another partition.
                return send(home, call).await;
            } else if is_missing {
                // The replica may not have applied the tenant's arrival.
                call.consistency = Consistency::Linearizable;
            } else {
                return answer;
            }
            redirects.wait().await;
        }
    })
}

/// Returns true if a read takes no detour around a partition that is down.
fn stays(handle: &PartitionHandle, consistency: &Consistency) -> bool {
    match consistency {
        Consistency::Linearizable | Consistency::Rerun => false,
        Consistency::Stale => handle.has_view(),
        // Only its own partition can check a position from before a restore.
        Consistency::AtLeast(token) => ClientIds::read(token).is_none_or(|position| {
            position.timeline != handle.client_ids.timeline
                || (handle.has_view() && position.index <= handle.published())
        }),
    }
}

/// Sends a call to a partition.
fn send(handle: &Arc<PartitionHandle>, call: Call) -> Pending<Answer> {
    if let Err(refusal) = handle.check_build() {
        return Box::pin(std::future::ready(refused_locally(handle, refusal)));
    }
    let running = RunningCalls::begin(handle, std::slice::from_ref(&call));
    let Call { method, tenant, key, caller, body, consistency, deadline, trace: _ } = call;
    if !handle.service().schema().info(method).read_only {
        let command = Command::Call { tenant, method, body: body.into(), key, caller };
        let receiver = handle.call(command, deadline);
        return Box::pin(traced_answer(Arc::clone(handle), running, receiver));
    }
    let consistency = match consistency {
        Consistency::Linearizable => replica::Consistency::Linearizable,
        Consistency::Rerun => replica::Consistency::Rerun,
        Consistency::Stale => replica::Consistency::AtLeast(LogIndex(0)),
        Consistency::AtLeast(token) => match read_position(handle, &tenant, &token) {
            Ok(index) => replica::Consistency::AtLeast(index),
            Err(refusal) => {
                return Box::pin(traced_answer(
                    Arc::clone(handle),
                    running,
                    handle.refuse_read(refusal),
                ));
            }
        },
    };
    let deadline = handle.uptime().saturating_add(micros(deadline));
    let body = body.into();
    let read = ReadRequest { tenant, method, caller, body, consistency, deadline };
    Box::pin(traced_answer(Arc::clone(handle), running, handle.read(read)))
}

/// Returns the log index of a position token for the partition of a tenant.
fn read_position(handle: &PartitionHandle, tenant: &str, token: &str) -> Result<LogIndex, Refusal> {
    let refuse = |code, message| Err(Refusal::platform(code, message));
    let invalid = || format!("{token:?} is not a position; use the Onebox-Position of a response");
    let Some(position) = ClientIds::read(token) else {
        return refuse(Code::InvalidArgument, invalid());
    };
    let current = handle.client_ids.timeline;
    // Only positions from before a restore are on another timeline.
    let ended = if position.timeline == current {
        EndedTimelines::default()
    } else {
        handle.ended_timelines()
    };
    if position.timeline != current && !ended.has_timeline(position.timeline) {
        return refuse(Code::InvalidArgument, invalid());
    }
    // Every state has reached index 0, so the partition does not matter.
    if position.index == LogIndex(0) {
        return Ok(position.index);
    }
    if position.partition != handle.partition {
        let message =
            format!("the position {token:?} belongs to another partition than {tenant:?}");
        return refuse(Code::InvalidArgument, message);
    }
    if !ended.has_position(current, position.timeline, position.index) {
        let message = format!(
            "the position {token:?} is from before a restore, which did not contain its write; \
             repeat the read without a position"
        );
        return refuse(Code::FailedPrecondition, message);
    }
    Ok(position.index)
}

/// Sends a command to the leader of a tenant. Returns the response, its partition and its entry.
pub(super) async fn deliver(
    partitions: &Partitions,
    tenant: &str,
    command: &DeliveryCommand,
    deadline: Duration,
) -> Result<(Vec<u8>, u32, LogIndex), Refusal> {
    let send = |handle: Arc<PartitionHandle>, deadline| async move {
        let command =
            Command::Delivery { tenant: tenant.to_owned(), body: command.encode_to_vec() };
        let completed = handle.call(command, deadline).await;
        let Completed { outcome, at, .. } = completed.expect("the client completes every call");
        outcome.map(|response| (response, handle.partition, at)).map_err(|refusal| {
            match refusal.code {
                // The usual text refers to a request id, which the sender of a command lacks.
                code @ (Code::Unknown | Code::DeadlineExceeded) => {
                    Refusal::platform(code, "no leader responded in time; a retry is safe")
                }
                _ => refusal,
            }
        })
    };
    redirects::follow(partitions, tenant, deadline, send).await
}

/// Returns a refusal for a request that this node did not send to a replica.
pub(super) fn refused_locally(handle: &PartitionHandle, refusal: Refusal) -> Answer {
    Answer {
        request_id: handle.new_local_id(),
        position: handle.position(),
        outcome: Err(refusal),
        repeated: false,
        retry_after: None,
    }
}

/// Waits for the response of `onebox-client`. That client also enforces the deadline, because the
/// correct error depends on the attempts so far.
pub(super) async fn answer(
    handle: Arc<PartitionHandle>,
    (tenant, caller): (String, String),
    receiver: oneshot::Receiver<Completed>,
) -> Answer {
    let owner = RequestOwner { tenant: &tenant, caller: &caller };
    handle.answer(owner, receiver.await.expect("the client completes every call"))
}

/// Like [`answer`], for a call of the service.
async fn traced_answer(
    handle: Arc<PartitionHandle>,
    mut running: RunningCalls,
    receiver: oneshot::Receiver<Completed>,
) -> Answer {
    let completed = receiver.await.expect("the client completes every call");
    running.finish(std::slice::from_ref(&completed));
    handle.answer(running.first().0, completed)
}
