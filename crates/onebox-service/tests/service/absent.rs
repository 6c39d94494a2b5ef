//! Absent values in the indexes of a table whose version 2 begins edition 2027.

use foundationdb_tuple::pack;
use onebox_service::added_index::activate_version;
use onebox_service::key_fields::KeyFields;
use onebox_service::table::Absence;
use onebox_service::{
    AddedIndex, Apply, Event, EventId, Failure, FieldInfo, IndexInfo, Reason, Row, Rows, Table,
    Timestamp, keyspace,
};

use crate::fixture::{SCHEMA, TestKeyspace, UNLIMITED, context, run, run_ok};

const BY_EXPIRES: u32 = 1;
const BY_CODE: u32 = 2;
/// An added unique index with the same field as [`BY_EXPIRES`].
const ADDED: u32 = 3;
const TIME: Absence = Absence::NullSince { version: 2, times: &[(0, 2)] };

/// A row, and the event that writes or deletes it.
#[derive(Clone, Copy, PartialEq, prost::Message)]
struct Voucher {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(message, optional, tag = "2")]
    expires: Option<Timestamp>,
    #[prost(uint64, optional, tag = "3")]
    code: Option<u64>,
    #[prost(bool, tag = "4")]
    is_deleted: bool,
}

const fn index(fields: &'static [FieldInfo], absence: Absence) -> IndexInfo {
    IndexInfo { name: "", fields, unique: true, personal: 0, list: None, absence }
}

fn packed(field: impl KeyFields) -> Vec<u8> {
    let mut out = Vec::new();
    field.append_to(&mut out);
    out
}

impl Row for Voucher {
    const TABLE: u32 = 1;
    const NAME: &'static str = "vouchers";
    const INDEXED: bool = true;
    const INDEXES: &'static [IndexInfo] = &[
        index(&[FieldInfo { name: "expires" }], TIME),
        index(&[FieldInfo { name: "code" }], Absence::Null),
        IndexInfo { unique: false, ..index(&[FieldInfo { name: "expires" }], TIME) },
    ];
    const ADDED_INDEXES: &'static [AddedIndex] = &[AddedIndex::of::<Self>(ADDED, "", 1).unique()];
    fn pack_key(&self, out: &mut Vec<u8>) {
        self.id.append_to(out);
    }
    fn pack_indexes(&self, each: &mut dyn FnMut(u32, bool, Vec<u8>)) {
        each(BY_EXPIRES, true, packed(self.expires));
        each(BY_CODE, true, packed(self.code));
        each(ADDED, false, packed(self.expires));
    }
}

impl Event for Voucher {
    const ID: EventId = EventId(5);
    const NAME: &'static str = "Voucher";
    fn new_ids(&self, _: &mut dyn FnMut(u64)) {}
}

impl Apply for Voucher {
    fn apply(self, rows: &mut Rows<'_>) {
        if self.is_deleted { rows.delete::<Voucher>(&self.id) } else { rows.put(&self) }
    }
}

fn voucher(id: u64, seconds: Option<i64>) -> Voucher {
    let expires = seconds.map(|seconds| Timestamp { seconds, nanos: 0 });
    Voucher { id, expires, ..Voucher::default() }
}

fn write(space: &mut TestKeyspace, row: Voucher) {
    run_ok(space, move |tx| tx.record(row));
}

fn ids(rows: impl Iterator<Item = Voucher>) -> Vec<u64> {
    rows.map(|row| row.id).collect()
}

fn check_taken(space: &TestKeyspace, row: Voucher, field: &str) {
    let ran = run(&mut space.clone(), &context(UNLIMITED), move |tx| {
        tx.record(row);
        Ok(Vec::new())
    });
    let text = format!("table vouchers already has a row with the same {field}; use another value");
    assert_eq!(ran.outcome, Err(Failure::Refused(Reason::ValueTaken.refusal(text))));
}

/// Checks the rows in the unbounded range of times, and the row at 1970-01-01.
fn check_times(space: &mut TestKeyspace, in_range: &'static [u64], at_epoch: Option<u64>) {
    run_ok(space, move |tx| {
        let table = Table::<Voucher>::new(&*tx);
        for index in [BY_EXPIRES, ADDED] {
            let range = || table.range::<Timestamp>(index, &|_| {}, &(..));
            assert_eq!(ids(range()), in_range);
            assert_eq!(range().rev().page(9, "").unwrap().rows.len(), in_range.len());
            assert_eq!(table.unique(index, &Timestamp::default()).map(|it| it.id), at_epoch);
            let all = Vec::from_iter(table.starting_with(index, &()));
            assert_eq!(all.len(), table.all().count());
            for (position, row) in all.iter().enumerate() {
                let later = Vec::from_iter(table.starting_with(index, &()).after(row));
                assert_eq!(later, all[position + 1..]);
            }
        }
    });
}

/// Returns rows of version 1, of which the first has no time, after the activation of version 2.
fn upgraded() -> TestKeyspace {
    let mut space = TestKeyspace::default();
    write(&mut space, voucher(1, None));
    write(&mut space, voucher(2, Some(-5)));
    activate_version(&SCHEMA, &mut space, 2).unwrap();
    space
}

#[test]
fn an_absent_value_equals_neither_zero_nor_another_absent_value() {
    let space = &mut upgraded();
    write(space, Voucher { code: Some(0), ..voucher(3, None) });
    check_taken(space, Voucher { code: Some(0), ..voucher(4, None) }, "code");
    run_ok(space, |tx| {
        let table = Table::<Voucher>::new(&*tx);
        assert_eq!(ids(table.range::<u64>(BY_CODE, &|_| {}, &(..7))), [3]);
        assert_eq!(ids(table.starting_with(BY_CODE, &())), [1, 2, 3]);
        assert_eq!(table.starting_with(BY_CODE, &None::<u64>).count(), 0);
        assert_eq!(table.unique(BY_CODE, &None::<u64>), None);
    });
}

#[test]
fn an_earlier_version_writes_and_finds_an_absent_time_at_1970() {
    let space = &mut TestKeyspace::default();
    write(space, voucher(1, None));
    let key = keyspace::key(context(UNLIMITED).tenant, 1, BY_EXPIRES, &(0, 0));
    assert_eq!(space.rows[&key], pack(&1));
    check_times(space, &[1], Some(1));
    check_taken(space, voucher(2, None), "expires");
}

#[test]
fn a_former_entry_is_in_no_range_and_yields_to_the_instant_1970() {
    let space = &mut upgraded();
    write(space, voucher(3, None));
    check_times(space, &[2], None);
    write(space, voucher(4, Some(0)));
    check_times(space, &[2, 4], Some(4));
    check_taken(space, voucher(1, Some(0)), "expires");
    for id in 1..=4 {
        write(space, Voucher { is_deleted: true, ..voucher(id, None) });
    }
    assert_eq!(space.rows.len(), 1, "only the active version is left");
}

#[test]
fn a_row_with_a_former_entry_can_get_the_instant_1970() {
    let space = &mut upgraded();
    write(space, voucher(1, Some(0)));
    check_times(space, &[2, 1], Some(1));
}

#[test]
fn a_fill_adds_no_second_form_of_an_entry() {
    let space = &mut upgraded();
    let added = &Voucher::ADDED_INDEXES[0];
    assert_eq!(added.fill(space, context(UNLIMITED).tenant, added.step(9, 999)), Ok(2));
    assert_eq!(space.rows, upgraded().rows);
}
