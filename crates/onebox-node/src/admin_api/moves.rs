//! The operation `move`: starts, shows or cancels the move of a tenant.

use onebox_admin::{MoveChange, MoveChangeAction, MoveStatus};
use onebox_replica::capabilities::moves::{Phase, Step};
use onebox_service::{Code, Outcome, Refusal};
use tokio::time::Instant;

use crate::partitions::Partitions;
use crate::partitions::move_commands::{COMMAND_TIME_MAX, command};

pub(super) async fn status(partitions: &Partitions, tenant: &str) -> Outcome<MoveStatus> {
    take_step(partitions, Step::Status, tenant, 0).await
}

pub(super) async fn change(
    partitions: &Partitions,
    caller: &str,
    MoveChange { action, tenant, partition }: MoveChange,
) -> Outcome<MoveStatus> {
    let last = partitions.count() - 1;
    let (step, destination) = match (action, partition) {
        (MoveChangeAction::Cancel, _) => (Step::Cancel, 0),
        (MoveChangeAction::Start, Some(partition)) if partition <= last => {
            partitions.for_tenants(partition, Instant::now() + COMMAND_TIME_MAX).await?;
            (Step::Start, partition)
        }
        (MoveChangeAction::Start, _) => {
            let message = format!("start a move to a partition from 0 to {last}, or cancel a move");
            return Err(Refusal::platform(Code::InvalidArgument, message));
        }
    };
    tracing::info!(caller, tenant, ?step, "executing a command for a move");
    take_step(partitions, step, &tenant, destination).await
}

async fn take_step(
    partitions: &Partitions,
    step: Step,
    tenant: &str,
    destination: u32,
) -> Outcome<MoveStatus> {
    let state = command(partitions, step, tenant, destination).await?;
    Ok(MoveStatus {
        partitions: partitions.open_count(),
        partition: state.source.partition,
        moving_to: (state.phase() == Phase::Copying).then_some(state.destination.partition),
        rows: state.rows,
        percent: state.percent,
        error: state.error,
    })
}
