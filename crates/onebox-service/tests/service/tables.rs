//! Scans, indexes and their order.

use onebox_service::{Failure, Reason, Time};

use crate::fixture::{
    BY_CODE, BY_GROUP, Item, TestKeyspace, UNLIMITED, context, delete, item, items, put, replay,
    run, run_ok, run_query,
};

fn ids(found: impl Iterator<Item = Item>) -> Vec<u64> {
    found.map(|item| item.id).collect()
}

#[test]
fn a_scan_returns_every_row_once_and_in_order() {
    // Pages end after 16, 80, 336 and 1,360 rows.
    for rows in [0, 1, 15, 16, 17, 79, 80, 81, 336, 337, 1360, 1361, 3000] {
        let mut keyspace = TestKeyspace::default();
        // Numbers with encodings of one to eight bytes.
        let numbers: Vec<u64> = (0..rows).map(|row| row * row * row * 250_007).collect();
        let given = numbers.clone();
        run_ok(&mut keyspace, move |tx| {
            tx.record(put(given.iter().rev().map(|id| item(*id, "", "g", -(*id as i64)))))
        });
        keyspace.steps.set(0);
        let expected = numbers.clone();
        let result = run_query(&keyspace, &context(UNLIMITED), move |reader| {
            assert_eq!(ids(items(reader).all()), expected, "{rows} rows by key");
            let mut by_rank = ids(items(reader).starting_with(BY_GROUP, &"g"));
            by_rank.reverse();
            assert_eq!(by_rank, expected, "{rows} rows by index, in reverse order of ids");
            Ok(Vec::new())
        });
        assert_eq!(result, Ok(Vec::new()));
        assert_eq!(keyspace.steps.get() as u64, 2 * rows, "no row is read twice");
    }
}

#[test]
fn an_unfinished_scan_reads_only_the_pages_that_it_needs() {
    let mut keyspace = TestKeyspace::default();
    run_ok(&mut keyspace, |tx| tx.record(put((0..2000).map(|id| item(id, "", "g", 0)))));
    for (taken, fetched) in [(0, 0), (1, 16), (16, 16), (17, 80), (81, 336)] {
        keyspace.steps.set(0);
        let result = run_query(&keyspace, &context(UNLIMITED), move |reader| {
            assert_eq!(items(reader).all().take(taken).count(), taken);
            Ok(Vec::new())
        });
        assert_eq!((result, keyspace.steps.get()), (Ok(Vec::new()), fetched), "{taken} rows taken");
    }
}

#[test]
fn a_finished_scan_returns_no_more_rows() {
    let mut keyspace = TestKeyspace::default();
    run_ok(&mut keyspace, |tx| tx.record(put([item(1, "", "g", 0)])));
    let result = run_query(&keyspace, &context(UNLIMITED), |reader| {
        let mut scan = items(reader).all();
        assert_eq!(
            [scan.next().is_some(), scan.next().is_some(), scan.next().is_some()],
            [true, false, false]
        );
        Ok(Vec::new())
    });
    assert_eq!(result, Ok(Vec::new()));
}

#[test]
fn an_index_is_sorted_by_its_fields_and_then_by_the_key() {
    let mut keyspace = TestKeyspace::default();
    run_ok(&mut keyspace, |tx| {
        tx.record(put([
            item(9, "", "b", 1),
            item(4, "", "b", 1),
            item(1, "", "b", 300),
            item(2, "", "b", -300),
            item(3, "", "b", -1),
            item(5, "", "b", 0),
            item(6, "", "", 7),
            item(7, "", "a\0", 7),
            item(8, "", "ba", 7),
            item(10, "", "ä", 7),
        ]));
    });
    let result = run_query(&keyspace, &context(UNLIMITED), |reader| {
        assert_eq!(
            ids(items(reader).starting_with(BY_GROUP, &"b")),
            [2, 3, 5, 4, 9, 1],
            "without groups that only start with the same text"
        );
        assert_eq!(ids(items(reader).starting_with(BY_GROUP, &("b", 1i64))), [4, 9]);
        assert_eq!(ids(items(reader).starting_with(BY_GROUP, &"c")), [0; 0]);
        assert_eq!(
            ids(items(reader).starting_with(BY_GROUP, &())),
            [6, 7, 2, 3, 5, 4, 9, 1, 8, 10],
            "the whole index"
        );
        assert_eq!(ids(items(reader).starting_with(0, &4u64)), [4], "index 0 is the primary key");
        Ok(Vec::new())
    });
    assert_eq!(result, Ok(Vec::new()));
}

