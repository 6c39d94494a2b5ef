//! Tests of the limits on queues, entries, disk and replay. Each test is named after its limit.

use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::workflows::{HOLD_MICROS_MAX, RunOperation, WorkflowCommand};
use onebox_replica::limits::CLOCK_JUMP_MAX;
use onebox_replica::{Input, Limits, Notice};
use onebox_service::attempt::Reply;
use onebox_service::{Code, Time};

use crate::harness::{
    Effect, Harness, SECOND, assert_refused, call, create_tenant, id, index, response_of, set,
    touch, was_repeated, with_key,
};
use crate::service::{LARGE_RESPONSE, NEW_ID, Replay, Request, USE_BUDGET};

#[test]
fn queue_requests_max() {
    let mut harness = Harness::new(Limits { queue_requests_max: 2, ..Limits::default() });
    let session = harness.session();
    let tokens = [1, 2, 3].map(|sequence| harness.send(set(session, sequence, "cell", b"")));
    harness.run_until_idle();
    assert_eq!(harness.reply(tokens[2]), Some(&Reply::Overloaded), "the queue has room for two");
    for token in &tokens[..2] {
        assert_eq!(was_repeated(harness.reply(*token).unwrap()), Ok(false));
    }
    let again = harness.execute(set(session, 3, "cell", b""));
    assert_eq!(was_repeated(&again), Ok(false), "the rejected request can be sent again");
}

#[test]
fn queue_bytes_max() {
    let mut harness = Harness::new(Limits { queue_bytes_max: 4096, ..Limits::default() });
    let session = harness.session();
    let sizes = [1200, 1200, 1200, 10];
    let tokens: Vec<_> = (1..)
        .zip(sizes)
        .map(|(sequence, bytes)| harness.send(set(session, sequence, "cell", &vec![1; bytes])))
        .collect();
    harness.run_until_idle();
    assert_eq!(
        harness.reply(tokens[2]),
        Some(&Reply::Overloaded),
        "three requests of 1,200 bytes and their overhead exceed the limit"
    );
    for token in [tokens[0], tokens[1], tokens[3]] {
        assert_eq!(was_repeated(harness.reply(token).unwrap()), Ok(false));
    }
}

#[test]
fn entries_in_flight_max() {
    for entries_in_flight_max in [1, 2, 3] {
        let mut harness = Harness::new(Limits { entries_in_flight_max, ..Limits::default() });
        let session = harness.session();
        let before = harness.replica.status().applied;
        for sequence in 1..=6 {
            harness.send(set(session, sequence, "cell", &[sequence as u8]));
            harness.turn();
        }
        let status = harness.replica.status();
        let (applied, last) = (status.applied, status.last);
        assert_eq!(applied, before, "nothing is synced yet");
        assert_eq!((last.0 - before.0) as usize, entries_in_flight_max, "sealed entries");
        assert_eq!(
            harness.host.frame.as_ref().map(|frame| frame.batch.entries.len()),
            Some(1),
            "the first entry is being synced"
        );
        harness.run_until_idle();
        let sealed = harness.replica.status().last.0 - before.0;
        assert_eq!(
            sealed as usize,
            entries_in_flight_max + 1,
            "the other requests are in one entry"
        );
        assert_eq!(harness.host.replies.len(), 7);
    }
}

#[test]
fn entry_bytes_max() {
    let mut harness = Harness::new(Limits { entry_bytes_max: 1000, ..Limits::default() });
    let session = harness.session();
    harness.entry_bytes.clear();
    let tokens: Vec<_> =
        (1..=10).map(|sequence| harness.send(set(session, sequence, "cell", &[1; 200]))).collect();
    harness.run_until_idle();
    assert!(tokens.iter().all(|token| was_repeated(harness.reply(*token).unwrap()) == Ok(false)));
    // A request and its event take about 450 bytes. The request that reaches the limit is the last
    // one of its entry.
    assert!(
        harness.entry_bytes.iter().all(|bytes| *bytes < 1000 + 600),
        "{:?}",
        harness.entry_bytes
    );
    assert_eq!(harness.entry_bytes.len(), 4, "three requests per entry: {:?}", harness.entry_bytes);
}

