//! The table of the register service, and the events that write it.

use onebox_service::added_index::AddedIndex;
use onebox_service::compaction::{Compact, Compactor};
use onebox_service::keyspace::pack_onto;
use onebox_service::migration::Conversion;
use onebox_service::mutant::mutant;
use onebox_service::{Apply, Event, EventId, Lifetime, Read, Row, Rows, Table};
use prost::Message;

use crate::register::tables::{self, CONVERTED_IN};

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Cell {
    #[prost(uint64, tag = "1")]
    pub(crate) key: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) value: u64,
    /// The number of writes. Maintained since version 2 of apply.
    #[prost(uint64, tag = "3")]
    pub(crate) writes: u64,
}

impl Row for Cell {
    const TABLE: u32 = 1;
    const NAME: &'static str = "cells";
    const INDEXED: bool = true;
    const ADDED_INDEXES: &'static [AddedIndex] = &[
        AddedIndex::of::<Cell>(BY_KEY, "by_key", 2),
        AddedIndex::of::<Cell>(BY_VALUE, "by_value", 2),
    ];
    const LIFETIME: Lifetime = Lifetime {
        replaced_in: Some(CONVERTED_IN),
        conversion: Some(Conversion::of::<Cell>()),
        ..Lifetime::UNLIMITED
    };
    fn pack_key(&self, out: &mut Vec<u8>) {
        pack_onto(&self.key, out);
    }
    fn pack_indexes(&self, each: &mut dyn FnMut(u32, bool, Vec<u8>)) {
        for (index, field) in [(BY_KEY, self.key), (BY_VALUE, self.value)] {
            let mut fields = Vec::new();
            pack_onto(&field, &mut fields);
            each(index, false, fields);
        }
    }
}

/// An index whose entries never move. Only the fill adds the entries of older rows.
pub(crate) const BY_KEY: u32 = 1;

/// An index whose entries move with each write, also during the fill.
pub(crate) const BY_VALUE: u32 = 2;

/// Reads a register, through the added index as soon as that index is complete.
pub(crate) fn find_cell(read: &dyn Read, key: u64) -> Option<Cell> {
    let cells = Table::<Cell>::new(read);
    if cells.is_complete(BY_KEY) {
        cells.starting_with(BY_KEY, &key).next()
    } else {
        cells.get(&key)
    }
}

/// A register was written.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Written {
    #[prost(uint64, tag = "1")]
    pub(crate) key: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) value: u64,
}

impl Event for Written {
    const ID: EventId = EventId(1);
    const NAME: &'static str = "Written";
    fn new_ids(&self, _: &mut dyn FnMut(u64)) {}
}

impl Apply for Written {
    fn apply(self, rows: &mut Rows<'_>) {
        let writes = match rows.version() {
            CONVERTED_IN.. => return tables::write(rows, self.key, self.value),
            1 => 0,
            _ => find_cell(rows, self.key).map_or(0, |cell| cell.writes) + 1,
        };
        rows.put(&Cell { key: self.key, value: self.value, writes });
    }
}

impl Compact for Written {
    /// Version 1 needs only the last write. Later versions count all writes.
    fn compact(self, stream: &mut Compactor<'_>) {
        match stream.version() {
            version if version == 1 || mutant("compaction rule drops a counted write") => {
                stream.group(0, &self.key).keep_only(&self);
            }
            version => stream.group(version as u8, &self.key).push(&self),
        }
    }
}

/// A register was written that had a value before. Recorded since version 2 of apply.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Replaced {
    #[prost(uint64, tag = "1")]
    pub(crate) key: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) value: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) before: u64,
    /// The version of apply that the event needs, or 0.
    #[prost(uint32, tag = "4")]
    pub(crate) since_version: u32,
}

impl Event for Replaced {
    const ID: EventId = EventId(2);
    const NAME: &'static str = "Replaced";
    fn new_ids(&self, _: &mut dyn FnMut(u64)) {}
    fn needed_version(&self) -> u32 {
        self.since_version
    }
}

impl Apply for Replaced {
    fn apply(self, rows: &mut Rows<'_>) {
        Written { key: self.key, value: self.value }.apply(rows);
    }
}

impl Compact for Replaced {
    fn compact(self, stream: &mut Compactor<'_>) {
        Written { key: self.key, value: self.value }.compact(stream);
    }
}
