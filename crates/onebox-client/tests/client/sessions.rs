//! Sessions: opening, numbering, acknowledgements, keep-alive and expiry.

use onebox_client::{
    CALLS_MAX, KEEP_ALIVE_MICROS, NEW_SESSION_WINDOW, Outcome, RETRY_MAX_MICROS,
    STATUS_RETAINED_MAX, STATUS_RETENTION_MICROS,
};
use onebox_service::Code;
use onebox_service::attempt::{Command, Reply};

use crate::harness::{Harness, LONG, SECOND, command, done, done_outcome, numbers};

#[test]
fn the_first_call_opens_a_session() {
    let mut harness = Harness::new();
    harness.advance(SECOND);
    harness.assert_nothing_sent();
    let calls = [harness.call(LONG), harness.call(LONG), harness.call(LONG)];
    harness.advance(SECOND);
    harness.open_session(7);
    let sent = std::mem::take(&mut harness.sent);
    assert_eq!(
        sent.iter().map(numbers).collect::<Vec<_>>(),
        [(7, 1, 1), (7, 2, 1), (7, 3, 1)],
        "requests are numbered in the order of the calls"
    );
    assert_eq!(
        sent.iter().map(|attempt| attempt.command.clone()).collect::<Vec<_>>(),
        calls.map(command)
    );
    harness.reply(&sent[1], done());
    assert_eq!(
        (harness.outcome(calls[1]), harness.request_id(calls[1])),
        (&done_outcome(), Some(sent[1].id))
    );
    assert_eq!(harness.results.len(), 1);
}

#[test]
fn opening_is_retried_while_a_call_waits() {
    for reply in [
        Reply::Retry("not ready"),
        Reply::Overloaded,
        Reply::Unknown("leadership was lost".to_owned()),
    ] {
        let mut harness = Harness::new();
        let call = harness.call(SECOND);
        let first = harness.sent_one();
        harness.reply(&first, reply);
        harness.advance(RETRY_MAX_MICROS - 1);
        harness.call(SECOND);
        harness.assert_nothing_sent();
        harness.advance(1);
        let second = harness.sent_one();
        assert_eq!(second.command, Command::OpenSession);
        harness.advance(SECOND);
        harness.assert_refused(call, Code::DeadlineExceeded, "nothing changed");
        assert_eq!(harness.request_id(call), None, "the request was never sent");
        harness.reply(&second, Reply::Retry("not ready"));
        harness.advance(SECOND);
        harness.assert_nothing_sent();
    }
}

#[test]
fn a_refusal_to_open_a_session_ends_all_waiting_calls() {
    let mut harness = Harness::new();
    let calls = [harness.call(LONG), harness.call(LONG)];
    let opening = harness.sent_one();
    harness.reply(&opening, Reply::refused(Code::ResourceExhausted, "4096 sessions are open"));
    for call in calls {
        harness.assert_refused(call, Code::ResourceExhausted, "4096 sessions");
        assert_eq!(harness.request_id(call), None);
    }
    harness.advance(RETRY_MAX_MICROS);
    harness.assert_nothing_sent();
    harness.call(LONG);
    harness.open_session(3);
    assert_eq!(numbers(&harness.sent_one()), (3, 1, 1));
}

#[test]
fn requests_in_progress_are_never_acknowledged() {
    let mut harness = Harness::with_session(1);
    let calls: Vec<u64> = (0..4).map(|_| harness.call(LONG)).collect();
    let sent = std::mem::take(&mut harness.sent);
    assert_eq!(
        sent.iter().map(numbers).collect::<Vec<_>>(),
        [(1, 2, 2), (1, 3, 2), (1, 4, 2), (1, 5, 2)]
    );
    // Completes another call. Returns the `acknowledged_below` of its attempt.
    let below = |harness: &mut Harness| {
        harness.call(LONG);
        let attempt = harness.sent_one();
        harness.reply(&attempt, done());
        numbers(&attempt).2
    };
    harness.reply(&sent[1], done());
    harness.reply(&sent[3], Reply::refused(Code::NotFound, "none"));
    assert_eq!(below(&mut harness), 2, "2 is in progress");
    harness.reply(&sent[2], Reply::Retry("not ready"));
    harness.reply(&sent[0], done());
    assert_eq!(below(&mut harness), 4, "4 waits for a retry");
    harness.advance(RETRY_MAX_MICROS);
    let again = harness.sent_one();
    assert_eq!(numbers(&again), (1, 4, 4), "a retry acknowledges only lower numbers");
    harness.reply(&again, done());
    assert_eq!(below(&mut harness), 8, "all lower ones are complete");
    assert_eq!(*harness.outcome(calls[2]), done_outcome());
}

