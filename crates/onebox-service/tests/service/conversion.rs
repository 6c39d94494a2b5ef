//! Scans of a table whose rows are partly converted, and partly computed from the old table.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use foundationdb_tuple::pack;
use onebox_service::execute::{apply, with_reader};
use onebox_service::key_fields::KeyFields;
use onebox_service::migration::progress::{PartitionProgress, Phase, Stage, TenantProgress};
use onebox_service::migration::step::{self, Action, Quantum};
use onebox_service::migration::{Conversion, Origin, Source};
use onebox_service::table::Absence;
use onebox_service::{
    BadRequest, Convert, EventId, IndexInfo, Lifetime, MethodId, NewRows, Outcome, Read, Reader,
    Row, Rows, Schema, Service, Spec, Table, TableInfo, TenantId, Time, Timestamp, Tx,
};

use crate::fixture::{SCHEMA, TestKeyspace, UNLIMITED, context};

const INDEX: IndexInfo = IndexInfo {
    name: "",
    fields: &[],
    unique: false,
    personal: 0,
    list: None,
    absence: Absence::Never,
};

/// A row of the old table 1, or of the new table 2. The first index is the remainder by 7. The
/// second one has a time that is always absent, and that version 1 writes as 1970.
#[derive(Clone, PartialEq, prost::Message)]
struct Number<const TABLE: u32>(#[prost(uint32, tag = "1")] u32);

impl<const TABLE: u32> Row for Number<TABLE> {
    const TABLE: u32 = TABLE;
    const NAME: &'static str = "numbers";
    const INDEXED: bool = true;
    const INDEXES: &'static [IndexInfo] = &[
        INDEX,
        IndexInfo { absence: Absence::NullSince { version: 2, times: &[(0, 2)] }, ..INDEX },
    ];
    const LIFETIME: Lifetime = match TABLE {
        1 => Lifetime {
            origin: Origin::Empty,
            replaced_in: Some(2),
            conversion: Some(Conversion::of::<Number<1>>()),
            is_dropped: false,
        },
        _ => Lifetime {
            origin: Origin::Converted(Source::of::<Self>(2, 1, &[1, 2])),
            ..Lifetime::UNLIMITED
        },
    };
    fn pack_key(&self, out: &mut Vec<u8>) {
        out.extend(pack(&self.0));
    }
    fn pack_indexes(&self, each: &mut dyn FnMut(u32, bool, Vec<u8>)) {
        each(1, false, pack(&(self.0 % 7)));
        each(2, false, Timestamp::ABSENT.to_vec());
    }
}

impl Convert for Number<1> {
    fn convert(self, new: &mut NewRows) {
        new.put(&Number::<2>(self.0));
    }
    fn restore(new: &NewRows) -> Self {
        Number(new.get::<Number<2>>().unwrap().0)
    }
}

pub(crate) const fn info<R: Row>() -> TableInfo {
    TableInfo {
        id: R::TABLE,
        name: R::NAME,
        row: "",
        key: &[],
        indexes: R::INDEXES,
        added_indexes: &[],
        lifetime: R::LIFETIME,
        is_canvas: false,
    }
}

/// A service whose event inserts numbers that are missing, and deletes those that exist.
struct Numbers;

impl Service for Numbers {
    fn schema(&self) -> &'static Schema {
        static BOTH: Schema =
            Schema { tables: &[info::<Number<1>>(), info::<Number<2>>()], ..SCHEMA };
        &BOTH
    }
    fn versions(&self) -> RangeInclusive<u32> {
        1..=2
    }
    fn apply(&self, _: EventId, numbers: &[u8], rows: &mut Rows<'_>) -> Result<(), String> {
        for number in numbers.iter().copied().map(u32::from) {
            if rows.version() == 1 {
                rows.put(&Number::<1>(number));
            } else if Table::<Number<2>>::new(rows).get(&number).is_none() {
                rows.put(&Number::<2>(number));
            } else {
                rows.delete::<Number<2>>(&number);
            }
        }
        Ok(())
    }
    fn execute(&self, _: MethodId, _: &mut Tx<'_>, _: &[u8]) -> Outcome<Vec<u8>> {
        unreachable!()
    }
    fn query(&self, _: MethodId, _: &Reader<'_>, _: &[u8]) -> Outcome<Vec<u8>> {
        unreachable!()
    }
    fn request_from_json(
        &self,
        _: MethodId,
        _: &[u8],
        _: &[(&str, &str)],
    ) -> Result<Vec<u8>, BadRequest> {
        unreachable!()
    }
    fn request_from_binary(&self, _: MethodId, _: &[u8]) -> Result<Vec<u8>, BadRequest> {
        unreachable!()
    }
    fn redact_request<'r>(&self, _: MethodId, _: &'r [u8]) -> Cow<'r, [u8]> {
        unreachable!()
    }
    fn redact_response<'r>(&self, _: MethodId, _: &'r [u8]) -> Cow<'r, [u8]> {
        unreachable!()
    }
    fn response_to_json(&self, _: MethodId, _: &[u8]) -> Result<Vec<u8>, String> {
        unreachable!()
    }
    fn specs(&self) -> Vec<Spec> {
        unreachable!()
    }
    fn refusal_to_json(&self, _: &str, _: &[u8]) -> Option<Vec<u8>> {
        unreachable!()
    }
}

fn check_scans(space: &TestKeyspace, exists: fn(&u32) -> bool) {
    let mut numbers = Vec::from_iter((0..200).filter(exists));
    for index in [0, 1] {
        let scanned = with_reader(&Numbers, space, &context(UNLIMITED), |reader| {
            let scan = || Table::<Number<2>>::new(reader).starting_with(index, &());
            [scan(), scan().rev()].map(|scan| Vec::from_iter(scan.map(|row| row.0)))
        });
        assert_eq!(scanned, Ok([numbers.clone(), numbers.iter().rev().copied().collect()]));
        numbers.sort_by_key(|number| number % 7);
    }
    let entries = with_reader(&Numbers, space, &context(UNLIMITED), |reader| {
        Table::<Number<2>>::new(reader).starting_with(2, &()).count()
    });
    assert_eq!(entries, Ok(numbers.len()), "each row has one form of its absent time");
}

#[test]
fn scans_in_both_directions_see_all_rows_at_each_step_of_a_conversion() {
    let (space, tenant) = (&mut TestKeyspace::default(), context(UNLIMITED).tenant);
    let toggle_multiples = |space: &mut TestKeyspace, of| {
        let numbers = Vec::from_iter((0..200_u8).step_by(of));
        apply(&Numbers, [(EventId(5), &numbers[..])].into_iter(), space, tenant, Time(0)).unwrap();
    };
    let advance = |space: &mut TestKeyspace| {
        let action = Action::Advance(Quantum { rows_max: 9, bytes_max: u32::MAX });
        step::execute(&Numbers, space, tenant, &action).unwrap();
        TenantProgress::read(space, tenant).unwrap().unwrap().phase()
    };
    toggle_multiples(space, 2);
    check_scans(space, |number| number % 2 == 0);
    let stage = Stage::Running as i32;
    let start =
        PartitionProgress { stage, version: 2, wants_new: true, epoch: 1, ..Default::default() };
    step::execute(&Numbers, space, TenantId::PLATFORM, &Action::Partition(start)).unwrap();
    assert_eq!(advance(space), Phase::Converting);
    toggle_multiples(space, 3);
    let steps = (0..100).position(|_| {
        check_scans(space, |number| (number % 2 == 0) != (number % 3 == 0));
        advance(space) == Phase::Switched
    });
    assert!(steps >= Some(10), "{steps:?}");
}
