//! Tests of a partition whose replicas compute different rows.

use onebox_replica::{AckPolicy, Input, Limits, Notice};

use super::{Cluster, limits_of_a_short_log};
use crate::harness::{set, was_repeated};
use crate::service::Replay;

/// Replica 0 leads, writes an entry that only replica 1 receives, and is lost. Replica 1 computes
/// other rows than replica 0. Returns the cluster of the two others, and the session of the write.
fn lose_the_leader(replay_of_third: Replay) -> (Cluster, u64) {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    cluster.harnesses.swap(0, leader);
    cluster.ids.swap(0, leader);
    cluster.restart(1, Replay::OtherValues);
    cluster.restart(2, replay_of_third);
    let session = cluster.session(0);
    let token = cluster.harnesses[0].send(set(session, 1, "cell", b"one"));
    (0..2).for_each(|_| cluster.tick(&mut |to, _| to != 2));
    assert_eq!(cluster.harnesses[0].reply(token).map(was_repeated), Some(Ok(false)));
    let is_divergence = |notice: &Notice| matches!(notice, Notice::Diverged { .. });
    assert!(cluster.harnesses[1].host.notices.iter().any(is_divergence));
    let diverged = &cluster.harnesses[1].replica;
    assert!(!diverged.readiness(&diverged.status()).is_ready());
    cluster.harnesses.remove(0);
    cluster.ids.remove(0);
    (cluster, session)
}

/// Runs the cluster until a replica accepts writes, and returns its index. A replica that stops is
/// started again with the same build.
fn await_leader(cluster: &mut Cluster, builds: [Replay; 2]) -> usize {
    for _ in 0..400 {
        cluster.tick(&mut |_, _| true);
        for (index, build) in builds.into_iter().enumerate() {
            if cluster.harnesses[index].host.stop.take().is_some() {
                cluster.restart(index, build);
            } else if cluster.harnesses[index].replica.status().accepts_writes {
                return index;
            }
        }
    }
    panic!("no leader is elected");
}

#[test]
fn the_others_outvote_a_lost_leader_whose_last_entry_only_one_of_them_has() {
    let (mut cluster, session) = lose_the_leader(Replay::OtherValues);
    let leader = await_leader(&mut cluster, [Replay::OtherValues; 2]);
    let token = cluster.harnesses[leader].send(set(session, 1, "cell", b"one"));
    (0..20).for_each(|_| cluster.tick(&mut |_, _| true));
    assert_eq!(cluster.harnesses[leader].reply(token).map(was_repeated), Some(Ok(true)));
}

#[test]
fn a_diverged_replica_passes_its_log_and_the_leadership_to_a_correct_one() {
    let (mut cluster, session) = lose_the_leader(Replay::Correct);
    assert_eq!(await_leader(&mut cluster, [Replay::OtherValues, Replay::Correct]), 1);
    let token = cluster.harnesses[1].send(set(session, 1, "cell", b"one"));
    (0..20).for_each(|_| cluster.tick(&mut |_, _| true));
    assert_eq!(cluster.harnesses[1].reply(token).map(was_repeated), Some(Ok(true)));
}

#[test]
fn a_diverged_replica_gives_up_the_leadership_although_no_other_one_wants_it() {
    let (mut cluster, _) = lose_the_leader(Replay::Correct);
    cluster.restart(0, Replay::OtherValues);
    cluster.harnesses[1].inputs.push(Input::DiskFree { bytes: 0 });
    assert_eq!(await_leader(&mut cluster, [Replay::OtherValues, Replay::Correct]), 1);
}

#[test]
fn a_lagging_voter_computes_a_disputed_entry_itself_and_outvotes_the_leader() {
    let (mut cluster, leader) = Cluster::new(limits_of_a_short_log(), AckPolicy::Committed);
    cluster.harnesses.swap(0, leader);
    cluster.ids.swap(0, leader);
    cluster.restart(1, Replay::OtherValues);
    cluster.restart(2, Replay::OtherValues);
    let session = cluster.session(0);
    // After a flush, the leader would remove most of these entries from its log.
    for sequence in 1..=60 {
        cluster.harnesses[0].send(set(session, sequence, &format!("cell {sequence}"), &[7; 4_000]));
        cluster.tick(&mut |to, _| to != 2);
    }
    let disputed = cluster.harnesses[1].replica.diverged_at().expect("its rows differ");
    let is_flush = |it: &Notice| matches!(it, Notice::Flushed { at, .. } if *at >= disputed);
    assert!(!cluster.harnesses[0].host.notices.iter().any(is_flush));
    (0..30).for_each(|_| cluster.tick(&mut |_, _| true));
    assert_eq!(cluster.harnesses[0].replica.diverged_at(), Some(disputed));
}
