//! A hash table from the hashes of keys to numbers, with 8 bytes per entry.
//!
//! The table holds only a part of each hash, and no keys. With linear probing, a search usually
//! waits for the memory once; in a general table, it waits twice. The table consists of shards that
//! grow one at a time, so that no insertion takes long.

/// The expected entries of a shard. It grows in about 0.2 ms.
const SHARD_ENTRIES: usize = 16 << 10;
const SHARDS_MAX: usize = 256;
const SLOTS_MIN: usize = 8;

#[derive(Debug)]
pub(super) struct HashIndex {
    /// Their number is a power of two.
    shards: Box<[Shard]>,
    memory: usize,
}

/// At most three quarters of the slots are used. Their number is 0 or a power of two.
#[derive(Debug, Default)]
struct Shard {
    slots: Box<[Slot]>,
    used: usize,
}

#[derive(Debug, Clone, Copy, Default)]
struct Slot {
    /// 0 in a free slot.
    tag: u32,
    number: u32,
}

impl HashIndex {
    /// Creates an empty index that is efficient for about this many entries.
    pub(super) fn new(entries_expected: usize) -> HashIndex {
        let shards = (entries_expected / SHARD_ENTRIES).min(SHARDS_MAX).next_power_of_two();
        HashIndex { shards: (0..shards).map(|_| Shard::default()).collect(), memory: 0 }
    }

    /// Returns a number with this hash for which `is_match` returns true.
    #[inline(always)]
    pub(super) fn find(&self, hash: u64, is_match: impl Fn(u32) -> bool) -> Option<u32> {
        let shard = &self.shards[self.shard(hash)];
        Some(shard.slots[shard.position(tag_of(hash), is_match)?].number)
    }

    /// Like [`HashIndex::find`], to change the number.
    #[inline]
    pub(super) fn find_mut(
        &mut self,
        hash: u64,
        is_match: impl Fn(u32) -> bool,
    ) -> Option<&mut u32> {
        let shard = &mut self.shards[self.shard(hash)];
        Some(&mut shard.slots[shard.position(tag_of(hash), is_match)?].number)
    }

    /// Loads the first slots of these searches into the processor's cache.
    #[inline]
    pub(super) fn preload(&self, hashes: &[u64]) {
        let mut sum = 0;
        for hash in hashes {
            let slots = &self.shards[self.shard(*hash)].slots;
            let position = tag_of(*hash) as usize & slots.len().wrapping_sub(1);
            sum ^= slots.get(position).map_or(0, |slot| slot.tag);
        }
        std::hint::black_box(sum);
    }

    /// Adds an entry, even if another one has the same hash.
    #[inline]
    pub(super) fn insert(&mut self, hash: u64, number: u32) {
        let shard = self.shard(hash);
        if !self.has_room(hash) {
            self.resize(shard, (2 * self.shards[shard].slots.len()).max(SLOTS_MIN));
        }
        self.shards[shard].insert(Slot { tag: tag_of(hash), number });
    }

    /// Removes an entry.
    ///
    /// # Panics
    /// Panics if the entry does not exist.
    pub(super) fn remove(&mut self, hash: u64, number: u32) {
        let shard_number = self.shard(hash);
        let shard = &mut self.shards[shard_number];
        let position = shard.position(tag_of(hash), |other| other == number);
        shard.free(position.expect("a removed entry was inserted before"));
        let slots = shard.slots.len();
        if slots > SLOTS_MIN && shard.used < slots / 4 {
            self.resize(shard_number, slots / 2);
        }
    }

    /// Returns true if an insertion with this hash needs no further memory.
    #[inline]
    pub(super) fn has_room(&self, hash: u64) -> bool {
        let shard = &self.shards[self.shard(hash)];
        shard.used < shard.slots.len() / 4 * 3
    }

    /// Returns the memory in bytes.
    pub(super) fn memory(&self) -> usize {
        self.memory
    }

    #[cold]
    fn resize(&mut self, shard: usize, slots: usize) {
        let mut new = Shard { slots: vec![Slot::default(); slots].into(), used: 0 };
        let old = &mut self.shards[shard];
        old.slots.iter().filter(|slot| slot.tag != 0).for_each(|slot| new.insert(*slot));
        self.memory = self.memory + size_of_val(&*new.slots) - size_of_val(&*old.slots);
        *old = new;
    }

    #[inline]
    fn shard(&self, hash: u64) -> usize {
        (hash >> u32::BITS) as usize & self.shards.len().wrapping_sub(1)
    }
}

/// Returns the low half of a hash. Its low bits select the first slot of a search.
#[inline]
fn tag_of(hash: u64) -> u32 {
    (hash as u32).max(1)
}

impl Shard {
    #[inline(always)]
    fn position(&self, tag: u32, is_match: impl Fn(u32) -> bool) -> Option<usize> {
        let mask = self.slots.len().checked_sub(1)?;
        let mut position = tag as usize & mask;
        loop {
            match self.slots[position] {
                slot if slot.tag == tag && is_match(slot.number) => return Some(position),
                Slot { tag: 0, .. } => return None,
                _ => position = (position + 1) & mask,
            }
        }
    }

    #[inline]
    fn insert(&mut self, slot: Slot) {
        let mask = self.slots.len() - 1;
        let mut position = slot.tag as usize & mask;
        while self.slots[position].tag != 0 {
            position = (position + 1) & mask;
        }
        self.slots[position] = slot;
        self.used += 1;
    }

    /// Frees a slot, and moves up the entries whose searches would otherwise end there.
    fn free(&mut self, mut gap: usize) {
        let mask = self.slots.len() - 1;
        let mut position = (gap + 1) & mask;
        while self.slots[position].tag != 0 {
            let distance_from = |other: usize| position.wrapping_sub(other) & mask;
            if distance_from(self.slots[position].tag as usize) >= distance_from(gap) {
                self.slots[gap] = self.slots[position];
                gap = position;
            }
            position = (position + 1) & mask;
        }
        self.slots[gap] = Slot::default();
        self.used -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colliding_entries_are_found_until_their_removal_and_the_memory_returns() {
        let mut rng = fastrand::Rng::with_seed(1);
        let (mut index, mut entries) = (HashIndex::new(2 * SHARD_ENTRIES), Vec::new());
        for number in 0..4_000 {
            // The first half of the run mostly inserts. The hashes crowd around the last slot.
            if entries.is_empty() || rng.u32(..4_000) > number {
                let hash = rng.u64(..2) << 32 | u64::from(rng.u32(..64).wrapping_sub(32));
                index.insert(hash, number);
                entries.push((hash, number));
            } else {
                let (hash, number) = entries.swap_remove(rng.usize(..entries.len()));
                index.remove(hash, number);
                assert_eq!(index.find(hash, |other| other == number), None);
            }
            for (hash, number) in entries.iter().take(20) {
                assert_eq!(index.find(*hash, |other| other == *number), Some(*number));
            }
        }
        entries.into_iter().for_each(|(hash, number)| index.remove(hash, number));
        assert_eq!(index.memory(), 2 * SLOTS_MIN * size_of::<Slot>());
    }
}
