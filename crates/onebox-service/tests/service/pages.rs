//! Backward scans, pages and their tokens.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use onebox_service::execute::with_reader;
use onebox_service::keyspace::PLATFORM_TABLE;
use onebox_service::row_numbers::TENANT_ROW;
use onebox_service::{
    Budget, Code, Context, Failure, Format, KeyspaceMut, Reader, Scan, Table, TenantId, Tx, format,
    keyspace,
};
use proptest::prelude::*;

use crate::fixture::{
    BY_CODE, BY_GROUP, Item, Running, TestKeyspace, UNLIMITED, context, delete, item, items, put,
    run, run_ok, run_query,
};
use crate::property_checks::{bytes, check};

/// The other groups are the closest neighbours of the group `g`.
fn numbered(count: u64) -> Vec<Item> {
    let group = |id: u64| ["g", "f", "g\0"][id as usize % 3];
    (0..count).map(|id| item(id, &id.to_string(), group(id), 3 - id as i64 % 7)).collect()
}

fn stored(context: &Context<'_>, rows: Vec<Item>) -> TestKeyspace {
    let mut space = TestKeyspace::default();
    let ran = run(&mut space, context, move |tx| {
        tx.record(put(rows.clone()));
        Ok(Vec::new())
    });
    assert_eq!(ran.outcome, Ok(Vec::new()));
    space
}

fn filled(count: u64) -> TestKeyspace {
    stored(&context(UNLIMITED), numbered(count))
}

fn read_as<T>(
    context: &Context<'_>,
    space: &TestKeyspace,
    query: impl FnOnce(Table<'_, Item>) -> T,
) -> T {
    let service = Running {
        feature: |_: &mut Tx<'_>| Ok(Vec::new()),
        query: |_: &Reader<'_>| Ok(Vec::new()),
    };
    with_reader(&service, space, context, |reader| query(items(reader))).unwrap()
}

fn read<T>(space: &TestKeyspace, query: impl FnOnce(Table<'_, Item>) -> T) -> T {
    read_as(&context(UNLIMITED), space, query)
}

fn pages<'t>(scan: impl Fn() -> Scan<'t, Item>, size: u32) -> Vec<Vec<Item>> {
    let (mut pages, mut token) = (Vec::new(), String::new());
    while pages.is_empty() || !token.is_empty() {
        let page = scan().page(size, &token).unwrap();
        pages.push(page.rows);
        assert!(pages.len() < 1_000, "the pages do not end");
        token = page.next_page_token;
    }
    pages
}

/// Compares both directions of a scan, its pages and `after` with the rows of the forward scan.
fn check_scan<'t>(scan: impl Fn() -> Scan<'t, Item>) {
    let mut rows = Vec::from_iter(scan());
    for is_backward in [false, true] {
        let scan = || if is_backward { scan().rev() } else { scan() };
        assert_eq!(Vec::from_iter(scan()), rows);
        for size in [1, 4, 17] {
            let pages = pages(scan, size);
            assert_eq!(pages.concat(), rows);
            assert_eq!(pages.len(), rows.len().div_ceil(size as usize).max(1));
        }
        for (position, row) in rows.iter().enumerate() {
            assert_eq!(scan().after(row).next().as_ref(), rows.get(position + 1));
        }
        rows.reverse();
    }
}

#[test]
fn pages_contain_each_row_once_in_both_directions() {
    for count in [0, 1, 16, 17, 80, 81, 300] {
        read(&filled(count), |table| {
            check_scan(|| table.all());
            check_scan(|| table.starting_with(0, &5));
            check_scan(|| table.starting_with(BY_CODE, &()));
            check_scan(|| table.starting_with(BY_GROUP, &"g"));
            check_scan(|| table.range(0, &|_| {}, &(10..count / 2)));
            check_scan(|| table.range(BY_GROUP, &|out| keyspace::pack_onto(&"g", out), &(-1..=2)));
        });
    }
}

#[test]
fn a_size_has_a_default_and_a_maximum() {
    read(&filled(1_001), |table| {
        let rows = |size| table.all().page(size, "").map(|it| it.rows.len()).map_err(|it| it.code);
        assert_eq!([0, i64::MAX, -1].map(rows), [Ok(50), Ok(1_000), Err(Code::InvalidArgument)]);
    });
}

#[test]
fn a_page_ends_with_the_row_that_reaches_one_mebibyte() {
    let context = context(Budget { key_bytes_max: u32::MAX, ..UNLIMITED });
    let rows = numbered(5).into_iter().map(|it| Item { group: "x".repeat(400_000), ..it });
    read_as(&context, &stored(&context, rows.collect()), |table| {
        for index in [0, BY_CODE] {
            let pages = pages(|| table.starting_with(index, &()).rev(), 0);
            assert_eq!(Vec::from_iter(pages.iter().map(Vec::len)), [3, 2]);
        }
    });
}

