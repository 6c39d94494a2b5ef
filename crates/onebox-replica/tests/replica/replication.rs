//! Tests with three replicas. A test can change or drop their messages.

mod changed_messages;
mod confirmation;
mod damaged_history;
mod divergence;
mod joining;
mod lost_checkpoint;
mod memory_quorum;
mod pipeline;
mod readiness;
mod recovery;
mod samples;
mod sick_nodes;
mod snapshot_window;
mod token_loading;

use std::ops::RangeInclusive;
use std::sync::Arc;

use onebox_copies::restore::{EntriesCheck, RestoredPartition};
use onebox_replica::peer::{EntriesRequest, PeerBody, RaftEntry, RaftMessageKind, SnapshotRequest};
use onebox_replica::{
    AckPolicy, Bootstrap, Durability, Input, Limits, MembershipChange, Notice, PeerId, PeerMessage,
    StopReason, Token,
};
use onebox_service::Code;
use onebox_service::attempt::{Attempt, Command, Reply, Sequence};
use onebox_store::disk::SECTOR_BYTES;
use onebox_store::log::LogOptions;
use onebox_store::memory::{CrashKind, MemoryDisk};
use onebox_store::{LogIndex, NodeId};

use crate::harness::{Harness, Member, id, set, was_repeated};
use crate::service::Replay;

const SEGMENT_BYTES: u64 = 64 << 10;
const FLUSH_BYTES: usize = 16 << 10;

/// Returns limits with which a follower that is cut off soon needs a snapshot.
fn limits_of_a_short_log() -> Limits {
    Limits {
        log_segments_kept_max: 1,
        log_segments_kept_by_followers: 1,
        log_replay_bytes_max: 16 << 10,
        ..Limits::default()
    }
}

struct Cluster {
    harnesses: Vec<Harness>,
    ids: Vec<PeerId>,
    /// All messages that were sent.
    sent: Vec<Box<PeerMessage>>,
}

/// A function that receives the recipient and the message. It may change the message, and returns
/// false to drop it.
type Filter<'p> = &'p mut dyn FnMut(usize, &mut PeerMessage) -> bool;

impl Cluster {
    /// Returns three voters, and the index of the leader.
    fn new(limits: Limits, ack_policy: AckPolicy) -> (Cluster, usize) {
        Cluster::of([1, 2, 3], limits, ack_policy, Durability::Disk)
    }

    fn of<const N: usize>(
        nodes: [u128; N],
        limits: Limits,
        ack_policy: AckPolicy,
        durability: Durability,
    ) -> (Cluster, usize) {
        let nodes = nodes.map(NodeId);
        let ids: Vec<PeerId> = nodes.map(PeerId::of).to_vec();
        let member = |node| Member {
            node,
            bootstrap: Bootstrap::Voters(ids.clone()),
            origin: onebox_replica::Origin::WithCluster,
            ack_policy,
            durability,
            format_max: onebox_service::Format::NEWEST,
        };
        let harnesses = nodes
            .map(|node| Harness::member(limits, SEGMENT_BYTES, FLUSH_BYTES, member(node)))
            .into();
        let mut cluster = Cluster { harnesses, ids, sent: Vec::new() };
        for _ in 0..100 {
            cluster.tick(&mut |_, _| true);
            if let Some(leader) =
                cluster.harnesses.iter().position(|harness| harness.replica.status().is_leader)
            {
                return (cluster, leader);
            }
        }
        panic!("no leader is elected");
    }

    fn tick(&mut self, filter: Filter<'_>) {
        self.harnesses.iter_mut().for_each(Harness::tick);
        self.run_until_idle(filter);
    }

    /// Runs all replicas until they are idle.
    fn run_until_idle(&mut self, filter: Filter<'_>) {
        for _ in 0..10_000 {
            let mut busy = false;
            for index in 0..self.harnesses.len() {
                let harness = &mut self.harnesses[index];
                busy |= harness.turn();
                harness.sync_frame();
                harness.run_jobs();
                for mut message in std::mem::take(&mut harness.host.messages) {
                    self.sent.push(message.clone());
                    let to = self.ids.iter().position(|id| id.0 == message.to);
                    if let Some(to) = to.filter(|to| filter(*to, &mut message)) {
                        self.harnesses[to].inputs.push(Input::Peer(message));
                    }
                }
            }
            if !busy && self.harnesses.iter().all(|harness| harness.inputs.is_empty()) {
                return;
            }
        }
        panic!("the replicas do not become idle");
    }

    /// Restarts the process of a replica on its disk.
    fn restart(&mut self, index: usize, replay: Replay) {
        let harness = self.harnesses.remove(index);
        let limits = harness.limits;
        self.harnesses.insert(index, harness.reopened(limits, replay));
    }

    /// Sends an input with a token to a replica, and returns the reply.
    fn request(&mut self, index: usize, input: impl FnOnce(Token) -> Input) -> Reply {
        let token = self.harnesses[index].token();
        self.harnesses[index].inputs.push(input(token));
        (0..20).for_each(|_| self.tick(&mut |_, _| true));
        self.harnesses[index].reply(token).expect("the request gets a reply").clone()
    }

