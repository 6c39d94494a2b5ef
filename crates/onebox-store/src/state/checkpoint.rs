//! The checkpoint: all rows as of one log entry, in one file. `regions` describes how the rows are
//! divided into layers, and `layer_file` how the file stores them.
//!
//! Invariants: the regions and the record that describes them change in one durable commit. Every
//! block that is read is verified. Its checksum covers its number, so a read also detects a missing
//! or misplaced block.

pub(crate) mod block;
pub(super) mod compaction;
pub(crate) mod encoding;
mod free_space;
pub(crate) mod layer;
pub(crate) mod layer_file;
mod manifest;
pub(crate) mod regions;
pub(super) mod scan;
pub(super) mod series;
pub(crate) mod twin_header;

use std::fmt;
use std::sync::Arc;

use onebox_service::{Bytes, Fault, Format};

use self::block::{Block, RecentBlocks};
use self::compaction::Compaction;
use self::encoding::{CHECKPOINT_FILE, corruption, encode_record, foreign, without_retry};
use self::layer::{BlockList, Layer, LayerIndex, LayerWriter};
use self::layer_file::{LayerFile, Opened};
use self::regions::{Directory, IndexCache, Region, RegionIndex};
use self::scan::CheckpointScan;
use self::twin_header::TwinHeader;
use super::filter::FilterKey;
use super::row_buffer::decode_rows;
use super::{CheckpointMetadata, NodeId, cache_shares};
use crate::disk::ensure_absent;
use crate::keys::Keys;
use crate::{Disk, DiskFile, OpenMode, format_file, legacy};

/// The name of a checkpoint that is being created or converted.
pub(crate) const NEW_FILE: &str = "checkpoint.new";

/// The cache of a snapshot file.
const SNAPSHOT_CACHE_BYTES: usize = 32 << 20;

/// The bounds for the size of a new region. A region grows up to sevenfold before it is split.
const REGION_BYTES_MIN: usize = 4 << 10;
const REGION_BYTES_MAX: usize = 1 << 20;

/// Regions are smaller if the cache would not hold this many of them.
const REGIONS_PER_CACHE_MIN: usize = 32;

/// Beyond so many regions, new ones are larger, up to this factor. A flush of random keys has a cost
/// for each region, and a merge holds a region in memory.
const REGIONS_TARGET: u64 = 1_024;
const REGION_GROWTH_MAX: usize = 4;

/// The file keeps the free space of so many regions for the next flushes.
const SPARE_REGIONS: u64 = 128;

/// The checkpoint's folder: the root of the disk.
pub(crate) const FOLDER: &str = "";

/// The parts that all readers of a file share.
struct Shared {
    file: Arc<dyn DiskFile>,
    indexes: IndexCache,
    cache_bytes: usize,
}

/// The checkpoint as of one commit. The state, its views and its jobs share it.
pub(crate) struct CheckpointReader {
    storage: Arc<LayerFile>,
    directory: Arc<Directory>,
    node: NodeId,
    metadata: CheckpointMetadata,
    keys: Keys,
    /// Not shared, because decrypted blocks must leave the memory after an erasure.
    recent: RecentBlocks,
    shared: Arc<Shared>,
}

impl CheckpointReader {
    /// Opens the checkpoint, or creates an empty one.
    pub(crate) fn open(
        disk: &dyn Disk,
        cache_bytes: usize,
        node: NodeId,
    ) -> Result<CheckpointReader, Fault> {
        let files = disk.list(FOLDER)?;
        if !files.iter().any(|name| name == CHECKPOINT_FILE) {
            ensure_absent(disk, FOLDER, CHECKPOINT_FILE)?;
            format_file::raise(disk, Format::OLDEST)?;
            CheckpointReader::create(disk, NEW_FILE, cache_bytes, node)?;
            disk.rename(NEW_FILE, CHECKPOINT_FILE)?;
            disk.sync_folder(FOLDER)?;
            // The faults of an open file have the name under which it was opened.
            return CheckpointReader::open_file(disk, CHECKPOINT_FILE, cache_bytes);
        }
        let reader = CheckpointReader::open_file(disk, CHECKPOINT_FILE, cache_bytes)?;
        if reader.node != node {
            return Err(foreign(reader.node, node));
        }
        // A conversion changes the files.
        if disk.list(FOLDER)?.iter().any(|name| name == NEW_FILE) {
            disk.remove(NEW_FILE)?;
        }
        // A killed process may have renamed a converted file without this sync.
        disk.sync_folder(FOLDER)?;
        Ok(reader)
    }

