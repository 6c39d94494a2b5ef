//! A replica has lost its checkpoint, and lacks the history to rebuild it.

use onebox_replica::peer::PeerBody;
use onebox_replica::{PeerMessage, StopReason};
use onebox_store::Disk;

use super::{Cluster, cluster_after_a_snapshot};
use crate::harness::set;
use crate::service::Replay;

/// Runs the cluster without one replica, and without transfers of the history.
fn run_without(cluster: &mut Cluster, absent: Option<usize>, ticks: usize) {
    let id = absent.map(|index| cluster.ids[index].0);
    let mut passes = |to, message: &mut PeerMessage| {
        let is_history = matches!(message.body, Some(PeerBody::HistoryRequest(_)));
        Some(to) != absent && Some(message.from) != id && !is_history
    };
    (0..ticks).for_each(|_| cluster.tick(&mut passes));
}

#[test]
fn the_replica_with_the_longest_log_gets_its_rows_from_a_candidate() {
    let (mut cluster, leader, damaged, _) = cluster_after_a_snapshot();
    let behind = 3 - leader - damaged;
    run_without(&mut cluster, None, 50);
    let session = cluster.session(leader);
    let token = cluster.harnesses[leader].send(set(session, 1, "last", b"write"));
    run_without(&mut cluster, Some(behind), 3);
    assert!(cluster.harnesses[leader].reply(token).is_some());
    let acknowledged = cluster.harnesses[leader].replica.status().committed;
    assert!(cluster.harnesses[behind].replica.status().last < acknowledged);

    cluster.harnesses[damaged].disk.remove("checkpoint.redb").expect("the checkpoint exists");
    cluster.restart(damaged, Replay::Correct);
    let has_stopped = (0..200).any(|_| {
        run_without(&mut cluster, Some(leader), 1);
        cluster.harnesses[damaged].host.stop.is_some()
    });
    assert!(has_stopped, "no snapshot arrives");
    assert_eq!(cluster.harnesses[damaged].host.stop, Some(StopReason::SnapshotReceived));
    cluster.restart(damaged, Replay::Correct);
    assert!(cluster.harnesses[damaged].replica.status().last >= acknowledged);
    run_without(&mut cluster, Some(leader), 100);
    assert!(cluster.harnesses[damaged].replica.status().is_leader);
    assert!(cluster.harnesses[behind].replica.status().applied > acknowledged);
}