    /// Opens a session at the leader.
    fn session(&mut self, leader: usize) -> u64 {
        let harness = &mut self.harnesses[leader];
        let attempt = Attempt {
            id: id(0, 0),
            acknowledged_below: Sequence(0),
            command: Command::OpenSession,
        };
        let token = harness.send(attempt);
        self.run_until_idle(&mut |_, _| true);
        match self.harnesses[leader].reply(token) {
            Some(Reply::Opened(session)) => session.0,
            other => panic!("expected an opened session, got {other:?}"),
        }
    }

    /// Sends a request of an observer until a replica responds. No replica fetches old entries
    /// meanwhile.
    fn ask(&mut self, index: usize, body: &PeerBody) -> PeerBody {
        let (observer, to) = (1 << 63, self.ids[index].0);
        for _ in 0..1_000 {
            let body = Some(body.clone());
            let request = PeerMessage { from: observer, to, body, ..PeerMessage::default() };
            self.harnesses[index].inputs.push(Input::Peer(Box::new(request)));
            self.sent.clear();
            self.tick(&mut |_, message| !matches!(message.body, Some(PeerBody::HistoryRequest(_))));
            let response = self.sent.iter().find(|message| message.to == observer);
            if let Some(body) = response.and_then(|message| message.body.clone()) {
                return body;
            }
        }
        panic!("replica {index} does not respond to {body:?}");
    }

    /// Copies the rows and the entries of a replica to a new disk, as a backup and its restore do.
    /// Returns the first entry of the copy.
    fn copy_partition(&mut self, index: usize) -> LogIndex {
        let options = LogOptions { segment_bytes: SEGMENT_BYTES, node: NodeId(9) };
        let mut restored = RestoredPartition::new(Arc::new(MemoryDisk::new()), options);
        let mut request = SnapshotRequest { index_min: 1, ..SnapshotRequest::default() };
        let mut check = loop {
            let PeerBody::SnapshotChunk(chunk) =
                self.ask(index, &PeerBody::SnapshotRequest(request.clone()))
            else {
                panic!("rows are expected");
            };
            request.snapshot_index = chunk.snapshot_index;
            request.after_key = chunk.rows.last().map(|row| row.key.clone()).unwrap_or_default();
            let check = EntriesCheck::new(&chunk).expect("the chunk is valid");
            let is_last = chunk.is_last;
            restored.add_rows(chunk).expect("the rows are valid");
            if is_last {
                break check;
            }
        };
        while !check.is_complete() {
            let request = EntriesRequest { from: check.next().0, last: request.snapshot_index };
            let PeerBody::EntriesChunk(chunk) = self.ask(index, &PeerBody::EntriesRequest(request))
            else {
                panic!("entries are expected");
            };
            check.add(&chunk).expect("the entries are those of the rows");
            restored.add_chunk(chunk).expect("the entries are valid");
        }
        restored.finish().expect("the copy is complete");
        check.first()
    }

    /// Returns the number of segments in the `log/` directory of a replica.
    fn segments(&self, index: usize) -> usize {
        self.harnesses[index]
            .disk
            .files()
            .iter()
            .filter(|file| file.starts_with("log/") && file.ends_with(".seg"))
            .count()
    }
}

/// Two replicas that were shutting down once transferred leadership to each other at every tick.
#[test]
fn leadership_moves_to_the_only_replica_that_is_not_shutting_down() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    if leader == 0 {
        let token = cluster.harnesses[0].token();
        cluster.harnesses[0].inputs.push(Input::TransferLeadership(token, cluster.ids[1]));
        cluster.tick(&mut |_, _| true);
    }
    let before = cluster.harnesses[0].replica.status();
    assert!(!before.is_leader);
    let leader = cluster
        .harnesses
        .iter()
        .position(|harness| harness.replica.status().is_leader)
        .expect("there is a leader");
    // A leader that resigns chooses the last of the peers with equal logs. These two replicas would
    // therefore choose each other.
    for index in [1, 2] {
        cluster.harnesses[index].inputs.push(Input::Drain);
    }
    for _ in 0..20 {
        cluster.tick(&mut |_, _| true);
    }
    let status = cluster.harnesses[0].replica.status();
    assert!(status.accepts_writes, "{status:?}");
    assert!(status.term.0 <= before.term.0 + 3, "from {:?} to {:?}", before.term, status.term);
    // An operator cannot transfer leadership to a replica that is shutting down either.
    let token = cluster.harnesses[0].token();
    cluster.harnesses[0].inputs.push(Input::TransferLeadership(token, cluster.ids[leader]));
    cluster.run_until_idle(&mut |_, _| true);
    let reply = cluster.harnesses[0].reply(token);
    assert!(
        matches!(reply, Some(Reply::Refused(refusal)) if refusal.code == Code::FailedPrecondition),
        "{reply:?}"
    );
}

