//! Panics in the service's code, entries that cannot be replayed, corruption, and disk faults.

use onebox_replica::{Input, Job, JobDone, Limits, MembershipChange, Notice, PeerId, StopReason};
use onebox_service::attempt::Reply;
use onebox_service::{Code, FaultKind};
use onebox_store::disk::SECTOR_BYTES;
use onebox_store::memory::MemoryDisk;
use onebox_store::{Disk, LogIndex};

use crate::harness::{
    Harness, SECOND, assert_refused, call, response_of, set, was_repeated, with_key,
};
use crate::service::{NEW_ID, PANIC, Replay, Request};

#[test]
fn a_panic_changes_nothing_and_the_next_request_is_executed() {
    for (in_apply, message) in [(false, "panic in feature"), (true, "panic in apply")] {
        let mut harness = Harness::new(Limits::default());
        let session = harness.session();
        harness.set(session, "cell", b"1");
        let before = harness.replica.digests();
        // The other requests of the same entry must not be undone.
        let boom = Request {
            key: "cell".to_owned(),
            value: b"2".to_vec(),
            flag: in_apply,
            ..Request::default()
        };
        let first = harness.send(call(session, 10, NEW_ID, &Request::default()));
        let bug = harness.send(with_key("key", call(session, 11, PANIC, &boom)));
        let second = harness.send(call(session, 12, NEW_ID, &Request::default()));
        harness.run_until_idle();
        assert_refused(harness.reply(bug).unwrap(), Code::Internal, message);
        assert_refused(harness.reply(bug).unwrap(), Code::Internal, "changed nothing");
        assert_eq!(
            [first, second].map(|token| response_of(harness.reply(token).unwrap()).number),
            [1, 2]
        );
        assert!(
            harness
                .host
                .notices
                .iter()
                .any(|notice| matches!(notice, Notice::ServicePanicked { method: "Panic", what }
                    if what == message))
        );
        let between = harness.replica.digests();
        assert_ne!(between, before);
        assert_refused(&harness.execute(call(session, 13, PANIC, &boom)), Code::Internal, message);
        assert_eq!(
            harness.replica.digests(),
            between,
            "without other requests no entry is written"
        );
        assert_eq!(
            was_repeated(&harness.execute(with_key("key", set(session, 11, "cell", b"3")))),
            Ok(false),
            "the request id and the key can be used again"
        );
        harness.restarted(Limits::default());
    }
}

#[test]
fn a_panic_in_a_query_is_reported_as_a_bug() {
    let harness = Harness::new(Limits::default());
    let failure = harness.query(PANIC, &Request::default()).unwrap_err();
    assert!(
        matches!(&failure, onebox_service::Failure::Bug(message)
            if message.contains("not read-only")),
        "{failure:?}"
    );
}

#[test]
fn a_new_id_that_is_not_recorded_is_a_bug() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    let before = harness.replica.digests();
    let reply =
        harness.execute(call(session, 1, NEW_ID, &Request { flag: true, ..Request::default() }));
    assert_refused(&reply, Code::Internal, "id 1 from new_id() was not recorded");
    assert_eq!(harness.replica.digests(), before);
    assert_eq!(
        response_of(&harness.execute(call(session, 1, NEW_ID, &Request::default()))).number,
        1
    );
}

/// Returns a replica with an entry that writes a cell, and the index of that entry.
fn with_a_cell() -> (Harness, LogIndex) {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    for sequence in 1..=3 {
        assert_eq!(
            was_repeated(&harness.execute(call(session, sequence, NEW_ID, &Request::default()))),
            Ok(false)
        );
    }
    harness.set(session, "cell", b"1");
    let at = harness.replica.status().applied;
    assert_eq!(
        was_repeated(&harness.execute(call(session, 5, NEW_ID, &Request::default()))),
        Ok(false)
    );
    (harness, at)
}

/// Replays the log until the replica stops, and checks that it stays stopped.
fn replay_until_stop(harness: Harness, replay: Replay) -> (Harness, StopReason) {
    let mut harness = harness.reopened(Limits::default(), replay);
    harness.run_until_idle();
    let stop = harness.host.stop.clone().expect("the replica stops during the replay");
    assert!(!harness.replica.status().accepts_writes);
    assert!(harness.host.frame.is_none(), "a stopped replica writes nothing");
    harness.advance_clock(SECOND);
    harness.tick();
    let (attempt, read) =
        (harness.send(call(1, 9, NEW_ID, &Request::default())), harness.read("cell"));
    harness.run_until_idle();
    assert!(
        matches!(harness.reply(attempt), Some(Reply::Retry(_)))
            && matches!(harness.reply(read), Some(Reply::Retry(_)))
    );
    (harness, stop)
}

