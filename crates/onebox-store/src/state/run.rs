//! A run: the immutable rows of some committed entries, shared with readers.
//!
//! A run copies no rows. It shares the buffers of its entries with the memtable, and keeps the
//! places of the newest writes in key order.
//!
//! The writer sorts only small runs. The first reader of a larger run sorts it, or a merge job. The
//! rows of the platform are sorted apart, because the node's own threads read them from each view.

use std::sync::{Arc, OnceLock};

use onebox_service::keyspace::{is_of_platform, table_prefix};

use super::memtable::{EntryWrites, Place};
use super::row_buffer::{Row, decode_row, row_bytes};
use super::sort::sort_positions;

/// Identifies a run within a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RunId(pub(super) u64);

#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) id: RunId,
    /// The entries to which the places refer. Until both parts are sorted, the oldest is the first.
    writes: Vec<EntryWrites>,
    /// The rows of the platform, and those of the service: in key order, each key once.
    parts: [OnceLock<Vec<Place>>; 2],
    rows: usize,
    row_bytes: usize,
}

const PLATFORM: usize = 0;
const SERVICE: usize = 1;

/// Returns the position of a key in [`Run::parts`].
fn part_of(key: &[u8]) -> usize {
    if is_of_platform(key) { PLATFORM } else { SERVICE }
}

impl Run {
    /// Creates a run from the writes of entries, given from the oldest to the newest.
    pub(crate) fn unsorted(id: RunId, writes: Vec<EntryWrites>) -> Run {
        let rows = writes.iter().map(|writes| writes.rows).sum();
        let row_bytes = writes.iter().map(|writes| writes.encoded.len()).sum();
        Run { id, writes, parts: Default::default(), rows, row_bytes }
    }

    /// Merges runs, given from the oldest to the newest.
    pub(crate) fn merged(id: RunId, runs: &[Arc<Run>]) -> Run {
        let count = runs.iter().map(|run| run.rows).sum();
        let (mut rows, mut places) = (Vec::with_capacity(count), Vec::with_capacity(count));
        // Each entry, with its number in the result if one of its rows remains.
        let mut entries = Vec::new();
        for run in runs {
            let first = entries.len() as u32;
            entries.extend(run.writes.iter().map(|writes| (writes, None)));
            let mut add = |place: Place, row| {
                places.push(Place { entry: first + place.entry, ..place });
                rows.push(row);
            };
            match run.parts.each_ref().map(OnceLock::get) {
                [Some(platform), Some(service)] => {
                    platform.iter().chain(service).for_each(|place| add(*place, run.row(*place)));
                }
                _ => run.each_write(|_| 0, add),
            }
        }
        let (mut writes, mut bytes) = (Vec::new(), 0);
        let mut parts = [Vec::new(), Vec::with_capacity(count)];
        sort_positions(&rows, &mut |position| {
            let (row, place) = (rows[position], places[position]);
            let (shared, number) = &mut entries[place.entry as usize];
            let entry = *number.get_or_insert_with(|| {
                writes.push(EntryWrites::clone(shared));
                writes.len() as u32 - 1
            });
            parts[part_of(row.0)].push(Place { entry, ..place });
            bytes += row_bytes(row);
        });
        parts.iter_mut().for_each(Vec::shrink_to_fit);
        let rows = parts.iter().map(Vec::len).sum();
        Run { id, writes, parts: parts.map(OnceLock::from), rows, row_bytes: bytes }
    }

    /// Returns the number of rows. Before a merge, each write counts.
    pub(crate) fn len(&self) -> usize {
        self.rows
    }

    /// Returns the size of these rows. They count towards the memory of the memtable.
    pub(crate) fn row_bytes(&self) -> usize {
        self.row_bytes
    }

    /// Returns the memory of the places in bytes, even if they are not sorted yet.
    pub(crate) fn memory(&self) -> usize {
        self.rows * size_of::<Place>() + size_of_val(&self.writes[..])
    }

    /// Returns the value or tombstone at `key`. Returns `None` if this run does not contain the
    /// key.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        let (found, value) = self.row(*self.seek(part_of(key), key, key).first()?);
        (found == key).then_some(value)
    }

    /// Returns the rows of `from <= key < to`, in one or two sorted sequences. `from` must not
    /// exceed `to`.
    pub(crate) fn ranges<'a>(
        &'a self,
        from: &'a [u8],
        to: &'a [u8],
    ) -> impl Iterator<Item = impl Iterator<Item = Row<'a>>> {
        let parts = match table_prefix(from) {
            Some(prefix) if to.starts_with(prefix) => part_of(from)..=part_of(from),
            Some(_) | None => PLATFORM..=SERVICE,
        };
        let parts = parts.map(|part| self.seek(part, from, to)).filter(|rest| !rest.is_empty());
        // Most scans stop early, so do not search for the end of the range first.
        parts.map(move |rest| rest.iter().map(|it| self.row(*it)).take_while(move |row| row.0 < to))
    }

    /// Returns the places of a part from the key `first` on, or none if all keys exceed `last`.
    fn seek(&self, part: usize, first: &[u8], last: &[u8]) -> &[Place] {
        let places = self.part(part);
        let key = |place: &Place| self.row(*place).0;
        match places.first().zip(places.last()) {
            Some((low, high)) if key(low) <= last && first <= key(high) => {
                &places[places.partition_point(|place| key(place) < first)..]
            }
            Some(_) | None => &[],
        }
    }

    #[inline]
    fn row(&self, Place { entry, offset }: Place) -> Row<'_> {
        decode_row(&mut &self.writes[entry as usize].encoded[offset as usize..])
    }

    fn part(&self, part: usize) -> &[Place] {
        self.parts[part].get_or_init(|| {
            let (mut rows, mut places) = (Vec::new(), Vec::new());
            let start = |writes: &EntryWrites| match part {
                PLATFORM => writes.platform_from.unwrap_or(writes.encoded.len()),
                _ => 0,
            };
            self.each_write(start, |place, row| {
                if part_of(row.0) == part {
                    places.push(place);
                    rows.push(row);
                }
            });
            let mut sorted = Vec::with_capacity(rows.len());
            sort_positions(&rows, &mut |position| sorted.push(places[position]));
            sorted
        })
    }

    /// Calls `each` with the writes of all entries, from the offset that `start` returns for each.
    fn each_write<'a>(
        &'a self,
        start: impl Fn(&EntryWrites) -> usize,
        mut each: impl FnMut(Place, Row<'a>),
    ) {
        for (entry, writes) in (0..).zip(&self.writes) {
            let mut rest = &writes.encoded[start(writes)..];
            while !rest.is_empty() {
                let offset = (writes.encoded.len() - rest.len()) as u32;
                each(Place { entry, offset }, decode_row(&mut rest));
            }
        }
    }
}