    /// Opens a complete snapshot file.
    pub(crate) fn open_snapshot(disk: &dyn Disk, name: &str) -> Result<CheckpointReader, Fault> {
        CheckpointReader::open_file(disk, name, SNAPSHOT_CACHE_BYTES)
    }

    /// Opens an incomplete snapshot file. Returns `None` if it does not have the current layout.
    pub(crate) fn resume_snapshot(
        disk: &dyn Disk,
        name: &str,
    ) -> Result<Option<CheckpointReader>, Fault> {
        CheckpointReader::open_layers(disk, name, SNAPSHOT_CACHE_BYTES)
    }

    /// Creates an empty file for a snapshot.
    pub(crate) fn create_snapshot(disk: &dyn Disk, name: &str) -> Result<CheckpointReader, Fault> {
        format_file::check(disk, Format::NEWEST)?;
        CheckpointReader::create(disk, name, SNAPSHOT_CACHE_BYTES, NodeId(0))
    }

    /// Returns the description of the checkpoint. Needs no space, because it converts nothing.
    pub(crate) fn read_metadata(disk: &dyn Disk) -> Result<CheckpointMetadata, Fault> {
        match CheckpointReader::open_layers(disk, CHECKPOINT_FILE, 0)? {
            Some(reader) => Ok(reader.metadata),
            None => legacy::checkpoint::read_metadata(disk, CHECKPOINT_FILE),
        }
    }

    /// Opens a file, and first converts it if it has the layout of an old release.
    fn open_file(
        disk: &dyn Disk,
        name: &str,
        cache_bytes: usize,
    ) -> Result<CheckpointReader, Fault> {
        if let Some(reader) = CheckpointReader::open_layers(disk, name, cache_bytes)? {
            return Ok(reader);
        }
        legacy::checkpoint::convert(disk, name)?;
        CheckpointReader::open_layers(disk, name, cache_bytes)?
            .ok_or_else(|| corruption("open", "the converted file has no header".to_owned()))
    }

    /// Returns `None` if the file does not have the current layout.
    fn open_layers(
        disk: &dyn Disk,
        name: &str,
        cache_bytes: usize,
    ) -> Result<Option<CheckpointReader>, Fault> {
        let file = disk.open(name, OpenMode::Write)?;
        let twin = TwinHeader::open(file.clone())?;
        let Some(header) = LayerFile::header_of(&twin)? else { return Ok(None) };
        let keys = disk.keys();
        let opened = LayerFile::open(twin, header, &keys, spare_bytes(cache_bytes))?;
        Ok(Some(CheckpointReader::new(opened, file, keys, cache_bytes)))
    }

    fn create(
        disk: &dyn Disk,
        name: &str,
        cache_bytes: usize,
        node: NodeId,
    ) -> Result<CheckpointReader, Fault> {
        let file = disk.open(name, OpenMode::Create)?;
        let empty = LayerFile::new(TwinHeader::open(file.clone())?, spare_bytes(cache_bytes))?;
        let keys = disk.keys();
        let metadata = CheckpointMetadata::default();
        let record = encode_record(node, &metadata);
        let directory = Arc::default();
        let storage = empty.commit(&keys, &directory, &record).map_err(without_retry)?;
        let opened = Opened { storage, directory, node, metadata };
        Ok(CheckpointReader::new(opened, file, keys, cache_bytes))
    }

    fn new(
        opened: Opened,
        file: Arc<dyn DiskFile>,
        keys: Keys,
        cache_bytes: usize,
    ) -> CheckpointReader {
        let Opened { storage, directory, node, metadata } = opened;
        let indexes = IndexCache::new(cache_shares::indexes(cache_bytes));
        let shared = Arc::new(Shared { file, indexes, cache_bytes });
        let recent = RecentBlocks::new(cache_shares::blocks(cache_bytes));
        CheckpointReader { storage, directory, node, metadata, keys, recent, shared }
    }

