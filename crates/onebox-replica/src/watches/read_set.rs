//! Records the key ranges that a query reads.
//!
//! Invariant: a write outside of the ranges cannot change the result. They therefore include missing
//! rows, and the gaps between scanned rows.

use std::cell::RefCell;
use std::ops::Range;

use onebox_service::keyspace::{self, EachRow, PLATFORM_TABLE, end_of_prefix};
use onebox_service::mutant::mutant;
use onebox_service::row_numbers::TENANT_ROW;
use onebox_service::token_map::TokenSource;
use onebox_service::{Bytes, Fault, Keyspace, PersonKeys};

use crate::limits::WATCH_RANGES_MAX;

type KeyRange = Range<Vec<u8>>;

/// Sorted ranges that do not overlap.
#[derive(Debug, PartialEq, Eq)]
pub struct ReadSet(Vec<KeyRange>);

/// A keyspace that records its reads.
pub struct RecordingReads<'k> {
    below: &'k dyn Keyspace,
    ranges: RefCell<Vec<KeyRange>>,
}

impl ReadSet {
    fn new(mut ranges: Vec<KeyRange>) -> ReadSet {
        ranges.retain(|range| !range.is_empty());
        ranges.sort_unstable_by(|a, b| a.start.cmp(&b.start));
        join(&mut ranges, |end, start| end >= start);
        if ranges.len() > WATCH_RANGES_MAX {
            let gaps =
                ranges.windows(2).map(|pair| common_prefix(&pair[0].end, &pair[1].start).len());
            let shared_min = *Vec::from_iter(gaps).select_nth_unstable(WATCH_RANGES_MAX - 1).1;
            join(&mut ranges, |end, start| common_prefix(end, start).len() >= shared_min);
        }
        ranges.shrink_to_fit();
        ReadSet(ranges)
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        let next = self.0.partition_point(|range| &range.end[..] <= key);
        self.0.get(next).is_some_and(|range| &range.start[..] <= key)
    }

    /// Returns for each range the beginning that all of its keys have.
    pub(super) fn prefixes(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().map(|range| common_prefix(&range.start, &range.end))
    }
}

/// Joins the neighbors for whose end and start `is_close` holds.
fn join(ranges: &mut Vec<KeyRange>, is_close: impl Fn(&[u8], &[u8]) -> bool) {
    ranges.dedup_by(|next, last| {
        let joins = is_close(&last.end, &next.start);
        if joins && next.end > last.end {
            last.end = std::mem::take(&mut next.end);
        }
        joins
    });
}

fn common_prefix<'k>(one: &'k [u8], other: &[u8]) -> &'k [u8] {
    &one[..one.iter().zip(other).take_while(|(a, b)| a == b).count()]
}

fn key_after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

impl<'k> RecordingReads<'k> {
    /// Begins to record.
    pub fn of(below: &'k dyn Keyspace) -> RecordingReads<'k> {
        RecordingReads { below, ranges: RefCell::default() }
    }

    /// Returns the ranges of all reads.
    pub fn finish(self) -> ReadSet {
        ReadSet::new(self.ranges.into_inner())
    }

    /// A scan adds its whole range first, because a query that exceeds its budget unwinds.
    fn add(&self, range: KeyRange) -> usize {
        let mut ranges = self.ranges.borrow_mut();
        ranges.push(range);
        ranges.len() - 1
    }
}

impl Keyspace for RecordingReads<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        if mutant("a watch ignores missing rows") && self.below.get(key)?.is_none() {
            return Ok(None);
        }
        // Each event changes the row of its tenant, but not the key that a query reads from it.
        if !keyspace::split(key)
            .is_some_and(|it| (it.table, it.index) == (PLATFORM_TABLE, TENANT_ROW))
        {
            self.add(key.to_vec()..key_after(key));
        }
        self.below.get(key)
    }

    /// Any new token of the index can have the value of the lookup.
    fn token_source(&self, head: &[u8]) -> Option<TokenSource<'_>> {
        self.add(head.to_vec()..end_of_prefix(head.to_vec()));
        self.below.token_source(head)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        let position = self.add(from.to_vec()..to.to_vec());
        self.below.scan(from, to, &mut |key, value| {
            each(key, value).map_break(|()| self.ranges.borrow_mut()[position].end = key_after(key))
        })
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        let position = self.add(from.to_vec()..to.to_vec());
        self.below.scan_backward(from, to, &mut |key, value| {
            each(key, value).map_break(|()| self.ranges.borrow_mut()[position].start = key.to_vec())
        })
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.below.person_keys()
    }
}
