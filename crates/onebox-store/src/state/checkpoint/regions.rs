//! The directory of the checkpoint. It divides the keys into regions, and lists the layers of each.
//!
//! ```text
//!            region a..f     region f..p     region p..
//! newest     [layer]                         [layer]
//!            [  layer  ]     [layer]
//! oldest     [   layer   ]   [   layer   ]   [   layer   ]
//! ```
//!
//! Invariants: regions do not overlap. Newer layers hide older ones. The oldest layer of a region
//! has no tombstones.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use super::layer::{Layer, LayerIndex, has_many_tombstones};
use crate::state::row_buffer::RowBuffer;

/// A full cache loads so many bytes of an index for each read that the index would have spared.
const INDEX_BYTES_PER_READ: u64 = 256;

/// The indexes of the layers of a region, from the oldest to the newest.
pub(crate) type RegionIndex = Arc<[LayerIndex]>;

/// All regions in key order. The first region also holds the keys before its first key.
#[derive(Default)]
pub(crate) struct Directory {
    pub(crate) regions: Vec<Arc<Region>>,
    /// The first keys of the regions, in one buffer for a fast search.
    first_keys: RowBuffer,
    pub(crate) next_block: u64,
    /// The bytes of the rows in all layers.
    pub(crate) bytes: u64,
    /// Their number, including tombstones and the rows that newer layers hide.
    pub(crate) rows: u64,
    /// A region has several layers.
    pub(crate) has_unmerged: bool,
    /// A flush has postponed the merge of a region with many tombstones.
    pub(crate) has_postponed: bool,
}

impl Directory {
    pub(crate) fn new(regions: Vec<Arc<Region>>, next_block: u64) -> Directory {
        let first_keys = regions.iter().map(|region| (&region.first_key[..], None)).collect();
        let bytes = regions.iter().flat_map(|it| &it.layers).map(|layer| layer.bytes).sum();
        let rows = regions.iter().flat_map(|it| &it.layers).map(|layer| layer.rows).sum();
        let has_unmerged = regions.iter().any(|it| it.layers.len() > 1);
        let has_postponed = regions.iter().any(|it| it.is_postponed());
        Directory { regions, first_keys, next_block, bytes, rows, has_unmerged, has_postponed }
    }

    /// Returns the position of the region of a key, or 0 if there are no regions.
    pub(crate) fn position(&self, key: &[u8]) -> usize {
        let next = self.first_keys.seek(key);
        let is_first_key = self.first_keys.get(next).is_some_and(|(first, _)| first == key);
        if is_first_key { next } else { next.saturating_sub(1) }
    }
}

/// The rows from a key up to the first key of the next region.
pub(crate) struct Region {
    pub(crate) first_key: Vec<u8>,
    /// From the oldest to the newest. Never empty.
    pub(crate) layers: Vec<Layer>,

    cached_index: Mutex<Option<RegionIndex>>,
    /// The cached index was used since the cache last considered its eviction.
    was_used: AtomicBool,
    /// The reads that lookups have needed since the index was last loaded.
    reads_without_index: AtomicU64,
}

impl Region {
    pub(crate) fn new(first_key: &[u8], layers: Vec<Layer>) -> Arc<Region> {
        let first_key = first_key.to_vec();
        Arc::new(Region {
            first_key,
            layers,
            cached_index: Mutex::default(),
            was_used: false.into(),
            reads_without_index: 0.into(),
        })
    }

    /// Returns true if the region has so many tombstones that only a lack of space has kept them.
    pub(crate) fn is_postponed(&self) -> bool {
        self.layers.len() > 1 && has_many_tombstones(&self.layers, 0)
    }

    /// Returns the approximate size of the index.
    fn index_bytes(&self) -> u64 {
        self.layers
            .iter()
            .map(|layer| 2 * layer.rows + 32 * (layer.blocks.end - layer.blocks.start))
            .sum()
    }

    /// Counts a read that the index would have spared.
    pub(crate) fn count_read(&self) {
        self.reads_without_index.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn cached_index(&self) -> Option<RegionIndex> {
        let index = lock(&self.cached_index).clone();
        self.was_used.store(index.is_some(), Ordering::Relaxed);
        index
    }
}

/// Bounds the memory of the indexes that regions cache. Evicts with the CLOCK algorithm.
pub(crate) struct IndexCache {
    bytes_max: usize,
    cached: Mutex<Cached>,
}

#[derive(Default)]
struct Cached {
    /// Each region with the bytes of its index.
    regions: VecDeque<(Weak<Region>, usize)>,
    bytes: usize,
}

impl IndexCache {
    pub(crate) fn new(bytes_max: usize) -> IndexCache {
        IndexCache { bytes_max, cached: Mutex::default() }
    }

    /// Returns true if the index of a region fits, or is used so often that it should evict others.
    pub(crate) fn wants(&self, region: &Region) -> bool {
        let bytes = region.index_bytes();
        region.reads_without_index.load(Ordering::Relaxed) * INDEX_BYTES_PER_READ >= bytes
            || self.bytes() + bytes as usize <= self.bytes_max
    }

    pub(crate) fn insert(&self, region: &Arc<Region>, index: RegionIndex) {
        region.reads_without_index.store(0, Ordering::Relaxed);
        let bytes = index.iter().map(LayerIndex::memory).sum();
        let mut cached = lock(&self.cached);
        if lock(&region.cached_index).replace(index).is_some() {
            return;
        }
        cached.regions.push_back((Arc::downgrade(region), bytes));
        cached.bytes += bytes;
        while cached.bytes > self.bytes_max
            && let Some((oldest, bytes)) = cached.regions.pop_front()
        {
            if let Some(region) = oldest.upgrade() {
                if region.was_used.swap(false, Ordering::Relaxed) {
                    cached.regions.push_back((oldest, bytes));
                    continue;
                }
                *lock(&region.cached_index) = None;
            }
            cached.bytes -= bytes;
        }
    }

    /// Evicts the regions that a flush has replaced. A scrub may keep them alive for a long time.
    pub(crate) fn retain(&self, directory: &Directory) {
        let is_current = |region: Arc<Region>| {
            let current = directory.regions.get(directory.position(&region.first_key));
            let is_current = current.is_some_and(|current| Arc::ptr_eq(current, &region));
            lock(&region.cached_index).take_if(|_| !is_current);
            is_current
        };
        let mut cached = lock(&self.cached);
        cached.regions.retain(|(region, _)| region.upgrade().is_some_and(is_current));
        cached.bytes = cached.regions.iter().map(|(_, bytes)| bytes).sum();
    }

    pub(crate) fn bytes(&self) -> usize {
        lock(&self.cached).bytes
    }

    pub(crate) fn bytes_max(&self) -> usize {
        self.bytes_max
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::super::layer::BlockList;
    use super::*;

    #[test]
    fn a_full_cache_evicts_the_oldest_index() {
        let index = LayerIndex { filter: [0].into(), list: BlockList::new(&[], Vec::new()) };
        let cache = IndexCache::new(2 * index.memory());
        let regions = [b"a", b"b", b"c"].map(|key| Region::new(key, Vec::new()));
        regions.iter().for_each(|region| cache.insert(region, [index.clone()].into()));
        assert_eq!(regions.map(|region| region.cached_index().is_some()), [false, true, true]);
    }
}
