//! Regression tests of the consensus. The simulator found most of these bugs.

use std::sync::Arc;

use onebox_store::log::{self, LogEntry, LogOptions};
use onebox_store::memory::MemoryDisk;
use onebox_store::{Disk, LogHash, NodeId};
use raft::{GetEntriesContext, Storage};

use super::*;
use crate::protocol::membership::MembershipChange;

const ENTRIES: u64 = 20;

/// Returns a log with [`ENTRIES`] committed entries of term 1, and its disk.
fn log_with_entries() -> (MemoryDisk, log::Opened) {
    let disk = MemoryDisk::new();
    let shared: Arc<dyn Disk> = Arc::new(disk.clone());
    let options = LogOptions { segment_bytes: 64 << 10, node: NodeId(1) };
    let mut opened =
        log::open(shared, options, LogIndex(0), Term(0), None).expect("a new log opens");
    // Every third entry is empty, like the first entry of a term.
    let entry = |index| LogEntry {
        index: LogIndex(index),
        term: Term(1),
        kind: 0,
        data: vec![1; (index % 3) as usize * 40],
    };
    let hard_state = HardState { term: Term(1), vote: 0, commit: LogIndex(ENTRIES) };
    let batch = Batch {
        hard_state: Some(hard_state),
        membership: None,
        entries: (1..=ENTRIES).map(entry).collect(),
    };
    opened.reader.extend(opened.writer.append(&batch).expect("the disk works"));
    opened.hard_state = hard_state;
    (disk, opened)
}

fn members() -> Membership {
    Membership::of_voters([PeerId(1), PeerId(2), PeerId(3)])
}

/// raft-rs panics if a read of committed entries fails. The storage once read more than the loaded
/// entries from the disk.
#[test]
fn loaded_committed_entries_are_returned_without_another_read() {
    for bytes in [1, 100, 10_000] {
        let (disk, opened) = log_with_entries();
        let limits = Limits {
            committed_bytes_per_turn: bytes,
            entry_cache_bytes_max: 0,
            ..Limits::default()
        };
        let mut storage = LogStorage::new(opened.reader, &limits, opened.hard_state, members());
        storage.load(4, ENTRIES + 1).expect("the disk works");
        disk.fail_next("read", "");
        let entries = storage
            .entries(4, ENTRIES + 1, bytes, GetEntriesContext::empty(false))
            .expect("the entries are in memory");
        assert!(!entries.is_empty(), "with a limit of {bytes} bytes");
        assert!(entries.iter().zip(4..).all(|(entry, index)| entry.index == index));
        assert!(storage.fault.take().is_none(), "the disk was not read");
    }
}

#[test]
fn all_entries_are_returned_if_there_is_no_size_limit() {
    let (_disk, opened) = log_with_entries();
    let limits = Limits { committed_bytes_per_turn: 1, ..Limits::default() };
    let mut storage = LogStorage::new(opened.reader, &limits, opened.hard_state, members());
    storage.load(4, ENTRIES + 1).expect("the disk works");
    let entries = storage
        .entries(2, ENTRIES + 1, None, GetEntriesContext::empty(false))
        .expect("the disk works");
    assert!(entries.iter().map(|entry| entry.index).eq(2..=ENTRIES));
}

fn follower(opened: log::Opened) -> Consensus {
    follower_at(opened, LogIndex(ENTRIES))
}

fn follower_at(opened: log::Opened, applied: LogIndex) -> Consensus {
    Consensus::start(Start {
        limits: Limits::default(),
        id: PeerId(1),
        membership: members(),
        hard_state: opened.hard_state,
        applied,
        log_hash: LogHash::default(),
        membership_since: LogIndex(0),
        seed: 1,
        reader: opened.reader,
        frame_bytes_max: 32 << 10,
        election_ticks: 5,
        first_membership: None,
        awaiting_snapshot: false,
        is_unclean: false,
    })
}

/// A message of term 1 from a leader or candidate.
fn message(kind: RaftMessageKind, commit: u64) -> RaftMessage {
    RaftMessage { kind: kind as i32, term: 1, commit, ..RaftMessage::default() }
}

/// At startup, a corrupt last frame looks like a torn write and is truncated. raft-rs then panicked
/// when the first heartbeat arrived.
#[test]
fn a_log_without_an_acknowledged_entry_is_reported_as_damaged() {
    for (commit, is_damaged) in [(ENTRIES, false), (ENTRIES + 1, true)] {
        let (_disk, opened) = log_with_entries();
        let mut consensus = follower(opened);
        let heartbeat = message(RaftMessageKind::Heartbeat, commit);
        assert_eq!(consensus.receive(PeerId(2), heartbeat), Ok(()));
        match consensus.next_output() {
            Err(fault) => assert!(is_damaged && fault.kind == FaultKind::Corruption, "{fault}"),
            Ok(_) => assert!(!is_damaged, "entry {commit} is not in the log"),
        }
    }
}

