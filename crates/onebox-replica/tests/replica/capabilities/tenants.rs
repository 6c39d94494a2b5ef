//! Everything that belongs to a tenant has keys that begin with its id, and its events are numbered
//! without gaps.

use std::ops::ControlFlow;

use onebox_replica::Limits;
use onebox_replica::limits::{EXPIRED_PER_ENTRY_MAX, SESSION_TRIM_STEP};
use onebox_service::attempt::{Attempt, Reply, RequestStatus};
use onebox_service::{Code, Keyspace, TenantId, keyspace};

use crate::harness::{
    Harness, SECOND, assert_refused, call, create_tenant, id, index, of_tenant, response_of, set,
    touch, was_repeated, with_acknowledgement, with_key,
};
use crate::service::{LARGE_RESPONSE, NEW_ID, PANIC, Request, SET};

const MINUTE: u64 = 60 * SECOND;
pub(crate) const TENANTS: [&str; 3] = ["default", "second", "third"];

/// Returns a replica with three tenants, and a session.
pub(crate) fn with_tenants(limits: Limits) -> (Harness, u64) {
    let mut harness = Harness::new(limits);
    let creator = harness.session();
    for (sequence, name) in (1..).zip(&TENANTS[1..]) {
        assert_eq!(
            was_repeated(&harness.execute(create_tenant(creator, sequence, name))),
            Ok(false)
        );
    }
    let session = harness.session();
    (harness, session)
}

fn new_id(session: u64, sequence: u64) -> Attempt {
    let tenant = TENANTS[sequence as usize % TENANTS.len()];
    of_tenant(tenant, call(session, sequence, NEW_ID, &Request::default()))
}

/// Returns the rows of a tenant that contain one of the texts.
fn rows_with(harness: &Harness, tenant: TenantId, texts: &[&[u8]]) -> usize {
    let mut from = Vec::new();
    keyspace::pack_onto(&tenant.0, &mut from);
    let to = keyspace::end_of_prefix(from.clone());
    let mut found = 0;
    let scanned = harness.replica.view().scan(&from, &to, &mut |key, value| {
        let has = |text: &&[u8]| [key, value].iter().any(|part| contains(part, text));
        found += usize::from(texts.iter().any(has));
        ControlFlow::Continue(())
    });
    scanned.expect("the view can be read");
    found
}

fn contains(part: &[u8], text: &[u8]) -> bool {
    part.windows(text.len()).any(|window| window == text)
}

#[test]
fn the_platform_keeps_no_content_of_tenants() {
    let (mut harness, session) = with_tenants(Limits::default());
    let request = Request { response_bytes: 20, flag: true, ..Request::default() };
    let tokens = [1, 2, 3].map(|sequence| {
        let name = TENANTS[sequence as usize - 1];
        let attempt = call(session, sequence, LARGE_RESPONSE, &request);
        harness.send(of_tenant(name, with_key("my idempotency key", attempt)))
    });
    harness.run_until_idle();
    assert_eq!(tokens.map(|token| was_repeated(harness.reply(token).unwrap())), [Ok(false); 3]);
    let texts: [&[u8]; 2] = [b"my idempotency key", &[7; 20]];
    let found = [0, 1, 2, 3].map(|tenant| rows_with(&harness, TenantId(tenant), &texts));
    assert_eq!(found, [0, 3, 3, 3], "the response, the key, and the expiry of the key");
}

#[test]
fn a_session_can_call_several_tenants() {
    let (mut harness, session) = with_tenants(Limits::default());
    let last = 3 * SESSION_TRIM_STEP;
    let mut responses = Vec::new();
    // Entries with one request, and entries with many.
    for sequences in [1..2, 2..3, 3..10, 10..100, 100..last + 1] {
        let tokens: Vec<_> =
            sequences.map(|sequence| harness.send(new_id(session, sequence))).collect();
        harness.run_until_idle();
        responses.extend(tokens.iter().map(|token| response_of(harness.reply(*token).unwrap())));
    }
    let rows =
        |harness: &Harness| [1, 2, 3].map(|id| harness.rows((TenantId(id), index::RESPONSES.1)));
    assert_eq!(rows(&harness), [3, 4, 4], "one row per session, tenant and entry");
    for _ in 0..2 {
        for (sequence, response) in (1..).zip(&responses) {
            let again = harness.execute(new_id(session, sequence));
            assert_eq!((was_repeated(&again), &response_of(&again)), (Ok(true), response));
            let status = harness.request_status(id(session, sequence));
            assert!(matches!(status, RequestStatus::TookEffect { .. }), "{status:?}");
        }
        harness = harness.restarted(Limits::default());
    }
    let acknowledging = with_acknowledgement(last + 1, new_id(session, last + 1));
    assert_eq!(was_repeated(&harness.execute(acknowledging)), Ok(false));
    assert_eq!(rows(&harness), [0, 1, 0], "the acknowledged responses of all tenants were deleted");
    // Another session created two tenants.
    assert_eq!(harness.rows(index::OTHER_RESPONSES), 2);
    assert_refused(&harness.execute(new_id(session, 2)), Code::Aborted, "not retained anymore");
    harness.restarted(Limits::default());
}