/// A leader with a damaged log would stop at the first damaged entry that a follower needs.
#[test]
fn a_leader_with_a_damaged_log_transfers_leadership_and_continues() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let session = cluster.session(leader);
    cluster.harnesses[leader].disk.flip_bit("log/0000000000000001.seg", SECTOR_BYTES + 70);
    let reports_damage = |harness: &Harness| {
        harness.host.notices.iter().any(|notice| matches!(notice, Notice::LogScrubFailed(_)))
    };
    for _ in 0..10_000 {
        cluster.tick(&mut |_, _| true);
        if reports_damage(&cluster.harnesses[leader]) {
            break;
        }
    }
    (0..20).for_each(|_| cluster.tick(&mut |_, _| true));
    assert!(
        reports_damage(&cluster.harnesses[leader])
            && !cluster.harnesses[leader].replica.status().is_leader
            && cluster.harnesses[leader].host.stop.is_none()
    );
    let next = cluster
        .harnesses
        .iter()
        .position(|harness| harness.replica.status().accepts_writes)
        .expect("another replica leads");
    assert!(!reports_damage(&cluster.harnesses[next]));
    let token = cluster.harnesses[next].send(set(session, 1, "cell", b"one"));
    (0..2).for_each(|_| cluster.tick(&mut |_, _| true));
    assert_eq!(
        was_repeated(cluster.harnesses[next].reply(token).expect("the request gets a reply")),
        Ok(false)
    );
    assert!(
        cluster
            .harnesses
            .iter()
            .all(|harness| harness.replica.digests() == cluster.harnesses[next].replica.digests())
    );
}

/// Writes are refused only if no replica has free disk space.
#[test]
fn a_leader_with_a_full_disk_transfers_leadership_to_a_replica_with_free_space() {
    let limits = Limits::default();
    let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Committed);
    let session = cluster.session(leader);
    let others: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
    let disk_free = |cluster: &mut Cluster, index: usize, bytes: u64| {
        cluster.harnesses[index].inputs.push(Input::DiskFree { bytes })
    };
    disk_free(&mut cluster, others[0], limits.disk_free_min - 1);
    cluster.tick(&mut |_, _| true);
    // Requests during the transfer are not refused. Clients send them to the new leader.
    let queued = cluster.harnesses[leader].send(set(session, 1, "cell", b"one"));
    disk_free(&mut cluster, leader, limits.disk_free_min - 1);
    cluster.run_until_idle(&mut |_, _| true);
    let arriving = cluster.harnesses[leader].send(set(session, 2, "cell", b"two"));
    cluster.run_until_idle(&mut |_, _| true);
    for token in [queued, arriving] {
        assert!(matches!(cluster.harnesses[leader].reply(token), Some(Reply::NotLeader(_))));
    }
    for _ in 0..20 {
        cluster.tick(&mut |_, _| true);
    }
    assert!(
        cluster.harnesses[others[1]].replica.status().accepts_writes,
        "the replica with free space leads"
    );
    // Without free space on any replica, the leader stays leader and refuses writes.
    disk_free(&mut cluster, others[1], limits.disk_free_min - 1);
    for _ in 0..20 {
        cluster.tick(&mut |_, _| true);
    }
    let token = cluster.harnesses[others[1]].send(set(session, 1, "cell", b"one"));
    cluster.run_until_idle(&mut |_, _| true);
    let reply = cluster.harnesses[others[1]].reply(token);
    assert!(
        matches!(&reply, Some(Reply::Refused(refusal)) if refusal.code == Code::ResourceExhausted),
        "{reply:?}"
    );
}

/// A leader once repeated its transfer to a peer that never received `TimeoutNow`. Writes waited
/// forever.
#[test]
fn if_a_successor_does_not_take_over_another_one_is_chosen() {
    let limits = Limits::default();
    for next_receives in [true, false] {
        let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Committed);
        let session = cluster.session(leader);
        let mut chosen = Vec::new();
        let mut filter = |to: usize, message: &mut PeerMessage| {
            let Some(PeerBody::Raft(raft)) = &message.body else { return true };
            if raft.kind != RaftMessageKind::TimeoutNow as i32 {
                return true;
            }
            chosen.push(to);
            next_receives && chosen.iter().any(|other| *other != to)
        };
        cluster.harnesses[leader].inputs.push(Input::DiskFree { bytes: limits.disk_free_min - 1 });
        for _ in 0..250 {
            cluster.tick(&mut filter);
        }
        chosen.dedup();
        assert!(
            chosen.len() == 2 && chosen.iter().all(|to| *to != leader),
            "one after the other: {chosen:?}"
        );
        let token = cluster.harnesses[leader].send(set(session, 1, "cell", b"one"));
        cluster.run_until_idle(&mut |_, _| true);
        let reply = cluster.harnesses[leader].reply(token);
        if next_receives {
            assert!(
                matches!(&reply, Some(Reply::NotLeader(Some(next)))
                    if *next == cluster.ids[chosen[1]].0),
                "{reply:?}"
            );
        } else {
            assert!(
                matches!(&reply, Some(Reply::Refused(refusal))
                    if refusal.code == Code::ResourceExhausted),
                "{reply:?}"
            );
        }
    }
}

/// Reads with a minimum log index need no messages.
#[test]
fn a_follower_serves_reads_that_are_not_linearizable() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let session = cluster.session(leader);
    let follower = (leader + 1) % 3;
    cluster.harnesses[leader].send(set(session, 1, "cell", b"one"));
    cluster.run_until_idle(&mut |_, _| true);
    cluster.tick(&mut |_, _| true);
    let here = cluster.harnesses[follower].replica.view().position().index;
    let harness = &mut cluster.harnesses[follower];
    let [stale, reached, ahead] =
        [LogIndex(0), here, here.next()].map(|position| harness.read_at_least("cell", position));
    let linearizable = harness.read("cell");
    cluster.run_until_idle(&mut |_, _| false);
    let is_served =
        |cluster: &Cluster, token| cluster.harnesses[follower].host.queries.contains_key(&token);
    assert_eq!(
        [stale, reached, ahead].map(|token| is_served(&cluster, token)),
        [true, true, false]
    );
    let not_leader = Some(Reply::NotLeader(Some(cluster.ids[leader].0)));
    assert_eq!(
        cluster.harnesses[follower].reply(linearizable),
        not_leader.as_ref(),
        "only the leader serves linearizable reads"
    );
    cluster.harnesses[leader].send(set(session, 2, "cell", b"two"));
    cluster.run_until_idle(&mut |_, _| true);
    cluster.tick(&mut |_, _| true);
    assert!(is_served(&cluster, ahead), "the follower has reached the log index");
}

