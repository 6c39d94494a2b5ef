//! Tests of the readiness of a follower.

use onebox_replica::peer::{PeerBody, RaftMessageKind, SnapshotRequired};
use onebox_replica::{AckPolicy, Input, Limits, PeerMessage, Readiness};

use super::{Cluster, Replay, limits_of_a_short_log};
use crate::harness::set;

/// A follower with a full disk takes no entries. It once stayed ready, and readers of the newest
/// events waited at it for ever.
#[test]
fn a_follower_that_receives_only_heartbeats_is_not_ready() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let (session, follower) = (cluster.session(leader), (leader + 1) % 3);
    let readiness = |cluster: &Cluster| {
        let replica = &cluster.harnesses[follower].replica;
        replica.readiness(&replica.status())
    };
    let mut without_entries = |to: usize, message: &mut PeerMessage| {
        let Some(PeerBody::Raft(raft)) = &message.body else { return true };
        to != follower || raft.kind() != RaftMessageKind::Append
    };
    (0..200).for_each(|_| cluster.tick(&mut without_entries));
    assert!(readiness(&cluster).is_ready(), "a quiet leader has nothing to send");
    cluster.harnesses[leader].send(set(session, 1, "cell", b"one"));
    (0..110).for_each(|_| cluster.tick(&mut without_entries));
    assert_eq!(readiness(&cluster), Readiness::Behind);
    (0..5).for_each(|_| cluster.tick(&mut |_, _| true));
    assert!(readiness(&cluster).is_ready());
}

/// Returns a cluster, and a follower that needs entries which the log of its leader lacks.
fn with_a_follower_before_the_log() -> (Cluster, usize) {
    let (mut cluster, leader) = Cluster::new(limits_of_a_short_log(), AckPolicy::Committed);
    let (session, follower) = (cluster.session(leader), (leader + 1) % 3);
    (0..5).for_each(|_| cluster.tick(&mut |_, _| true));
    for sequence in 1..=200 {
        let cell = format!("cell {sequence}");
        cluster.harnesses[leader].send(set(session, sequence, &cell, &[7; 4_000]));
        cluster.tick(&mut |to, _| to != follower);
    }
    (cluster, follower)
}

/// An operator who restarts one node after the other would stop the next one too early, because
/// this one restarts again when it has its snapshot.
#[test]
fn a_restarted_follower_is_not_ready_before_it_has_caught_up() {
    let (mut cluster, follower) = with_a_follower_before_the_log();
    cluster.restart(follower, Replay::Correct);
    for _ in 0..20 {
        cluster
            .tick(&mut |_, message| !matches!(message.body, Some(PeerBody::SnapshotRequired(_))));
    }
    let replica = &cluster.harnesses[follower].replica;
    assert_eq!(replica.readiness(&replica.status()), Readiness::Behind);
}

#[test]
fn a_follower_that_fetches_a_snapshot_is_not_ready() {
    let (mut cluster, follower) = with_a_follower_before_the_log();
    for _ in 0..50 {
        cluster.tick(&mut |_, message| !matches!(message.body, Some(PeerBody::SnapshotChunk(_))));
    }
    let replica = &cluster.harnesses[follower].replica;
    assert!(replica.status().snapshot_progress.is_some());
    assert_eq!(replica.readiness(&replica.status()), Readiness::Behind);
}

/// A replica that waits for a snapshot also destroys no keys of erased tenants.
#[test]
fn a_follower_that_catches_up_from_a_log_no_longer_waits_for_its_snapshot() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let (session, follower) = (cluster.session(leader), (leader + 1) % 3);
    for sequence in 1..=3 {
        cluster.harnesses[leader].send(set(session, sequence, "cell", b"one"));
        cluster.tick(&mut |to, _| to != follower);
    }
    let status = cluster.harnesses[leader].replica.status();
    let log = SnapshotRequired { term: status.term.0, first_index: status.applied.0 + 1 };
    let (from, to) = (cluster.ids[leader].0, cluster.ids[follower].0);
    let body = Some(PeerBody::SnapshotRequired(log));
    let message = PeerMessage { from, to, body, ..PeerMessage::default() };
    cluster.harnesses[follower].inputs.push(Input::Peer(Box::new(message)));
    cluster.tick(&mut |to, _| to != follower);
    assert!(cluster.harnesses[follower].replica.status().snapshot_progress.is_some());
    for _ in 0..20 {
        cluster.tick(&mut |_, message| !matches!(message.body, Some(PeerBody::SnapshotChunk(_))));
    }
    let replica = &cluster.harnesses[follower].replica;
    assert_eq!(replica.status().snapshot_progress, None);
    assert!(replica.readiness(&replica.status()).is_ready());
}
