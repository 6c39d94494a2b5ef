//! Tests of the readiness of a follower.

use onebox_replica::peer::{PeerBody, RaftMessageKind};
use onebox_replica::{AckPolicy, Limits, PeerMessage, Readiness};

use super::{Cluster, Replay};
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
    let limits = Limits {
        log_segments_kept_max: 1,
        log_segments_kept_by_followers: 1,
        log_replay_bytes_max: 16 << 10,
        ..Limits::default()
    };
    let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Committed);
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