#[test]
fn turn_requests_max() {
    let mut harness = Harness::new(Limits { turn_requests_max: 3, ..Limits::default() });
    let session = harness.session();
    let tokens: Vec<_> =
        (1..=8).map(|sequence| harness.send(set(session, sequence, "cell", b""))).collect();
    assert!(harness.turn(), "another turn should follow immediately");
    assert_eq!(harness.replica.status().queued, 5);
    assert!(harness.turn());
    assert_eq!(harness.replica.status().queued, 2);
    assert!(!harness.turn(), "the queue is empty");
    harness.run_until_idle();
    assert!(tokens.iter().all(|token| was_repeated(harness.reply(*token).unwrap()) == Ok(false)));
}

#[test]
fn reads_waiting_max() {
    let mut harness = Harness::new(Limits { reads_waiting_max: 2, ..Limits::default() });
    let session = harness.session();
    harness.set(session, "cell", b"1");
    let ahead = harness.replica.status().applied.next();
    let far = harness.read_at_least("cell", ahead.next());
    let waiting = [harness.read_at_least("cell", ahead), harness.read_at_least("cell", ahead)];
    harness.run_until_idle();
    assert_eq!(harness.reply(far), Some(&Reply::Overloaded));
    let [_, second, third] = [(); 3].map(|()| harness.read("cell"));
    harness.run_until_idle();
    assert!(harness.host.queries.contains_key(&second), "linearizable reads have their own limit");
    assert_eq!(harness.reply(third), Some(&Reply::Overloaded));
    harness.set(session, "cell", b"2");
    assert!(
        waiting.iter().all(|token| harness.host.queries.contains_key(token)),
        "the reads run when their log index is published"
    );
    let fourth = harness.read("cell");
    harness.run_until_idle();
    assert!(harness.host.queries.contains_key(&fourth), "a new read is accepted");
}

#[test]
fn held_replies_max() {
    let mut harness = Harness::new(Limits { held_replies_max: 3, ..Limits::default() });
    let session = harness.session();
    let first = harness.send(set(session, 1, "cell", b""));
    harness.turn();
    // The replies to repeated attempts are held until the first attempt is committed.
    let again: Vec<_> = (0..9).map(|_| harness.send(set(session, 1, "cell", b""))).collect();
    harness.turn();
    assert_eq!(harness.replica.status().queued, 6, "execution pauses at three held replies");
    let request_status = harness.token();
    harness.inputs.push(Input::RequestStatus(request_status, id(session, 1), "default".to_owned()));
    harness.turn();
    assert_eq!(
        harness.reply(request_status),
        Some(&Reply::Overloaded),
        "status queries are rejected"
    );
    assert_eq!(harness.reply(first), None);
    // The next tick resumes execution at the latest.
    for _ in 0..4 {
        harness.run_until_idle();
        harness.tick();
    }
    assert_eq!(was_repeated(harness.reply(first).unwrap()), Ok(false));
    assert!(
        again.iter().all(|token| was_repeated(harness.reply(*token).unwrap()) == Ok(true)),
        "execution resumes"
    );
}

#[test]
fn body_bytes_max() {
    let mut harness = Harness::new(Limits { body_bytes_max: 100, ..Limits::default() });
    let session = harness.session();
    let reply = harness.execute(set(session, 1, "cell", &[1; 100]));
    assert_refused(&reply, Code::ResourceExhausted, "100 are allowed");
    // 92 bytes of value, and 8 bytes for the key and the field tags.
    assert_eq!(
        was_repeated(&harness.execute(set(session, 2, "cell", &[1; 92]))),
        Ok(false),
        "100 bytes are allowed"
    );
}

