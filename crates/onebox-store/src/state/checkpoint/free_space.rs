//! Allocates whole sectors of the checkpoint's file. Nothing of this is stored: at a start, all
//! sectors that the manifest does not name are free.
//!
//! Invariant: sectors are free only after their [`Extent`] is dropped. Each reader holds the extents
//! that it can read, and the writer holds those of the last commit until the next one is durable.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::disk::SECTOR_BYTES;

/// The free parts of one file. Clones share them.
#[derive(Clone)]
pub(crate) struct FreeSpace(Arc<Mutex<Gaps>>);

/// Adjacent bytes that are in use. They begin with a sector, and no other extent shares the last.
pub(crate) struct Extent {
    pub(crate) offset: u64,
    pub(crate) bytes: usize,
    space: FreeSpace,
}

/// No two gaps are adjacent. The last one has no end.
#[derive(Default)]
struct Gaps {
    ends_by_start: BTreeMap<u64, u64>,
    /// The size and the start of each gap.
    by_size: BTreeSet<(u64, u64)>,
    /// The approximate free bytes that still take space on the disk.
    unreleased: u64,
}

impl FreeSpace {
    /// All sectors but the header are free. `file_bytes` is the length of the file.
    pub(crate) fn new(file_bytes: u64) -> FreeSpace {
        let mut gaps = Gaps { unreleased: file_bytes, ..Gaps::default() };
        gaps.insert(SECTOR_BYTES..u64::MAX);
        FreeSpace(Arc::new(Mutex::new(gaps)))
    }

    /// Takes the beginning of the smallest gap that is large enough.
    pub(crate) fn allocate(&self, bytes: usize) -> Extent {
        let mut gaps = self.gaps();
        let (_, offset) =
            *gaps.by_size.range((padded(bytes), 0)..).next().expect("the last gap has no end");
        gaps.take(offset..offset + padded(bytes)).expect("the gap is large enough");
        Extent { offset, bytes, space: self.clone() }
    }

    /// Takes the sectors of a stored extent. Returns `None` if one of them is in use.
    pub(crate) fn claim(&self, offset: u64, bytes: usize) -> Option<Extent> {
        self.gaps().take(offset..offset + padded(bytes))?;
        Some(Extent { offset, bytes, space: self.clone() })
    }

    /// Returns the offset after the last sector in use.
    pub(crate) fn end(&self) -> u64 {
        *self.gaps().ends_by_start.last_key_value().expect("the last gap has no end").0
    }

    pub(crate) fn unreleased_bytes(&self) -> u64 {
        self.gaps().unreleased
    }

    /// Returns the gaps before the end, and counts all gaps as released.
    pub(crate) fn release(&self) -> Vec<Range<u64>> {
        let mut gaps = self.gaps();
        gaps.unreleased = 0;
        gaps.ends_by_start.iter().rev().skip(1).map(|(start, end)| *start..*end).collect()
    }

    fn gaps(&self) -> MutexGuard<'_, Gaps> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Extent {
    fn drop(&mut self) {
        self.space.gaps().free(self.offset..self.offset + padded(self.bytes));
    }
}

impl Gaps {
    fn take(&mut self, used: Range<u64>) -> Option<()> {
        let before = self.ends_by_start.range(..=used.start).next_back();
        let (&start, &end) = before.filter(|(_, end)| used.end <= **end)?;
        self.remove(start);
        self.insert(start..used.start);
        self.insert(used.end..end);
        self.unreleased = self.unreleased.saturating_sub(used.end - used.start);
        Some(())
    }

    fn free(&mut self, Range { start, end }: Range<u64>) {
        self.unreleased += end - start;
        let before = self.ends_by_start.range(..start).next_back();
        let start = before.filter(|(_, end)| **end == start).map_or(start, |(start, _)| *start);
        self.remove(start);
        let end = self.remove(end).unwrap_or(end);
        self.insert(start..end);
    }

    fn insert(&mut self, Range { start, end }: Range<u64>) {
        if start < end {
            self.ends_by_start.insert(start, end);
            self.by_size.insert((end - start, start));
        }
    }

    /// Removes the gap with this start, if there is one. Returns its end.
    fn remove(&mut self, start: u64) -> Option<u64> {
        let end = self.ends_by_start.remove(&start)?;
        self.by_size.remove(&(end - start, start));
        Some(end)
    }
}

pub(crate) fn padded(bytes: usize) -> u64 {
    (bytes as u64).next_multiple_of(SECTOR_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extents_share_no_sector_and_their_gaps_join_again() {
        let space = FreeSpace::new(0);
        let mut rng = fastrand::Rng::with_seed(1);
        let mut used: Vec<Extent> = Vec::new();
        for _ in 0..2_000 {
            let new = space.allocate(rng.usize(1..100_000));
            let end = |it: &Extent| it.offset + padded(it.bytes);
            assert!(used.iter().all(|it| end(it) <= new.offset || end(&new) <= it.offset));
            assert!(space.claim(new.offset, 1).is_none());
            used.push(new);
            if used.len() > 100 {
                used.swap_remove(rng.usize(..100));
            }
        }
        assert!(space.end() < 7_000_000, "{}", space.end());
        used.clear();
        assert_eq!((space.end(), space.release()), (SECTOR_BYTES, Vec::new()));
    }
}
