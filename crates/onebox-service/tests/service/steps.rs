//! Dry runs, attempts, and steps that fit the budget.

use onebox_service::{Budget, Failure, Tx};

use crate::fixture::{TestKeyspace, UNLIMITED, context, item, items, put, run, run_ok};

#[test]
fn a_dry_run_sees_all_writes_and_leaves_none() {
    run_ok(&mut TestKeyspace::default(), |tx| {
        tx.record(put([item(1, "one", "a", 0)]));
        let tried = tx.run_and_discard(|tx| {
            tx.record(put([item(2, "two", "a", 0)]));
            tx.new_id();
            (items(tx).all().count(), tx.random())
        });
        assert_eq!(tried, Some((2, tx.random())));
        assert_eq!(items(tx).all().count(), 1);
    });
}

#[test]
fn a_step_halves_its_size_until_it_fits_the_remaining_budget() {
    let budget = Budget { rows_read_max: 20, ..UNLIMITED };
    let ran = run(&mut TestKeyspace::default(), &context(budget), |tx| {
        let mut step = || {
            tx.run_within_budget(100, |tx, count| {
                (0..count as u64).filter(|id| items(tx).get(id).is_none()).count()
            })
        };
        Ok(vec![step() as u8, step() as u8, step() as u8])
    });
    assert_eq!(ran.outcome, Ok(vec![12, 6, 1]));
}

#[test]
fn a_panic_in_a_dry_run_fails_the_request() {
    let ran = run(&mut TestKeyspace::default(), &context(UNLIMITED), |tx| {
        Ok(tx.run_and_discard(|_| panic!("wrong")).unwrap_or_default())
    });
    assert_eq!(ran.outcome, Err(Failure::Bug("wrong".to_owned())));
}

#[test]
fn tables_can_be_named_step_and_dry_run() {
    /// Like the generated accessors, which an inherent method of `Tx` would hide.
    trait Tables {
        fn step(&self) -> u8 {
            1
        }
        fn dry_run(&self) -> u8 {
            2
        }
    }
    impl Tables for Tx<'_> {}
    run_ok(&mut TestKeyspace::default(), |tx| assert_eq!((tx.step(), tx.dry_run()), (1, 2)));
}

#[test]
fn only_a_successful_attempt_leaves_events_and_rows() {
    let recorded = run_ok(&mut TestKeyspace::default(), |tx| {
        let failed: Result<(), u8> = tx.run_or_undo(|tx| {
            tx.record(put([item(1, "one", "a", 0)]));
            tx.new_id();
            Err(7)
        });
        assert_eq!(failed, Err(7));
        let kept: Result<usize, u8> = tx.run_or_undo(|tx| {
            tx.record(put([item(2, "two", "a", 0)]));
            Ok(items(tx).all().count())
        });
        assert_eq!(kept, Ok(1));
        assert!(items(tx).get(&2u64).is_some());
    });
    assert_eq!(recorded.iter().len(), 1);
}

#[test]
fn failed_attempts_use_the_budget_of_their_step() {
    let budget = Budget { rows_read_max: 20, ..UNLIMITED };
    let ran = run(&mut TestKeyspace::default(), &context(budget), |tx| {
        let count = tx.run_within_budget(100, |tx, count| {
            let fails = |id: &u64| tx.run_or_undo(|tx| items(tx).get(id).ok_or(())).is_err();
            (0..count as u64).filter(fails).count()
        });
        Ok(vec![count as u8])
    });
    assert_eq!(ran.outcome, Ok(vec![12]));
}
