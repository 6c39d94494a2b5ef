//! Entries are executed before they are committed, and undone if their proposal is dropped.
//!
//! With a single voter, raft-rs drops a proposal only if too many bytes are uncommitted.

use onebox_replica::Limits;
use onebox_service::attempt::{Attempt, Command, Reply, RequestStatus, Sequence};
use onebox_service::{Budget, TenantId};

use crate::harness::{Harness, call, id, response_of, set, was_repeated, with_key};
use crate::service::{NEW_ID, Request, SET};

const MIB: usize = 1 << 20;

/// Allows entries so large that the third exceeds `uncommitted_bytes_max`.
fn limits() -> Limits {
    let budget = Budget { bytes_max: u32::MAX, ..Limits::default().budget };
    Limits {
        entries_in_flight_max: 8,
        body_bytes_max: 64 * MIB,
        queue_bytes_max: 1 << 30,
        budget,
        ..Limits::default()
    }
}

fn big(session: u64, sequence: u64) -> Attempt {
    // The entry contains the value twice: in the request and in the event.
    with_key(
        &format!("key {sequence}"),
        set(session, sequence, &format!("cell {sequence}"), &vec![sequence as u8; 14 * MIB]),
    )
}

#[test]
fn a_dropped_entry_is_undone_and_its_callers_can_retry() {
    let mut harness = Harness::sized(limits(), 128 << 20, usize::MAX / 4);
    let session = harness.session();
    let kept = [1, 2].map(|sequence| {
        let token = harness.send(big(session, sequence));
        harness.turn();
        token
    });
    let before = harness.replica.digests();
    let dropped = harness.send(big(session, 3));
    harness.turn();
    assert!(matches!(harness.reply(dropped), Some(Reply::Retry(_))), "the third entry is dropped");
    assert_eq!(harness.replica.digests(), before, "the dropped entry is undone");
    let beside = harness.send(call(session, 4, NEW_ID, &Request::default()));
    let dropped_again = harness.send(big(session, 3));
    harness.turn();
    assert!(
        [dropped_again, beside]
            .iter()
            .all(|token| matches!(harness.reply(*token), Some(Reply::Retry(_)))),
        "both requests of the entry can be retried"
    );
    assert_eq!(harness.replica.digests(), before);
    let small = harness.send(call(session, 4, NEW_ID, &Request::default()));
    harness.turn();
    harness.run_until_idle();
    assert!(kept.iter().all(|token| was_repeated(harness.reply(*token).unwrap()) == Ok(false)));
    assert_eq!(
        response_of(harness.reply(small).unwrap()).number,
        1,
        "the dropped request did not use up the id"
    );
    assert_eq!(
        was_repeated(&harness.execute(big(session, 3))),
        Ok(false),
        "the request id and the key can be used again"
    );
    assert_eq!(was_repeated(&harness.execute(big(session, 3))), Ok(true));
    assert_eq!(harness.keys(), 3);
    assert_eq!(harness.event_counts(), [(TenantId::DEFAULT, 4)].into(), "no number is used up");
    harness.restarted(limits());
}

#[test]
fn replies_computed_from_a_dropped_entry_are_not_sent() {
    let mut harness = Harness::sized(limits(), 128 << 20, usize::MAX / 4);
    let session = harness.session();
    for sequence in [1, 2] {
        harness.send(big(session, sequence));
        harness.turn();
    }
    let new_id = call(session, 4, NEW_ID, &Request::default());
    let only_new = call(
        session,
        5,
        SET,
        &Request { key: "cell".to_owned(), flag: true, ..Request::default() },
    );
    let done = [harness.send(new_id.clone()), harness.send(set(session, 6, "cell", b""))];
    let dependent = [harness.send(new_id.clone()), harness.send(only_new.clone())];
    // This request makes the entry too large.
    let last = harness.send(big(session, 3));
    harness.run_until_idle();
    for token in done.into_iter().chain(dependent).chain([last]) {
        assert!(
            matches!(harness.reply(token), Some(Reply::Retry(_))),
            "the reply must not show dropped writes: {:?}",
            harness.reply(token)
        );
    }
    assert_eq!(harness.request_status(id(session, 4)), RequestStatus::Pending);
    assert_eq!(was_repeated(&harness.execute(only_new)), Ok(false));
    assert_eq!(was_repeated(&harness.execute(new_id)), Ok(false));
    harness.restarted(limits());
}

#[test]
fn a_session_opened_in_a_dropped_entry_does_not_exist() {
    let mut harness = Harness::sized(limits(), 128 << 20, usize::MAX / 4);
    let session = harness.session();
    for sequence in [1, 2] {
        harness.send(big(session, sequence));
        harness.turn();
    }
    let open =
        Attempt { id: id(0, 0), acknowledged_below: Sequence(0), command: Command::OpenSession };
    let opened = harness.send(open);
    harness.send(big(session, 3));
    harness.run_until_idle();
    assert!(matches!(harness.reply(opened), Some(Reply::Retry(_))), "{:?}", harness.reply(opened));
    assert_eq!(harness.execute(set(session + 1, 1, "cell", b"")), Reply::SessionGone);
    assert_eq!(harness.session(), session + 1, "the session id is not used up");
    assert_eq!(was_repeated(&harness.execute(set(session + 1, 1, "cell", b""))), Ok(false));
    harness.restarted(limits());
}
