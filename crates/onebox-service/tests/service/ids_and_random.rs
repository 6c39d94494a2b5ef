//! New ids and random numbers.

use onebox_service::keyspace::{self, PLATFORM_TABLE};
use onebox_service::row_numbers::RANDOM_KEY;
use onebox_service::{Failure, KeyspaceMut, Outcome, Read, TenantId, Tx, untyped};

use crate::fixture::{TestKeyspace, UNLIMITED, context, replay, run, run_ok, with_new_ids};

fn run_outcome(
    keyspace: &mut TestKeyspace,
    feature: impl Fn(&mut Tx<'_>) -> Outcome<Vec<u8>> + Send + Sync + 'static,
) -> Result<Vec<u8>, Failure> {
    run(keyspace, &context(UNLIMITED), feature).outcome
}

#[test]
fn ids_are_consecutive_within_and_between_requests() {
    let mut keyspace = TestKeyspace::default();
    for round in 0..3u64 {
        run_ok(&mut keyspace, move |tx| {
            let ids = [tx.new_id(), tx.new_id(), tx.new_id()];
            assert_eq!(ids, [3 * round + 1, 3 * round + 2, 3 * round + 3]);
            tx.record(with_new_ids(ids));
        });
        assert_eq!(keyspace.rows.len(), 1, "one row holds the counter");
    }
}

#[test]
fn an_unrecorded_id_is_a_bug() {
    let unrecorded = |id: u64| {
        Err(Failure::Bug(format!(
            "id {id} from new_id() was not recorded in a field marked new_id of any event"
        )))
    };
    let mut keyspace = TestKeyspace::default();
    run_ok(&mut keyspace, |tx| tx.record(with_new_ids([6])));
    let one = |tx: &mut Tx<'_>| {
        tx.new_id();
        Ok(Vec::new())
    };
    assert_eq!(run_outcome(&mut keyspace.clone(), one), unrecorded(7));
    let second_of_two = |tx: &mut Tx<'_>| {
        let (first, _) = (tx.new_id(), tx.new_id());
        tx.record(with_new_ids([first]));
        Ok(Vec::new())
    };
    assert_eq!(run_outcome(&mut keyspace.clone(), second_of_two), unrecorded(8));
    let first_of_two = |tx: &mut Tx<'_>| {
        let (_, second) = (tx.new_id(), tx.new_id());
        tx.record(with_new_ids([second]));
        Ok(Vec::new())
    };
    assert_eq!(run_outcome(&mut keyspace.clone(), first_of_two), unrecorded(7));
}

#[test]
fn new_ids_continue_after_the_highest_recorded_id() {
    let mut keyspace = TestKeyspace::default();
    let mut all = Vec::new();
    all.push(run_ok(&mut keyspace, |tx| {
        tx.record(with_new_ids([100]));
        let id = tx.new_id();
        assert_eq!(id, 101, "in the request that recorded it");
        tx.record(with_new_ids([id, 50]));
        let id = tx.new_id();
        assert_eq!(id, 102, "a lower id does not reset the counter");
        tx.record(with_new_ids([id]));
    }));
    all.push(run_ok(&mut keyspace, |tx| {
        tx.record(with_new_ids([7]));
        let id = tx.new_id();
        assert_eq!(id, 103);
        tx.record(with_new_ids([id]));
    }));
    all.push(run_ok(&mut keyspace, |tx| tx.record(with_new_ids([0]))));
    let mut again = TestKeyspace::default();
    for recorded in &all {
        assert_eq!(replay(recorded, &mut again), Ok(()));
    }
    assert_eq!(again.rows, keyspace.rows, "including the counter");
}

#[test]
fn exhausting_the_ids_is_a_bug() {
    let mut keyspace = TestKeyspace::default();
    run_ok(&mut keyspace, |tx| tx.record(with_new_ids([u64::MAX])));
    let next = run_outcome(&mut keyspace, |tx| {
        tx.new_id();
        Ok(Vec::new())
    });
    assert_eq!(
        next,
        Err(Failure::Bug("the id counter of the tenant has reached its maximum".to_owned()))
    );
}

#[test]
fn each_tenant_has_its_own_id_counter() {
    let mut keyspace = TestKeyspace::default();
    run_ok(&mut keyspace, |tx| tx.record(with_new_ids([9])));
    let other_tenant =
        onebox_service::Context { tenant: onebox_service::TenantId(4), ..context(UNLIMITED) };
    let ran = run(&mut keyspace, &other_tenant, |tx| {
        let id = tx.new_id();
        tx.record(with_new_ids([id]));
        assert_eq!((tx.tenant().0, id), (4, 1));
        Ok(Vec::new())
    });
    assert_eq!(ran.outcome, Ok(Vec::new()));
}

#[test]
fn random_numbers_depend_only_on_the_seed() {
    let draw = |seed: u64| {
        let context = onebox_service::Context { seed, ..context(UNLIMITED) };
        let drawn = run(&mut TestKeyspace::default(), &context, |tx| {
            Ok((0..4).flat_map(|_| tx.random().to_be_bytes()).collect())
        });
        drawn.outcome.expect("random() cannot fail")
    };
    let first = draw(1);
    assert_eq!(draw(1), first);
    let numbers: std::collections::BTreeSet<Vec<u8>> = (0..100)
        .flat_map(|seed| draw(seed).chunks(8).map(<[u8]>::to_vec).collect::<Vec<_>>())
        .collect();
    assert_eq!(numbers.len(), 400, "every call and every seed returns a different number");
}

#[test]
fn the_first_entropy_of_a_tenant_depends_on_the_key_of_its_partition() {
    let draw = |key: [u8; 32]| {
        let mut rows = TestKeyspace::default();
        let row = keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, RANDOM_KEY, &());
        rows.put(&row, &key).unwrap();
        let ran = run(&mut rows, &context(UNLIMITED), |tx| {
            Ok(untyped::draw_entropy(tx).bytes::<16>().to_vec())
        });
        ran.outcome.unwrap()
    };
    assert_eq!(draw([1; 32]), draw([1; 32]));
    assert_ne!(draw([1; 32]), draw([2; 32]));
}
