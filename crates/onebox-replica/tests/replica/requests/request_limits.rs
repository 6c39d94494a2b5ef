//! Tests of the limits on tenants, sessions, retained responses and idempotency keys. Most tests
//! are named after their limit.

use onebox_replica::Limits;
use onebox_replica::limits::{EXPIRED_PER_ENTRY_MAX, SESSION_TRIM_STEP};
use onebox_service::Code;
use onebox_service::attempt::{Attempt, Command, Reply};

use crate::harness::{
    Harness, SECOND, assert_refused, call, create_tenant, id, index, of_tenant, place_tenant,
    response_of, set, touch, was_repeated, with_acknowledgement, with_key,
};
use crate::service::{NEW_ID, Request};

const MINUTE: u64 = 60 * SECOND;

#[test]
fn tenants_max() {
    let mut harness = Harness::new(Limits { tenants_max: 3, ..Limits::default() });
    let session = harness.session();
    let created = |reply: &Reply| match reply {
        Reply::Done { response, repeated } => (response.clone(), *repeated),
        other => panic!("expected a created tenant, got {other:?}"),
    };
    assert_eq!(
        created(&harness.execute(create_tenant(session, 1, "a"))),
        (2u64.to_be_bytes().to_vec(), false)
    );
    assert_eq!(
        created(&harness.execute(create_tenant(session, 2, "b"))),
        (3u64.to_be_bytes().to_vec(), false)
    );
    assert_refused(
        &harness.execute(create_tenant(session, 3, "c")),
        Code::ResourceExhausted,
        "maximum of 3 tenants",
    );
    assert_refused(&harness.execute(create_tenant(session, 3, "b")), Code::AlreadyExists, "\"b\"");
    assert_refused(
        &harness.execute(create_tenant(session, 3, "default")),
        Code::AlreadyExists,
        "\"default\"",
    );
    assert_eq!(
        created(&harness.execute(create_tenant(session, 2, "b"))),
        (3u64.to_be_bytes().to_vec(), true)
    );
    let of_other_tenant = of_tenant("c", set(session, 4, "cell", b""));
    assert_refused(&harness.execute(of_other_tenant), Code::NotFound, "there is no tenant \"c\"");
    harness.restarted(Limits { tenants_max: 3, ..Limits::default() });
}

/// The partition to which a tenant's name hashes either has the tenant, or has its assignment to
/// another partition.
#[test]
fn a_tenant_is_either_created_here_or_assigned_to_another_partition() {
    let limits = Limits { tenants_max: 3, ..Limits::default() };
    let mut harness = Harness::new(limits);
    let session = harness.session();
    let of_tenant = |sequence, name: &str| of_tenant(name, set(session, sequence, "cell", b""));
    assert_eq!(was_repeated(&harness.execute(create_tenant(session, 1, "here"))), Ok(false));
    assert_refused(
        &harness.execute(place_tenant(session, 2, "here", 5)),
        Code::AlreadyExists,
        "tenant \"here\" exists already",
    );
    assert_eq!(was_repeated(&harness.execute(place_tenant(session, 3, "there", 5))), Ok(false));
    assert_eq!(
        was_repeated(&harness.execute(place_tenant(session, 3, "there", 5))),
        Ok(true),
        "the same request id"
    );
    assert_eq!(
        was_repeated(&harness.execute(place_tenant(session, 4, "there", 5))),
        Ok(false),
        "a new request for the same partition"
    );
    assert_refused(
        &harness.execute(place_tenant(session, 5, "there", 6)),
        Code::FailedPrecondition,
        "is assigned to partition 5; create it there",
    );
    let (create, call) = (
        harness.execute(create_tenant(session, 6, "there")),
        harness.execute(of_tenant(7, "there")),
    );
    for reply in [create, call] {
        let Reply::Refused(refusal) = reply else { panic!("expected a refusal, got {reply:?}") };
        assert_eq!(refusal.tenant_partition(), Some(5), "{}", refusal.message);
    }
    assert_eq!(was_repeated(&harness.execute(of_tenant(8, "here"))), Ok(false));
    assert_eq!(was_repeated(&harness.execute(place_tenant(session, 9, "b", 1))), Ok(false));
    assert_eq!(was_repeated(&harness.execute(place_tenant(session, 10, "c", 1))), Ok(false));
    assert_refused(
        &harness.execute(place_tenant(session, 11, "d", 1)),
        Code::ResourceExhausted,
        "maximum of 3 tenants is assigned",
    );
    harness.restarted(limits);
}

#[test]
fn sessions_max() {
    let limits = Limits { sessions_max: 2, session_idle_max: MINUTE, ..Limits::default() };
    let mut harness = Harness::new(limits);
    let first = harness.session();
    let second = harness.session();
    let before = harness.replica.digests();
    assert_refused(&harness.open_session(), Code::ResourceExhausted, "maximum of 2 sessions");
    assert_eq!(harness.replica.digests(), before);
    harness.advance_clock(MINUTE / 2);
    assert_eq!(was_repeated(&harness.execute(touch(second, 1))), Ok(false));
    harness.advance_clock(MINUTE / 2);
    // Expired sessions must not prevent the request that removes them.
    let third = harness.session();
    assert!(third > second, "session ids are not reused");
    assert_eq!(harness.rows(index::SESSION), 2);
    assert_eq!(harness.execute(set(first, 1, "cell", b"")), Reply::SessionGone);
    assert_refused(&harness.open_session(), Code::ResourceExhausted, "maximum of 2 sessions");
    harness.restarted(limits);
}

