//! Tests of the durability `Memory`.

use onebox_replica::peer::{PeerBody, RaftMessageKind};
use onebox_replica::{AckPolicy, Durability, Input, Limits, PeerMessage};

use super::Cluster;
use crate::harness::{Harness, set};
use crate::service::Replay;

/// Returns a cluster in which replica 0 leads, and a session.
fn start<const N: usize>(nodes: [u128; N]) -> (Cluster, u64) {
    let limits = Limits { unsynced_bytes_max: 8_000, ..Limits::default() };
    let (mut cluster, leader) =
        Cluster::of(nodes, limits, AckPolicy::Committed, Durability::Memory);
    cluster.harnesses.swap(0, leader);
    cluster.ids.swap(0, leader);
    let session = cluster.session(0);
    (cluster, session)
}

/// Delivers messages, while no disk completes a log frame.
fn run_without_syncs(cluster: &mut Cluster) {
    for index in (0..cluster.ids.len()).cycle().take(50) {
        cluster.harnesses[index].turn();
        cluster.harnesses[index].run_jobs();
        for message in std::mem::take(&mut cluster.harnesses[index].host.messages) {
            let to = cluster.ids.iter().position(|id| id.0 == message.to).expect("a member");
            cluster.harnesses[to].inputs.push(Input::Peer(message));
        }
    }
}

/// Returns true if a write of 500 bytes receives its response without any sync.
fn write(cluster: &mut Cluster, session: u64) -> bool {
    let sequence = cluster.harnesses[0].next();
    let token = cluster.harnesses[0].send(set(session, sequence, "key", &[sequence as u8; 500]));
    run_without_syncs(cluster);
    cluster.harnesses[0].reply(token).is_some()
}

fn rejoining(cluster: &Cluster) -> usize {
    cluster.harnesses.iter().filter(|harness| harness.replica.status().is_rejoining).count()
}

fn has_leader(cluster: &Cluster) -> bool {
    cluster.harnesses.iter().any(|harness| harness.replica.status().is_leader)
}

#[test]
fn responses_precede_the_sync_up_to_unsynced_bytes_max() {
    let (mut cluster, session) = start([1, 2, 3, 4]);
    let responses = (0..20).filter(|_| write(&mut cluster, session)).count();
    // An entry contains the value in the request and in the event.
    assert!((3..8).contains(&responses), "{responses} responses");
    cluster.run_until_idle(&mut |_, _| true);
    assert!(write(&mut cluster, session), "the disks have caught up");
}

#[test]
fn three_voters_wait_for_the_sync() {
    let (mut cluster, session) = start([1, 2, 3]);
    assert!(!write(&mut cluster, session));
}

#[test]
fn a_new_term_waits_for_the_sync() {
    let (mut cluster, _) = start([1, 2, 3, 4]);
    let term = cluster.harnesses[0].replica.status().term;
    let token = cluster.harnesses[0].token();
    cluster.harnesses[0].inputs.push(Input::TransferLeadership(token, cluster.ids[1]));
    // Replica 3 receives the new term from the new leader, so it is never without a leader.
    cluster.run_until_idle(&mut |to, _| to != 3);
    cluster.harnesses[1].tick();
    cluster.harnesses[1].turn();
    let sent = std::mem::take(&mut cluster.harnesses[1].host.messages);
    let follower = &mut cluster.harnesses[3];
    let heartbeats = sent.into_iter().filter(|it| matches!(it.body, Some(PeerBody::Raft(_))));
    follower.inputs.extend(heartbeats.map(Input::Peer));
    follower.turn();
    assert!(follower.replica.status().term > term);
    assert!(follower.host.messages.is_empty(), "{:?}", follower.host.messages);
}

#[test]
fn a_minority_that_lost_an_acknowledged_write_rejoins() {
    for crashed in [[0, 1], [1, 2]] {
        let (mut cluster, session) = start([1, 2, 3, 4, 5]);
        assert!(write(&mut cluster, session));
        let digests = cluster.harnesses[0].replica.digests();
        crashed.into_iter().for_each(|index| cluster.restart(index, Replay::Correct));
        assert_eq!(rejoining(&cluster), 2);
        (0..100).for_each(|_| cluster.tick(&mut |_, _| true));
        assert_eq!(rejoining(&cluster), 0);
        assert!(cluster.harnesses.iter().all(|harness| harness.replica.digests() == digests));
    }
}

#[test]
fn no_replica_leads_after_the_unclean_stop_of_a_majority() {
    let (mut cluster, session) = start([1, 2, 3, 4, 5]);
    assert!(write(&mut cluster, session));
    (1..=3).for_each(|index| cluster.restart(index, Replay::Correct));
    (0..100).for_each(|_| cluster.tick(&mut |_, _| true));
    assert_eq!((rejoining(&cluster), has_leader(&cluster)), (3, false));
}

#[test]
fn a_shutdown_is_clean_only_after_the_sync() {
    let (mut cluster, session) = start([1, 2, 3, 4]);
    assert!(write(&mut cluster, session));
    cluster.harnesses[1].inputs.push(Input::Drain);
    run_without_syncs(&mut cluster);
    let state = |it: &Harness| (it.host.drained, it.disk.read_file("unclean").is_some());
    assert_eq!(state(&cluster.harnesses[1]), (false, true));
    cluster.run_until_idle(&mut |_, _| true);
    assert_eq!(state(&cluster.harnesses[1]), (true, false));
}

/// Each delayed pair of a rejection and an acknowledgement once caused a window of messages, whose
/// responses caused more. The leader ran out of memory.
#[test]
fn delayed_responses_of_a_rejoining_replica_cause_no_further_messages() {
    let (mut cluster, session) = start([1, 2, 3, 4, 5]);
    assert!(write(&mut cluster, session));
    cluster.restart(1, Replay::Correct);
    let (rejoining, mut responses) = (cluster.ids[1].0, Vec::new());
    // The replica does not learn of its entry, so that it continues to rejoin.
    let mut filter = |to: usize, message: &mut PeerMessage| {
        let Some(PeerBody::Raft(raft)) = &mut message.body else { return true };
        if to == 1 {
            (raft.rejoin_id, raft.rejoin_index) = (0, 0);
        } else if message.from == rejoining && raft.kind() == RaftMessageKind::AppendResponse {
            responses.push(message.clone());
        }
        true
    };
    (0..10).for_each(|_| cluster.tick(&mut filter));
    let is_rejection = |it: &PeerMessage| matches!(&it.body, Some(PeerBody::Raft(it)) if it.reject);
    assert!(responses.iter().any(is_rejection) && !responses.iter().all(is_rejection));
    let leader = &mut cluster.harnesses[0];
    leader.inputs.extend(responses.into_iter().map(|it| Input::Peer(Box::new(it))));
    leader.turn();
    assert_eq!(leader.host.messages.len(), 0);
}
