//! Tests of the limits on replication between a leader and a follower. Each test is named after its
//! limit.

use std::sync::Arc;

use onebox_store::log::{self, LogOptions, LogWriter};
use onebox_store::memory::MemoryDisk;
use onebox_store::{Disk, LogHash, NodeId};

use super::*;
use crate::MembershipChange;

const ENTRY_BYTES: usize = 100;

/// One of two voters, with its log writer.
struct Member {
    consensus: Consensus,
    writer: LogWriter,
    applied: u64,
}

impl Member {
    fn new(id: u64, limits: Limits) -> Member {
        let disk: Arc<dyn Disk> = Arc::new(MemoryDisk::new());
        let options = LogOptions { segment_bytes: 1 << 20, node: NodeId(id.into()) };
        let opened = log::open(disk, options, LogIndex(0), Term(0), None).expect("a new log opens");
        let membership = Membership::of_voters([PeerId(1), PeerId(2)]);
        let start = Start {
            limits,
            id: PeerId(id),
            first_membership: Some(membership.encode()),
            membership,
            hard_state: opened.hard_state,
            applied: LogIndex(0),
            log_hash: LogHash::default(),
            membership_since: LogIndex(0),
            seed: id,
            reader: opened.reader,
            frame_bytes_max: options.frame_bytes_max(),
            election_ticks: 5,
            awaiting_snapshot: false,
            is_unclean: false,
        };
        Member { consensus: Consensus::start(start), writer: opened.writer, applied: 0 }
    }

    /// Processes all outputs and writes all frames. Returns the messages to send, and the sizes of
    /// the batches in which entries were committed.
    fn run(&mut self) -> (Vec<PeerMessage>, Vec<usize>) {
        let mut committed_counts = Vec::new();
        loop {
            while let Some(output) = self.consensus.next_output().expect("the disk works") {
                if let Some(last) = output.committed.last().map(|committed| committed.index) {
                    committed_counts.push(output.committed.len());
                    self.consensus.applied_to(last);
                    self.applied = last.0;
                }
            }
            let Some(frame) = self.consensus.take_batch() else { break };
            let appended = self.writer.append(&frame.batch).expect("the disk works");
            self.consensus.persisted(frame.number, appended);
        }
        let messages = self.consensus.take_messages().map(|message| *message).collect();
        (messages, committed_counts)
    }

    fn receive(&mut self, messages: Vec<PeerMessage>) {
        for message in messages {
            let Some(PeerBody::Raft(raft)) = message.body else { panic!("{message:?}") };
            self.consensus.receive(PeerId(message.from), raft).expect("the message is valid");
        }
    }
}

/// Returns a leader and a follower. Both have applied the only entry: the empty one that begins the
/// leader's term.
fn leader_and_follower(limits: Limits) -> (Member, Member) {
    let (mut leader, mut follower) = (Member::new(1, limits), Member::new(2, limits));
    for _ in 0..50 {
        if !leader.consensus.is_leader() {
            leader.consensus.tick();
        }
        exchange_messages(&mut leader, &mut follower);
    }
    leader.consensus.tick();
    exchange_messages(&mut leader, &mut follower);
    assert!(leader.consensus.is_leader() && follower.applied == leader.applied);
    (leader, follower)
}

/// Delivers messages in both directions until there are none.
fn exchange_messages(leader: &mut Member, follower: &mut Member) {
    loop {
        let (to_follower, _) = leader.run();
        let is_leader_silent = to_follower.is_empty();
        follower.receive(to_follower);
        let (to_leader, _) = follower.run();
        if is_leader_silent && to_leader.is_empty() {
            return;
        }
        leader.receive(to_leader);
    }
}

/// Proposes entries. Returns how many were accepted.
fn propose(leader: &mut Member, entries: usize) -> usize {
    (0..entries).filter(|_| leader.consensus.propose(vec![7; ENTRY_BYTES]).is_some()).count()
}

/// Returns the number of entries in each append message that has any.
fn append_sizes(messages: &[PeerMessage]) -> Vec<usize> {
    let entries = |message: &PeerMessage| match &message.body {
        Some(PeerBody::Raft(raft)) if raft.kind == RaftMessageKind::Append as i32 => {
            Some(raft.entries.len())
        }
        _ => None,
    };
    messages.iter().filter_map(entries).filter(|entries| *entries > 0).collect()
}

