//! Finds the leader of a partition for a gateway node, and fetches its status regularly.
//!
//! The result is only a hint for routing: a node that is not the leader rejects requests.

use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::Health;
use tokio::time::{Instant, sleep};

use crate::partition::handle::PartitionHandle;
use crate::peers::Peers;

/// The interval between two requests for the status.
const STATUS_INTERVAL: Duration = Duration::from_millis(50);
/// The time without a leader during which a gateway node stays ready. Otherwise a load balancer
/// would remove all gateway nodes at each election.
const LEADERLESS_TIME_MAX: Duration = Duration::from_secs(3);

/// Runs as long as the gateway node.
pub(super) async fn run(handle: Arc<PartitionHandle>, peers: Arc<Peers>) {
    let mut node = handle.target();
    let (mut term, mut ready_until) = (0, Instant::now());
    loop {
        match handle.fetch_leader_status(node).await {
            Ok(status) if status.term >= term => {
                if handle.partition == 0 {
                    peers.set_addresses(&status.nodes);
                }
                let is_new = status.term > term;
                (term, ready_until) = (status.term, Instant::now() + LEADERLESS_TIME_MAX);
                handle.follow_leader(node, status);
                if is_new {
                    let (partition, node) = (handle.partition, format!("{node:x}"));
                    tracing::info!(partition, node, term, "found the leader");
                }
            }
            Err(Some(leader)) if leader != node => node = leader,
            Ok(_) | Err(_) => node = peers.next_connected(node),
        }
        let (has_leader, build) = (Instant::now() < ready_until, handle.check_build());
        let ready = has_leader && build.is_ok();
        let reason = if has_leader {
            build.map_or_else(|it| it.message, |()| "ready: this is a gateway node".to_owned())
        } else {
            handle.set_reachable_leader(None);
            let nodes: Vec<u64> = peers.known().iter().map(|peer| peer.node).collect();
            format!("no leader{}", handle.unreachable_voters(&nodes))
        };
        let before = handle.health();
        if !ready && (before.ready || (has_leader && before.reason != reason)) {
            let awaits = if has_leader { "version" } else { "leader" };
            tracing::warn!(partition = handle.partition, awaits, "not ready: {reason}");
        }
        handle.set_health(Health { ready, reason });
        sleep(STATUS_INTERVAL).await;
    }
}