#[test]
fn entries_unapplied_max() {
    let limits = Limits { entries_unapplied_max: 3, ..Limits::default() };
    let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Applied);
    let session = cluster.session(leader);
    let before = cluster.harnesses[leader].replica.status().applied;
    // Clear the applied index in the messages of the followers.
    let mut hide_applied_index = |_: usize, message: &mut PeerMessage| {
        message.applied_index = 0;
        true
    };
    let tokens: Vec<Token> = (1..=8)
        .map(|sequence| {
            let token =
                cluster.harnesses[leader].send(set(session, sequence, "cell", &[sequence as u8]));
            cluster.run_until_idle(&mut hide_applied_index);
            token
        })
        .collect();
    let applied = cluster.harnesses[leader].replica.status().applied;
    assert_eq!(applied.0 - before.0, 3, "committed entries that a majority may not have applied");
    assert!(
        tokens.iter().all(|token| cluster.harnesses[leader].reply(*token).is_none()),
        "all replies are held"
    );
    cluster.tick(&mut |_, _| true);
    cluster.run_until_idle(&mut |_, _| true);
    for token in tokens {
        assert_eq!(
            was_repeated(cluster.harnesses[leader].reply(token).expect("the request gets a reply")),
            Ok(false)
        );
    }
}

#[test]
fn snapshot_chunk_bytes() {
    for chunk_bytes in [2 << 10, 8 << 10] {
        let limits = Limits { snapshot_chunk_bytes: chunk_bytes, ..Limits::default() };
        let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Committed);
        let session = cluster.session(leader);
        for sequence in 1..=60 {
            cluster.harnesses[leader].send(set(
                session,
                sequence,
                &format!("cell {sequence}"),
                &[7; 1_000],
            ));
            cluster.run_until_idle(&mut |_, _| true);
        }
        let (follower, sender) = (cluster.ids[(leader + 1) % 3], cluster.ids[leader]);
        let (mut after, mut at, mut chunks) = (bytes::Bytes::new(), 0, 0);
        loop {
            cluster.sent.clear();
            let fetch = PeerBody::SnapshotRequest(SnapshotRequest {
                snapshot_index: at,
                index_min: 0,
                after_key: after.clone(),
                diverged_at: 0,
                is_acknowledgement: false,
            });
            let message = PeerMessage {
                from: follower.0,
                to: sender.0,
                body: Some(fetch),
                ..PeerMessage::default()
            };
            cluster.harnesses[leader].inputs.push(Input::Peer(Box::new(message)));
            // The test sent this request in the name of the follower. The follower must not receive
            // the response.
            cluster.run_until_idle(&mut |_, message| {
                !matches!(message.body, Some(PeerBody::SnapshotChunk(_)))
            });
            let rows = cluster.sent.iter().find_map(|message| {
                if let Some(PeerBody::SnapshotChunk(rows)) = &message.body {
                    Some(rows)
                } else {
                    None
                }
            });
            let rows = rows.expect("a chunk is sent");
            let sizes: Vec<usize> =
                rows.rows.iter().map(|row| row.key.len() + row.value.len()).collect();
            let largest = sizes.iter().max().copied().unwrap_or(0);
            assert!(
                sizes.iter().sum::<usize>() < chunk_bytes + largest,
                "the row that reaches the limit is the last: {sizes:?}"
            );
            chunks += 1;
            if rows.is_last {
                break;
            }
            (at, after) = (
                rows.snapshot_index,
                rows.rows.last().expect("only the last chunk can be empty").key.clone(),
            );
        }
        assert!(chunks > (8 << 10) / chunk_bytes, "{chunks} chunks of {chunk_bytes} bytes");
    }
}