#[test]
fn writes_and_deletes_update_the_index_entries() {
    let mut keyspace = TestKeyspace::default();
    run_ok(&mut keyspace, |tx| tx.record(put([item(1, "one", "a", 1), item(2, "two", "a", 2)])));
    assert_eq!(keyspace.rows.len(), 6, "two rows with two entries each");
    run_ok(&mut keyspace, |tx| {
        // The same request sees the new entries.
        tx.record(put([item(1, "uno", "b", 1)]));
        assert_eq!(items(tx).unique(BY_CODE, &"one"), None);
        assert_eq!(items(tx).unique(BY_CODE, &"uno").map(|item| item.id), Some(1));
        assert_eq!(ids(items(tx).starting_with(BY_GROUP, &"a")), [2]);
        assert_eq!(ids(items(tx).starting_with(BY_GROUP, &"b")), [1]);
        tx.record(put([item(3, "one", "a", 0)]));
        assert_eq!(
            items(tx).unique(BY_CODE, &"one").map(|item| item.id),
            Some(3),
            "an unused code can be used again"
        );
        tx.record(delete(2));
        assert_eq!(items(tx).get(&2u64), None);
        assert_eq!(items(tx).unique(BY_CODE, &"two"), None);
        assert_eq!(ids(items(tx).starting_with(BY_GROUP, &"a")), [3]);
        tx.record(put([item(3, "", "a", 0)]));
        assert_eq!(items(tx).unique(BY_CODE, &"one"), None, "an empty code has no index entry");
    });
    assert_eq!(
        keyspace.rows.len(),
        3 + 2,
        "row, code and group of item 1; row and group of item 3"
    );
    run_ok(&mut keyspace, |tx| {
        tx.record(delete(1));
        tx.record(delete(3));
        tx.record(delete(77));
    });
    assert!(
        keyspace.rows.is_empty(),
        "deleting all rows must delete all entries: {:?}",
        keyspace.rows
    );
}

#[test]
fn a_duplicate_in_a_unique_index_refuses_a_request_and_fails_a_committed_event() {
    let mut keyspace = TestKeyspace::default();
    run_ok(&mut keyspace, |tx| tx.record(put([item(1, "one", "a", 1)])));
    run_ok(&mut keyspace, |tx| tx.record(put([item(1, "one", "b", 2)])));
    let ran = run(&mut keyspace.clone(), &context(UNLIMITED), |tx| {
        tx.record(put([item(2, "one", "a", 1)]));
        Ok(Vec::new())
    });
    let problem = "table items already has a row with the same values in index 1";
    let refusal = Reason::ValueTaken.refusal(format!("{problem}; use another value"));
    assert_eq!(ran.outcome, Err(Failure::Refused(refusal)));
    let bug = format!("event Changed (id 5): {problem}, and the index is unique");
    assert_eq!(replay(&ran.recorded, &mut keyspace.clone()), Err(Failure::Bug(bug)));
    run_ok(&mut keyspace, |tx| tx.record(put([item(1, "", "a", 1), item(2, "one", "a", 1)])));
}

#[test]
fn rows_of_other_tenants_are_invisible() {
    let mut keyspace = TestKeyspace::default();
    run_ok(&mut keyspace, |tx| tx.record(put([item(1, "one", "a", 1)])));
    for tenant in [2, 4, 30, 300] {
        let other_tenant = onebox_service::Context {
            tenant: onebox_service::TenantId(tenant),
            ..context(UNLIMITED)
        };
        let result = run_query(&keyspace, &other_tenant, |reader| {
            assert_eq!(items(reader).get(&1u64), None);
            assert_eq!(items(reader).unique(BY_CODE, &"one"), None);
            assert_eq!(items(reader).all().count(), 0);
            Ok(Vec::new())
        });
        assert_eq!(result, Ok(Vec::new()));
    }
}

#[test]
fn replaying_events_writes_the_same_rows() {
    let mut keyspace = TestKeyspace::default();
    let mut all = Vec::new();
    for round in 0..20u64 {
        all.push(run_ok(&mut keyspace, move |tx| {
            let id = tx.new_id();
            let mut change = put([
                item(id, &format!("code {id}"), "g", -(round as i64)),
                item(round % 3, "", "h", round as i64),
            ]);
            change.creates.push(id);
            tx.record(change);
            tx.record(delete(round / 2));
        }));
    }
    let mut again = TestKeyspace::default();
    for recorded in &all {
        assert_eq!(replay(recorded, &mut again), Ok(()));
    }
    assert_eq!(again.rows, keyspace.rows);
}

#[test]
fn now_is_the_time_of_the_entry() {
    let result = run_query(&TestKeyspace::default(), &context(UNLIMITED), |reader| {
        assert_eq!(onebox_service::Read::now(reader), Time(1000));
        Ok(Vec::new())
    });
    assert_eq!(result, Ok(Vec::new()));
}