#[test]
fn messages_in_flight_max() {
    for messages_in_flight_max in [1, 3] {
        let limits = Limits { messages_in_flight_max, message_bytes_max: 1, ..Limits::default() };
        let (mut leader, mut follower) = leader_and_follower(limits);
        let mut messages = Vec::new();
        for _ in 0..10 {
            assert_eq!(propose(&mut leader, 1), 1);
            messages.extend(leader.run().0);
        }
        assert_eq!(append_sizes(&messages).len(), messages_in_flight_max);
        follower.receive(messages);
        let responses = follower.run().0;
        leader.receive(responses);
        exchange_messages(&mut leader, &mut follower);
        leader.consensus.tick();
        exchange_messages(&mut leader, &mut follower);
        assert_eq!((leader.applied, follower.applied), (11, 11), "the other entries follow");
    }
}

#[test]
fn message_bytes_max() {
    // With one message in flight, the leader accumulates the other entries.
    let limits = Limits {
        message_bytes_max: 3 * ENTRY_BYTES as u64,
        messages_in_flight_max: 1,
        ..Limits::default()
    };
    let (mut leader, mut follower) = leader_and_follower(limits);
    assert_eq!(propose(&mut leader, 13), 13);
    let mut sizes = Vec::new();
    for _ in 0..10 {
        let messages = leader.run().0;
        sizes.extend(append_sizes(&messages));
        follower.receive(messages);
        let responses = follower.run().0;
        leader.receive(responses);
    }
    assert_eq!((sizes.iter().max(), sizes.iter().sum()), (Some(&3), 13), "{sizes:?}");
    assert_eq!(leader.applied, 14);
}

#[test]
fn uncommitted_bytes_max() {
    let (mut leader, mut follower) = leader_and_follower(Limits {
        uncommitted_bytes_max: 5 * ENTRY_BYTES as u64,
        message_bytes_max: ENTRY_BYTES as u64,
        ..Limits::default()
    });
    assert_eq!(propose(&mut leader, 12), 5, "the other proposals are dropped");
    exchange_messages(&mut leader, &mut follower);
    assert_eq!(propose(&mut leader, 12), 5, "commits make room for new proposals");
}

#[test]
fn committed_bytes_per_turn() {
    let limits = Limits { committed_bytes_per_turn: 2 * ENTRY_BYTES as u64, ..Limits::default() };
    let (mut leader, mut follower) = leader_and_follower(limits);
    assert_eq!(propose(&mut leader, 12), 12);
    let messages = leader.run().0;
    follower.receive(messages);
    let responses = follower.run().0;
    leader.receive(responses);
    let (_, committed_counts) = leader.run();
    assert_eq!(committed_counts.iter().sum::<usize>(), 12);
    assert!(committed_counts.iter().all(|entries| *entries <= 2), "{committed_counts:?}");
}

#[test]
fn entry_cache_bytes_max() {
    let limits = Limits { entry_cache_bytes_max: 4 * ENTRY_BYTES, ..Limits::default() };
    let (mut leader, mut follower) = leader_and_follower(limits);
    assert_eq!(propose(&mut leader, 12), 12);
    let messages = leader.run().0;
    let recent = &leader.consensus.node.store().recent;
    assert!(recent.len() >= 12, "entries that are not applied stay in memory: {}", recent.len());
    follower.receive(messages);
    let responses = follower.run().0;
    leader.receive(responses);
    leader.run();
    let recent = &leader.consensus.node.store().recent;
    assert!(recent.len() <= 4, "{} entries are cached", recent.len());
    assert_eq!(recent.back().map(|last| last.index), Some(13));
}

#[test]
fn catch_up_messages_max() {
    let entry_cache_bytes_max = 4 * ENTRY_BYTES;
    let limits = Limits { entry_cache_bytes_max, message_bytes_max: 1, ..Limits::default() };
    let (mut leader, mut learner) = leader_and_follower(limits);
    for change in [MembershipChange::Remove, MembershipChange::AddLearner] {
        leader.consensus.propose_membership_change(change(PeerId(2))).unwrap();
        for _ in 0..3 {
            leader.consensus.tick();
            exchange_messages(&mut leader, &mut learner);
        }
    }
    assert_eq!(propose(&mut leader, 300), 300);
    leader.run();
    let mut bursts = Vec::new();
    for round in 0..100 {
        // A busy learner answers many heartbeats at once.
        (0..20).for_each(|_| leader.consensus.tick());
        let messages = leader.run().0;
        bursts.push(append_sizes(&messages).len());
        learner.receive(messages);
        leader.receive(learner.run().0);
        if round == 10 {
            let promote = MembershipChange::Promote(PeerId(2));
            let refusal = leader.consensus.propose_membership_change(promote).unwrap_err();
            assert!(refusal.contains("still catching up"), "{refusal}");
        }
    }
    // The response to a heartbeat allows one more.
    let max = catch_up::CATCH_UP_MESSAGES_MAX + 1;
    assert!(bursts[..20].iter().all(|burst| *burst <= max), "{bursts:?}");
    assert_eq!(learner.applied, leader.applied);
}
