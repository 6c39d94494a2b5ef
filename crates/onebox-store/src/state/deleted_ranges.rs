//! Lets scans jump over long series of tombstones, such as those at the head of a queue.
//!
//! A scan that has walked many tombstones notes their first and their last key. The writer and the
//! views have separate notes, because they see different rows.
//!
//! Invariant: no visible row lies in a noted range, so a note never changes a result.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use onebox_service::Fault;
use onebox_service::keyspace::{Direction, EachRow, successor};

use super::memtable::EntryWrites;
use super::merge_scan::EachSlot;
use super::row_buffer::decode_rows;

/// A scan looks for a note after each series of so many tombstones. A jump costs about as much.
const TOMBSTONES_PER_LOOKUP: usize = 8;
/// A scan notes its range after each series of so many tombstones.
const TOMBSTONES_PER_NOTE: usize = 16;
/// Longer series are noted more rarely, because a note costs more than a step.
const TOMBSTONES_PER_LATER_NOTE: usize = 512;
const RANGES_MAX: usize = 8_192;

/// Disjoint ranges without rows, by their first keys.
#[derive(Debug, Default)]
pub(crate) struct DeletedRanges(BTreeMap<Vec<u8>, Range>);

#[derive(Debug)]
struct Range {
    /// The key after the range.
    end: Vec<u8>,
    /// The number of the first view that has no row in the range.
    since: u64,
}

impl DeletedRanges {
    /// Removes a key from its range, because it has a row now.
    #[inline]
    pub(crate) fn exclude(&mut self, key: &[u8]) {
        if !self.0.is_empty() {
            self.split(key);
        }
    }

    fn split(&mut self, key: &[u8]) {
        let Some((first, _)) = self.around(key) else { return };
        let (first, Range { end, since }) =
            self.0.remove_entry(&first.clone()).expect("it was found");
        self.insert(first, Range { end: key.to_vec(), since });
        self.insert(successor(key), Range { end, since });
    }

    fn around(&self, key: &[u8]) -> Option<(&Vec<u8>, &Range)> {
        let before = self.0.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back();
        before.filter(|(_, range)| key < &range.end[..])
    }

    /// Adds a range, and joins it with those that it overlaps.
    fn join(&mut self, mut first: Vec<u8>, mut new: Range) {
        if let Some((earlier, _)) = self.around(&first) {
            first = earlier.clone();
        }
        let overlapping = self.0.extract_if(first.clone()..new.end.clone(), |_, _| true).last();
        if let Some((_, last)) = overlapping.filter(|(_, last)| last.end > new.end) {
            new.end = last.end;
        }
        self.insert(first, new);
    }

    fn insert(&mut self, first: Vec<u8>, range: Range) {
        if first >= range.end {
            return;
        }
        if self.0.len() >= RANGES_MAX {
            let next = self.0.range(first.clone()..).chain(&self.0).next().map(|it| it.0.clone());
            self.0.remove(&next.expect("the map is full"));
        }
        self.0.insert(first, range);
    }

    /// Returns the key at which a scan continues after a deleted one: its new `from` or `to`.
    fn beyond(&self, key: &[u8], direction: Direction, view: u64) -> Option<Vec<u8>> {
        let (first, range) = self.around(key).filter(|(_, range)| range.since <= view)?;
        Some(match direction {
            Direction::Forward => range.end.clone(),
            Direction::Backward => first.clone(),
        })
    }
}

/// The notes of one kind of reader.
pub(crate) trait Notes {
    fn beyond(&self, key: &[u8], direction: Direction) -> Option<Vec<u8>>;
    fn note(&self, first: Vec<u8>, end: Vec<u8>);
}

impl Notes for RefCell<DeletedRanges> {
    fn beyond(&self, key: &[u8], direction: Direction) -> Option<Vec<u8>> {
        self.borrow().beyond(key, direction, 0)
    }

    fn note(&self, first: Vec<u8>, end: Vec<u8>) {
        self.borrow_mut().join(first, Range { end, since: 0 });
    }
}

