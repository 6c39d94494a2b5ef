//! A run: the immutable rows of some committed entries, shared with readers.
//!
//! A run copies no rows. It shares the buffers of its entries with the memtable, and keeps the
//! places of the newest writes in key order.
//!
//! The writer sorts only small runs. The first reader of a larger run sorts it, or a merge job. The
//! rows of the platform are sorted apart, because the node's own threads read them from each view.
//! A filter spares most lookups of other rows the search, and the sort. The rows of the platform get a
//! filter only if many requests look them up, as for their logins.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use onebox_service::keyspace::{is_of_platform, table_prefix};

use super::filter::{FilterKey, empty_filter};
use super::memtable::{EntryWrites, Place};
use super::row_buffer::{Row, decode_row, head_of, is_less, row_bytes};
use super::sort::sort_positions;

/// Identifies a run within a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RunId(pub(super) u64);

#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) id: RunId,
    /// The entries to which the places refer, from the oldest to the newest.
    writes: Vec<EntryWrites>,
    /// The rows of the platform, and those of the service: in key order, each key once.
    parts: [OnceLock<Vec<Place>>; 2],
    /// The keys of the service, from the first lookup on.
    filter: OnceLock<Filter>,
    platform_filter: PlatformFilter,
    /// The [head](head_of) of every few keys of the service, from the first search on. Each step of a
    /// search in the rows themselves misses the processor's cache.
    samples: OnceLock<Vec<u128>>,
    rows: usize,
    row_bytes: usize,
}

#[derive(Debug)]
struct Filter {
    words: Vec<u64>,
    /// The [tag](FilterKey::tag) of each key in order, unless the rows were unsorted.
    tags: Vec<u8>,
}

#[derive(Debug, Default)]
struct PlatformFilter {
    words: OnceLock<Vec<u64>>,
    /// The searches without the filter.
    searches: AtomicUsize,
}

/// A search takes about as long as adding this many keys to a filter.
const ROWS_PER_SEARCH: usize = 4;
/// Most runs are merged before they have this many lookups.
const SEARCHES_BEFORE_FILTER_MIN: usize = 64;

/// A search in a smaller run is about as fast as a test of a filter.
const FILTERED_ROWS_MIN: usize = 64;

const ROWS_PER_SAMPLE: usize = 8;

/// Among more rows, a binary search is faster than a comparison of their tags.
const TAGGED_ROWS_MAX: usize = 512;

