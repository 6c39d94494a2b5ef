//! Sends the commands of [a move](onebox_replica::tenant_move) to the leaders of its partitions.

use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::AdminRequest;
use onebox_replica::Input;
use onebox_replica::tenant_move::mover::{self, MoverStep};
use onebox_replica::tenant_move::{Move, MoveCommand, Phase, Step};
use onebox_service::{Code, Outcome, Refusal};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::partition::handle::PartitionHandle;
use crate::partition::partitions::Partitions;
use crate::peers::wire::RequestBody;
use crate::routing::backend::{redirects, usage};

/// The deadline of a command.
const COMMAND_TIME_MAX: Duration = Duration::from_micros(mover::COMMAND_TIME_MAX);

/// Relays the commands of the moves out of a partition, while this node leads that partition.
pub(crate) async fn run(partitions: Arc<Partitions>, source: Arc<PartitionHandle>) {
    let idle = || MoverStep::Wait(mover::SEARCH_INTERVAL, None);
    let (mut step, mut tenant, mut to) = (idle(), String::new(), 0);
    while !source.is_stopping() {
        step = match step {
            MoverStep::Send(partition, command) => {
                (tenant, to) = (command.state.name.clone(), command.state.destination.partition);
                let Some(handle) = partitions.get(partition) else { return };
                MoverStep::after(send(handle, *command, COMMAND_TIME_MAX).await)
            }
            MoverStep::Wait(micros, result) => {
                result.into_iter().for_each(|result| report(&tenant, to, result));
                tokio::time::sleep(Duration::from_micros(micros)).await;
                match source.view_of_leader() {
                    None => idle(),
                    Some(view) => match spawn_blocking(move || MoverStep::search(&view)).await {
                        Ok(Ok(step)) => step,
                        Ok(Err(fault)) => return source.report_fault(fault),
                        Err(_) => idle(),
                    },
                }
            }
        };
    }
}

fn report(tenant: &str, to: u32, result: Outcome<Box<Move>>) {
    match result {
        Ok(end) if end.error.is_empty() => tracing::info!(tenant, to, "a tenant has moved"),
        Ok(end) => tracing::warn!(tenant, to, reason = end.error, "a move was cancelled"),
        Err(refusal) => tracing::warn!(tenant, to, reason = refusal.message, "a move is delayed"),
    }
}

/// Executes the operation `move` of the admin API.
pub(crate) async fn handle(partitions: &Partitions, request: &AdminRequest) -> Outcome<Value> {
    let last = partitions.first().partitions - 1;
    let (step, destination) = match (request.get("action"), request.get("partition").parse()) {
        _ if !request.is_command => (Step::Status, 0),
        ("cancel", _) => (Step::Cancel, 0),
        ("start", Ok(partition)) if partition <= last => (Step::Start, partition),
        _ => {
            let message = format!("start a move to a partition from 0 to {last}, or cancel a move");
            return Err(Refusal::platform(Code::InvalidArgument, message));
        }
    };
    let tenant = request.get("tenant");
    if request.is_command {
        tracing::info!(caller = request.caller, tenant, ?step, "executing a command for a move");
    }
    let state = command(partitions, step, tenant, destination).await?;
    Ok(json!({
        "partition": state.source.partition,
        "movingTo": (state.phase() == Phase::Copying).then_some(state.destination.partition),
        "rows": state.rows,
        "percent": state.percent,
        "error": state.error,
    }))
}

/// Sends the command of an operator to the partition of a tenant.
pub(crate) async fn command(
    partitions: &Partitions,
    step: Step,
    tenant: &str,
    destination: u32,
) -> Outcome<Move> {
    redirects::follow(partitions, tenant, COMMAND_TIME_MAX, |handle, timeout| async move {
        let command = MoveCommand::of_operator(step, tenant, (handle.partition, destination));
        Ok(send(&handle, command, timeout).await?.state)
    })
    .await
}

async fn send(
    to: &PartitionHandle,
    command: MoveCommand,
    timeout: Duration,
) -> Outcome<MoveCommand> {
    let command = Box::new(command);
    let input = |token| Input::Move(token, command.clone());
    usage::send(to, input, RequestBody::Move(command.clone()), Instant::now() + timeout).await
}