    /// Returns a reader of the same commit that caches no blocks.
    pub(crate) fn uncached(&self) -> CheckpointReader {
        CheckpointReader {
            storage: self.storage.clone(),
            directory: self.directory.clone(),
            node: self.node,
            metadata: self.metadata.clone(),
            keys: self.keys.clone(),
            recent: RecentBlocks::new(0),
            shared: self.shared.clone(),
        }
    }

    /// Returns the description of the checkpoint as of this commit.
    pub(crate) fn metadata(&self) -> &CheckpointMetadata {
        &self.metadata
    }

    pub(crate) fn keys(&self) -> &Keys {
        &self.keys
    }

    /// Prepares the result of [`Self::write`] for views: sets the keys, and adds a cache of blocks.
    pub(crate) fn set_keys(&mut self, keys: Keys) {
        self.keys = keys;
        self.recent = RecentBlocks::new(cache_shares::blocks(self.shared.cache_bytes));
    }

    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    pub(crate) fn directory(&self) -> &Directory {
        &self.directory
    }

    pub(crate) fn storage(&self) -> &LayerFile {
        &self.storage
    }

    pub(crate) fn region_bytes(&self) -> usize {
        let bytes = first_region_bytes(self.shared.cache_bytes);
        ((self.directory.bytes / REGIONS_TARGET) as usize).clamp(bytes, bytes * REGION_GROWTH_MAX)
    }

    /// Returns the number of reads that have waited for the disk, on all threads.
    pub(crate) fn disk_reads(&self) -> u64 {
        self.shared.file.uncached_reads()
    }

    /// See [`DiskFile::set_urgent`].
    pub(crate) fn set_urgent(&self, is_urgent: bool) {
        self.shared.file.set_urgent(is_urgent);
    }

    /// Returns the memory of the cached indexes in bytes.
    pub(crate) fn index_bytes(&self) -> usize {
        self.shared.indexes.bytes()
    }

    /// Returns whether the checkpoint has no rows, so that lookups can skip it.
    pub(crate) fn is_empty(&self) -> bool {
        self.metadata.rows == 0
    }

