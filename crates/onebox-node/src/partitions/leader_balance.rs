//! Distributes the leaders of the partitions evenly among the nodes.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use onebox_replica::PeerId;
use tokio::time::Instant;

use crate::partition::handle::PartitionHandle;
use crate::partitions::Partitions;

/// The interval between two checks of the distribution of leaders.
const BALANCE_INTERVAL: Duration = Duration::from_secs(2);
/// After a failed leadership transfer to a node, the time before the next attempt.
const TRANSFER_RETRY_INTERVAL: Duration = Duration::from_secs(60);

impl Partitions {
    /// Transfers leadership until all nodes lead the same number of partitions, plus or minus one,
    /// and removes former members from the peer registry. Runs as long as the node.
    pub(crate) async fn balance_leaders(self: Arc<Partitions>, local_node: u64) {
        let mut members = BTreeSet::new();
        let mut failed: HashMap<u64, Instant> = HashMap::new();
        let mut last_transfer = None;
        let mut previously_led = Vec::new();
        loop {
            tokio::time::sleep(BALANCE_INTERVAL).await;
            failed.retain(|_, until| *until > Instant::now());
            self.remove_former_members(local_node, &mut members);
            let leaders: Vec<PartitionLeader> =
                self.all().filter_map(|handle| PartitionLeader::of(handle)).collect();
            let led: Vec<u32> = leaders
                .iter()
                .filter(|leader| leader.node == local_node)
                .map(|leader| leader.partition)
                .collect();
            if let Some((partition, to)) = last_transfer.take()
                && led.contains(&partition)
            {
                // Writes wait during a transfer, so a failed one is not repeated soon.
                failed.insert(to, Instant::now() + TRANSFER_RETRY_INTERVAL);
            }
            // The distribution is stable only if it has not changed since the last check.
            let is_stable = led == previously_led && leaders.len() == self.count() as usize;
            previously_led = led;
            let is_ready = self.first().health().ready;
            let transfer = next_transfer(&leaders, local_node, |node| failed.contains_key(&node));
            if let Some((partition, to)) = transfer
                && is_stable
                && is_ready
                && let Some(handle) = self.get(partition)
            {
                let node = format!("{to:x}");
                tracing::info!(partition, node, "transferring leadership to balance the cluster");
                handle.transfer_leadership(to);
                last_transfer = Some((partition, to));
            }
        }
    }

    /// Removes former members from the peer registry: nodes that no partition has as a member.
    fn remove_former_members(&self, local_node: u64, members: &mut BTreeSet<u64>) {
        if self.all().any(|handle| handle.overview().members.is_empty()) {
            return;
        }
        let mut current = self.nodes();
        if let Some(peers) = self.peers.get() {
            current.iter().for_each(|node| peers.restore(*node));
            // A removed node can be added again for as long as it stays connected.
            let connected = peers.known().into_iter().filter(|peer| peer.is_connected);
            current.extend(connected.map(|peer| peer.node).filter(|node| members.contains(node)));
            members
                .difference(&current)
                .filter(|node| **node != local_node)
                .for_each(|node| peers.remove(*node));
        }
        *members = current;
    }
}

/// The leader of a partition, and the nodes that could replace it.
#[derive(Debug, Clone)]
struct PartitionLeader {
    partition: u32,
    node: u64,
    /// Only the leader omits the slow ones, and those outside of the preferred zone.
    voters: Vec<u64>,
}

impl PartitionLeader {
    /// Returns `None` if the leader is unknown or a membership change is in progress.
    fn of(handle: &PartitionHandle) -> Option<PartitionLeader> {
        let status = Some(handle.overview()).filter(|status| !status.members.is_joint())?;
        let unwanted = handle.status().map_or_else(Vec::new, |it| it.unwanted_leaders);
        let mut voters = status.members.voters;
        voters.retain(|voter| !unwanted.contains(&PeerId(*voter)));
        Some(PartitionLeader { partition: handle.partition, node: status.leader?, voters })
    }
}

/// Selects a partition whose leadership `local_node` should transfer, and the target: a node that
/// leads at least two partitions fewer than `local_node`.
fn next_transfer(
    leaders: &[PartitionLeader],
    local_node: u64,
    is_excluded: impl Fn(u64) -> bool,
) -> Option<(u32, u64)> {
    let count = |node: u64| leaders.iter().filter(|leader| leader.node == node).count();
    let local_count = count(local_node);
    leaders
        .iter()
        .filter(|leader| leader.node == local_node)
        .flat_map(|leader| leader.voters.iter().map(|voter| (leader.partition, *voter)))
        .filter(|(_, to)| *to != local_node && !is_excluded(*to) && count(*to) + 2 <= local_count)
        .min_by_key(|(partition, to)| (count(*to), *partition, *to))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaders(nodes: &[u64], voters: &[u64]) -> Vec<PartitionLeader> {
        let leader = |(partition, node): (u32, &u64)| PartitionLeader {
            partition,
            node: *node,
            voters: voters.to_vec(),
        };
        (0..).zip(nodes).map(leader).collect()
    }

    #[test]
    fn transfers_end_when_the_leaders_are_balanced() {
        for partitions in 1..12 {
            let mut nodes = vec![1; partitions];
            let mut transfers = 0;
            while let Some((node, (partition, to))) = [1, 2, 3].into_iter().find_map(|node| {
                Some((node, next_transfer(&leaders(&nodes, &[1, 2, 3]), node, |_| false)?))
            }) {
                assert_eq!(nodes[partition as usize], node);
                nodes[partition as usize] = to;
                transfers += 1;
            }
            let counts =
                [1, 2, 3].map(|node| nodes.iter().filter(|leader| **leader == node).count());
            assert!(
                counts.iter().max() <= counts.iter().min().map(|least| least + 1).as_ref(),
                "{counts:?}"
            );
            assert_eq!(transfers, partitions - counts[0], "each partition moves at most once");
        }
    }

    #[test]
    fn excluded_nodes_get_no_partition_and_a_single_partition_stays() {
        let next = |nodes: &[u64], node: u64, excluded: u64| {
            next_transfer(&leaders(nodes, &[1, 2, 3]), node, |other| other == excluded)
        };
        assert_eq!(next(&[1], 1, 0), None);
        assert_eq!(next(&[1, 1, 1], 1, 2), Some((0, 3)));
        assert_eq!(next(&[1, 1, 1], 2, 0), None, "node 2 leads no partition");
    }
}
