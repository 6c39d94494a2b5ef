//! Tests of queries for the status of a request. A reported final status must stay true.

use onebox_replica::{Input, Limits};
use onebox_service::attempt::{Attempt, Command, Reply, RequestId, RequestStatus, Sequence};

use crate::harness::{
    Harness, SECOND, call, id, set, touch, with_acknowledgement, with_deadline, with_key,
};
use crate::service::{NEW_ID, Request};

fn took_effect(reply: &Reply) -> RequestStatus {
    match reply {
        Reply::Done { response, .. } => {
            RequestStatus::TookEffect { method: "NewId".to_owned(), response: response.clone() }
        }
        other => panic!("expected a response, got {other:?}"),
    }
}

#[test]
fn the_status_of_an_executed_request_has_its_method_and_response() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    let reply = harness.execute(call(session, 1, NEW_ID, &Request::default()));
    assert_eq!(harness.request_status(id(session, 1)), took_effect(&reply));
    let later = RequestId { not_after: harness.clock.wall, ..id(session, 1) };
    harness.advance_clock(SECOND);
    assert_eq!(harness.request_status(later), took_effect(&reply), "after its deadline too");
    let mut harness = harness.restarted(Limits::default());
    assert_eq!(harness.request_status(id(session, 1)), took_effect(&reply));
}

#[test]
fn an_unknown_request_is_pending_until_its_deadline() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    let deadline = harness.clock.wall.plus_micros(SECOND);
    let asked = RequestId { not_after: deadline, ..id(session, 1) };
    assert_eq!(harness.request_status(asked), RequestStatus::Pending);
    harness.advance_clock(SECOND);
    assert_eq!(harness.request_status(asked), RequestStatus::Pending, "at its deadline");
    harness.advance_clock(1);
    assert_eq!(harness.request_status(asked), RequestStatus::NoEffect);
    // The wall clock goes back. The reported status must stay true.
    harness.clock.wall = deadline;
    let reply = harness.execute(with_deadline(deadline, set(session, 1, "cell", b"")));
    assert_eq!(reply, Reply::Withdrawn);
    assert_eq!(harness.request_status(asked), RequestStatus::NoEffect);
}

/// A leader once reported "no effect" based on its clock alone. The next leader, whose clock was
/// behind, then executed the request.
#[test]
fn a_request_reported_without_effect_is_not_executed_by_the_next_leader() {
    let withdrawn =
        |id: RequestId| Attempt { id, acknowledged_below: Sequence(1), command: Command::Withdraw };
    for by_status_query in [true, false] {
        let mut harness = Harness::new(Limits::default());
        let session = harness.session();
        let deadline = harness.clock.wall.plus_micros(SECOND);
        let late = RequestId { not_after: deadline, ..id(session, 1) };
        harness.advance_clock(SECOND + 1);
        if by_status_query {
            assert_eq!(harness.request_status(late), RequestStatus::NoEffect);
        } else {
            assert_eq!(harness.execute(withdrawn(late)), Reply::Withdrawn);
        }
        harness.clock.wall = deadline;
        let mut harness = harness.restarted(Limits::default());
        assert_eq!(
            harness.execute(with_deadline(deadline, set(session, 1, "cell", b""))),
            Reply::Withdrawn
        );
        assert_eq!(harness.request_status(late), RequestStatus::NoEffect);
    }
}

/// Each status query after a deadline withdraws the request, which takes a record. Many queries
/// must not make the open entry larger than a log frame.
#[test]
fn requests_are_not_withdrawn_if_the_open_entry_is_full() {
    let mut harness = Harness::new(Limits {
        entry_bytes_max: 300,
        entries_in_flight_max: 1,
        ..Limits::default()
    });
    let session = harness.session();
    for sequence in [1, 2] {
        harness.send(set(session, sequence, "cell", b""));
        harness.turn();
    }
    // One entry is being synced, the next one is open.
    let late = RequestId { not_after: harness.clock.wall, ..id(session, 0) };
    harness.advance_clock(SECOND);
    for sequence in 3..100 {
        let token = harness.token();
        harness.inputs.push(Input::RequestStatus(
            token,
            RequestId { sequence: Sequence(sequence), ..late },
            "default".to_owned(),
        ));
    }
    harness.run_until_idle();
    let count = |status: RequestStatus| {
        harness.host.request_statuses.values().filter(|other| **other == status).count()
    };
    let (withdrawn, pending) = (count(RequestStatus::NoEffect), count(RequestStatus::Pending));
    assert!(withdrawn > 1 && pending > 1 && withdrawn + pending == 97, "{withdrawn} and {pending}");
    assert!(harness.entry_bytes.iter().all(|bytes| *bytes < 600), "{:?}", harness.entry_bytes);
    assert_eq!(
        harness.request_status(RequestId { sequence: Sequence(99), ..late }),
        RequestStatus::NoEffect,
        "a later query withdraws the request"
    );
}

