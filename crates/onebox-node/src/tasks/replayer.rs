//! Runs the replay of a fill on the nodes that lead its partitions.

use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::erased;
use onebox_service::Schema;

use crate::admin::Address;
use crate::machine::beat;
use crate::partitions::{Partitions, fills};
use crate::settings::Settings;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Reads the logs like an admin client, and sends their events to the leaders.
pub trait Replayer: Send + Sync {
    /// Replays until `own` returns no partition, or until an interruption. The address is that of this
    /// node.
    fn replay(&self, node: (&'static Schema, &Settings, &Address), own: &dyn Fn() -> Vec<u32>);
}

/// Runs as long as the node.
pub(crate) async fn run(
    partitions: Arc<Partitions>,
    replayer: Arc<dyn Replayer>,
    (settings, at): (Settings, Address),
) {
    let (node, mut searched) = (Arc::new((settings, at)), Vec::new());
    while partitions.service().pushed().is_some() {
        beat::wait(POLL_INTERVAL).await;
        let views = partitions.all().map(|handle| handle.view_of_leader());
        let positions = Vec::from_iter(views.map(|view| view.map(|it| it.position().index)));
        if positions == searched {
            continue;
        }
        let (partitions, replayer, node) =
            (Arc::clone(&partitions), Arc::clone(&replayer), Arc::clone(&node));
        let was_idle = erased::spawn_blocking(move || {
            let own = || replaying(&partitions);
            let is_idle = own().is_empty();
            if !is_idle {
                replayer.replay((partitions.service().schema(), &node.0, &node.1), &own);
            }
            is_idle
        });
        searched = if was_idle.await.unwrap_or(false) { positions } else { Vec::new() };
    }
}

fn replaying(partitions: &Partitions) -> Vec<u32> {
    let own = partitions.all().filter(|handle| !handle.is_stopping());
    let own = own.filter(|handle| {
        handle.view_of_leader().and_then(|view| fills::running(&view)).is_some_and(|it| it.replays)
    });
    own.map(|handle| handle.partition).collect()
}