/// The memory of a row's place, and of its share of the filter and of the samples.
const BYTES_PER_ROW: usize = size_of::<Place>() + 3 + size_of::<u128>() / ROWS_PER_SAMPLE;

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
        let (parts, filter, platform_filter, samples) = Default::default();
        Run { id, writes, parts, filter, platform_filter, samples, rows, row_bytes }
    }

    /// Like [`Run::merged`], but leaves the sort of the service's rows to their first reader.
    pub(crate) fn joined(id: RunId, runs: &[Arc<Run>]) -> Run {
        let run = Run::unsorted(id, runs.iter().flat_map(|it| it.writes.iter().cloned()).collect());
        run.part(PLATFORM);
        run
    }

    /// Merges runs, given from the oldest to the newest.
    pub(crate) fn merged(id: RunId, runs: &[Arc<Run>]) -> Run {
        let count = runs.iter().map(|run| run.rows).sum();
        let (mut rows, mut places) = (Vec::with_capacity(count), Vec::with_capacity(count));
        let mut entries = Vec::new();
        for run in runs {
            let first = entries.len() as u32;
            entries.extend(&run.writes);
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
        let (mut parts, mut bytes) = ([Vec::new(), Vec::with_capacity(count)], 0);
        sort_positions(&rows, &mut |position| {
            parts[part_of(rows[position].0)].push(places[position]);
            bytes += row_bytes(rows[position]);
        });
        parts.iter_mut().for_each(Vec::shrink_to_fit);
        Run {
            id,
            writes: keep_used(&entries, &mut parts),
            rows: parts.iter().map(Vec::len).sum(),
            parts: parts.map(OnceLock::from),
            filter: OnceLock::new(),
            platform_filter: PlatformFilter::default(),
            samples: OnceLock::new(),
            row_bytes: bytes,
        }
    }

    /// Returns the number of rows. Before a merge, each write counts.
    pub(crate) fn len(&self) -> usize {
        self.rows
    }

    /// Returns the size of these rows. They count towards the memory of the memtable.
    pub(crate) fn row_bytes(&self) -> usize {
        self.row_bytes
    }

    /// Returns the memory without the rows in bytes, as it is after the first read.
    pub(crate) fn memory(&self) -> usize {
        self.rows * BYTES_PER_ROW + size_of_val(&self.writes[..])
    }

    /// Returns the value or tombstone at `key`. Returns `None` if this run does not contain the
    /// key.
    pub(crate) fn get(&self, key: &[u8], filter_key: FilterKey) -> Option<Option<&[u8]>> {
        let part = part_of(key);
        if part == PLATFORM && !self.may_have_platform_key(filter_key) {
            return None;
        }
        if part == SERVICE && self.rows >= FILTERED_ROWS_MIN {
            let Filter { words, tags } = self.filter();
            if !filter_key.may_be_in(words) {
                return None;
            }
            if !tags.is_empty()
                && let near = self.near(key)
                && near.len() <= TAGGED_ROWS_MAX
            {
                let rows = tags[near.clone()].iter().zip(&self.part(SERVICE)[near]);
                let likely = rows.filter(|(tag, _)| **tag == filter_key.tag());
                let found = likely.map(|(_, place)| self.row(*place)).find(|row| row.0 == key);
                return found.map(|(_, value)| value);
            }
        }
        let (found, value) = self.row(*self.seek(part, key, key).first()?);
        (found == key).then_some(value)
    }

    /// Returns the rows of `from <= key < to`, in one or two sorted sequences. `from` must not
    /// exceed `to`.
    pub(crate) fn ranges<'a>(
        &'a self,
        from: &'a [u8],
        to: &'a [u8],
    ) -> impl Iterator<Item = impl Iterator<Item = Row<'a>>> {
        let parts = self.seek_parts(from, to);
        // Most scans stop early, so do not search for the end of the range first.
        parts.map(move |rest| rest.iter().map(|it| self.row(*it)).take_while(move |row| row.0 < to))
    }

    /// Like [`Run::ranges`], with each sequence in descending order.
    pub(crate) fn ranges_backward<'a>(
        &'a self,
        from: &'a [u8],
        to: &'a [u8],
    ) -> impl Iterator<Item = impl Iterator<Item = Row<'a>>> {
        self.seek_parts(from, to).map(move |rest| {
            // Most ranges have few rows in one run, so the search doubles its steps.
            let is_inside = |place: &Place| is_less(self.row(*place).0, to);
            let mut bound = 1;
            while rest.get(bound - 1).is_some_and(is_inside) {
                bound *= 2;
            }
            let near = &rest[bound / 2..rest.len().min(bound - 1)];
            let end = bound / 2 + near.partition_point(is_inside);
            rest[..end].iter().rev().map(move |place| self.row(*place))
        })
    }

    /// Seeks `from` in each part that can have rows of the range.
    fn seek_parts<'a>(&'a self, from: &'a [u8], to: &'a [u8]) -> impl Iterator<Item = &'a [Place]> {
        let parts = match table_prefix(from) {
            Some(prefix) if to.starts_with(prefix) => part_of(from)..=part_of(from),
            Some(_) | None => PLATFORM..=SERVICE,
        };
        parts.map(move |part| self.seek(part, from, to)).filter(|rest| !rest.is_empty())
    }

    /// Returns the places of a part from the key `first` on, or none if all keys exceed `last`.
    fn seek(&self, part: usize, first: &[u8], last: &[u8]) -> &[Place] {
        let places = self.part(part);
        let key = |place: &Place| self.row(*place).0;
        match places.first().zip(places.last()) {
            Some((low, high)) if !is_less(last, key(low)) && !is_less(key(high), first) => {
                let near = if part == SERVICE { self.near(first) } else { 0..places.len() };
                &places[near.start + places[near].partition_point(|it| is_less(key(it), first))..]
            }
            Some(_) | None => &[],
        }
    }

    /// Returns positions in the rows of the service. All earlier keys are smaller than `key`, and all
    /// later ones are larger.
    fn near(&self, key: &[u8]) -> Range<usize> {
        let places = self.part(SERVICE);
        if places.len() < FILTERED_ROWS_MIN {
            return 0..places.len();
        }
        let samples = self.samples.get_or_init(|| {
            places.iter().step_by(ROWS_PER_SAMPLE).map(|it| head_of(self.row(*it).0)).collect()
        });
        let head = head_of(key);
        let smaller = samples.partition_point(|it| *it < head);
        let equal = match samples.get(smaller) == Some(&head) {
            true => samples[smaller..].partition_point(|it| *it == head),
            false => 0,
        };
        smaller.saturating_sub(1) * ROWS_PER_SAMPLE
            ..places.len().min((smaller + equal) * ROWS_PER_SAMPLE)
    }

    #[inline(always)]
    fn row(&self, Place { entry, offset }: Place) -> Row<'_> {
        decode_row(&mut &self.writes[entry as usize].encoded[offset as usize..])
    }

    fn filter(&self) -> &Filter {
        self.filter.get_or_init(|| {
            let (mut words, mut tags) = (empty_filter(self.rows), Vec::new());
            let mut add = |(key, _): Row<'_>| {
                let key = FilterKey::of(key);
                key.add_to(&mut words);
                key.tag()
            };
            match self.parts[SERVICE].get() {
                Some(places) => tags.extend(places.iter().map(|place| add(self.row(*place)))),
                None => self.each_write(|_| 0, |_, row| _ = add(row)),
            }
            Filter { words, tags }
        })
    }

    /// Builds the filter once the searches without it have cost as much.
    fn may_have_platform_key(&self, key: FilterKey) -> bool {
        let PlatformFilter { words, searches } = &self.platform_filter;
        if let Some(words) = words.get() {
            return key.may_be_in(words);
        }
        let places = self.part(PLATFORM);
        if places.is_empty() {
            return false;
        }
        let searches_max = SEARCHES_BEFORE_FILTER_MIN.max(places.len() / ROWS_PER_SEARCH);
        if searches.fetch_add(1, Ordering::Relaxed) == searches_max {
            let mut filter = empty_filter(places.len());
            places.iter().for_each(|place| FilterKey::of(self.row(*place).0).add_to(&mut filter));
            _ = words.set(filter);
        }
        true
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

/// Returns the entries to which a place refers, and gives the places their new numbers. Otherwise a
/// row that changes often would keep a list of all its entries.
fn keep_used(entries: &[&EntryWrites], parts: &mut [Vec<Place>]) -> Vec<EntryWrites> {
    let mut numbers = vec![None; entries.len()];
    parts.iter().flatten().for_each(|place| numbers[place.entry as usize] = Some(0));
    let mut used = Vec::new();
    for (entry, number) in entries.iter().zip(&mut numbers).filter(|it| it.1.is_some()) {
        *number = Some(used.len() as u32);
        used.push(EntryWrites::clone(entry));
    }
    for place in parts.iter_mut().flatten() {
        place.entry = numbers[place.entry as usize].expect("its entry is used");
    }
    used
}

#[cfg(test)]
mod tests {
    use onebox_service::TenantId;
    use onebox_service::keyspace::{self, PLATFORM_TABLE};

    use super::*;
    use crate::state::row_buffer::encode_row;

    #[test]
    fn rows_of_the_platform_are_found_before_and_after_they_get_a_filter() {
        let key = |number: u64| keyspace::key(TenantId::DEFAULT, PLATFORM_TABLE, 1, &number);
        // Every third row is missing, and every third one is deleted.
        let slot = |number: u64| [None, Some(None), Some(Some(&b"row"[..]))][number as usize % 3];
        let mut encoded = Vec::new();
        for (number, value) in (0..900).filter_map(|it| Some((it, slot(it)?))) {
            encode_row((&key(number), value), &mut encoded);
        }
        let writes = EntryWrites { encoded: Arc::new(encoded), rows: 600, platform_from: Some(0) };
        let run = Run::unsorted(RunId(1), vec![writes]);
        for number in (0..900).chain(0..900) {
            assert_eq!(run.get(&key(number), FilterKey::of(&key(number))), slot(number));
        }
        assert!(run.platform_filter.words.get().is_some());
    }
}
