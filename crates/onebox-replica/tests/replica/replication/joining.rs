//! A new replica joins while its leader writes.

use super::*;

#[test]
fn the_learner_of_a_sole_voter_needs_one_snapshot() {
    join([1], 0);
}

#[test]
fn a_learner_that_catches_up_slowly_needs_one_snapshot() {
    // The leader discards the snapshot itself after 1,000 ticks.
    join([1, 2, 3], 1_100);
}

/// The leader writes several segments before the learner installs its snapshot. The learner then
/// receives no entries for `slow_ticks`.
fn join<const N: usize>(voters: [u128; N], slow_ticks: u64) {
    let limits = limits_of_a_short_log();
    let (mut cluster, leader) = Cluster::of(voters, limits, AckPolicy::Committed, Durability::Disk);
    let session = cluster.session(leader);
    let write = |cluster: &mut Cluster, sequences: RangeInclusive<u64>| {
        for sequence in sequences {
            let cell = format!("cell {sequence}");
            cluster.harnesses[leader].send(set(session, sequence, &cell, &[7; 4_000]));
            cluster.tick(&mut |to, _| to != N);
        }
    };
    write(&mut cluster, 1..=100);

    let member =
        Member { bootstrap: Bootstrap::Join, ..Member::single(onebox_service::Format::NEWEST) };
    let learner = PeerId::of(member.node);
    cluster.ids.push(learner);
    cluster.harnesses.push(Harness::member(limits, SEGMENT_BYTES, FLUSH_BYTES, member));
    let change = MembershipChange::AddLearner(learner);
    cluster.request(leader, |token| Input::ChangeMembership(token, change));
    (0..100).for_each(|_| cluster.tick(&mut |_, _| true));
    assert_eq!(cluster.harnesses[N].host.stop, Some(StopReason::SnapshotReceived));
    write(&mut cluster, 101..=200);

    cluster.restart(N, Replay::Correct);
    for _ in 0..slow_ticks {
        cluster.tick(&mut |to, message| to != N || drop_appends(to, message));
    }
    (0..1_100).for_each(|_| cluster.tick(&mut |_, _| true));
    assert_eq!(cluster.harnesses[N].host.stop, None, "the log continues the snapshot");
    assert_eq!(cluster.harnesses[N].replica.digests(), cluster.harnesses[leader].replica.digests());
    assert!(cluster.segments(leader) <= 4, "the leader shortens its log again");
}