/// A snapshot once expired during a long flush although its follower kept requesting it. The
/// transfer started over each time and never completed.
#[test]
fn a_snapshot_is_kept_while_its_follower_requests_it() {
    let limits = Limits { snapshot_chunk_bytes: 2 << 10, ..Limits::default() };
    let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Committed);
    let session = cluster.session(leader);
    let (follower, sender) = (cluster.ids[(leader + 1) % 3], cluster.ids[leader]);
    let write = |cluster: &mut Cluster, sequences: std::ops::Range<u64>| {
        for sequence in sequences {
            cluster.harnesses[leader].send(set(
                session,
                sequence,
                &format!("cell {sequence}"),
                &[7; 1_000],
            ));
            cluster.run_until_idle(&mut |_, message| {
                !matches!(message.body, Some(PeerBody::SnapshotChunk(_)))
            });
        }
    };
    let fetch = |at, after| {
        let body = Some(PeerBody::SnapshotRequest(SnapshotRequest {
            snapshot_index: at,
            index_min: 0,
            after_key: after,
            diverged_at: 0,
            is_acknowledgement: false,
        }));
        Input::Peer(Box::new(PeerMessage {
            from: follower.0,
            to: sender.0,
            body,
            ..PeerMessage::default()
        }))
    };
    let last_chunk = |sent: &[Box<PeerMessage>]| {
        sent.iter().rev().find_map(|message| match &message.body {
            Some(PeerBody::SnapshotChunk(rows)) => Some(rows.clone()),
            _ => None,
        })
    };
    write(&mut cluster, 1..60);
    cluster.harnesses[leader].inputs.push(fetch(0, bytes::Bytes::new()));
    write(&mut cluster, 60..61);
    let first = last_chunk(&cluster.sent).expect("a chunk is sent");
    write(&mut cluster, 61..120);
    let after = first.rows.last().expect("the first chunk has rows").key.clone();
    cluster.sent.clear();
    // The worker is busy with a chunk for another follower. Nothing is read for a long time, while
    // the first follower repeats its request.
    let other = PeerBody::SnapshotRequest(SnapshotRequest {
        snapshot_index: 0,
        index_min: 0,
        after_key: bytes::Bytes::new(),
        diverged_at: 0,
        is_acknowledgement: false,
    });
    let other = PeerMessage {
        from: cluster.ids[(leader + 2) % 3].0,
        to: sender.0,
        body: Some(other),
        ..PeerMessage::default()
    };
    let harness = &mut cluster.harnesses[leader];
    harness.inputs.push(Input::Peer(Box::new(other)));
    harness.turn();
    for tick in 0..3_000 {
        if tick % 10 == 0 {
            harness.inputs.push(fetch(first.snapshot_index, after.clone()));
        }
        harness.tick();
        harness.turn();
        harness.sync_frame();
    }
    for _ in 0..3 {
        harness.run_jobs();
        harness.turn();
    }
    let next = last_chunk(&std::mem::take(&mut harness.host.messages)).expect("a chunk is sent");
    assert_eq!(
        (next.snapshot_index, next.after_key),
        (first.snapshot_index, after),
        "the transfer of the same snapshot continues"
    );
}

/// Returns a cluster with a follower that has just installed a snapshot, the leader, that follower,
/// and its last committed entry before the snapshot.
fn cluster_after_a_snapshot() -> (Cluster, usize, usize, LogIndex) {
    let limits = limits_of_a_short_log();
    let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Committed);
    let session = cluster.session(leader);
    let follower = (leader + 1) % 3;
    let write = |cluster: &mut Cluster, sequences: RangeInclusive<u64>, cut_off: bool| {
        for sequence in sequences {
            let cell = format!("cell {sequence}");
            cluster.harnesses[leader].send(set(session, sequence, &cell, &[7; 4_000]));
            cluster.run_until_idle(&mut |to, _| !cut_off || to != follower);
            cluster.tick(&mut |to, _| !cut_off || to != follower);
        }
    };
    write(&mut cluster, 1..=100, false);
    let before = cluster.harnesses[follower].replica.status();
    write(&mut cluster, 101..=200, true);
    let mut ticks = 0;
    while cluster.harnesses[follower].host.stop.is_none() {
        cluster.tick(&mut |_, _| true);
        ticks += 1;
        assert!(ticks < 1_000, "no snapshot is installed");
    }
    assert_eq!(cluster.harnesses[follower].host.stop, Some(StopReason::SnapshotReceived));
    let stopped = cluster.harnesses.remove(follower);
    cluster.harnesses.insert(follower, stopped.reopened(limits, Replay::Correct));
    (cluster, leader, follower, before.committed)
}

/// The history has no members, so only the checkpoints from the snapshot on have the right ones.
#[test]
fn a_rebuilt_checkpoint_before_the_installed_snapshot_is_not_sent() {
    let (mut cluster, _, follower, _) = cluster_after_a_snapshot();
    let installed = cluster.harnesses[follower].replica.status().applied;
    (0..200).for_each(|_| cluster.tick(&mut |_, _| true));
    let stopped = cluster.harnesses.remove(follower);
    onebox_store::Disk::remove(&stopped.disk, "checkpoint.redb").expect("the checkpoint exists");
    let limits = Limits { entries_unapplied_max: 4, ..stopped.limits };
    let mut harness = stopped.reopened(limits, Replay::Correct);
    let (from, to) = (1 << 63, cluster.ids[follower].0);
    let mut sent = Vec::new();
    for _ in 0..1_000 {
        let body = Some(PeerBody::SnapshotRequest(SnapshotRequest::default()));
        let request = PeerMessage { from, to, body, ..PeerMessage::default() };
        harness.inputs.push(Input::Peer(Box::new(request)));
        harness.turn();
        harness.run_jobs();
        sent.extend(harness.host.messages.drain(..).filter_map(|message| match message.body {
            Some(PeerBody::SnapshotChunk(chunk)) => Some(chunk.snapshot_index),
            _ => None,
        }));
    }
    assert!(sent.iter().min().is_some_and(|first| *first >= installed.0), "{:?}", sent.first());
}