#[test]
fn a_request_with_an_unknown_outcome_stays_unacknowledged() {
    let mut harness = Harness::with_session(1);
    let call = harness.call(SECOND);
    let out = harness.sent_one();
    harness.advance(SECOND);
    harness.assert_refused(call, Code::DeadlineExceeded, "query GET");
    // Completes another call. Returns the `acknowledged_below` of its attempt.
    let below = |harness: &mut Harness| {
        harness.call(LONG);
        let attempt = harness.sent_one();
        harness.reply(&attempt, done());
        numbers(&attempt).2
    };
    assert_eq!(below(&mut harness), 2);
    // The late reply is dropped. The request status can still be queried.
    harness.reply(&out, done());
    assert_eq!(below(&mut harness), 2);
    harness.advance(STATUS_RETENTION_MICROS - 1);
    assert_eq!(below(&mut harness), 2);
    harness.advance(1);
    assert_eq!(below(&mut harness), 6, "the retention time is over");
}

#[test]
fn a_request_with_a_known_outcome_is_acknowledged() {
    let mut harness = Harness::with_session(1);
    let call = harness.call(SECOND);
    let out = harness.sent_one();
    harness.reply(&out, Reply::Retry("not ready"));
    harness.advance(SECOND);
    harness.assert_refused(call, Code::DeadlineExceeded, "nothing changed");
    harness.call(LONG);
    let sent = std::mem::take(&mut harness.sent);
    assert_eq!(numbers(sent.last().unwrap()), (1, 3, 3));
}

#[test]
fn status_retained_max() {
    let mut harness = Harness::with_session(1);
    for _ in 0..=STATUS_RETAINED_MAX {
        harness.call(SECOND);
    }
    let out = std::mem::take(&mut harness.sent);
    harness.advance(SECOND);
    for attempt in &out {
        harness.reply(attempt, done());
    }
    harness.call(LONG);
    assert_eq!(numbers(&harness.sent_one()).2, 3, "the oldest is acknowledged early");
}

#[test]
fn a_wide_window_opens_a_new_session() {
    let mut harness = Harness::with_session(1);
    let slow = harness.call(LONG);
    let slow_attempt = harness.sent_one();
    for _ in 0..NEW_SESSION_WINDOW - 2 {
        harness.call(LONG);
        let attempt = harness.sent_one();
        harness.reply(&attempt, done());
    }
    harness.call(LONG);
    harness.call(LONG);
    let mut sent = std::mem::take(&mut harness.sent);
    let opening = sent.pop().expect("the last attempt should open a session");
    assert_eq!(
        (opening.command.clone(), sent.len()),
        (Command::OpenSession, 2),
        "calls continue in the old session meanwhile"
    );
    harness.reply(&opening, Reply::Opened(onebox_service::attempt::SessionId(2)));
    harness.call(LONG);
    assert_eq!(numbers(&harness.sent_one()), (2, 1, 1), "new requests use the new session");
    harness.reply(&slow_attempt, Reply::Retry("not ready"));
    harness.advance(RETRY_MAX_MICROS);
    let again = harness.sent_one();
    assert_eq!((again.id, numbers(&again).2), (slow_attempt.id, 2), "old requests keep their ids");
    harness.reply(&again, done());
    for attempt in &sent {
        harness.reply(attempt, done());
    }
    assert_eq!(*harness.outcome(slow), done_outcome());
    assert_eq!(harness.results.len() as u64, NEW_SESSION_WINDOW + 1);

    // The first request of session 2 has no reply, so its window becomes too wide as well.
    for _ in 0..NEW_SESSION_WINDOW {
        harness.call(LONG);
        let attempt = harness.sent_one();
        harness.reply(&attempt, done());
    }
    harness.call(LONG);
    assert_eq!(numbers(&harness.sent_one()).0, 1, "the drained session is reused");
}

