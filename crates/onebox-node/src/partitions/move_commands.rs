//! Sends one command of [a move](onebox_replica::capabilities::moves) to the leader of a partition.

use std::time::Duration;

use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::moves::{Move, MoveCommand, Step, mover};
use onebox_service::Outcome;
use tokio::time::Instant;

use crate::partition::handle::PartitionHandle;
use crate::partitions::{Partitions, leader_commands, redirects};

/// The deadline of a command.
pub(crate) const COMMAND_TIME_MAX: Duration = Duration::from_micros(mover::COMMAND_TIME_MAX);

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

pub(crate) async fn send(
    to: &PartitionHandle,
    command: MoveCommand,
    timeout: Duration,
) -> Outcome<MoveCommand> {
    leader_commands::send(to, PartitionCommand::Move(Box::new(command)), Instant::now() + timeout)
        .await
}