/// After a restore, no node has the oldest entries. A leader needs the later ones for the archive.
#[test]
fn fetched_entries_are_written_if_no_peer_has_the_older_ones() {
    let (mut cluster, _, follower, _) = cluster_after_a_snapshot();
    let missing = cluster.harnesses[follower].replica.status().events_missing;
    let mut blocks = 0;
    for _ in 0..200 {
        cluster.tick(&mut |_, message| {
            let is_block = matches!(message.body, Some(PeerBody::HistoryBlock(_)));
            blocks += usize::from(is_block);
            !is_block || blocks == 1
        });
    }
    let left = cluster.harnesses[follower].replica.status().events_missing;
    assert!(0 < left && left < missing, "{left} of {missing} entries are missing");
}

/// Old entries once disappeared when a replica installed a snapshot: it deleted its history.
#[test]
fn a_replica_that_installed_a_snapshot_gets_all_entries() {
    let (mut cluster, leader, follower, committed) = cluster_after_a_snapshot();
    let mut ticks = 0;
    let status = cluster.harnesses[follower].replica.status();
    let missing = status.events_missing;
    assert!(missing > 0 && missing <= status.applied.0 - committed.0, "{missing}");
    // A backup without the missing entries can be restored. A complete one has all entries.
    assert_eq!(cluster.copy_partition(follower), status.events_from);
    assert_eq!(cluster.copy_partition(leader), LogIndex(1));
    while cluster.harnesses[follower].replica.status().events_missing > 0 {
        cluster.tick(&mut |_, _| true);
        ticks += 1;
        assert!(ticks < 2_000, "{:?}", cluster.harnesses[follower].replica.status());
    }
    let [mut fetched, mut original] = [follower, leader].map(|index| {
        let harness = &mut cluster.harnesses[index];
        assert_eq!(harness.replica.status().events_from, LogIndex(1));
        harness.replica.entries()
    });
    let (mut next, end) = (LogIndex(1), fetched.last().min(original.last()).next());
    while next < end {
        let entries = fetched.read(next, end, 1 << 20).expect("reads");
        let last = entries.last().expect("at least one entry is read").index;
        let mut same = Vec::new();
        while same.len() < entries.len() {
            let from = LogIndex(next.0 + same.len() as u64);
            same.extend(original.read(from, last.next(), 1 << 20).expect("reads"));
        }
        assert_eq!(entries, same);
        next = last.next();
    }
}

/// Writes many entries. Returns the highest number of segments in `log/` of the leader and of a
/// follower. `filter` applies to the messages to the other follower.
fn segments_kept(limits: Limits, filter: Filter<'_>) -> (usize, usize) {
    let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Committed);
    let session = cluster.session(leader);
    let (follower, last) = ((leader + 1) % 3, (leader + 2) % 3);
    let (mut most, mut most_of_follower) = (0, 0);
    for sequence in 1..=400 {
        cluster.harnesses[leader].send(set(
            session,
            sequence,
            &format!("cell {sequence}"),
            &[7; 4_000],
        ));
        cluster.run_until_idle(&mut |to, message| to != last || filter(to, message));
        if sequence % 4 == 0 {
            cluster.tick(&mut |to, message| to != last || filter(to, message));
        }
        most = most.max(cluster.segments(leader));
        most_of_follower = most_of_follower.max(cluster.segments(follower));
    }
    (most, most_of_follower)
}

/// Drops appends. The follower is reachable through heartbeats, but lacks entries.
fn drop_appends(_: usize, message: &mut PeerMessage) -> bool {
    !matches!(&message.body, Some(PeerBody::Raft(raft))
        if raft.kind == RaftMessageKind::Append as i32)
}

#[test]
fn log_segments_kept_max() {
    // Two further segments are allowed: the open one, and one that waits for its move to the
    // history.
    for most in [2, 5] {
        let limits = Limits {
            log_segments_kept_max: most,
            log_segments_kept_for_snapshots: most,
            log_segments_kept_by_followers: 1,
            ..Limits::default()
        };
        let (leader, _) = segments_kept(limits, &mut drop_appends);
        assert!(
            (most + 1..=most + 3).contains(&leader),
            "the leader keeps {leader} segments for a slow follower; the limit is {most}"
        );
    }
    let limits = Limits {
        log_segments_kept_max: 20,
        log_segments_kept_by_followers: 1,
        ..Limits::default()
    };
    assert!(
        segments_kept(limits, &mut |_, _| true).0 <= 4,
        "segments that no follower needs are moved"
    );
}