#[test]
fn a_replica_stops_at_a_committed_entry_that_panics() {
    let (harness, at) = with_a_cell();
    let digests = harness.replica.digests();
    let (harness, stop) = replay_until_stop(harness, Replay::Panics);
    let what = "event Written (id 1): this build cannot write cells".to_owned();
    assert_eq!(stop, StopReason::CannotApply { at, what });
    assert!(stop.to_string().contains("install a build that can"), "{stop}");
    // A build that can apply the entry continues.
    let mut harness = harness.reopened(Limits::default(), Replay::Correct);
    harness.run_until_idle();
    assert_eq!(harness.replica.digests(), digests);
}

#[test]
fn a_single_voter_that_adds_a_learner_does_not_confirm_its_own_divergence() {
    let mut harness = Harness::new(Limits::default());
    let (session, token) = (harness.session(), harness.token());
    // The process ends before it has written the second entry of the membership change.
    harness.inputs.push(Input::ChangeMembership(token, MembershipChange::AddLearner(PeerId(9))));
    harness.send(set(session, 1, "cell", b"value"));
    harness.turn();
    harness.sync_frame();
    let mut harness = harness.reopened(Limits::default(), Replay::OtherValues);
    for _ in 0..40 {
        harness.tick();
        harness.turn();
        harness.sync_frame();
    }
    assert!(harness.replica.membership().is_joint());
    let stop = harness.host.stop.take();
    assert!(matches!(stop, Some(StopReason::Diverged { .. })), "{stop:?}");
}

#[test]
fn a_replica_stops_if_a_replay_writes_other_rows() {
    let (harness, at) = with_a_cell();
    let digests = harness.replica.digests();
    let (harness, stop) = replay_until_stop(harness, Replay::OtherValues);
    assert!(
        matches!(&stop, StopReason::Diverged { at: found, what }
            if *found == at && what.contains("wrote other rows than at its leader")),
        "{stop}"
    );
    // The state was built from the first entry on, so another rebuild would fail again.
    let advice = stop.to_string();
    assert!(
        advice.contains("restore it and make the change in a new version of apply"),
        "{advice}"
    );
    assert!(!advice.contains("move checkpoint.redb away"), "{advice}");
    let mut harness = harness.reopened(Limits::default(), Replay::Correct);
    harness.run_until_idle();
    assert_eq!(harness.replica.digests(), digests);
}

#[test]
fn corruption_of_the_log_is_reported_and_the_replica_continues() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    harness.set(session, "cell", b"1");
    let notices_of_twelve_minutes = |harness: &mut Harness| {
        harness.host.notices.clear();
        for _ in 0..12 * 60 * 20 {
            harness.tick();
            harness.run_until_idle();
        }
        std::mem::take(&mut harness.host.notices)
    };
    let notices = notices_of_twelve_minutes(&mut harness);
    assert!(
        !notices.iter().any(|notice| matches!(notice, Notice::LogScrubFailed(_))),
        "{notices:?}"
    );
    let segment = "log/0000000000000001.seg";
    harness.disk.flip_bit(segment, SECTOR_BYTES + 70);
    let notices = notices_of_twelve_minutes(&mut harness);
    assert!(
        notices.iter().any(|notice| matches!(notice, Notice::LogScrubFailed(fault)
            if fault.kind == FaultKind::Corruption && fault.file == segment)),
        "{notices:?}"
    );
    assert_eq!(
        was_repeated(&harness.execute(call(session, 11, NEW_ID, &Request::default()))),
        Ok(false)
    );
}

/// Without peers, the intact entries of a corrupt segment exist only there.
#[test]
fn a_corrupt_segment_is_reported_and_not_removed() {
    let mut harness = Harness::sized(
        Limits { log_replay_bytes_max: 8 << 10, ..Limits::default() },
        64 << 10,
        usize::MAX / 4,
    );
    let session = harness.session();
    let is_there =
        |harness: &Harness, file: &str| harness.disk.files().iter().any(|name| name == file);
    let set_until = |harness: &mut Harness, file: &str| {
        let mut sets = 0;
        while !is_there(harness, file) {
            harness.set(session, "cell", b"1");
            sets += 1;
            assert!(sets < 1_000, "{file} is not created");
        }
    };
    set_until(&mut harness, "log/0000000000000002.seg");
    let first = "log/0000000000000001.seg";
    // The first frames contain no entries.
    harness.disk.flip_bit(first, 8 * SECTOR_BYTES + 70);
    // The entries before the corrupt one are copied first, by a job of their own.
    set_until(&mut harness, "log/0000000000000008.seg");
    assert!(is_there(&harness, first));
    let found: Vec<_> = harness
        .host
        .notices
        .iter()
        .filter(|notice| matches!(notice, Notice::LogScrubFailed(_)))
        .collect();
    assert!(
        matches!(found[..], [Notice::LogScrubFailed(fault)]
            if fault.file.ends_with("/0000000000000001.seg")),
        "{found:?}"
    );
}

