//! Replies are sent after all entries that they depend on are committed and published. The effects
//! of a turn have a fixed order.

use onebox_replica::{Input, Limits, Token};
use onebox_service::Code;
use onebox_service::attempt::{Reply, RequestStatus};
use onebox_store::LogIndex;

use crate::harness::{
    Effect, Harness, SECOND, assert_refused, call, id, query, set, was_repeated, with_key,
};
use crate::service::{GET, NEW_ID, Request, SET};

fn only_new(session: u64, sequence: u64, cell: &str) -> onebox_service::attempt::Attempt {
    call(
        session,
        sequence,
        SET,
        &Request { key: cell.to_owned(), flag: true, ..Request::default() },
    )
}

fn get(harness: &Harness, token: Token) -> Result<Vec<u8>, Code> {
    let read = &harness.host.queries[&token];
    let request = Request { key: "cell".to_owned(), ..Request::default() };
    match query(&read.view, harness.limits, GET, &request) {
        Ok(response) => Ok(response.value),
        Err(onebox_service::Failure::Refused(refusal)) => Err(refusal.code),
        Err(other) => panic!("unexpected failure: {other:?}"),
    }
}

#[test]
fn a_reply_waits_for_the_sync_and_leaves_after_the_state_is_published() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    harness.host.effects.clear();
    let token = harness.send(set(session, 1, "cell", b"1"));
    for _ in 0..5 {
        harness.turn();
        harness.tick();
    }
    let position = harness.replica.view().position().index;
    assert_eq!(
        harness.host.effects,
        [Effect::Persist, Effect::Job("scrub")],
        "no state is published and no reply sent before the sync"
    );
    harness.sync_frame();
    assert_eq!(
        harness.reply(token),
        None,
        "the replica receives the result of the sync in the next turn"
    );
    harness.host.effects.clear();
    harness.turn();
    assert_eq!(harness.host.effects[..2], [Effect::Publish(position.next()), Effect::Reply(token)]);
    assert_eq!(
        harness.host.replies[&token].1,
        position.next(),
        "the reply has the index of its entry"
    );
}

#[test]
fn replies_that_depend_on_an_unsynced_entry_wait_for_its_commit() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    let done = harness.send(with_key("key", set(session, 1, "cell", b"1")));
    harness.turn();
    let refusal = harness.send(only_new(session, 2, "cell"));
    let repeated = harness.send(with_key("key", set(session, 1, "cell", b"1")));
    let same_key = harness.send(with_key("key", set(session, 3, "cell", b"1")));
    let other_request = harness.send(with_key("key", set(session, 4, "cell", b"2")));
    let request_status = harness.token();
    harness.inputs.push(Input::RequestStatus(request_status, id(session, 1), "default".to_owned()));
    for _ in 0..3 {
        harness.turn();
        harness.tick();
    }
    let waiting = [done, refusal, repeated, same_key, other_request];
    assert!(
        waiting.iter().all(|token| harness.reply(*token).is_none()),
        "{:?}",
        harness.host.replies
    );
    assert!(harness.host.request_statuses.is_empty());
    harness.sync_frame();
    harness.turn();
    let outcomes = waiting.map(|token| was_repeated(harness.reply(token).unwrap()));
    assert_eq!(
        outcomes,
        [Ok(false), Err(Code::AlreadyExists), Ok(true), Ok(true), Err(Code::Aborted)]
    );
    assert!(matches!(
        harness.host.request_statuses[&request_status],
        RequestStatus::TookEffect { .. }
    ));
    let at = harness.host.replies[&done].1;
    assert!(
        waiting.iter().all(|token| harness.host.replies[token].1 >= at),
        "no reply has an earlier log index"
    );
}

#[test]
fn a_refusal_that_depends_on_the_open_entry_waits_for_its_commit() {
    let mut harness = Harness::new(Limits { entries_in_flight_max: 1, ..Limits::default() });
    let session = harness.session();
    harness.send(set(session, 1, "other", b""));
    harness.turn();
    harness.send(set(session, 2, "cell", b""));
    let refusal = harness.send(only_new(session, 3, "cell"));
    harness.turn();
    harness.sync_frame();
    harness.turn();
    assert_eq!(harness.reply(refusal), None, "the refusal depends on the next entry");
    harness.sync_frame();
    harness.turn();
    assert_refused(harness.reply(refusal).unwrap(), Code::AlreadyExists, "");
}

#[test]
fn a_refusal_that_depends_on_committed_rows_leaves_immediately() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    harness.set(session, "cell", b"1");
    let syncs = harness.disk.sync_count();
    let refusal = harness.send(only_new(session, 5, "cell"));
    harness.turn();
    assert_refused(harness.reply(refusal).unwrap(), Code::AlreadyExists, "");
    assert_eq!(harness.disk.sync_count(), syncs);
    assert!(harness.host.frame.is_none(), "no frame is written");
}