#[test]
fn the_responses_of_an_expired_session_are_deleted_in_all_tenants() {
    let limits = Limits { session_idle_max: MINUTE, ..Limits::default() };
    let (mut harness, session) = with_tenants(limits);
    let many = 2 * EXPIRED_PER_ENTRY_MAX as u64 + 50;
    for sequence in 1..=many {
        assert_eq!(was_repeated(&harness.execute(new_id(session, sequence))), Ok(false));
    }
    harness.advance_clock(MINUTE);
    for _ in 0..3 {
        assert_eq!(harness.execute(new_id(session, many)), Reply::SessionGone);
        harness.session();
        harness = harness.restarted(limits);
    }
    assert_eq!(
        (harness.rows(index::SESSION), harness.rows(index::OTHER_RESPONSES)),
        (3, 0),
        "only the new sessions are left"
    );
    for tenant in [0, 1, 2, 3].map(TenantId) {
        assert_eq!(harness.rows((tenant, index::RESPONSES.1)), 0, "{tenant}");
    }
}

#[test]
fn the_idempotency_keys_of_all_tenants_expire() {
    let limits = Limits { idempotency_retention: MINUTE, ..Limits::default() };
    let (mut harness, session) = with_tenants(limits);
    let many = EXPIRED_PER_ENTRY_MAX as u64 + 50;
    for sequence in 1..=many {
        harness.send(with_key(&format!("key {sequence}"), new_id(session, sequence)));
    }
    harness.run_until_idle();
    let keys = |harness: &Harness| {
        let of = |tenant| harness.rows((TenantId(tenant), index::KEY.1));
        assert_eq!(of(1) + of(2) + of(3), {
            let of = |tenant| harness.rows((TenantId(tenant), index::KEY_EXPIRY.1));
            of(1) + of(2) + of(3)
        });
        (of(1) + of(2) + of(3), harness.rows(index::NEXT_KEY_EXPIRY))
    };
    assert_eq!(keys(&harness), (many as usize, 3), "one row per tenant states the next expiry");
    harness.advance_clock(MINUTE / 2);
    let renewed = with_key("late", set(session, many + 1, "cell", b""));
    assert_eq!(was_repeated(&harness.execute(renewed)), Ok(false));
    harness.advance_clock(MINUTE / 2);
    assert_eq!(was_repeated(&harness.execute(touch(session, many + 2))), Ok(false));
    assert_eq!(keys(&harness), (51, 2), "an entry removes a limited number of keys");
    let mut harness = harness.restarted(limits);
    assert_eq!(was_repeated(&harness.execute(touch(session, many + 3))), Ok(false));
    assert_eq!(keys(&harness), (1, 1));
    harness.advance_clock(MINUTE / 2);
    assert_eq!(was_repeated(&harness.execute(touch(session, many + 4))), Ok(false));
    assert_eq!(keys(&harness), (0, 0));
    harness.restarted(limits);
}

#[test]
fn events_are_numbered_without_gaps() {
    let (mut harness, session) = with_tenants(Limits::default());
    let only_new = Request { key: "cell".to_owned(), flag: true, ..Request::default() };
    let mut sequence = 0;
    let mut next = || {
        sequence += 1;
        sequence
    };
    for round in 1..=5 {
        for tenant in TENANTS {
            harness.send(of_tenant(tenant, set(session, next(), "cell", b"")));
            // Both record an event and are undone.
            harness.send(of_tenant(tenant, call(session, next(), SET, &only_new)));
            harness.send(of_tenant(tenant, call(session, next(), PANIC, &only_new)));
        }
        harness.send(call(session, next(), NEW_ID, &Request::default()));
        harness.run_until_idle();
        let counts: Vec<u64> = harness.event_counts().into_values().collect();
        assert_eq!(counts, [2 * round, round, round]);
        harness = harness.restarted(Limits::default());
    }
}
