//! Relays the commands of [a move](onebox_replica::capabilities::moves) between its partitions.

use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::erased;
use onebox_replica::capabilities::moves::Move;
use onebox_replica::capabilities::moves::mover::{self, MoverStep};
use onebox_service::Outcome;

use crate::machine::beat;
use crate::partition::handle::PartitionHandle;
use crate::partitions::Partitions;
use crate::partitions::move_commands::{COMMAND_TIME_MAX, send};

/// Relays the commands of the moves out of a partition, while this node leads that partition.
pub(crate) async fn run(partitions: Arc<Partitions>, source: Arc<PartitionHandle>) {
    let idle = || MoverStep::Wait(mover::SEARCH_INTERVAL, None);
    let (mut step, mut tenant, mut to) = (idle(), String::new(), 0);
    // The entry at which the last search found no move.
    let mut searched = None;
    while !source.is_stopping() {
        step = match step {
            MoverStep::Send(partition, command) => {
                searched = None;
                (tenant, to) = (command.state.name.clone(), command.state.destination.partition);
                match partitions.get(partition).filter(|_| partition < partitions.open_count()) {
                    Some(handle) => {
                        MoverStep::after(send(handle, *command, COMMAND_TIME_MAX).await)
                    }
                    // The added partition is not open yet, as after a restore.
                    None => idle(),
                }
            }
            MoverStep::Wait(micros, result) => {
                result.into_iter().for_each(|result| report(&tenant, to, result));
                beat::wait(Duration::from_micros(micros)).await;
                let view = source.view_of_leader().filter(|_| partitions.count() > 1);
                match view.filter(|it| searched.replace(it.position().index) != searched) {
                    None => idle(),
                    Some(view) => {
                        match erased::spawn_blocking(move || MoverStep::search(&view)).await {
                            Ok(Ok(step)) => step,
                            Ok(Err(fault)) => {
                                source.report_fault(fault);
                                idle()
                            }
                            Err(_) => idle(),
                        }
                    }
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