#[test]
fn effects_of_a_turn_have_a_fixed_order() {
    let mut harness = Harness::new(Limits { log_replay_bytes_max: 0, ..Limits::default() });
    let session = harness.session();
    let first = harness.send(set(session, 1, "cell", b"1"));
    harness.turn();
    harness.sync_frame();
    let (second, read) = (harness.send(set(session, 2, "cell", b"2")), harness.read("cell"));
    let ahead = harness.read_at_least("cell", LogIndex(99));
    let request_status = harness.token();
    harness.inputs.push(Input::RequestStatus(request_status, id(session, 1), "default".to_owned()));
    harness.host.effects.clear();
    harness.turn();
    let position = harness.replica.view().position().index;
    let expected = [
        Effect::Persist,
        Effect::Publish(position),
        Effect::Reply(first),
        Effect::RequestStatus(request_status),
        Effect::Query(read),
    ];
    assert_eq!(harness.host.effects[..5], expected, "{:?}", harness.host.effects);
    assert!(
        harness.host.effects[5..].iter().all(|done| matches!(done, Effect::Job(_))),
        "jobs start last: {:?}",
        harness.host.effects
    );
    let fault = onebox_service::Fault::new(
        onebox_service::FaultKind::Io,
        "fdatasync",
        "log/1.seg",
        "I/O error",
    );
    harness.inputs.push(Input::StorageFailed(fault));
    harness.host.effects.clear();
    harness.turn();
    assert_eq!(
        harness.host.effects,
        [Effect::Reply(second), Effect::Reply(ahead), Effect::Stop],
        "the stop is the last effect"
    );
}

#[test]
fn a_linearizable_read_sees_all_acknowledged_writes() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    let early = harness.read("cell");
    let written = harness.send(set(session, 1, "cell", b"1"));
    harness.turn();
    assert_eq!(
        get(&harness, early),
        Err(Code::NotFound),
        "unacknowledged writes need not be visible"
    );
    let during = harness.read("cell");
    harness.turn();
    assert_eq!(get(&harness, during), Err(Code::NotFound));
    harness.sync_frame();
    let after_the_sync = harness.read("cell");
    harness.turn();
    assert!(harness.reply(written).is_some());
    assert_eq!(get(&harness, after_the_sync), Ok(b"1".to_vec()));
    for number in 2..60u8 {
        let token = harness.send(set(session, u64::from(number), "cell", &[number]));
        harness.turn();
        harness.sync_frame();
        harness.turn();
        let at = harness.host.replies[&token].1;
        // Another write is in flight when the read arrives.
        harness.send(set(session, 1000 + u64::from(number), "cell", b"later"));
        let read = harness.read("cell");
        harness.turn();
        assert!(harness.host.queries[&read].view.position().index >= at);
        assert_eq!(get(&harness, read), Ok(vec![number]));
        harness.run_until_idle();
    }
}

#[test]
fn a_read_waits_until_its_log_index_is_published() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    let here = harness.replica.status().applied;
    let (next, after_next) = (
        harness.read_at_least("cell", here.next()),
        harness.read_at_least("cell", here.next().next()),
    );
    harness.run_until_idle();
    assert!(harness.host.queries.is_empty());
    harness.send(set(session, 1, "cell", b"1"));
    harness.turn();
    assert!(harness.host.queries.is_empty(), "the entry is executed but not published");
    harness.sync_frame();
    harness.turn();
    assert_eq!(get(&harness, next), Ok(b"1".to_vec()));
    assert!(!harness.host.queries.contains_key(&after_next));
    harness.set(session, "cell", b"2");
    assert_eq!(get(&harness, after_next), Ok(b"2".to_vec()));
}

#[test]
fn a_read_is_refused_if_its_log_index_is_not_reached_before_the_deadline() {
    let mut harness = Harness::new(Limits::default());
    let here = harness.replica.status().applied;
    let read = harness.read_at_least("cell", here.next());
    harness.run_until_idle();
    harness.advance_clock(SECOND - 100_000);
    harness.tick();
    harness.run_until_idle();
    assert_eq!(harness.reply(read), None);
    harness.tick();
    harness.run_until_idle();
    assert_refused(
        harness.reply(read).unwrap(),
        Code::DeadlineExceeded,
        "did not apply the requested log position",
    );
    let session = harness.session();
    harness.set(session, "cell", b"");
    assert!(harness.host.queries.is_empty(), "the refused read does not run later");
}

#[test]
fn draining_executes_queued_requests_and_rejects_new_ones() {
    let mut harness = Harness::new(Limits { turn_requests_max: 1, ..Limits::default() });
    let session = harness.session();
    let taken: Vec<_> = (1..=5)
        .map(|sequence| harness.send(call(session, sequence, NEW_ID, &Request::default())))
        .collect();
    let ahead = harness.read_at_least("cell", LogIndex(99));
    harness.inputs.push(Input::Drain);
    harness.turn();
    let late = harness.send(call(session, 6, NEW_ID, &Request::default()));
    harness.run_until_idle();
    assert!(taken.iter().all(|token| was_repeated(harness.reply(*token).unwrap()) == Ok(false)));
    assert!(matches!(harness.reply(late), Some(Reply::Retry(_))));
    assert!(matches!(harness.reply(ahead), Some(Reply::Retry(_))));
    assert!(
        harness.host.drained && harness.replica.status().dirty_bytes == 0,
        "all rows are flushed"
    );
    let harness = harness.restarted(Limits::default());
    assert!(
        harness
            .host
            .notices
            .iter()
            .any(|notice| matches!(notice, onebox_replica::Notice::BecameLeader { .. }))
    );
}

#[test]
fn a_reply_does_not_wait_for_the_execution_of_later_requests() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    let first = harness.send(set(session, 1, "cell", b"1"));
    harness.turn();
    harness.sync_frame();
    let second = harness.send(set(session, 2, "cell", &[2; 5000]));
    harness.turn();
    assert!(harness.reply(first).is_some());
    assert_eq!(harness.replica.status().queued, 1);
    harness.run_until_idle();
    assert!(harness.reply(second).is_some());
}
