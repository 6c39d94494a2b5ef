//! Requests that exceed a resource of their budget are refused and change nothing.

use onebox_replica::Limits;
use onebox_replica::limits::KEY_BYTES_MAX;
use onebox_service::{Budget, Code, Failure};

use crate::harness::{Harness, assert_refused, call, set, was_repeated};
use crate::service::{LARGE_RESPONSE, READ_ROWS, Request, USE_BUDGET};

/// Checks that under a budget `too_much` is refused and changes nothing, and `enough` is executed.
fn check(budget: Budget, enough: Request, too_much: Request, message: &str) {
    let mut harness = Harness::new(Limits { budget, ..Limits::default() });
    let session = harness.session();
    for number in 0..4 {
        harness.set(session, &format!("there {number}"), b"");
    }
    let before = harness.replica.digests();
    let reply = harness.execute(call(session, 10, USE_BUDGET, &too_much));
    assert_refused(&reply, Code::ResourceExhausted, message);
    assert_eq!(harness.replica.digests(), before, "a refused request changes nothing");
    assert_eq!(was_repeated(&harness.execute(call(session, 11, USE_BUDGET, &enough))), Ok(false));
    assert_ne!(harness.replica.digests(), before);
    harness.restarted(Limits::default());
}

fn request() -> Request {
    Request { key: "many ".to_owned(), events: 1, ..Request::default() }
}

#[test]
fn budget_rows_read_max() {
    let budget = Budget { rows_read_max: 3, ..Limits::default().budget };
    check(
        budget,
        Request { reads: 3, ..request() },
        Request { reads: 4, ..request() },
        "the limit of 3 rows read",
    );
}

#[test]
fn budget_rows_written_max() {
    let budget = Budget { rows_written_max: 3, ..Limits::default().budget };
    check(
        budget,
        Request { events: 3, ..request() },
        Request { events: 4, ..request() },
        "the limit of 3 rows written",
    );
}

#[test]
fn budget_scan_steps_max() {
    let budget = Budget { scan_steps_max: 4, ..Limits::default().budget };
    let mut harness = Harness::new(Limits { budget, ..Limits::default() });
    let session = harness.session();
    for number in 0..4 {
        harness.set(session, &format!("there {number}"), b"");
    }
    let scan = Request { steps: 4, ..request() };
    assert_eq!(
        was_repeated(&harness.execute(call(session, 10, USE_BUDGET, &scan))),
        Ok(false),
        "the request scans four rows and writes a fifth"
    );
    let before = harness.replica.digests();
    assert_refused(
        &harness.execute(call(session, 11, USE_BUDGET, &Request { steps: 5, ..scan })),
        Code::ResourceExhausted,
        "the limit of 4 rows scanned",
    );
    assert_eq!(harness.replica.digests(), before);
}

#[test]
fn budget_bytes_max() {
    let budget = Budget { bytes_max: 1000, ..Limits::default().budget };
    let of = |bytes| Request { value: vec![1; bytes], ..request() };
    // The event and the row each have the value and about 20 bytes.
    check(budget, of(450), of(500), "the limit of 1000 bytes read and written");
    check(
        budget,
        Request { response_bytes: 900, ..request() },
        Request { response_bytes: 1000, ..request() },
        "the limit of 1000 bytes",
    );
}

#[test]
fn budget_events_max() {
    let budget = Budget { events_max: 3, ..Limits::default().budget };
    check(
        budget,
        Request { events: 3, ..request() },
        Request { events: 4, ..request() },
        "the limit of 3 events recorded",
    );
}

#[test]
fn key_bytes_max() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    // The encoded key also has 2 bytes for the tenant, 2 for the table, 1 for index 0, and 2 around
    // the text.
    let longest = KEY_BYTES_MAX as usize - 5 - 2;
    let before = harness.replica.digests();
    let reply = harness.execute(set(session, 1, &"k".repeat(longest + 1), b""));
    assert_refused(&reply, Code::InvalidArgument, "the key has 1025 bytes, the maximum is 1024");
    assert_eq!(harness.replica.digests(), before);
    assert_eq!(
        was_repeated(&harness.execute(set(session, 2, &"k".repeat(longest), b""))),
        Ok(false)
    );
}

#[test]
fn query_budget() {
    let of = |budget| {
        let mut harness = Harness::new(Limits { query_budget: budget, ..Limits::default() });
        let session = harness.session();
        for number in 0..4 {
            harness.set(session, &format!("there {number}"), &[1; 100]);
        }
        harness
    };
    let default = Limits::default().query_budget;
    let cases = [
        (
            Budget { rows_read_max: 3, ..default },
            Request { reads: 3, ..Request::default() },
            Request { reads: 4, ..Request::default() },
            "3 rows read",
        ),
        (
            Budget { scan_steps_max: 3, ..default },
            Request { reads: 9, steps: 3, ..Request::default() },
            Request { steps: 4, ..Request::default() },
            "3 rows scanned",
        ),
        (
            Budget { bytes_max: 450, ..default },
            Request { steps: 4, ..Request::default() },
            Request { steps: 4, response_bytes: 100, ..Request::default() },
            "450 bytes",
        ),
    ];
    for (budget, enough, too_much, message) in cases {
        let harness = of(budget);
        assert!(harness.query(READ_ROWS, &enough).is_ok(), "{message}");
        match harness.query(READ_ROWS, &too_much) {
            Err(Failure::Refused(refusal)) => {
                assert_eq!(refusal.code, Code::ResourceExhausted);
                assert!(refusal.message.contains(message), "{}", refusal.message);
            }
            other => panic!("{message}: {other:?}"),
        }
    }
    assert_eq!(
        (default.rows_written_max, default.events_max),
        (0, 0),
        "queries cannot write rows or record events"
    );
}

#[test]
fn a_response_counts_towards_the_budget_even_without_events() {
    let budget = Budget { bytes_max: 1000, ..Limits::default().budget };
    let mut harness = Harness::new(Limits { budget, ..Limits::default() });
    let session = harness.session();
    let reply = harness.execute(call(
        session,
        1,
        LARGE_RESPONSE,
        &Request { response_bytes: 1000, ..Request::default() },
    ));
    assert_refused(&reply, Code::ResourceExhausted, "the limit of 1000 bytes");
}