#[test]
fn session_idle_max() {
    let limits = Limits { session_idle_max: MINUTE, ..Limits::default() };
    let mut harness = Harness::new(limits);
    let (used, idle) = (harness.session(), harness.session());
    for sequence in 1..=4 {
        harness.advance_clock(MINUTE / 2);
        let attempt = if sequence % 2 == 0 {
            touch(used, sequence)
        } else {
            set(used, sequence, "cell", b"")
        };
        assert_eq!(was_repeated(&harness.execute(attempt)), Ok(false), "the session is in use");
    }
    assert_eq!(harness.execute(set(idle, 1, "cell", b"")), Reply::SessionGone);
    assert_eq!(
        harness.execute(touch(idle, 2)),
        Reply::SessionGone,
        "an expired session cannot be renewed"
    );
    assert_eq!((harness.rows(index::SESSION), harness.rows(index::SESSION_EXPIRY)), (1, 1));
    harness.advance_clock(MINUTE - 1);
    assert_eq!(
        was_repeated(&harness.execute(set(used, 5, "cell", b""))),
        Ok(false),
        "just before the expiry"
    );
    harness.advance_clock(MINUTE);
    assert_eq!(harness.execute(set(used, 6, "cell", b"")), Reply::SessionGone);
    assert_eq!(
        harness.execute(set(used, 5, "cell", b"")),
        Reply::SessionGone,
        "its responses are gone too"
    );
    let mut harness = harness.restarted(limits);
    assert_eq!(harness.execute(set(used, 6, "cell", b"")), Reply::SessionGone);
    let fresh = harness.session();
    assert!(fresh > idle);
    assert_eq!(
        (harness.rows(index::SESSION), harness.rows(index::RESPONSES)),
        (1, 0),
        "its responses were deleted"
    );
}

#[test]
fn session_window_max() {
    let mut harness = Harness::new(Limits { session_window_max: 3, ..Limits::default() });
    let session = harness.session();
    for sequence in 1..=3 {
        assert_eq!(was_repeated(&harness.execute(set(session, sequence, "cell", b""))), Ok(false));
    }
    assert_eq!(
        harness.execute(set(session, 4, "cell", b"")),
        Reply::Overloaded,
        "three responses are unacknowledged"
    );
    assert_eq!(
        was_repeated(&harness.execute(with_acknowledgement(2, set(session, 4, "cell", b"")))),
        Ok(false)
    );
    assert_eq!(
        harness.execute(with_acknowledgement(2, set(session, 5, "cell", b""))),
        Reply::Overloaded
    );
}

#[test]
fn idempotency_keys_max() {
    let limits =
        Limits { idempotency_keys_max: 2, idempotency_retention: MINUTE, ..Limits::default() };
    let mut harness = Harness::new(limits);
    let session = harness.session();
    assert_eq!(was_repeated(&harness.execute(create_tenant(session, 1, "other"))), Ok(false));
    let new_id =
        |sequence, key| with_key(key, call(session, sequence, NEW_ID, &Request::default()));
    assert_eq!(was_repeated(&harness.execute(new_id(2, "a"))), Ok(false));
    harness.advance_clock(MINUTE / 2);
    assert_eq!(was_repeated(&harness.execute(new_id(3, "b"))), Ok(false));
    let before = harness.replica.digests();
    assert_refused(
        &harness.execute(new_id(4, "c")),
        Code::ResourceExhausted,
        "too many idempotency keys",
    );
    assert_eq!(harness.replica.digests(), before, "no key is removed early");
    assert_eq!(was_repeated(&harness.execute(new_id(5, "a"))), Ok(true));
    let of_other_tenant = of_tenant("other", new_id(6, "c"));
    assert_eq!(
        was_repeated(&harness.execute(of_other_tenant)),
        Ok(false),
        "the limit applies to each tenant"
    );
    harness.advance_clock(MINUTE / 2);
    // An expired key must not prevent the request that removes it.
    assert_eq!(was_repeated(&harness.execute(new_id(7, "c"))), Ok(false));
    assert_eq!(harness.keys(), 2);
    assert_refused(
        &harness.execute(new_id(8, "d")),
        Code::ResourceExhausted,
        "too many idempotency keys",
    );
    harness.restarted(limits);
}

#[test]
fn an_expired_key_makes_room_at_the_limit() {
    let limits =
        Limits { idempotency_keys_max: 1, idempotency_retention: MINUTE, ..Limits::default() };
    let mut harness = Harness::new(limits);
    let session = harness.session();
    let new_id = |sequence: u64| {
        with_key(&sequence.to_string(), call(session, sequence, NEW_ID, &Request::default()))
    };
    for sequence in 1..=3 {
        assert_eq!(response_of(&harness.execute(new_id(sequence))).number, sequence);
        assert_eq!(harness.keys(), 1);
        harness.advance_clock(MINUTE);
    }
    harness.restarted(limits);
}

