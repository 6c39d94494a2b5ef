//! Upper bounds of the existing keys. They prove that an appended row is new, without a lookup.
//!
//! Two kinds of keys are recognized:
//! - A key that is greater than all others of its [group](group_of), such as an ascending id.
//! - A key that ends with a number, if the number is higher than in all other keys with the same
//!   prefix. An example is the next line of an account.
//!
//! Invariant: the bounds cover each row that was created since the start, and each row below
//! `surveyed_below`. They never fall. Equal hashes of two prefixes only make a bound too high.

use onebox_service::keyspace::split_last_number;
use onebox_service::mutant::mutant;

use super::group_map::GroupMap;
use super::hash_index::HashIndex;
use super::memtable::{KeyHasher, group_of};

/// A prefix gets its own bound if a number up to this one follows it. Ids and times are higher. In
/// an index they would add a prefix with almost each row.
const FIRST_NUMBER_MAX: u32 = 16;

/// The memory of a prefix, on average.
const PREFIX_BYTES: usize = 14;

/// The estimated memory of a group, including its last key.
const GROUP_BYTES: usize = 128;

#[derive(Debug)]
pub(super) struct KeyBounds {
    groups: GroupMap<GroupBounds>,
    /// The highest number after a prefix, by the hash of the prefix.
    prefixes: HashIndex,
    hasher: KeyHasher,
    bytes_max: usize,
    /// `None` if the bounds cover all rows.
    surveyed_below: Option<Vec<u8>>,
}

#[derive(Debug, Default)]
struct GroupBounds {
    last_key: Vec<u8>,
    /// The highest number after the prefixes that have no bound of their own.
    shared_bound: Option<u32>,
}

impl KeyBounds {
    /// Creates bounds that cover no rows of the checkpoint.
    pub(super) fn new(bytes_max: usize, hasher: KeyHasher, has_rows: bool) -> KeyBounds {
        KeyBounds {
            groups: GroupMap::new(),
            prefixes: HashIndex::new(bytes_max / PREFIX_BYTES),
            hasher,
            bytes_max,
            surveyed_below: (has_rows && !mutant("key bounds ignore the checkpoint"))
                .then(Vec::new),
        }
    }

    /// Returns true only if no row has this key.
    #[inline]
    pub(super) fn excludes(&self, key: &[u8]) -> bool {
        if !self.covers(key) {
            return false;
        }
        let Some(group) = self.groups.get(group_of(key)) else { return true };
        *key > *group.last_key
            || split_last_number(key).is_some_and(|(prefix, number)| {
                let own = self.prefixes.find(self.hasher.hash(prefix).hash, |_| true);
                Some(number) > own.max(group.shared_bound)
            })
    }

    /// Returns true only if no row has a key in `from..to`. `from` must not exceed `to`.
    pub(super) fn excludes_range(&self, from: &[u8], to: &[u8]) -> bool {
        let is_below = |group: &GroupBounds| *from > *group.last_key;
        self.covers(to)
            && match (group_of(from), group_of(to)) {
                (first, last) if first == last => self.groups.get(first).is_none_or(is_below),
                (first, last) => self.groups.range(first..=last).all(is_below),
            }
    }

    /// Raises the bounds for a row. Returns true if they have [excluded](Self::excludes) it.
    #[inline]
    pub(super) fn add(&mut self, key: &[u8]) -> bool {
        let is_covered = self.covers(key);
        // The survey may still find the first number after this prefix.
        self.raise(key, !is_covered) && is_covered
    }

    /// Loads the bounds of the prefixes with these hashes into the processor's cache.
    #[inline]
    pub(super) fn preload(&self, hashes: &[u64]) {
        self.prefixes.preload(hashes);
    }

    /// Returns the key at which the survey continues, or `None` if it is complete.
    pub(super) fn surveyed_below(&self) -> Option<&[u8]> {
        self.surveyed_below.as_deref()
    }

    /// Raises the bounds for all rows of the checkpoint up to the key `next`.
    pub(super) fn add_surveyed<'k>(
        &mut self,
        keys: impl Iterator<Item = &'k [u8]>,
        next: Option<Vec<u8>>,
    ) {
        for key in keys {
            self.raise(key, false);
        }
        self.surveyed_below = next;
    }

    /// Returns the memory in bytes.
    pub(super) fn memory(&self) -> usize {
        self.prefixes.memory() + self.groups.len() * GROUP_BYTES
    }

    /// Returns false until the survey has passed this key.
    pub(super) fn covers(&self, key: &[u8]) -> bool {
        self.surveyed_below.as_ref().is_none_or(|end| *key < **end)
    }

    /// Returns true if the key was above a bound.
    #[inline(always)]
    fn raise(&mut self, key: &[u8], may_be_counter: bool) -> bool {
        let group = self.groups.get_or_add(group_of(key));
        let is_last = *key > *group.last_key;
        if is_last {
            key.clone_into(&mut group.last_key);
        }
        let Some((prefix, number)) = split_last_number(key) else { return is_last };
        let hash = self.hasher.hash(prefix).hash;
        let mut is_highest = Some(number) > group.shared_bound;
        if let Some(bound) = self.prefixes.find_mut(hash, |_| true) {
            is_highest &= number > *bound;
            *bound = number.max(*bound);
        } else if (number <= FIRST_NUMBER_MAX || may_be_counter)
            && (self.prefixes.memory() < self.bytes_max || self.prefixes.has_room(hash))
        {
            self.prefixes.insert(hash, number);
        } else {
            group.shared_bound = group.shared_bound.max(Some(number));
        }
        is_last || is_highest
    }
}

#[cfg(test)]
mod tests {
    use onebox_service::{TenantId, keyspace};

    use super::*;

    fn line(account: u32, number: u64) -> Vec<u8> {
        keyspace::key(TenantId(1), 3, 0, &(format!("a{account}"), number))
    }

    #[test]
    fn the_next_line_of_each_account_is_new_and_the_others_may_exist() {
        let mut bounds = KeyBounds::new(1 << 20, KeyHasher::new(1), false);
        for (number, account) in (1..300).flat_map(|n| (n as u32..320).map(move |a| (n, a))) {
            assert!(bounds.excludes(&line(account, number)));
            assert!(bounds.add(&line(account, number)) && !bounds.add(&line(account, number)));
            assert!(!bounds.excludes(&line(account, number)));
            assert!(!bounds.excludes(&line(account, 1)));
        }
    }

    #[test]
    fn full_bounds_keep_their_size_and_cover_all_rows() {
        let mut bounds = KeyBounds::new(1_000, KeyHasher::new(1), false);
        let key = |account| line(account, u64::from(account % 7));
        (0..5_000).for_each(|account| _ = bounds.add(&key(account)));
        assert!(bounds.memory() < 2_500, "{}", bounds.memory());
        assert!((0..5_000).all(|account| !bounds.excludes(&key(account))));
    }

    #[test]
    fn an_index_with_ids_needs_no_memory_per_row() {
        let mut bounds = KeyBounds::new(1 << 20, KeyHasher::new(1), false);
        for id in 1..5_000 {
            assert!(bounds.excludes(&line(id, id.into())));
            bounds.add(&line(id, id.into()));
        }
        assert!(bounds.memory() < 1_000, "{}", bounds.memory());
    }
}
