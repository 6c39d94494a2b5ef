//! The operation `move`: starts, shows or cancels the move of a tenant.

use onebox_gateway::AdminRequest;
use onebox_replica::capabilities::moves::{Phase, Step};
use onebox_service::{Code, Outcome, Refusal};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::partitions::Partitions;
use crate::partitions::move_commands::{COMMAND_TIME_MAX, command};

/// Executes the operation `move` of the admin API.
pub(crate) async fn handle(partitions: &Partitions, request: &AdminRequest) -> Outcome<Value> {
    let last = partitions.count() - 1;
    let (step, destination) = match (request.get("action"), request.get("partition").parse()) {
        _ if !request.is_command => (Step::Status, 0),
        ("cancel", _) => (Step::Cancel, 0),
        ("start", Ok(partition)) if partition <= last => {
            partitions.for_tenants(partition, Instant::now() + COMMAND_TIME_MAX).await?;
            (Step::Start, partition)
        }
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
        "partitions": partitions.open_count(),
        "partition": state.source.partition,
        "movingTo": (state.phase() == Phase::Copying).then_some(state.destination.partition),
        "rows": state.rows,
        "percent": state.percent,
        "error": state.error,
    }))
}