#[test]
fn calls_max() {
    let mut harness = Harness::with_session(1);
    for _ in 0..CALLS_MAX {
        harness.call(LONG);
    }
    assert!(harness.results.is_empty());
    let more = harness.call(LONG);
    assert_eq!((harness.outcome(more), harness.request_id(more)), (&Outcome::Overloaded, None));
    let out = std::mem::take(&mut harness.sent);
    harness.reply(&out[0], done());
    let room = harness.call(LONG);
    assert!(!harness.results.contains_key(&room));
    // Calls that wait for a session count too.
    let mut harness = Harness::new();
    for _ in 0..CALLS_MAX {
        harness.call(LONG);
    }
    let more = harness.call(LONG);
    assert_eq!(*harness.outcome(more), Outcome::Overloaded);
}

#[test]
fn a_session_is_kept_alive_regardless_of_other_requests() {
    let mut harness = Harness::with_session(1);
    harness.advance(KEEP_ALIVE_MICROS - 1);
    harness.assert_nothing_sent();
    harness.advance(1);
    let touch = harness.sent_one();
    assert_eq!((touch.command.clone(), numbers(&touch)), (Command::TouchSession, (1, 2, 2)));
    harness.advance(SECOND);
    harness.assert_nothing_sent();
    harness.reply(&touch, done());
    // Other requests do not postpone the next keep-alive. Only requests that take effect extend a
    // session, and the client cannot tell from a reply whether its request took effect.
    for _ in 0..4 {
        harness.advance(KEEP_ALIVE_MICROS / 10 - 1);
        harness.call(LONG);
        let refused = harness.sent_one();
        harness.reply(&refused, Reply::refused(Code::NotFound, "none"));
        harness.advance(KEEP_ALIVE_MICROS / 10 - 1);
        harness.call(LONG);
        let repeated = harness.sent_one();
        harness.reply(&repeated, Reply::Done { response: Vec::new(), repeated: true });
    }
    harness.advance(KEEP_ALIVE_MICROS / 5);
    assert_eq!(harness.sent_one().command, Command::TouchSession);
}

#[test]
fn a_failed_keep_alive_returns_no_result_and_is_repeated() {
    for reply in [
        Reply::Retry("not ready"),
        Reply::Overloaded,
        Reply::Unknown("leadership was lost".to_owned()),
        Reply::refused(Code::Internal, ""),
    ] {
        let mut harness = Harness::with_session(1);
        harness.advance(KEEP_ALIVE_MICROS);
        let touch = harness.sent_one();
        harness.reply(&touch, reply);
        harness.advance(RETRY_MAX_MICROS);
        harness.assert_nothing_sent();
        harness.advance(KEEP_ALIVE_MICROS);
        assert_eq!(harness.sent_one().command, Command::TouchSession);
        assert!(harness.results.is_empty());
    }
}

#[test]
fn an_expired_session_is_replaced() {
    let mut harness = Harness::with_session(1);
    let (expired, unanswered, retried, ambiguous) =
        (harness.call(LONG), harness.call(LONG), harness.call(LONG), harness.call(LONG));
    let sent = std::mem::take(&mut harness.sent);
    harness.reply(&sent[2], Reply::Retry("not ready"));
    harness.reply(&sent[3], Reply::Unknown("leadership was lost".to_owned()));
    harness.reply(&sent[0], Reply::SessionGone);
    harness.assert_refused(unanswered, Code::Unknown, "its session has expired");
    harness.assert_refused(ambiguous, Code::Unknown, "its session has expired");
    assert_eq!(
        (harness.request_id(unanswered), harness.request_id(ambiguous)),
        (Some(sent[1].id), Some(sent[3].id))
    );
    harness.open_session(9);
    let again = std::mem::take(&mut harness.sent);
    assert_eq!(
        again.iter().map(numbers).collect::<Vec<_>>(),
        [(9, 1, 1), (9, 2, 1)],
        "requests without effect move to the new session"
    );
    assert_eq!([&again[0].command, &again[1].command], [&command(expired), &command(retried)]);
    // Late replies of the old session are ignored.
    harness.reply(&sent[1], done());
    harness.reply(&sent[2], Reply::SessionGone);
    harness.assert_nothing_sent();
    harness.reply(&again[0], done());
    assert_eq!(*harness.outcome(expired), done_outcome());
    assert_eq!(harness.results.len(), 3);
}

#[test]
fn a_keep_alive_in_an_expired_session_opens_a_new_one() {
    let mut harness = Harness::with_session(1);
    harness.advance(KEEP_ALIVE_MICROS);
    let touch = harness.sent_one();
    harness.reply(&touch, Reply::SessionGone);
    harness.open_session(2);
    harness.assert_nothing_sent();
    harness.call(LONG);
    assert_eq!(numbers(&harness.sent_one()), (2, 1, 1));
}