/// raft-rs forwards proposals from a follower to the leader and reports success.
#[test]
fn a_follower_does_not_forward_proposals() {
    let (_disk, opened) = log_with_entries();
    let mut consensus = follower(opened);
    let heartbeat = message(RaftMessageKind::Heartbeat, ENTRIES);
    assert_eq!(consensus.receive(PeerId(2), heartbeat), Ok(()));
    assert!(consensus.next_output().is_ok(), "the heartbeat announces the leader");
    drop(consensus.take_messages());
    assert!(consensus.propose_membership_change(MembershipChange::AddLearner(PeerId(4))).is_err());
    assert!(consensus.transfer_leadership(PeerId(3)).is_err());
    assert_eq!(consensus.propose(vec![1]), None);
    let is_forwarded = |message: Box<PeerMessage>| match message.body {
        Some(PeerBody::Raft(raft)) => raft.kind != RaftMessageKind::HeartbeatResponse as i32,
        _ => false,
    };
    assert!(!consensus.take_messages().any(is_forwarded));
}

/// A leader rejects requests until the first entry of its term is committed.
#[test]
fn a_leader_is_serving_once_an_entry_of_its_term_is_committed() {
    let (_disk, opened) = log_with_entries();
    let mut consensus = follower(opened);
    assert_eq!(consensus.serving_leader(), None, "no leader is known");
    let mut serving_leader_after = |kind, commit, entries| {
        let message =
            RaftMessage { term: 2, index: ENTRIES, log_term: 1, entries, ..message(kind, commit) };
        assert_eq!(consensus.receive(PeerId(2), message), Ok(()));
        consensus.serving_leader()
    };
    let first = RaftEntry { index: ENTRIES + 1, term: 2, ..RaftEntry::default() };
    assert_eq!(
        serving_leader_after(RaftMessageKind::Heartbeat, ENTRIES, Vec::new()),
        None,
        "only entries of earlier terms are committed"
    );
    assert_eq!(serving_leader_after(RaftMessageKind::Append, ENTRIES, vec![first]), None);
    assert_eq!(
        serving_leader_after(RaftMessageKind::Heartbeat, ENTRIES + 1, Vec::new()),
        Some((PeerId(2), Term(2)))
    );
}

/// A replica that awaits a snapshot once considered a dead leader alive forever, and rejected all
/// candidates.
#[test]
fn a_replica_that_awaits_a_snapshot_votes_after_its_leader_is_gone() {
    for (ticks, is_granted) in [(1, false), (10, true)] {
        let (_disk, opened) = log_with_entries();
        let mut consensus = follower(opened);
        consensus.await_snapshot();
        let heartbeat = message(RaftMessageKind::Heartbeat, ENTRIES);
        assert_eq!(consensus.receive(PeerId(2), heartbeat), Ok(()));
        assert!(consensus.has_active_leader());
        (0..ticks).for_each(|_| consensus.tick());
        assert_eq!(consensus.has_active_leader(), !is_granted, "after {ticks} ticks");
        let request = RaftMessage {
            term: 2,
            log_term: 1,
            index: ENTRIES,
            ..message(RaftMessageKind::RequestPreVote, 0)
        };
        assert_eq!(consensus.receive(PeerId(3), request), Ok(()));
        assert!(consensus.next_output().is_ok());
        let is_vote = |message: Box<PeerMessage>| match message.body {
            Some(PeerBody::Raft(raft)) => {
                raft.kind == RaftMessageKind::RequestPreVoteResponse as i32 && !raft.reject
            }
            _ => false,
        };
        assert_eq!(consensus.take_messages().any(is_vote), is_granted, "after {ticks} ticks");
    }
}

/// Under load, the target of a leadership transfer always has committed entries that it has not
/// applied yet. Transfers once failed for this reason.
#[test]
fn a_successor_campaigns_once_it_has_applied_all_committed_entries() {
    let cases = [
        (0, 2, true),
        (4, 2, true),
        // The leader has given up the transfer.
        (6, 2, false),
        // The sender is not the leader.
        (0, 3, false),
    ];
    for (ticks, from, campaigns) in cases {
        let (_disk, opened) = log_with_entries();
        let mut consensus = follower_at(opened, LogIndex(10));
        let heartbeat = message(RaftMessageKind::Heartbeat, ENTRIES);
        assert_eq!(consensus.receive(PeerId(2), heartbeat), Ok(()));
        let timeout_now = message(RaftMessageKind::TimeoutNow, ENTRIES);
        assert_eq!(consensus.receive(PeerId(from), timeout_now), Ok(()));
        let output = consensus.next_output().expect("the disk works").expect("entries committed");
        assert!(!output.committed.is_empty());
        assert_eq!(consensus.node.raft.state, StateRole::Follower);
        (0..ticks).for_each(|_| consensus.tick());
        consensus.applied_to(LogIndex(ENTRIES - 1));
        assert_eq!(consensus.node.raft.state, StateRole::Follower, "one entry is not applied yet");
        consensus.applied_to(LogIndex(ENTRIES));
        let is_candidate = consensus.node.raft.state == StateRole::Candidate;
        assert_eq!(is_candidate, campaigns, "after {ticks} ticks, requested by {from}");
    }
}