#[test]
fn requests_are_not_withdrawn_if_the_disk_is_nearly_full() {
    let mut harness = Harness::new(Limits { disk_free_min: 1_000, ..Limits::default() });
    let session = harness.session();
    let late = RequestId { not_after: harness.clock.wall, ..id(session, 1) };
    harness.advance_clock(SECOND);
    harness.inputs.push(Input::DiskFree { bytes: 999 });
    assert_eq!(
        harness.request_status(late),
        RequestStatus::Pending,
        "withdrawing would need a log entry"
    );
    harness.inputs.push(Input::DiskFree { bytes: 1_125 });
    assert_eq!(harness.request_status(late), RequestStatus::NoEffect);
}

#[test]
fn a_queued_request_is_pending() {
    let mut harness = Harness::new(Limits { turn_requests_max: 1, ..Limits::default() });
    let session = harness.session();
    let deadline = harness.clock.wall;
    let tokens = [1, 2].map(|sequence| {
        harness.send(with_deadline(deadline, call(session, sequence, NEW_ID, &Request::default())))
    });
    harness.turn();
    // The first request is in the open entry, the second one is queued.
    let token = harness.token();
    harness.inputs.push(Input::RequestStatus(
        token,
        RequestId { not_after: deadline, ..id(session, 2) },
        "default".to_owned(),
    ));
    harness.run_until_idle();
    assert_eq!(harness.host.request_statuses[&token], RequestStatus::Pending);
    assert!(
        tokens.iter().all(|token| matches!(harness.reply(*token), Some(Reply::Done { .. }))),
        "the queued request was executed"
    );
}

#[test]
fn the_status_is_forgotten_after_the_response_was_acknowledged() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    harness.execute(call(session, 1, NEW_ID, &Request::default()));
    harness.execute(with_acknowledgement(100, set(session, 100, "cell", b"")));
    assert_eq!(harness.request_status(id(session, 1)), RequestStatus::Forgotten);
    assert_eq!(harness.request_status(id(session, 99)), RequestStatus::Forgotten);
    assert_eq!(harness.request_status(id(session, 101)), RequestStatus::Pending);
    assert_eq!(harness.request_status(id(session, u64::MAX)), RequestStatus::Pending);
}

#[test]
fn the_status_is_forgotten_without_a_session() {
    let mut harness = Harness::new(Limits { session_idle_max: SECOND, ..Limits::default() });
    let session = harness.session();
    harness.execute(call(session, 1, NEW_ID, &Request::default()));
    assert_eq!(
        harness.request_status(id(session + 1, 1)),
        RequestStatus::Forgotten,
        "the session was never opened"
    );
    assert_eq!(harness.request_status(id(0, 0)), RequestStatus::Forgotten);
    harness.advance_clock(SECOND);
    harness.session();
    assert_eq!(
        harness.request_status(id(session, 1)),
        RequestStatus::Forgotten,
        "the session has expired"
    );
}

#[test]
fn session_renewals_and_requests_with_idempotency_keys_have_a_status() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    harness.execute(touch(session, 1));
    assert_eq!(
        harness.request_status(id(session, 1)),
        RequestStatus::TookEffect { method: String::new(), response: Vec::new() }
    );
    let first = harness.execute(with_key("key", call(session, 2, NEW_ID, &Request::default())));
    harness.execute(with_key("key", call(session, 3, NEW_ID, &Request::default())));
    assert_eq!(harness.request_status(id(session, 2)), took_effect(&first));
    assert_eq!(
        harness.request_status(id(session, 3)),
        RequestStatus::Pending,
        "a request with a repeated key has no effect itself"
    );
}