#[test]
fn response_bytes_max() {
    let mut harness = Harness::new(Limits { response_bytes_max: 1002, ..Limits::default() });
    let session = harness.session();
    for (method, events) in [(LARGE_RESPONSE, 0), (USE_BUDGET, 1)] {
        let before = harness.replica.digests();
        let reply = harness.execute(with_key(
            "key",
            call(
                session,
                1,
                method,
                &Request { response_bytes: 1000, events, ..Request::default() },
            ),
        ));
        assert_refused(
            &reply,
            Code::ResourceExhausted,
            "the response has 1003 bytes, and the limit is 1002; nothing was changed",
        );
        assert_eq!(harness.replica.digests(), before);
    }
    let reply = harness.execute(call(
        session,
        1,
        LARGE_RESPONSE,
        &Request { response_bytes: 999, flag: true, ..Request::default() },
    ));
    assert_eq!(response_of(&reply).value.len(), 999);
    let reply = harness.execute(call(session, 1, NEW_ID, &Request::default()));
    assert_eq!(response_of(&reply).value.len(), 999, "a response below the limit is retained");
}

#[test]
fn dirty_bytes_max() {
    let mut harness =
        Harness::sized(Limits { dirty_bytes_max: 40_000, ..Limits::default() }, 4 << 20, 20_000);
    let session = harness.session();
    let mut tokens = Vec::new();
    for sequence in 1..=80 {
        tokens.push(harness.send(set(session, sequence, &format!("cell {sequence}"), &[1; 1000])));
        // Frames are synced, but no job runs.
        for _ in 0..3 {
            harness.turn();
            harness.sync_frame();
        }
    }
    let status = harness.replica.status();
    assert!(status.queued > 20, "execution waits for the flush: {status:?}");
    assert!(
        status.dirty_bytes > 40_000 && status.dirty_bytes < 46_000,
        "at most one request exceeds the limit: {status:?}"
    );
    assert!(harness.host.effects.contains(&Effect::Job("flush")));
    harness.run_until_idle();
    assert!(
        tokens.iter().all(|token| was_repeated(harness.reply(*token).unwrap()) == Ok(false)),
        "execution continues after the flush"
    );
}

#[test]
fn writes_slow_down_during_a_long_flush_before_they_reach_dirty_bytes_max() {
    let dirty_bytes_max = 4 << 20;
    let limits = Limits { dirty_bytes_max, ..Limits::default() };
    let mut harness = Harness::sized(limits, 64 << 20, 20_000);
    let session = harness.session();
    let mut tokens = vec![harness.send(set(session, 1, "first", &[1; 30_000]))];
    // Frames are synced, but no job runs.
    let settle = |harness: &mut Harness| {
        for _ in 0..4 {
            harness.turn();
            harness.sync_frame();
        }
        harness.replica.status().queued
    };
    settle(&mut harness);
    harness.tick();
    harness.tick();
    let write = |sequence| set(session, sequence, &format!("cell {sequence}"), &[1; 10_000]);
    tokens.extend((2..600).map(|sequence| harness.send(write(sequence))));
    let mut queued = vec![settle(&mut harness)];
    for _ in 0..12 {
        harness.tick();
        queued.push(settle(&mut harness));
    }
    let executed = Vec::from_iter(queued.windows(2).map(|pair| pair[0] - pair[1]));
    assert!(executed[0] > 2 * executed[11] && executed[11] > 0, "{executed:?}");
    assert!(harness.replica.status().dirty_bytes < dirty_bytes_max);
    harness.run_until_idle();
    assert!(tokens.iter().all(|token| was_repeated(harness.reply(*token).unwrap()) == Ok(false)));
}

#[test]
fn a_leader_that_waits_for_a_flush_tells_a_hanging_disk_from_a_long_flush() {
    let mut harness =
        Harness::sized(Limits { dirty_bytes_max: 40_000, ..Limits::default() }, 4 << 20, 20_000);
    let session = harness.session();
    for sequence in 1..=200 {
        harness.send(set(session, sequence, &format!("cell {sequence}"), &[1; 1000]));
        harness.tick();
        harness.turn();
        harness.sync_frame();
    }
    let status = harness.replica.status();
    assert!(status.queued > 20 && status.sync_stall.is_none(), "a long flush: {status:?}");
    for _ in 0..50 {
        harness.tick();
        harness.turn();
    }
    assert!(harness.replica.status().sync_stall.is_some(), "no frame is synced");
}