/// A leader with a memory error writes hashes that no other replica can reproduce. The others once
/// rejected its entry for ever, and nobody led.
#[test]
fn a_majority_continues_if_the_hashes_of_a_leader_are_wrong() {
    for is_third_lost in [false, true] {
        let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
        let session = cluster.session(leader);
        let lost = cluster.ids[(leader + 2) % 3].0;
        let mut is_delivered = |_: usize, message: &mut PeerMessage| {
            !is_third_lost || ![message.from, message.to].contains(&lost)
        };
        for other in (0..3).filter(|index| *index != leader) {
            cluster.restart(other, Replay::OtherValues);
        }
        cluster.harnesses[leader].send(set(session, 1, "cell", b"one"));
        let mut confirmed = 0;
        for _ in 0..1_000 {
            cluster.tick(&mut is_delivered);
            for index in 0..3 {
                let host = &cluster.harnesses[index].host;
                let Some(stop) = &host.stop else { continue };
                assert!(
                    matches!(stop, StopReason::Reopen | StopReason::SnapshotReceived),
                    "{stop}"
                );
                let is_confirmed =
                    |notice: &Notice| matches!(notice, Notice::StateConfirmed { .. });
                confirmed += usize::from(host.notices.iter().any(is_confirmed));
                // The former leader computes the same as the others now.
                cluster.restart(index, Replay::OtherValues);
            }
        }
        assert!(confirmed >= 2, "{confirmed} replicas continued with their own state");
        (0..200).for_each(|_| cluster.tick(&mut |_, _| true));
        let digests = cluster.harnesses.iter().map(|harness| harness.replica.digests());
        let digests: Vec<(u128, u128)> = digests.collect();
        assert!(digests.iter().all(|digest| *digest == digests[0]), "{digests:?}");
        let leader =
            cluster.harnesses.iter().position(|harness| harness.replica.status().is_leader);
        let leader = leader.expect("there is a leader");
        let write = set(session, 2, "cell", b"two");
        let reply = cluster.request(leader, |token| Input::Attempt(token, write));
        assert_eq!(was_repeated(&reply), Ok(false));
    }
}

/// A node that starts from an old copy of its data has forgotten votes and entries. It could vote
/// for a leader that lacks acknowledged entries.
#[test]
fn a_replica_with_an_old_copy_of_its_data_stops() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let session = cluster.session(leader);
    let follower = (leader + 1) % 3;
    let copy = cluster.harnesses[follower].disk.crash_image(0, CrashKind::KeepAll);
    for sequence in 1..=40 {
        cluster.harnesses[leader].send(set(session, sequence, "cell", b"new"));
        cluster.tick(&mut |_, _| true);
    }
    cluster.harnesses[follower].disk = copy;
    cluster.restart(follower, Replay::Correct);
    // Only the other follower is left to tell it.
    let gone = cluster.ids[leader].0;
    (0..100)
        .for_each(|_| cluster.tick(&mut |_, message| ![message.from, message.to].contains(&gone)));
    match &cluster.harnesses[follower].host.stop {
        Some(StopReason::Fault(fault)) => assert!(fault.detail.contains("old copy"), "{fault}"),
        other => panic!("the replica must stop, but its state is {other:?}"),
    }
}

/// The last voter once waited for the vote of the removed leader, if that leader stopped before it
/// had sent its last commit index.
#[test]
fn a_leader_is_not_removed_if_only_one_other_voter_remains() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let session = cluster.session(leader);
    let (removed, survivor) = ((leader + 1) % 3, (leader + 2) % 3);
    let remove = |id| move |token| Input::ChangeMembership(token, MembershipChange::Remove(id));
    let ids = cluster.ids.clone();
    let is_done = |reply: Reply| matches!(reply, Reply::Done { .. });
    assert!(is_done(cluster.request(leader, remove(ids[removed]))));
    match cluster.request(leader, remove(ids[leader])) {
        Reply::Refused(refusal) => assert!(refusal.message.contains("transfer"), "{refusal:?}"),
        other => panic!("the removal must be refused, but the reply is {other:?}"),
    }
    cluster.request(leader, |token| Input::TransferLeadership(token, ids[survivor]));
    assert!(is_done(cluster.request(survivor, remove(ids[leader]))));
    // The removed nodes are gone.
    let token = cluster.harnesses[survivor].send(set(session, 1, "cell", b"one"));
    (0..100).for_each(|_| cluster.tick(&mut |_, _| false));
    assert_eq!(was_repeated(cluster.harnesses[survivor].reply(token).expect("a reply")), Ok(false));
}

/// A new node once could not catch up if the cluster wrote eight segments while it fetched a
/// snapshot.
#[test]
fn log_segments_kept_for_snapshots() {
    for most in [5, 12] {
        let limits = Limits {
            log_segments_kept_max: 2,
            log_segments_kept_by_followers: 1,
            log_segments_kept_for_snapshots: most,
            ..Limits::default()
        };
        let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Committed);
        let session = cluster.session(leader);
        let (from, to) = (cluster.ids[(leader + 1) % 3].0, cluster.ids[leader].0);
        let mut kept = 0;
        for sequence in 1..=400 {
            let cell = format!("cell {sequence}");
            cluster.harnesses[leader].send(set(session, sequence, &cell, &[7; 4_000]));
            if sequence == 20 {
                let body = Some(PeerBody::SnapshotRequest(SnapshotRequest::default()));
                let request = PeerMessage { from, to, body, ..PeerMessage::default() };
                cluster.harnesses[leader].inputs.push(Input::Peer(Box::new(request)));
            }
            let mut is_delivered = |_: usize, message: &mut PeerMessage| {
                !matches!(message.body, Some(PeerBody::SnapshotChunk(_)))
            };
            cluster.run_until_idle(&mut is_delivered);
            if sequence % 4 == 0 {
                cluster.tick(&mut is_delivered);
            }
            kept = kept.max(cluster.segments(leader));
        }
        assert!(
            (most + 1..=most + 3).contains(&kept),
            "the leader keeps {kept} segments for a snapshot; the limit is {most}"
        );
    }
}

#[test]
fn log_segments_kept_by_followers() {
    for most in [1, 4] {
        let limits = Limits {
            log_segments_kept_by_followers: most,
            log_segments_kept_max: 20,
            ..Limits::default()
        };
        let (_, follower) = segments_kept(limits, &mut |_, _| true);
        assert!(
            (most + 1..=most + 3).contains(&follower),
            "the follower keeps {follower} segments; the limit is {most}"
        );
    }
}

