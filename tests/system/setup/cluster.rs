//! The cluster of the inventory that most tests use.

use std::time::Duration;

use test_harness::{Cluster, TestFolder};

use crate::setup::server::command;

/// The time within which the webhooks of these clusters must respond.
pub(crate) const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(2);

/// Starts three nodes. The first one creates the cluster and is its leader.
pub(crate) fn three_nodes(name: &str) -> Cluster {
    three_nodes_with(name, &[])
}

/// Starts three nodes with several partitions.
pub(crate) fn three_partitioned_nodes(name: &str, partitions: &str) -> Cluster {
    three_nodes_with(name, &[("ONEBOX_PARTITIONS", partitions), ("ONEBOX_ACK_POLICY", "executed")])
}

/// Starts three nodes with settings that override the usual ones.
pub(crate) fn three_nodes_with(name: &str, settings: &[(&str, &str)]) -> Cluster {
    let usual = [
        ("ONEBOX_HEARTBEAT_MS", "50"),
        ("ONEBOX_HOST", ""),
        ("ONEBOX_WEBHOOK_TIMEOUT_MS", &WEBHOOK_TIMEOUT.as_millis().to_string()),
        ("ONEBOX_PARTITIONS", "1"),
        ("ONEBOX_ACK_POLICY", "committed"),
    ];
    let cluster = Cluster::new(&TestFolder::new(name), command(&[]));
    let cluster = cluster.with_settings(&usual).with_settings(settings).start();
    // A node that has joined is ready before it has fetched the older events.
    cluster.admin(&["wait", "--timeout", "1m"]).unwrap();
    cluster
}