#[test]
fn after_a_failed_sync_only_requests_in_sealed_entries_have_an_unknown_outcome() {
    let mut harness = Harness::new(Limits { entries_in_flight_max: 2, ..Limits::default() });
    let session = harness.session();
    let sealed = [1, 2].map(|sequence| {
        let token = harness.send(call(session, sequence, NEW_ID, &Request::default()));
        harness.turn();
        token
    });
    let open = harness.send(call(session, 3, NEW_ID, &Request::default()));
    let repeated = harness.send(call(session, 1, NEW_ID, &Request::default()));
    harness.turn();
    harness.disk.fail_next("sync", "log/");
    harness.sync_frame();
    let arriving = harness.send(call(session, 4, NEW_ID, &Request::default()));
    harness.turn();
    assert!(
        matches!(&harness.host.stop, Some(StopReason::Fault(fault)) if fault.kind == FaultKind::Io),
        "{:?}",
        harness.host.stop
    );
    for token in sealed {
        assert!(
            matches!(harness.reply(token), Some(Reply::Unknown(_))),
            "the entry may be on the disk: {:?}",
            harness.reply(token)
        );
    }
    for token in [open, repeated, arriving] {
        assert!(
            matches!(harness.reply(token), Some(Reply::Retry(_))),
            "the request had no effect: {:?}",
            harness.reply(token)
        );
    }
    let mut harness = harness.reopened(Limits::default(), Replay::Correct);
    harness.run_until_idle();
    let numbers: Vec<_> = (1..=4)
        .map(|sequence| {
            response_of(&harness.execute(call(session, sequence, NEW_ID, &Request::default())))
                .number
        })
        .collect();
    assert_eq!(numbers, [1, 2, 3, 4], "each request took effect once");
}

#[test]
fn a_spare_segment_leaves_the_space_for_writes() {
    for (capacity, is_created) in [(108_191, false), (108_192, true)] {
        let disk = MemoryDisk::new();
        disk.make_folder("log").unwrap();
        disk.set_capacity(capacity);
        let done = Job::PreallocateSegment { segment_bytes: 8_192, free_min: 100_000 }.run(&disk);
        assert_eq!(matches!(done, JobDone::PreallocateSegment(Ok(()))), is_created);
        assert_eq!(disk.list("log").unwrap().len(), usize::from(is_created));
    }
}

#[test]
fn a_flush_is_retried_after_the_disk_was_full() {
    let mut harness = Harness::new(Limits { log_replay_bytes_max: 0, ..Limits::default() });
    let session = harness.session();
    harness.host.notices.clear();
    harness.disk.set_capacity(0);
    harness.send(set(session, 1, "cell", &[1; 100_000]));
    harness.turn();
    harness.disk.set_capacity(u64::MAX);
    harness.sync_frame();
    harness.turn();
    harness.disk.set_capacity(0);
    harness.run_jobs();
    harness.run_until_idle();
    let postponed = |harness: &Harness| {
        harness
            .host
            .notices
            .iter()
            .filter(|notice| matches!(notice, Notice::FlushPostponed(_)))
            .count()
    };
    assert_eq!(postponed(&harness), 1, "{:?}", harness.host.notices);
    assert_refused(
        &harness.execute(set(session, 2, "cell", b"")),
        Code::ResourceExhausted,
        "the disk is nearly full",
    );
    for _ in 0..21 {
        harness.tick();
        harness.run_until_idle();
    }
    assert_eq!(postponed(&harness), 1, "the postponement is reported once");
    harness.disk.set_capacity(u64::MAX);
    harness.host.notices.clear();
    for _ in 0..21 {
        harness.tick();
        harness.run_until_idle();
    }
    assert!(
        harness.host.notices.iter().any(|notice| matches!(notice, Notice::Flushed { .. })),
        "{:?}",
        harness.host.notices
    );
    assert_eq!(harness.host.stop, None);
    assert_eq!(
        was_repeated(&harness.execute(set(session, 2, "cell", b""))),
        Ok(false),
        "writes are accepted again"
    );
}