/// A candidate adopted the commit index of vote messages, read the newly committed entries, and
/// panicked when the read failed.
#[test]
fn a_candidate_ignores_the_commit_index_of_vote_messages() {
    let (disk, mut opened) = log_with_entries();
    opened.hard_state.commit = LogIndex(10);
    let mut consensus = follower_at(opened, LogIndex(10));
    (0..20).for_each(|_| consensus.tick());
    assert!(consensus.next_output().is_ok());
    assert_eq!(consensus.node.raft.state, StateRole::PreCandidate);
    disk.fail_next("read", "");
    // The other candidate's log is shorter, so it gets no vote. The response denies a vote.
    for (kind, term) in
        [(RaftMessageKind::RequestPreVote, 2), (RaftMessageKind::RequestPreVoteResponse, 1)]
    {
        let vote_message = RaftMessage {
            term,
            log_term: 1,
            index: 5,
            commit_term: 1,
            reject: true,
            ..message(kind, ENTRIES)
        };
        assert_eq!(consensus.receive(PeerId(2), vote_message), Ok(()));
    }
    assert!(consensus.next_output().is_ok());
    assert_eq!(consensus.commit_index(), LogIndex(10));
}

/// The fuzzer found that a vote request without a term caused a panic in raft-rs.
#[test]
fn malformed_messages_are_rejected() {
    let append = RaftMessage { index: ENTRIES, log_term: 1, ..message(RaftMessageKind::Append, 0) };
    let with_entry = |term, kind| RaftMessage {
        entries: vec![RaftEntry { index: ENTRIES + 1, term, kind, data: vec![0xff].into() }],
        ..append.clone()
    };
    let cases = [
        (RaftMessage { term: 0, ..message(RaftMessageKind::RequestVote, 0) }, "has no term"),
        (RaftMessage { term: u64::MAX, ..message(RaftMessageKind::TimeoutNow, 0) }, "exceeds"),
        (RaftMessage { index: 99, log_term: 0, commit: 99, ..append.clone() }, "entry 99 has no"),
        (with_entry(0, 0), "is not in 1..=1"),
        (with_entry(2, 0), "is not in 1..=1"),
        (with_entry(1, 2), "cannot be decoded"),
    ];
    for (message, expected) in cases {
        let (_disk, opened) = log_with_entries();
        let error = follower(opened).receive(PeerId(2), message).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

/// A leader that had rebuilt its checkpoint from the history lacked the term before its first kept
/// entry. A follower at exactly this position then received neither entries nor a snapshot.
#[test]
fn the_term_before_the_first_kept_entry_is_known() {
    let disk: Arc<dyn Disk> = Arc::new(MemoryDisk::new());
    let options = LogOptions { segment_bytes: 64 << 10, node: NodeId(1) };
    let open = |index, term| log::open(disk.clone(), options, LogIndex(index), Term(term), None);
    let (mut opened, mut hash, last) = (open(0, 0).unwrap(), LogHash::default(), LogIndex(40));
    for index in (1..=last.0).map(LogIndex) {
        hash = hash.after(index, Term(1), 0, &[]);
        let entries = vec![LogEntry { index, term: Term(1), kind: 0, data: Vec::new() }];
        let hard_state = Some(HardState { term: Term(1), vote: 0, commit: index });
        let batch = Batch { hard_state, membership: None, entries };
        opened.reader.extend(opened.writer.append(&batch).unwrap());
    }
    log::HistoryCopy::new(&opened.reader, last, hash, false).run(&*disk).unwrap();
    log::remove_segments(&*disk, &opened.reader.sealed_below(last)).unwrap();
    for (applied, term) in [(0, 0), (3, 1)] {
        let log::Opened { reader, hard_state, .. } = open(applied, term).unwrap();
        let storage = LogStorage::new(reader, &Limits::default(), hard_state, members());
        assert_eq!((storage.first_index(), storage.term(applied)), (Ok(applied + 1), Ok(term)));
    }
}
