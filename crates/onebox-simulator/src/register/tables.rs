//! The tables of the register service in versions 3 and 4 of `apply`, for simulated migrations.
//!
//! Version 3 converts each cell in place: into a count, and a row of the table for even or for odd
//! values. Version 4 rebuilds these two tables as one, and counts the writes again.

use onebox_service::keyspace::pack_onto;
use onebox_service::migration::{Origin, Source};
use onebox_service::service::TableInfo;
use onebox_service::{Convert, Lifetime, NewRows, Read, Row, Rows, Table};
use prost::Message;

use crate::register::cells::{BY_VALUE, Cell};

pub(super) const CONVERTED_IN: u32 = 3;
pub(super) const REBUILT_IN: u32 = 4;

/// The tables of all versions.
pub(super) const ALL: &[TableInfo] =
    &[info::<Cell>(), info::<Even>(), info::<Odd>(), info::<Count>(), info::<Rebuilt>()];

pub(super) const fn info<R: Row>() -> TableInfo {
    let (added_indexes, lifetime) = (R::ADDED_INDEXES, R::LIFETIME);
    TableInfo {
        id: R::TABLE,
        name: R::NAME,
        row: "",
        key: &[],
        indexes: &[],
        added_indexes,
        lifetime,
        is_canvas: false,
    }
}

/// A row of the table `ID`.
#[derive(Clone, Copy, PartialEq, Message)]
struct Part<const ID: u32> {
    #[prost(uint64, tag = "1")]
    key: u64,
    #[prost(uint64, tag = "2")]
    value: u64,
    /// Only the rebuilt table counts.
    #[prost(uint64, tag = "3")]
    writes: u64,
}

type Even = Part<2>;
type Odd = Part<3>;
/// Its value is the number of writes. Both versions of the rebuild use this table.
type Count = Part<4>;
type Rebuilt = Part<5>;

impl<const ID: u32> Row for Part<ID> {
    const TABLE: u32 = ID;
    const NAME: &'static str = ["evens", "odds", "counts", "rebuilt"][ID as usize - 2];
    const INDEXED: bool = ID < 4;
    const LIFETIME: Lifetime = Lifetime {
        origin: match ID {
            5 => Origin::Rebuilt(REBUILT_IN),
            _ => Origin::Converted(Source::of::<Self>(CONVERTED_IN, Cell::TABLE, &[BY_VALUE])),
        },
        replaced_in: if ID < 4 { Some(REBUILT_IN) } else { None },
        ..Lifetime::UNLIMITED
    };

    fn pack_key(&self, out: &mut Vec<u8>) {
        pack_onto(&self.key, out);
    }

    fn pack_indexes(&self, each: &mut dyn FnMut(u32, bool, Vec<u8>)) {
        if Self::INDEXED {
            let mut fields = Vec::new();
            pack_onto(&self.value, &mut fields);
            each(1, false, fields);
        }
    }
}

fn part<const ID: u32>(key: u64, value: u64) -> Part<ID> {
    Part { key, value, writes: 0 }
}

impl Convert for Cell {
    fn convert(self, new: &mut NewRows) {
        let Cell { key, value, writes } = self;
        match value % 2 {
            0 => new.put::<Even>(&part(key, value)),
            _ => new.put::<Odd>(&part(key, value)),
        }
        new.put::<Count>(&part(key, writes));
    }

    fn restore(new: &NewRows) -> Cell {
        let Count { key, value: writes, .. } = new.get().expect("each register has a count");
        let value = new.get::<Even>().map(|it| it.value).or(new.get::<Odd>().map(|it| it.value));
        Cell { key, value: value.expect("each register has a value"), writes }
    }
}

/// Reads a register through the new tables. Before version 3, they are computed from the cells.
pub(super) fn find(read: &dyn Read, key: u64) -> Option<Cell> {
    let writes = Table::<Count>::new(read).get(&key)?.value;
    let value = if read.version() >= REBUILT_IN {
        Table::<Rebuilt>::new(read).get(&key)?.value
    } else {
        let even = Table::<Even>::new(read).starting_with(0, &key).next().map(|it| it.value);
        even.or_else(|| Table::<Odd>::new(read).get(&key).map(|it| it.value))?
    };
    Some(Cell { key, value, writes })
}

/// Writes a register, from version 3 on.
pub(super) fn write(rows: &mut Rows<'_>, key: u64, value: u64) {
    // A backward scan in place of `get`, so that the scratch tables of a rebuild serve one.
    let last = Table::<Count>::new(rows).range(0, &|_| {}, &(..=key)).rev().next();
    let count = last.filter(|count| count.key == key).map_or(0, |count| count.value);
    if rows.version() >= REBUILT_IN {
        let writes = Table::<Rebuilt>::new(rows).get(&key).map_or(0, |it| it.writes) + 1;
        rows.put(&Rebuilt { key, value, writes });
    } else if value.is_multiple_of(2) {
        rows.delete::<Odd>(&key);
        rows.put::<Even>(&part(key, value));
    } else {
        rows.put::<Odd>(&part(key, value));
        rows.delete::<Even>(&key);
    }
    rows.put::<Count>(&part(key, count + 1));
}

/// Checks that the tables and their indexes describe the same registers.
pub(super) fn check(read: &dyn Read) -> Result<(), String> {
    check_backward::<4>(read, 0)?;
    let counts = Table::<Count>::new(read).all().map(|count| find(read, count.key));
    let expected: Option<Vec<Cell>> = counts.collect();
    let expected = expected.ok_or("a register has a count, but no value")?;
    let found: Vec<Cell> = if read.version() >= REBUILT_IN {
        let cell = |Rebuilt { key, value, writes }| Cell { key, value, writes };
        Table::<Rebuilt>::new(read).all().map(cell).collect()
    } else {
        check_backward::<2>(read, 0)?;
        check_backward::<3>(read, 1)?;
        let evens = Table::<Even>::new(read).starting_with(1, &()).map(|it| it.key);
        let odds = Table::<Odd>::new(read).starting_with(1, &()).map(|it| it.key);
        let mut keys: Vec<u64> = evens.chain(odds).collect();
        keys.sort_unstable();
        keys.into_iter().filter_map(|key| find(read, key)).collect()
    };
    if found != expected {
        return Err(format!("the new tables have {found:?} instead of {expected:?}"));
    }
    Ok(())
}

/// Checks that a backward scan of an index returns the rows of a forward scan.
fn check_backward<const ID: u32>(read: &dyn Read, index: u32) -> Result<(), String> {
    let scan = || Table::<Part<ID>>::new(read).starting_with(index, &());
    let (forward, backward) = (Vec::from_iter(scan()), Vec::from_iter(scan().rev()));
    if !forward.iter().rev().eq(&backward) {
        return Err(format!("a backward scan of {forward:?} returns {backward:?}"));
    }
    Ok(())
}
