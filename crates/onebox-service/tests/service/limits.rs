//! Budgets. A request that exceeds its budget ends immediately, before its code continues.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use onebox_service::{Budget, Code, Failure, Refusal, Tx};

use crate::fixture::{
    BY_CODE, BY_GROUP, Changed, TestKeyspace, UNLIMITED, context, item, items, put, run, run_ok,
    run_query,
};

fn exhausted(limit: &str) -> Failure {
    Failure::Refused(Refusal::platform(
        Code::ResourceExhausted,
        format!(
            "the request exceeds the limit of {limit}; send fewer items if it has a list; \
             otherwise the service must work in steps (see docs/build/large-work.md)"
        ),
    ))
}

/// Repeats a step until the request exceeds its budget. Checks the number of completed steps.
#[track_caller]
fn check(
    budget: Budget,
    steps: usize,
    limit: &str,
    step: impl Fn(&mut Tx<'_>, u64) + Send + Sync + 'static,
) -> TestKeyspace {
    let mut keyspace = TestKeyspace::default();
    run_ok(&mut keyspace, |tx| {
        tx.record(put([item(1, "one", "a", 0), item(2, "two", "a", 0), item(3, "three", "a", 0)]))
    });
    let returned = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&returned);
    let ran = run(&mut keyspace, &context(budget), move |tx| {
        for number in 0..1000 {
            step(tx, number);
            counter.fetch_add(1, Ordering::Relaxed);
        }
        Ok(Vec::new())
    });
    assert_eq!(ran.outcome, Err(exhausted(limit)));
    assert_eq!(returned.load(Ordering::Relaxed), steps, "completed steps");
    keyspace
}

#[test]
fn rows_read_max() {
    let budget = Budget { rows_read_max: 5, ..UNLIMITED };
    let keyspace = check(budget, 5, "5 rows read", |tx, _| assert!(items(tx).get(&1u64).is_some()));
    // Writing three rows reads each old row and each unique index entry.
    assert_eq!(keyspace.gets.get(), 6 + 5, "the sixth row was not read");
    check(budget, 2, "5 rows read", |tx, _| assert!(items(tx).unique(BY_CODE, &"one").is_some()));
    check(budget, 5, "5 rows read", |tx, _| {
        assert_eq!(items(tx).starting_with(BY_GROUP, &"none").count(), 0, "an empty scan counts")
    });
}

/// Without this limit, a request for 2,000,000 ids blocks the leader until another node becomes the
/// leader. The retry of the request then blocks that node too.
#[test]
fn new_ids_max() {
    let created = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&created);
    let budget = Budget { new_ids_max: 50_000, ..UNLIMITED };
    let ran = run(&mut TestKeyspace::default(), &context(budget), move |tx| {
        for _ in 0..2_000_000 {
            tx.new_id();
            counter.fetch_add(1, Ordering::Relaxed);
        }
        Ok(Vec::new())
    });
    assert_eq!(ran.outcome, Err(exhausted("50000 new ids")));
    assert_eq!(created.load(Ordering::Relaxed), 50_000);
}

#[test]
fn scan_steps_max() {
    let keyspace =
        check(Budget { scan_steps_max: 7, ..UNLIMITED }, 2, "7 rows scanned", |tx, _| {
            assert_eq!(Vec::from_iter(items(tx).all()).len(), 3)
        });
    assert_eq!(keyspace.steps.get(), 9, "the scan ended at the page that exceeds the budget");
}

#[test]
fn eight_counted_rows_cost_one_step() {
    check(Budget { scan_steps_max: 7, ..UNLIMITED }, 7 * 8 / 3, "7 rows scanned", |tx, _| {
        assert_eq!(items(tx).all().count(), 3)
    });
}

#[test]
fn a_row_that_was_only_read_ahead_does_not_count() {
    let keyspace =
        check(Budget { scan_steps_max: 7, ..UNLIMITED }, 7, "7 rows scanned", |tx, _| {
            assert!(items(tx).all().next().is_some())
        });
    assert_eq!(keyspace.steps.get(), 8 * 3, "each scan has read all rows ahead");
}

#[test]
fn rows_written_max() {
    // A new row of this table needs three writes: the row and two index entries.
    let keyspace =
        check(Budget { rows_written_max: 7, ..UNLIMITED }, 2, "7 rows written", |tx, number| {
            tx.record(put([item(100 + number, &format!("code {number}"), "b", 0)]));
        });
    assert_eq!(keyspace.rows.len(), 9 + 7, "the write that exceeds the budget was not made");
}

#[test]
fn events_max() {
    let mut ran = 0;
    check(Budget { events_max: 4, ..UNLIMITED }, 4, "4 events recorded", |tx, _| {
        tx.record(Changed::default())
    });
    let mut keyspace = TestKeyspace::default();
    for events in [4, 5] {
        let outcome =
            run(&mut keyspace, &context(Budget { events_max: 4, ..UNLIMITED }), move |tx| {
                (0..events).for_each(|_| tx.record(Changed::default()));
                Ok(Vec::new())
            });
        ran += outcome.recorded.iter().len();
    }
    assert_eq!(ran, 4 + 4, "the fifth event was not recorded");
}

