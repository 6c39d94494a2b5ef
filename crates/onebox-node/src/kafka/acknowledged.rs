//! Detects that a topic has lost acknowledged records: Kafka assigns their offsets again, or their
//! partition is gone. The offsets are only in memory, so another leader begins without them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use crate::machine::mutex::lock;

/// Series of Kafka subscriptions whose last offsets a node remembers.
const REMEMBERED_SERIES_MAX: usize = 1_024;

/// The place of a record that Kafka has acknowledged.
#[derive(Clone, Copy)]
pub(super) struct WrittenRecord {
    pub(super) partition: u32,
    pub(super) offset: i64,
}

/// The last acknowledged offset of one series in each partition.
#[derive(Clone, Default)]
pub(super) struct LastOffsets(BTreeMap<u32, i64>);

/// The offsets by series.
#[derive(Default)]
pub(super) struct Acknowledged(Mutex<BTreeMap<String, LastOffsets>>);

impl Acknowledged {
    /// Call this before a write, so that a concurrent write does not look like a loss.
    pub(super) fn get(&self, series: &str) -> LastOffsets {
        lock(&self.0).get(series).cloned().unwrap_or_default()
    }

    pub(super) fn put(&self, series: &str, offsets: LastOffsets) {
        let mut all = lock(&self.0);
        if all.len() >= REMEMBERED_SERIES_MAX && !all.contains_key(series) {
            all.clear();
        }
        all.insert(series.to_owned(), offsets);
    }
}

impl LastOffsets {
    /// Adds a batch. Returns a partition that has lost earlier records, once for each loss.
    pub(super) fn advance(&mut self, batch: &[WrittenRecord], partitions: u32) -> Option<u32> {
        // A broker reports no offset for records that it has recognized as duplicates. librdkafka
        // then numbers them -1, 0, 1 and so on, so no offset of that partition is reliable.
        let unplaced =
            BTreeSet::from_iter(batch.iter().filter(|it| it.offset < 0).map(|it| it.partition));
        let placed = || batch.iter().filter(|record| !unplaced.contains(&record.partition));
        let reused =
            placed().find(|it| self.0.get(&it.partition).is_some_and(|last| it.offset <= *last));
        let removed = self.0.keys().copied().find(|partition| *partition >= partitions);
        let lost = reused.map(|record| record.partition).or(removed);
        if lost.is_some() {
            self.0.clear();
        }
        self.0.extend(placed().map(|record| (record.partition, record.offset)));
        lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reused_offset_and_a_removed_partition_are_each_one_loss() {
        let mut last = LastOffsets::default();
        let mut write = |partition, offset, partitions| {
            last.advance(&[WrittenRecord { partition, offset }], partitions)
        };
        assert_eq!([write(0, 5, 2), write(1, 0, 2), write(0, -1, 2), write(0, 9, 2)], [None; 4]);
        assert_eq!([write(0, 9, 2), write(1, 0, 2)], [Some(0), None]);
        assert_eq!([write(0, 10, 1), write(0, 11, 1)], [Some(1), None]);
    }

    #[test]
    fn duplicates_are_no_loss_and_hide_no_later_one() {
        let mut last = LastOffsets::default();
        let mut write = |offsets: [i64; 3]| {
            last.advance(&offsets.map(|offset| WrittenRecord { partition: 0, offset }), 1)
        };
        assert_eq!([write([7, 8, 9]), write([-1, 0, 1]), write([2, 3, 4])], [None, None, Some(0)]);
    }
}