    /// Returns the row at `key`.
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let Some(region) = self.directory.regions.get(self.directory.position(key)) else {
            return Ok(None);
        };
        let index = self.index_if_wanted(region)?;
        let filter_key = FilterKey::of(key);
        for (position, layer) in region.layers.iter().enumerate().rev() {
            let list = match index.as_ref().map(|index| &index[position]) {
                Some(index) if index.may_contain(filter_key) => &index.list,
                None if self.probe(region, layer, key)? => {
                    &self.storage.list(&self.keys, layer, key)?
                }
                Some(_) | None => continue,
            };
            let Some(number) = layer.blocks_from(list, key).next() else { continue };
            let block = self.block((layer, list), number, key)?;
            // Adjacent keys differ at their ends, so the last byte excludes most rows.
            let is_match = |other: &[u8]| other.last() == key.last() && other == key;
            if let Some((_, value)) = decode_rows(&block).find(|row| is_match(row.0)) {
                return Ok(value.map(Bytes::from));
            }
        }
        Ok(None)
    }

    /// Returns false if no layer of a region has a value or a tombstone for the key.
    pub(crate) fn may_contain(&self, region: &Arc<Region>, key: &[u8]) -> Result<bool, Fault> {
        if let Some(index) = self.index_if_wanted(region)? {
            let key = FilterKey::of(key);
            return Ok(index.iter().any(|layer| layer.may_contain(key)));
        }
        region
            .layers
            .iter()
            .try_fold(false, |found, layer| Ok(found || self.probe(region, layer, key)?))
    }

    fn probe(&self, region: &Region, layer: &Layer, key: &[u8]) -> Result<bool, Fault> {
        region.count_read();
        self.storage.may_contain(&self.keys, layer, key)
    }

    /// Scans `from <= key < to`, or to the end.
    pub(crate) fn scan<'a>(&'a self, from: &'a [u8], to: Option<&'a [u8]>) -> CheckpointScan<'a> {
        CheckpointScan::new(self, from, to)
    }

    /// Returns the indexes of the layers of a region.
    pub(crate) fn index(&self, region: &Arc<Region>) -> Result<RegionIndex, Fault> {
        if let Some(index) = region.cached_index() {
            return Ok(index);
        }
        let index = self.read_index(region)?;
        self.shared.indexes.insert(region, index.clone());
        Ok(index)
    }

    /// Like [`Self::index`]. Returns `None` if reading single pages is cheaper.
    pub(crate) fn index_if_wanted(
        &self,
        region: &Arc<Region>,
    ) -> Result<Option<RegionIndex>, Fault> {
        match region.cached_index() {
            None if self.shared.indexes.wants(region) => self.index(region).map(Some),
            cached => Ok(cached),
        }
    }

    /// Like [`Self::index`], without the cache.
    pub(crate) fn read_index(&self, region: &Region) -> Result<RegionIndex, Fault> {
        region
            .layers
            .iter()
            .map(|layer| self.storage.index(&self.keys, layer, &region.first_key))
            .collect()
    }

    /// Reads and verifies a block. A fault names the key `near`.
    pub(crate) fn block(
        &self,
        of: (&Layer, &BlockList),
        number: u64,
        near: &[u8],
    ) -> Result<Block, Fault> {
        self.recent.get_or_read(number, || {
            Ok(self.storage.blocks(&self.keys, of, number..number + 1, near)?.remove(0))
        })
    }

    /// Reads the data blocks of a layer, without the caches.
    pub(crate) fn all_blocks(&self, layer: &Layer, near: &[u8]) -> Result<Vec<Block>, Fault> {
        let list = self.storage.list(&self.keys, layer, near)?;
        self.storage.blocks(&self.keys, (layer, &list), layer.blocks.clone(), near)
    }

    /// Reads the ends of the [`series`] of a layer, if it stores them.
    pub(crate) fn stored_ends(&self, layer: &Layer, near: &[u8]) -> Result<Option<Block>, Fault> {
        self.storage.ends(&self.keys, layer, near)
    }

    /// Runs compactions and writes the record, atomically and durably. Returns a reader of the
    /// result. This reader must be the newest one. After a fault, the file must be opened again.
    pub(crate) fn write(
        &self,
        plan: &[Compaction<'_>],
        node: NodeId,
        metadata: &CheckpointMetadata,
    ) -> Result<CheckpointReader, Fault> {
        self.storage.prepare_commit().map_err(without_retry)?;
        let Compacted { directory, indexes } = self.compact(plan).map_err(without_retry)?;
        let record = encode_record(node, metadata);
        let storage =
            self.storage.commit(&self.keys, &directory, &record).map_err(without_retry)?;
        self.shared.indexes.retain(&directory);
        for (region, index) in indexes {
            self.shared.indexes.insert(&region, index);
        }
        Ok(CheckpointReader {
            storage,
            directory,
            node,
            metadata: metadata.clone(),
            ..self.uncached()
        })
    }

    fn compact(&self, plan: &[Compaction<'_>]) -> Result<Compacted, Fault> {
        let mut writer = LayerWriter::new(&self.storage, &self.keys, self.directory.next_block);
        let (mut regions, mut copied) = (Vec::new(), 0);
        let (mut indexes, mut index_bytes) = (Vec::new(), 0);
        for compaction in plan {
            if compaction.region.is_some() {
                regions.extend_from_slice(&self.directory.regions[copied..compaction.position]);
                copied = compaction.position + 1;
            }
            for (region, index) in compaction.run(self, &mut writer)? {
                regions.push(region.clone());
                let Some(index) = index else { continue };
                index_bytes += index.iter().map(LayerIndex::memory).sum::<usize>();
                if index_bytes <= self.shared.indexes.bytes_max() {
                    indexes.push((region, index));
                }
            }
        }
        regions.extend_from_slice(&self.directory.regions[copied..]);
        Ok(Compacted { directory: Arc::new(Directory::new(regions, writer.next_number)), indexes })
    }
}

/// The result of the compactions of one flush.
struct Compacted {
    directory: Arc<Directory>,
    /// The indexes of the new regions, as far as they fit into the cache.
    indexes: Vec<(Arc<Region>, RegionIndex)>,
}

fn first_region_bytes(cache_bytes: usize) -> usize {
    (cache_bytes / REGIONS_PER_CACHE_MIN).clamp(REGION_BYTES_MIN, REGION_BYTES_MAX)
}

fn spare_bytes(cache_bytes: usize) -> u64 {
    SPARE_REGIONS * first_region_bytes(cache_bytes) as u64
}

impl fmt::Debug for CheckpointReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CheckpointReader").field("metadata", &self.metadata).finish_non_exhaustive()
    }
}