#[test]
fn an_observer_reads_the_whole_log() {
    const CHUNK_BYTES: usize = 8 << 10;
    let limits = Limits { snapshot_chunk_bytes: CHUNK_BYTES, ..Limits::default() };
    let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Committed);
    let session = cluster.session(leader);
    for sequence in 1..=60 {
        let request = set(session, sequence, &format!("cell {sequence}"), &[7; 1_000]);
        cluster.harnesses[leader].send(request);
        cluster.run_until_idle(&mut |_, _| true);
    }
    let last = cluster.harnesses[leader].replica.status().applied.0;
    let (observer, to) = (1 << 63, cluster.ids[leader].0);
    let (mut entries, mut chunks) = (Vec::new(), 0);
    while entries.last().is_none_or(|entry: &RaftEntry| entry.index < last) {
        cluster.sent.clear();
        let from = entries.last().map_or(0, |entry| entry.index + 1);
        let body = Some(PeerBody::EntriesRequest(EntriesRequest { from, last }));
        let request = PeerMessage { from: observer, to, body, ..PeerMessage::default() };
        // The second request arrives while the first one is being served.
        for _ in 0..2 {
            cluster.harnesses[leader].inputs.push(Input::Peer(Box::new(request.clone())));
        }
        cluster.run_until_idle(&mut |_, message| message.to != observer);
        let mut received = cluster.sent.iter().filter_map(|message| match &message.body {
            Some(PeerBody::EntriesChunk(chunk)) => Some(chunk.clone()),
            _ => None,
        });
        let chunk = received.next().expect("a chunk is sent");
        assert_eq!((chunk.from, received.next()), (from, None));
        let bytes: usize = chunk.entries.iter().map(|entry| entry.data.len()).sum();
        assert!(bytes <= CHUNK_BYTES, "{bytes} bytes in a chunk");
        entries.extend(chunk.entries);
        chunks += 1;
    }
    assert!(entries.iter().map(|entry| entry.index).eq(1..=last), "the log is complete");
    assert!(chunks > 60 * 1_000 / CHUNK_BYTES, "{chunks} chunks");
}

/// The reader that a replica keeps for an observer once returned entries that another leader had
/// replaced.
#[test]
fn an_observer_reads_no_replaced_entries() {
    let (mut cluster, old) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let session = cluster.session(old);
    let committed = cluster.harnesses[old].replica.status().applied.0;
    let old_id = cluster.ids[old].0;
    let isolate = |to: usize, message: &mut PeerMessage| to != old && message.from != old_id;
    for sequence in 1..=3 {
        cluster.harnesses[old].send(set(session, sequence, "cell", b"replaced"));
        cluster.run_until_idle(&mut { isolate });
    }
    assert!(cluster.harnesses[old].replica.status().last.0 > committed + 1);
    let observer = 1 << 63;
    let read = |cluster: &mut Cluster, index: usize, from, filter: Filter<'_>| {
        let body = Some(PeerBody::EntriesRequest(EntriesRequest { from, last: committed + 2 }));
        let to = cluster.ids[index].0;
        let request = PeerMessage { from: observer, to, body, ..PeerMessage::default() };
        cluster.sent.clear();
        cluster.harnesses[index].inputs.push(Input::Peer(Box::new(request)));
        cluster.run_until_idle(filter);
        let response = cluster.sent.iter().find(|message| message.to == observer);
        match response.and_then(|message| message.body.clone()) {
            Some(PeerBody::EntriesChunk(chunk)) => chunk.entries,
            other => panic!("expected entries, got {other:?}"),
        }
    };
    let first = read(&mut cluster, old, committed, &mut { isolate });
    assert_eq!(first.iter().map(|entry| entry.index).collect::<Vec<_>>(), [committed]);

    (0..100).for_each(|_| cluster.tick(&mut { isolate }));
    let leads = |harness: &Harness| harness.replica.status().accepts_writes;
    let next = (0..3).find(|index| *index != old && leads(&cluster.harnesses[*index]));
    let next = next.expect("another replica leads");
    for sequence in 1..=3 {
        cluster.harnesses[next].send(set(session, sequence, "cell", b"committed"));
        cluster.run_until_idle(&mut { isolate });
    }
    (0..100).for_each(|_| cluster.tick(&mut |_, _| true));
    let entries = read(&mut cluster, old, committed + 1, &mut |_, _| true);
    assert_eq!(entries.len(), 2);
    assert_eq!(entries, read(&mut cluster, next, committed + 1, &mut |_, _| true));
}

#[test]
fn a_leader_with_uncommitted_writes_reports_the_digest_of_its_followers() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let session = cluster.session(leader);
    (0..4).for_each(|_| cluster.tick(&mut |_, _| true));
    cluster.harnesses[leader].send(set(session, 1, "cell", b"uncommitted"));
    cluster.run_until_idle(&mut |_, _| false);
    let [leader, follower] = [leader, (leader + 1) % 3].map(|it| &cluster.harnesses[it].replica);
    assert_ne!(leader.digests(), follower.digests());
    assert_eq!(leader.status().applied, follower.status().applied);
    assert_eq!(leader.applied_digest(), follower.applied_digest());
}
