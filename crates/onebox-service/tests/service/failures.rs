//! Panics, faults and refusals while the code of a service runs.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use onebox_service::execute::{self, RecordedEvents};
use onebox_service::prefetch::prefetch;
use onebox_service::{
    Code, EventId, Failure, MethodId, Outcome, Reader, Refusal, TenantId, Time, Tx, refuse,
};

use crate::fixture::{
    Changed, Running, TestKeyspace, UNLIMITED, context, fault, item, items, put, replay, run,
    run_ok, run_query, with_new_ids,
};

#[test]
fn a_panic_is_a_bug_with_the_panic_message() {
    let outcome = |feature: fn(&mut Tx<'_>) -> Outcome<Vec<u8>>| {
        run(&mut TestKeyspace::default(), &context(UNLIMITED), feature).outcome
    };
    assert_eq!(outcome(|_| panic!("plain words")), Err(Failure::Bug("plain words".to_owned())));
    assert_eq!(
        outcome(|_| panic!("words with {}", 7)),
        Err(Failure::Bug("words with 7".to_owned()))
    );
    assert_eq!(
        outcome(|_| std::panic::panic_any(7)),
        Err(Failure::Bug("panic without a message".to_owned()))
    );
    let result = run_query(&TestKeyspace::default(), &context(UNLIMITED), |_| panic!("in a query"));
    assert_eq!(result, Err(Failure::Bug("in a query".to_owned())));
}

#[test]
fn a_panic_in_apply_fails_the_request() {
    let ran = run(&mut TestKeyspace::default(), &context(UNLIMITED), |tx| {
        tx.record(Changed { panics: true, ..put([item(1, "", "", 0)]) });
        Ok(Vec::new())
    });
    assert_eq!(ran.outcome, Err(Failure::Bug("an event that cannot be applied".to_owned())));
}

#[test]
fn the_error_for_a_committed_event_contains_the_name_of_the_event() {
    let apply = |event: u32, bytes: &[u8]| {
        let service = Running {
            feature: |_: &mut Tx<'_>| Ok(Vec::new()),
            query: |_: &Reader<'_>| Ok(Vec::new()),
        };
        execute::apply(
            &service,
            [(EventId(event), bytes)].into_iter(),
            &mut TestKeyspace::default(),
            TenantId(1),
            Time(0),
        )
    };
    let words = |failure: Result<(), Failure>| match failure {
        Err(Failure::Bug(words)) => words,
        other => panic!("expected a bug: {other:?}"),
    };
    let panics = prost::Message::encode_to_vec(&Changed { panics: true, ..Changed::default() });
    assert_eq!(words(apply(5, &panics)), "event Changed (id 5): an event that cannot be applied");
    assert_eq!(words(apply(6, &[])), "event unknown (id 6): unknown event 6");
    let undecodable = words(apply(5, &[0xff; 3]));
    assert!(undecodable.starts_with("event Changed (id 5): "), "{undecodable}");
}

#[test]
fn a_fault_ends_the_request_immediately() {
    let mut sound = TestKeyspace::default();
    run_ok(&mut sound, |tx| tx.record(put((0..20).map(|id| item(id, "", "g", 0)))));
    sound.gets.set(0);
    let mut faults = 0;
    for reads in 0..30 {
        let mut keyspace = sound.clone();
        keyspace.reads_left.set(Some(reads));
        let continued = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&continued);
        let ran = run(&mut keyspace, &context(UNLIMITED), move |tx| {
            let (row, rows) = (items(tx).get(&1u64), items(tx).all().count());
            assert!(row.is_some() && rows == 20, "rows that were read are complete");
            let id = tx.new_id();
            flag.store(true, Ordering::Relaxed);
            tx.record(with_new_ids([id]));
            Ok(Vec::new())
        });
        // Reads one row, then twenty rows, then the id counter and its floor after a restore.
        assert_eq!(continued.load(Ordering::Relaxed), reads >= 23, "{reads} reads");
        match ran.outcome {
            Err(failure) => {
                assert_eq!(failure, Failure::Fault(fault()));
                faults += 1;
            }
            Ok(_) => assert!(reads >= 23, "{reads} reads"),
        }
    }
    assert_eq!(faults, 23);
    sound.reads_left.set(Some(0));
    let result = run_query(&sound, &context(UNLIMITED), |reader| {
        Ok(vec![items(reader).get(&1u64).is_some().into()])
    });
    assert_eq!(result, Err(Failure::Fault(fault())));
}

#[test]
fn a_refusal_is_returned_unchanged_and_the_events_are_cleared() {
    let refusal = Refusal {
        code: Code::FailedPrecondition,
        kind: "fixture.v1.Full",
        message: "full".to_owned(),
        detail: vec![1, 2],
    };
    let given = refusal.clone();
    let mut keyspace = TestKeyspace::default();
    let service = Running {
        feature: move |tx: &mut Tx<'_>| {
            tx.record(put([item(1, "", "", 0)]));
            refuse(given.clone())
        },
        query: |_: &Reader<'_>| Ok(Vec::new()),
    };
    let mut recorded = RecordedEvents::default();
    for _ in 0..3 {
        let outcome = execute::execute(
            &service,
            MethodId(0),
            &[],
            &mut keyspace,
            &context(UNLIMITED),
            &mut recorded,
        );
        assert_eq!(outcome, Err(Failure::Refused(refusal.clone())));
        assert_eq!(recorded.iter().len(), 1, "cleared before each request");
    }
    recorded.clear();
    assert!(recorded.is_empty());
    assert_eq!(replay(&recorded, &mut keyspace), Ok(()));
}

#[test]
fn a_prefetch_reads_the_rows_and_changes_nothing() {
    let mut keyspace = TestKeyspace::default();
    run_ok(&mut keyspace, |tx| tx.record(put([item(1, "one", "a", 0), item(2, "two", "a", 0)])));
    let before = keyspace.rows.clone();
    let seen = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&seen);
    let service = Running {
        feature: move |tx: &mut Tx<'_>| {
            tx.record(Changed { delete: vec![1], ..put([item(3, "three", "a", -1)]) });
            let ids: Vec<u64> = items(tx)
                .starting_with(crate::fixture::BY_GROUP, &"a")
                .map(|item| item.id)
                .collect();
            assert_eq!(ids, [3, 2], "the feature sees its own writes");
            flag.store(true, Ordering::Relaxed);
            panic!("the prefetch ignores the outcome");
        },
        query: |_: &Reader<'_>| Ok(Vec::new()),
    };
    prefetch(&service, MethodId(0), &[], &keyspace, &context(UNLIMITED));
    assert!(seen.load(Ordering::Relaxed));
    assert_eq!(keyspace.rows, before);
}