/// The access of one view to the notes that all views of a state share.
#[derive(Debug, Clone, Default)]
pub(crate) struct ViewNotes {
    shared: Arc<Mutex<Shared>>,
    view: u64,
}

#[derive(Debug, Default)]
struct Shared {
    ranges: DeletedRanges,
    /// The view with all committed rows. Only it adds notes, because a commit corrects only those that
    /// exist already.
    current: Option<u64>,
}

impl ViewNotes {
    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the access of a new view with all committed rows.
    pub(crate) fn publish(&mut self) -> ViewNotes {
        self.view += 1;
        self.lock().current = Some(self.view);
        self.clone()
    }

    /// Corrects the notes for the writes of a committed entry.
    pub(crate) fn commit(&self, writes: &EntryWrites) {
        let mut shared = self.lock();
        shared.current = None;
        if !shared.ranges.0.is_empty() {
            let rows = decode_rows(&writes.encoded).filter(|(_, value)| value.is_some());
            rows.for_each(|(key, _)| shared.ranges.exclude(key));
        }
    }
}

impl Notes for ViewNotes {
    fn beyond(&self, key: &[u8], direction: Direction) -> Option<Vec<u8>> {
        self.lock().ranges.beyond(key, direction, self.view)
    }

    fn note(&self, first: Vec<u8>, end: Vec<u8>) {
        let mut shared = self.lock();
        if shared.current == Some(self.view) {
            shared.ranges.join(first, Range { end, since: self.view });
        }
    }
}

/// The tombstones since the last row of a scan.
#[derive(Default)]
struct Series {
    first: Vec<u8>,
    /// The visited ones, without those in a jump.
    count: usize,
}

impl Series {
    /// Counts a tombstone. Returns the end of a jump, if one begins here.
    fn add(&mut self, key: &[u8], direction: Direction, notes: &impl Notes) -> Option<Vec<u8>> {
        if self.count == 0 {
            key.clone_into(&mut self.first);
        }
        self.count += 1;
        if !self.count.is_multiple_of(TOMBSTONES_PER_LOOKUP) {
            return None;
        }
        let is_due = |every| self.count.is_multiple_of(every);
        if is_due(TOMBSTONES_PER_LATER_NOTE)
            || (self.count < TOMBSTONES_PER_LATER_NOTE && is_due(TOMBSTONES_PER_NOTE))
        {
            notes.note(key.min(&self.first).to_vec(), successor(key.max(&self.first)));
        }
        // A jump within the last note would only cost a search.
        notes.beyond(key, direction).filter(|next| match direction {
            Direction::Forward => next.strip_suffix(&[0]) != Some(key),
            Direction::Backward => next != key,
        })
    }
}