#[test]
fn an_idle_partition_frees_a_large_memtable() {
    let mut harness = Harness::sized(Limits::default(), 16 << 20, 64 << 20);
    let session = harness.session();
    let mut dirty_bytes_after = |cells: usize, ticks: u64| {
        (0..cells).for_each(|cell| harness.set(session, &cell.to_string(), &[1; 500_000]));
        for _ in 0..ticks {
            harness.tick();
            harness.run_until_idle();
        }
        harness.replica.status().dirty_bytes
    };
    assert!(dirty_bytes_after(1, 200) > 500_000, "a small memtable stays");
    assert!(dirty_bytes_after(10, 90) > 5_000_000);
    assert!(dirty_bytes_after(1, 90) > 5_000_000, "each write begins the wait again");
    assert!(dirty_bytes_after(0, 20) < 100_000);
}

#[test]
fn log_replay_bytes_max() {
    let mut harness = Harness::new(Limits { log_replay_bytes_max: 10_000, ..Limits::default() });
    let session = harness.session();
    let mut flushed_after = Vec::new();
    for number in 1..=40 {
        harness.set(session, "one cell", &[1; 500]);
        if std::mem::take(&mut harness.host.effects).contains(&Effect::Job("flush")) {
            flushed_after.push(number);
        }
    }
    // A request and its event take about 1,100 bytes.
    assert!(
        (9..=11).contains(&flushed_after[0]),
        "no flush before 10,000 bytes of log: {flushed_after:?}"
    );
    assert!(
        flushed_after.windows(2).all(|pair| pair[1] - pair[0] <= 11),
        "one flush for each 10,000 bytes: {flushed_after:?}"
    );
    let checkpoint = harness
        .host
        .notices
        .iter()
        .rev()
        .find_map(|note| if let Notice::Flushed { at, .. } = note { Some(at.0) } else { None });
    assert!(
        checkpoint.expect("flushes are reported") + 11 > harness.replica.status().applied.0,
        "a restart replays at most 10 entries"
    );
}

#[test]
fn disk_free_min() {
    let mut harness = Harness::new(Limits { disk_free_min: 1000, ..Limits::default() });
    let session = harness.session();
    let keyed_set = with_key("key", set(session, 1, "cell", b"1"));
    assert_eq!(was_repeated(&harness.execute(keyed_set)), Ok(false));
    harness.inputs.push(Input::DiskFree { bytes: 999 });
    let before = harness.replica.digests();
    assert_refused(
        &harness.execute(set(session, 2, "cell", b"2")),
        Code::ResourceExhausted,
        "the disk is nearly full",
    );
    assert_refused(
        &harness.execute(create_tenant(session, 2, "new")),
        Code::ResourceExhausted,
        "the disk is nearly full",
    );
    assert_eq!(harness.replica.digests(), before);
    assert!(harness.replica.status().disk_low);
    assert_eq!(
        was_repeated(&harness.execute(set(session, 1, "cell", b"1"))),
        Ok(true),
        "a repeated attempt gets its response"
    );
    assert_eq!(
        was_repeated(&harness.execute(with_key("key", set(session, 3, "cell", b"1")))),
        Ok(true),
        "a repeated idempotency key gets its response"
    );
    let read = harness.read("cell");
    harness.run_until_idle();
    assert!(harness.host.queries.contains_key(&read), "reads are served");
    assert_eq!(
        was_repeated(&harness.execute(touch(session, 4))),
        Ok(false),
        "sessions can be renewed"
    );
    harness.session();
    harness.inputs.extend([
        Input::DiskFree { bytes: 998 },
        Input::DiskFree { bytes: 1124 },
        Input::DiskFree { bytes: 1125 },
    ]);
    assert_eq!(
        was_repeated(&harness.execute(set(session, 2, "cell", b"2"))),
        Ok(false),
        "writes resume automatically"
    );
    let reported: Vec<_> = harness
        .host
        .notices
        .iter()
        .filter(|notice| {
            matches!(notice, Notice::DiskLow { .. } | Notice::DiskSpaceRecovered { .. })
        })
        .collect();
    assert_eq!(
        reported,
        [&Notice::DiskLow { free: 999, min: 1000 }, &Notice::DiskSpaceRecovered { free: 1125 }],
        "each change is reported once"
    );
}

