//! Opens [added partitions](onebox_replica::capabilities::growth) for tenants, while this node leads
//! the first partition.

use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::erased;
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::growth::{Growth, GrowthCommand};
use onebox_service::Outcome;
use tokio::time::{Instant, sleep};

use crate::partition::event_feed::unreadable;
use crate::partitions::Partitions;
use crate::partitions::leader_commands::send;

/// The pause after an attempt, and after a failed one.
const PAUSE: Duration = Duration::from_millis(20);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The deadline of a command.
const COMMAND_TIME_MAX: Duration = Duration::from_secs(5);

/// Runs as long as the node.
pub(crate) async fn run(partitions: Arc<Partitions>) {
    let mut growth = partitions.first().growth.subscribe();
    while growth.wait_for(|it| it.open < it.partitions()).await.is_ok() {
        if let Err(refusal) = open_next(&partitions).await {
            tracing::warn!(reason = refusal.message, "an added partition accepts no tenants yet");
            sleep(RETRY_PAUSE).await;
        }
        sleep(PAUSE).await;
    }
}

async fn open_next(partitions: &Partitions) -> Outcome<()> {
    let Some(view) = partitions.first().view_of_leader() else { return Ok(()) };
    let Ok(commands) = erased::spawn_blocking(move || GrowthCommand::opening(&view)).await else {
        return Ok(());
    };
    for (partition, command) in commands.map_err(unreadable)? {
        let Some(handle) = partitions.get(partition) else { break };
        let until = Instant::now() + COMMAND_TIME_MAX;
        send::<Growth>(handle, PartitionCommand::Growth(command), until).await?;
    }
    Ok(())
}