/// Calls `each` with the rows of `from <= key < to`. `walk` visits the rows and the tombstones of a
/// range in the order of `direction`.
pub(crate) fn scan(
    notes: &impl Notes,
    direction: Direction,
    (from, to): (&[u8], &[u8]),
    walk: impl Fn(&[u8], &[u8], &mut EachSlot<'_>) -> Result<(), Fault>,
    each: &mut EachRow<'_>,
) -> Result<(), Fault> {
    let (mut series, mut jump) = (Series::default(), None::<Vec<u8>>);
    loop {
        let resumed = jump.take();
        let (from, to) = match (direction, resumed.as_deref()) {
            (_, None) => (from, to),
            (Direction::Forward, Some(next)) => (next, to),
            (Direction::Backward, Some(next)) => (from, next),
        };
        if from >= to {
            return Ok(());
        }
        walk(from, to, &mut |key, value| {
            let Some(value) = value else {
                jump = series.add(key, direction, notes);
                return if jump.is_some() {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                };
            };
            series.count = 0;
            each(key, value)
        })?;
        if jump.is_none() {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::state::row_buffer::encode_row;

    /// The rows are `true`, and the tombstones `false`.
    type Slots = BTreeMap<Vec<u8>, bool>;

    fn key(number: u32) -> Vec<u8> {
        number.to_be_bytes().into()
    }

    /// Returns the first row, and the number of steps.
    fn first(slots: &Slots, notes: &impl Notes, direction: Direction) -> (Option<Vec<u8>>, usize) {
        let (steps, mut found) = (Cell::new(0), None);
        let walk = |from: &[u8], to: &[u8], each: &mut EachSlot<'_>| {
            let mut range = slots.range(from.to_vec()..to.to_vec());
            let mut visit = |(key, is_row): (&Vec<u8>, &bool)| {
                steps.update(|steps| steps + 1);
                each(key, is_row.then_some(&[][..]))
            };
            let _ = match direction {
                Direction::Forward => range.try_for_each(&mut visit),
                Direction::Backward => range.rev().try_for_each(&mut visit),
            };
            Ok(())
        };
        let mut take = |key: &[u8], _: &[u8]| {
            found = Some(key.to_vec());
            ControlFlow::Break(())
        };
        scan(notes, direction, (&[], &[0xff; 5]), walk, &mut take).unwrap();
        (found, steps.get())
    }

    #[test]
    fn the_head_of_a_queue_costs_a_bounded_number_of_steps() {
        for direction in [Direction::Forward, Direction::Backward] {
            let mut slots = Slots::from_iter((0..5_000).map(|number| (key(number), true)));
            let notes = RefCell::<DeletedRanges>::default();
            for taken in 0..5_000 {
                let number = if direction == Direction::Forward { taken } else { 4_999 - taken };
                let (found, steps) = first(&slots, &notes, direction);
                assert_eq!(found, Some(key(number)));
                assert!(steps <= TOMBSTONES_PER_NOTE + 1, "{steps} steps after {taken} rows");
                slots.insert(key(number), false);
            }
            assert_eq!(notes.borrow().0.len(), 1);
        }
    }

    #[test]
    fn a_row_within_a_range_keeps_both_parts() {
        let mut slots = Slots::from_iter((0..5_000).map(|number| (key(number), false)));
        let notes = RefCell::<DeletedRanges>::default();
        assert_eq!(first(&slots, &notes, Direction::Forward), (None, 5_000));
        for number in [2_000, 100, 4_000] {
            notes.borrow_mut().exclude(&key(number));
            for (is_row, expected) in [(true, Some(key(number))), (false, None)] {
                slots.insert(key(number), is_row);
                let (found, steps) = first(&slots, &notes, Direction::Forward);
                assert!(
                    found == expected && steps < TOMBSTONES_PER_LATER_NOTE,
                    "{found:?}, {steps}"
                );
            }
        }
    }

    #[test]
    fn a_view_neither_uses_later_notes_nor_adds_outdated_ones() {
        let old_slots = Slots::from_iter((0..100).map(|number| (key(number), number == 50)));
        let new_slots = Slots::from_iter((0..100).map(|number| (key(number), number == 40)));
        let mut notes = ViewNotes::default();
        let old = notes.publish();
        let mut encoded = Vec::new();
        encode_row((&key(40), Some(&[])), &mut encoded);
        notes.commit(&EntryWrites { encoded: encoded.into(), rows: 1, platform_from: None });
        let new = notes.publish();
        for direction in [Direction::Forward, Direction::Backward].repeat(2) {
            assert_eq!(first(&old_slots, &old, direction).0, Some(key(50)));
            assert_eq!(first(&new_slots, &new, direction).0, Some(key(40)));
        }
        assert!(first(&new_slots, &new, Direction::Backward).1 < 30);
    }

    #[test]
    fn the_number_of_ranges_is_bounded() {
        let notes = RefCell::<DeletedRanges>::default();
        (0..2 * RANGES_MAX as u32).for_each(|it| notes.note(key(2 * it), key(2 * it + 1)));
        assert_eq!(notes.borrow().0.len(), RANGES_MAX);
    }
}
