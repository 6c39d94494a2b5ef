//! An ordered map from [groups](super::memtable::group_of) of keys. Each write needs its group, so
//! the groups of recent writes are found without a search.

use std::collections::BTreeMap;
use std::ops::RangeBounds;

const RECENT_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct GroupMap<T> {
    positions: BTreeMap<u64, usize>,
    entries: Vec<(u64, T)>,
    /// The likely position of a group, at its [`slot`].
    recent: [u32; RECENT_MAX],
}

impl<T: Default> GroupMap<T> {
    pub(super) fn new() -> GroupMap<T> {
        GroupMap { positions: BTreeMap::new(), entries: Vec::new(), recent: [0; RECENT_MAX] }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    #[inline]
    pub(super) fn get(&self, group: u64) -> Option<&T> {
        let position = self.recent_position(group).or_else(|| self.positions.get(&group).copied());
        Some(&self.entries[position?].1)
    }

    #[inline]
    pub(super) fn get_or_add(&mut self, group: u64) -> &mut T {
        let position = self.recent_position(group).unwrap_or_else(|| self.find_or_add(group));
        &mut self.entries[position].1
    }

    pub(super) fn range(
        &self,
        groups: impl RangeBounds<u64>,
    ) -> impl DoubleEndedIterator<Item = &T> {
        self.positions.range(groups).map(|(_, position)| &self.entries[*position].1)
    }

    #[inline]
    fn recent_position(&self, group: u64) -> Option<usize> {
        let position = self.recent[slot(group)] as usize;
        (self.entries.get(position)?.0 == group).then_some(position)
    }

    #[inline(never)]
    fn find_or_add(&mut self, group: u64) -> usize {
        let position = *self.positions.entry(group).or_insert_with(|| {
            self.entries.push((group, T::default()));
            self.entries.len() - 1
        });
        self.recent[slot(group)] = position as u32;
        position
    }
}

/// Fibonacci hashing.
fn slot(group: u64) -> usize {
    (group.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - RECENT_MAX.ilog2())) as usize
}