#[test]
fn idempotency_retention() {
    let limits = Limits { idempotency_retention: MINUTE, ..Limits::default() };
    let mut harness = Harness::new(limits);
    let session = harness.session();
    let new_id = |sequence| with_key("key", call(session, sequence, NEW_ID, &Request::default()));
    assert_eq!(response_of(&harness.execute(new_id(1))).number, 1);
    harness.advance_clock(MINUTE - 1);
    assert_eq!(response_of(&harness.execute(new_id(2))).number, 1, "just before the expiry");
    harness.advance_clock(1);
    assert_eq!(was_repeated(&harness.execute(new_id(3))), Err(Code::Aborted), "the key stays used");
    harness.set(session, "cell", b"");
    assert_eq!(
        (harness.keys(), harness.rows(index::KEY_EXPIRY)),
        (0, 0),
        "all rows of the key are deleted"
    );
    harness.restarted(limits);
}

#[test]
fn expired_per_entry_max() {
    let limits =
        Limits { idempotency_retention: MINUTE, session_idle_max: 2 * MINUTE, ..Limits::default() };
    let mut harness = Harness::new(limits);
    let session = harness.session();
    let many = 2 * EXPIRED_PER_ENTRY_MAX + 10;
    for number in 0..many as u64 {
        harness.send(with_key(
            &format!("key {number}"),
            call(session, number + 1, NEW_ID, &Request::default()),
        ));
        harness.send(Attempt { id: id(0, 0), command: Command::OpenSession, ..touch(session, 0) });
    }
    harness.run_until_idle();
    assert_eq!((harness.keys(), harness.rows(index::SESSION)), (many, many + 1));
    let mut left = many;
    harness.advance_clock(MINUTE);
    for sequence in 2000..2003 {
        assert_eq!(was_repeated(&harness.execute(set(session, sequence, "cell", b""))), Ok(false));
        left = left.saturating_sub(EXPIRED_PER_ENTRY_MAX);
        assert_eq!((harness.keys(), harness.rows(index::KEY_EXPIRY)), (left, left));
    }
    left = many;
    harness.advance_clock(MINUTE);
    for sequence in 2003..2006 {
        assert_eq!(was_repeated(&harness.execute(set(session, sequence, "cell", b""))), Ok(false));
        left = left.saturating_sub(EXPIRED_PER_ENTRY_MAX);
        assert_eq!(
            (harness.rows(index::SESSION), harness.rows(index::SESSION_EXPIRY)),
            (left + 1, left + 1)
        );
    }
    harness.restarted(limits);
}

#[test]
fn session_trim_step() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    let response_rows = |harness: &mut Harness, sequence, below| {
        assert_eq!(
            was_repeated(
                &harness.execute(with_acknowledgement(below, set(session, sequence, "cell", b"")))
            ),
            Ok(false)
        );
        harness.rows(index::RESPONSES)
    };
    for sequence in 1..=SESSION_TRIM_STEP {
        assert_eq!(response_rows(&mut harness, sequence, 1) as u64, sequence, "one row per entry");
    }
    assert_eq!(
        response_rows(&mut harness, 65, SESSION_TRIM_STEP - 1),
        65,
        "no rows are deleted below the step"
    );
    assert_eq!(response_rows(&mut harness, 66, SESSION_TRIM_STEP), 3, "responses 64 to 66 remain");
}

#[test]
fn a_session_with_many_responses_is_removed_over_several_entries() {
    let limits = Limits { session_idle_max: MINUTE, ..Limits::default() };
    let mut harness = Harness::new(limits);
    let many = EXPIRED_PER_ENTRY_MAX as u64 + 50;
    let (full, small) = (harness.session(), harness.session());
    for sequence in 1..=many {
        assert_eq!(was_repeated(&harness.execute(set(full, sequence, "cell", b""))), Ok(false));
    }
    assert_eq!(was_repeated(&harness.execute(set(small, 1, "cell", b""))), Ok(false));
    harness.advance_clock(MINUTE);
    let other = harness.session();
    assert_eq!(
        (harness.rows(index::RESPONSES), harness.rows(index::SESSION)),
        (51, 3),
        "one entry deletes 256 rows"
    );
    assert_eq!(
        harness.execute(set(full, many, "cell", b"")),
        Reply::SessionGone,
        "the session has expired although some rows remain"
    );
    let mut harness = harness.restarted(limits);
    assert_eq!(harness.execute(set(full, many, "cell", b"")), Reply::SessionGone);
    assert_eq!(was_repeated(&harness.execute(set(other, 1, "cell", b""))), Ok(false));
    assert_eq!(
        (harness.rows(index::RESPONSES), harness.rows(index::SESSION)),
        (1, 1),
        "the next entry deletes the rest"
    );
    assert_eq!(harness.rows(index::SESSION_EXPIRY), 1);
    harness.restarted(limits);
}