#[test]
fn bytes_max() {
    let big = "x".repeat(100);
    check(
        Budget { bytes_max: 1000, ..UNLIMITED },
        4,
        "1000 bytes read and written",
        move |tx, number| {
            // The event and the row have more than 100 bytes each, an index entry only the primary
            // key.
            tx.record(put([item(100 + number, "", &big, 0)]));
        },
    );
    for (answer, fits) in [(1000, true), (1001, false)] {
        let ran = run(
            &mut TestKeyspace::default(),
            &context(Budget { bytes_max: 1000, ..UNLIMITED }),
            move |_| Ok(vec![0; answer]),
        );
        assert_eq!(ran.outcome.is_ok(), fits, "a response of {answer} bytes");
    }
    let mut keyspace = TestKeyspace::default();
    run_ok(&mut keyspace, |tx| tx.record(put([item(1, "", &"x".repeat(400), 0)])));
    let read = |times: usize, answer: usize| {
        move |reader: &onebox_service::Reader<'_>| {
            (0..times).for_each(|_| assert!(items(reader).get(&1u64).is_some()));
            Ok(vec![0; answer])
        }
    };
    let budget = context(Budget { bytes_max: 1000, ..UNLIMITED });
    assert_eq!(run_query(&keyspace, &budget, read(2, 0)), Ok(Vec::new()));
    assert_eq!(
        run_query(&keyspace, &budget, read(3, 0)),
        Err(exhausted("1000 bytes read and written"))
    );
    assert_eq!(run_query(&keyspace, &budget, read(0, 1000)), Ok(vec![0; 1000]));
    assert_eq!(
        run_query(&keyspace, &budget, read(0, 1001)),
        Err(exhausted("1000 bytes read and written")),
        "the response counts"
    );
}

/// Copying a huge string into a key for each of 50,000 reads would take minutes.
#[test]
fn a_key_that_is_too_long_is_not_read() {
    let budget = context(Budget { key_bytes_max: 71, ..UNLIMITED });
    let keyspace = TestKeyspace::default();
    for (length, fits) in [(63, true), (65, false)] {
        let code = "c".repeat(length);
        let scanned = code.clone();
        let outcomes = [
            run_query(&keyspace, &budget, move |reader| {
                assert_eq!(items(reader).unique(BY_CODE, &code), None);
                Ok(Vec::new())
            }),
            run_query(&keyspace, &budget, move |reader| {
                assert_eq!(items(reader).starting_with(BY_GROUP, &scanned).count(), 0);
                Ok(Vec::new())
            }),
        ];
        for outcome in outcomes {
            match outcome {
                Ok(_) => assert!(fits, "{length}"),
                Err(Failure::Refused(refusal)) => {
                    assert!(!fits && refusal.code == Code::InvalidArgument, "{refusal:?}");
                }
                Err(other) => panic!("{other:?}"),
            }
        }
    }
    assert_eq!((keyspace.gets.get(), keyspace.steps.get()), (1, 0));
}

#[test]
fn a_refusal_counts_like_a_response() {
    let budget = context(Budget { bytes_max: 1000, ..UNLIMITED });
    for (length, fits) in [(1000, true), (1001, false)] {
        let refusal = Refusal::platform(Code::NotFound, "x".repeat(length));
        let refused = refusal.clone();
        let ran = run(&mut TestKeyspace::default(), &budget, move |_| Err(refused.clone()));
        let expected =
            if fits { Failure::Refused(refusal) } else { exhausted("1000 bytes read and written") };
        assert_eq!(ran.outcome, Err(expected));
    }
}

#[test]
fn key_bytes_max() {
    // Five bytes for tenant, table and index, two for the string's type and end markers.
    for (length, fits) in [(60, true), (61, false)] {
        let group = "g".repeat(length);
        let ran = run(
            &mut TestKeyspace::default(),
            &context(Budget { key_bytes_max: 71, ..UNLIMITED }),
            move |tx| {
                tx.record(put([item(1, "", &group, 0)]));
                Ok(Vec::new())
            },
        );
        match ran.outcome {
            Ok(_) => assert!(fits, "{length}"),
            Err(Failure::Refused(refusal)) => {
                assert!(
                    !fits
                        && refusal.code == Code::InvalidArgument
                        && refusal.message.contains("the key has 72 bytes, the maximum is 71"),
                    "{refusal:?}"
                );
            }
            Err(other) => panic!("{other:?}"),
        }
    }
}

#[test]
fn committed_events_have_no_budget() {
    let mut keyspace = TestKeyspace::default();
    let recorded = run_ok(&mut keyspace, |tx| {
        tx.record(put((0..20_000).map(|id| item(id, "", &"g".repeat(900), 0))))
    });
    let mut again = TestKeyspace::default();
    assert_eq!(crate::fixture::replay(&recorded, &mut again), Ok(()));
    assert_eq!(again.rows.len(), 40_000);
}