#[test]
fn committed_bytes_per_turn() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    let big = vec![1; 200_000];
    for number in 0..10 {
        harness.set(session, &format!("cell {number}"), &big);
    }
    let log_bytes: usize = harness.entry_bytes.iter().sum();
    let pages = log_bytes.div_ceil(Limits::default().committed_bytes_per_turn as usize);
    assert!(pages >= 4, "{log_bytes} bytes of log");
    let digests = harness.replica.digests();
    let mut harness = harness.reopened(Limits::default(), Replay::Correct);
    let mut progress = vec![harness.replica.status().applied];
    while harness.turn() {
        progress.push(harness.replica.status().applied);
        let reply = harness.send(set(session, 99, "cell", b""));
        assert!(!harness.replica.status().accepts_writes, "a replica that replays does not serve");
        harness.turn();
        assert!(
            matches!(harness.reply(reply), Some(Reply::Retry(_))),
            "{:?}",
            harness.reply(reply)
        );
        assert!(progress.len() < 50);
    }
    harness.run_until_idle();
    assert!(
        progress.windows(2).all(|pair| pair[0] < pair[1]) && progress.len() >= pages / 2,
        "each turn applies some entries: {progress:?}"
    );
    assert_eq!(harness.replica.digests(), digests);
}

#[test]
fn clock_jump_max() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    let jump = |harness: &mut Harness, micros: u64| {
        harness.clock.wall = harness.clock.wall.plus_micros(micros);
        let sequence = harness.next();
        let (wall, token) = (harness.clock.wall, harness.send(set(session, sequence, "cell", b"")));
        harness.run_until_idle();
        assert_eq!(was_repeated(harness.reply(token).unwrap()), Ok(false));
        (wall, harness.replica.view().position().time)
    };
    let (wall, time) = jump(&mut harness, CLOCK_JUMP_MAX);
    assert_eq!(time, wall, "log time follows a jump of one minute");
    let (_, time) = jump(&mut harness, CLOCK_JUMP_MAX + SECOND);
    assert_eq!(time, wall, "log time does not follow a longer jump");
    let jumps: Vec<_> = harness
        .host
        .notices
        .iter()
        .filter(|notice| matches!(notice, Notice::ClockJumped { .. }))
        .collect();
    assert_eq!(
        jumps,
        [&Notice::ClockJumped { micros: CLOCK_JUMP_MAX + SECOND }],
        "the jump is reported"
    );
    harness.advance_clock(SECOND);
    let (_, time) = jump(&mut harness, 0);
    assert_eq!(time, Time(wall.0 + SECOND), "log time continues without the jump");
    let mut harness = harness.restarted(Limits::default());
    let (wall, time) = jump(&mut harness, 0);
    assert_eq!(time, wall, "after a restart log time follows the wall clock");
    assert_eq!(harness.rows(index::SESSION), 1);
}

#[test]
fn a_hold_delays_requests_until_its_end_or_its_time_limit() {
    let hold = |harness: &mut Harness, begins| {
        let command = WorkflowCommand::new("", RunOperation::Hold(begins));
        let token = harness.token();
        harness
            .inputs
            .push(onebox_replica::Input::command(token, PartitionCommand::Workflows(command)));
    };
    for is_ended in [true, false] {
        let mut harness = Harness::new(Limits::default());
        let session = harness.session();
        hold(&mut harness, true);
        let token = harness.send(set(session, 1, "cell", b"value"));
        harness.run_until_idle();
        assert!(harness.reply(token).is_none());
        if is_ended {
            hold(&mut harness, false);
        } else {
            harness.advance_clock(HOLD_MICROS_MAX);
        }
        harness.run_until_idle();
        assert!(matches!(harness.reply(token), Some(Reply::Done { .. })));
    }
}