#[test]
fn the_last_page_costs_no_more_than_the_first() {
    let space = filled(1_000);
    read(&space, |table| {
        for is_backward in [false, true] {
            let forward = || table.starting_with(BY_CODE, &());
            let scan = || if is_backward { forward().rev() } else { forward() };
            let cost = |token: &str| {
                let (steps, gets) = (space.steps.get(), space.gets.get());
                assert_eq!(scan().page(10, token).unwrap().rows.len(), 10);
                (space.steps.get() - steps, space.gets.get() - gets)
            };
            let last = scan().page(990, "").unwrap().next_page_token;
            // One get reads the format, which decides whether tokens are encrypted.
            assert_eq!([cost(""), cost(&last)], [(11, 11), (10, 11)]);
        }
    });
}

#[test]
fn foreign_and_damaged_tokens_are_refused() {
    read(&filled(30), |table| {
        let group = |name: &str| table.starting_with(BY_GROUP, &name);
        let token = group("g").page(2, "").unwrap().next_page_token;
        for other in [group("f"), group("g").rev(), table.all(), table.starting_with(BY_GROUP, &())]
        {
            assert_eq!(other.page(2, &token).unwrap_err().code, Code::InvalidArgument);
        }
        for at in 1..token.len() {
            let (head, tail) = token.split_at(at);
            let other = if tail.starts_with('A') { 'B' } else { 'A' };
            for damaged in [head, &format!("{head}{other}{}", &tail[1..]), &format!("{head}ä")] {
                assert_eq!(group("g").page(2, damaged).unwrap_err().code, Code::InvalidArgument);
            }
        }
    });
}

#[test]
fn a_forged_token_leads_to_no_row_outside_of_the_scan() {
    let position = prop_oneof![
        bytes(6),
        Just(vec![0xff, 0, 0x14]),
        (-4..4_i64).prop_map(|rank| foundationdb_tuple::pack(&rank)),
    ];
    check(128, (position, 0..2_u32), |(position, direction)| {
        let fields = [foundationdb_tuple::pack(&"g"), position.clone()].concat();
        let covered = foundationdb_tuple::pack(&(1, BY_GROUP, direction, &fields[..]));
        let checksum = xxhash_rust::xxh3::xxh3_64(&covered).to_le_bytes();
        let token = URL_SAFE_NO_PAD.encode([&checksum[..], &position].concat());
        let rows = read(&filled(21), |table| {
            let scan = table.range(BY_GROUP, &|out| keyspace::pack_onto(&"g", out), &(-1..2));
            let scan = if direction == 1 { scan.rev() } else { scan };
            scan.page(0, &token).unwrap().rows
        });
        assert!(rows.iter().all(|it| it.group == "g" && (-1..2).contains(&it.rank)), "{rows:?}");
    });
}

#[test]
fn a_token_outlives_its_row_and_the_id_of_its_tenant() {
    let mut space = filled(5);
    let token = read(&space, |table| table.all().page(2, "").unwrap().next_page_token);
    let rest = |table: Table<'_, Item>| table.all().page(0, &token).unwrap().rows;
    run_ok(&mut space, |tx| tx.record(delete(1)));
    assert_eq!(read(&space, rest), numbered(5)[2..]);
    let moved = Context { tenant: TenantId(70_000), ..context(UNLIMITED) };
    assert_eq!(read_as(&moved, &stored(&moved, numbered(5)), rest), numbered(5)[2..]);
}

#[test]
fn format_7_encrypts_tokens_and_only_features_accept_the_stored_ones() {
    let (mut space, tenant) = (filled(5), context(UNLIMITED).tenant);
    space.put(&keyspace::key(tenant, PLATFORM_TABLE, TENANT_ROW, &()), &[7; 64]).unwrap();
    let [clear, encrypted] = [Format::V6, Format::V7].map(|active| {
        format::set_active(&mut space, active).unwrap();
        read(&space, |table| table.all().page(2, "").unwrap().next_page_token)
    });
    let rest = |token: &str| read(&space, |table| table.all().page(0, token).ok());
    assert_eq!(rest(&encrypted).unwrap().rows, numbered(5)[2..]);
    assert_eq!(rest(&clear), None);
    assert!(read(&space, |table| table.all().rev().page(0, &encrypted).is_err()));
    for token in [clear, encrypted] {
        run_ok(&mut space, move |tx| {
            assert_eq!(items(tx).all().page(0, &token).unwrap().rows, numbered(5)[2..]);
        });
    }
}

#[test]
fn a_scan_that_has_begun_cannot_be_reversed() {
    let result = run_query(&filled(3), &context(UNLIMITED), |reader| {
        let mut scan = items(reader).all();
        scan.next();
        Ok(scan.rev().map(|row| row.id as u8).collect())
    });
    assert!(matches!(result, Err(Failure::Bug(why)) if why.contains("before the first row")));
}
