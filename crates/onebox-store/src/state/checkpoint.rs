//! The checkpoint: all rows as of one log entry, as blocks in a redb file. No other module uses redb.
//! `regions` describes how the rows are divided into blocks.
//!
//! Invariants: regions and the record that describes them change in one durable transaction, which
//! also removes the replaced blocks. New blocks may precede it, but no region names them until then.
//! Disk faults below redb reach the caller unchanged. If redb returns an error or panics because of
//! corrupt pages, the caller gets a corruption fault that names the key. Every block that is read is
//! verified. Its checksum covers its number, so a read also detects a missing or misplaced block.

pub(super) mod compaction;
pub(super) mod encoding;
mod encrypted_block;
mod layer;
mod regions;
pub(super) mod scan;
mod twin_header;

use std::fmt;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use onebox_service::buggify::buggify;
use onebox_service::{Bytes, Fault, FaultKind};
use redb::{
    AccessGuard, Builder, Database, Durability, ReadOnlyTable, ReadableDatabase, ReadableTable,
    StorageBackend, TableDefinition, WriteTransaction,
};

use self::compaction::Compaction;
use self::encoding::{
    CHECKPOINT_FILE, CHECKSUM_BYTES, corruption, decode_record, describe, encode_record, foreign,
    verified, with_checksum,
};
use self::encrypted_block::{RecentBlocks, decrypt, encrypt};
use self::layer::{LayerIndex, NewBlocks};
use self::regions::{Directory, IndexCache, Region, RegionIndex};
use self::scan::CheckpointScan;
use self::twin_header::TwinHeader;
use super::filter::FilterKey;
use super::row_buffer::decode_rows;
use super::{CheckpointMetadata, NodeId, cache_shares};
use crate::disk::ensure_absent;
use crate::keys::{Context, Keys};
use crate::{Disk, DiskFile, OpenMode};

/// The name of a checkpoint that is being created.
const NEW_FILE: &str = "checkpoint.new";

const BLOCKS: TableDefinition<'static, u64, &'static [u8]> = TableDefinition::new("blocks");
const REGIONS: TableDefinition<'static, u64, &'static [u8]> = TableDefinition::new("regions");
const META: TableDefinition<'static, &'static str, &'static [u8]> = TableDefinition::new("meta");
const META_KEY: &str = "checkpoint";
const KEYRING_KEY: &str = "keyring";
const DIRECTORY_KEY: &str = "directory";

/// The cache of a snapshot file.
const SNAPSHOT_CACHE_BYTES: usize = 32 << 20;

/// The bounds for the size of a new region. A region grows up to sevenfold before it is split.
const REGION_BYTES_MIN: usize = 4 << 10;
const REGION_BYTES_MAX: usize = 1 << 20;

/// Regions are smaller if the cache would not hold this many of them.
const REGIONS_PER_CACHE_MIN: usize = 32;

/// The smallest limit for the new blocks in one transaction.
const TRANSACTION_BYTES_MIN: usize = 32 << 10;

/// The checkpoint's folder: the root of the disk.
pub(crate) const FOLDER: &str = "";

/// The open checkpoint file, shared by all readers.
struct Checkpoint {
    /// `None` only while this value is being dropped.
    database: Option<Database>,
    /// Set once any read or write found corruption.
    is_corrupt: AtomicBool,
    /// The first disk fault. After a fault, redb rejects all operations with an error that does not
    /// contain the cause.
    first_fault: Arc<OnceLock<Fault>>,
    file: Arc<dyn DiskFile>,
    indexes: IndexCache,
    region_bytes: usize,
    /// The limit for the new blocks in one transaction. If they did not fit into half of its cache,
    /// redb would write them, read them back for its checksums, and write them again.
    transaction_bytes_max: usize,
}

/// A read transaction of the checkpoint with its record. The state, its views and its jobs share
/// it.
pub(crate) struct CheckpointReader {
    // Must be dropped before the database.
    blocks: ReadOnlyTable<u64, &'static [u8]>,
    directory: Directory,
    node: NodeId,
    metadata: CheckpointMetadata,
    keys: Keys,
    recent: Box<RecentBlocks>,
    checkpoint: Arc<Checkpoint>,
}

impl CheckpointReader {
    /// Opens the checkpoint, or creates an empty one.
    pub(crate) fn open(
        disk: &dyn Disk,
        cache_bytes: usize,
        node: NodeId,
    ) -> Result<CheckpointReader, Fault> {
        if !disk.list(FOLDER)?.iter().any(|name| name == CHECKPOINT_FILE) {
            return CheckpointReader::create(disk, cache_bytes, node);
        }
        let checkpoint =
            Checkpoint::open(disk.open(CHECKPOINT_FILE, OpenMode::Write)?, cache_bytes)?;
        let reader = CheckpointReader::begin(Arc::new(checkpoint), disk.keys())?;
        if reader.node != node {
            return Err(foreign(reader.node, node));
        }
        Ok(reader)
    }

    /// Opens a complete snapshot file.
    pub(crate) fn open_snapshot(disk: &dyn Disk, name: &str) -> Result<CheckpointReader, Fault> {
        let checkpoint = Checkpoint::open(disk.open(name, OpenMode::Write)?, SNAPSHOT_CACHE_BYTES)?;
        CheckpointReader::begin(Arc::new(checkpoint), disk.keys())
    }

    /// Creates an empty checkpoint under a temporary name and renames it. After a crash the next
    /// start overwrites the temporary file.
    fn create(
        disk: &dyn Disk,
        cache_bytes: usize,
        node: NodeId,
    ) -> Result<CheckpointReader, Fault> {
        ensure_absent(disk, FOLDER, CHECKPOINT_FILE)?;
        let checkpoint = Checkpoint::open(disk.open(NEW_FILE, OpenMode::Create)?, cache_bytes)?;
        checkpoint.initialize(node, &disk.keys())?;
        disk.rename(NEW_FILE, CHECKPOINT_FILE)?;
        disk.sync_folder(FOLDER)?;
        CheckpointReader::begin(Arc::new(checkpoint), disk.keys())
    }

    /// Creates an empty file for a snapshot.
    pub(crate) fn create_snapshot(disk: &dyn Disk, name: &str) -> Result<CheckpointReader, Fault> {
        let checkpoint =
            Checkpoint::open(disk.open(name, OpenMode::Create)?, SNAPSHOT_CACHE_BYTES)?;
        checkpoint.initialize(NodeId(0), &disk.keys())?;
        CheckpointReader::begin(Arc::new(checkpoint), disk.keys())
    }

    fn begin(checkpoint: Arc<Checkpoint>, keys: Keys) -> Result<CheckpointReader, Fault> {
        let (node, metadata) =
            checkpoint.record_fault(decode_record(&checkpoint.meta(META_KEY)?))?;
        keys.check_id(checkpoint.record_fault(checkpoint.read_keyring_id())?, CHECKPOINT_FILE)?;
        let directory = checkpoint.record_fault(checkpoint.read_directory(&keys))?;
        Ok(CheckpointReader {
            blocks: checkpoint.blocks()?,
            directory,
            node,
            metadata,
            keys,
            recent: Box::default(),
            checkpoint,
        })
    }

    /// Returns the description of the checkpoint as of this transaction.
    pub(crate) fn metadata(&self) -> &CheckpointMetadata {
        &self.metadata
    }

    pub(crate) fn keys(&self) -> &Keys {
        &self.keys
    }

    pub(crate) fn set_keys(&mut self, keys: Keys) {
        (self.keys, self.recent) = (keys, Box::default());
    }

    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    pub(crate) fn directory(&self) -> &Directory {
        &self.directory
    }

    pub(crate) fn region_bytes(&self) -> usize {
        self.checkpoint.region_bytes
    }

    /// Returns the number of reads that have waited for the disk, on all threads.
    pub(crate) fn disk_reads(&self) -> u64 {
        self.checkpoint.file.uncached_reads()
    }

    /// See [`DiskFile::set_urgent`].
    pub(crate) fn set_urgent(&self, is_urgent: bool) {
        self.checkpoint.file.set_urgent(is_urgent);
    }

    /// Returns the memory of the cached indexes in bytes.
    pub(crate) fn index_bytes(&self) -> usize {
        self.checkpoint.indexes.bytes()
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
        let filter_key = FilterKey::of(key);
        for (layer, index) in region.layers.iter().zip(&*self.index(region)?).rev() {
            if index.may_contain(filter_key)
                && let Some(number) = layer.blocks_from(index, key).next()
            {
                let block = self.block(number, key)?;
                // Adjacent keys differ at their ends, so the last byte excludes most rows.
                let is_match = |other: &[u8]| other.last() == key.last() && other == key;
                if let Some((_, value)) = decode_rows(block.content()).find(|row| is_match(row.0)) {
                    return Ok(value.map(Bytes::from));
                }
            }
        }
        Ok(None)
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
        let blocks =
            region.layers.iter().map(|layer| self.block(layer.blocks.end, &region.first_key));
        let layers = blocks.map(|block| Ok(LayerIndex::decode(block?.content())));
        let index = layers.collect::<Result<RegionIndex, Fault>>()?;
        self.checkpoint.indexes.insert(region, index.clone());
        Ok(index)
    }

    /// Reads and verifies a block. A fault names the key `near`.
    pub(crate) fn block(&self, number: u64, near: &[u8]) -> Result<Block, Fault> {
        let name = || format!("block {number} with the rows near {}", describe(near));
        let found = self.checkpoint.run_redb("read", &name, || {
            Ok(match self.blocks.get(number)? {
                Some(stored) => Block::open(self, number, stored)
                    .ok_or_else(|| corruption("read", format!("checksum mismatch in {}", name()))),
                None => Err(corruption("read", format!("{} is missing", name()))),
            })
        })?;
        self.checkpoint.record_fault(found)
    }

    /// Runs compactions and writes the record, atomically and durably. Returns a reader of the
    /// result. This reader must be the newest one.
    pub(crate) fn write(
        &self,
        plan: &[Compaction<'_>],
        node: NodeId,
        metadata: &CheckpointMetadata,
    ) -> Result<CheckpointReader, Fault> {
        let (checkpoint, metadata) = (self.checkpoint.clone(), metadata.clone());
        let what = || format!("cannot write the rows of entry {}", metadata.applied.index);
        let Compacted { directory, indexes, .. } =
            checkpoint.run_redb("write", &what, || {
                let compacted = self.compact(plan)?;
                if let Ok(compacted) = &compacted {
                    let transaction = checkpoint.database().begin_write()?;
                    insert_all(&transaction, BLOCKS, &compacted.last_blocks)?;
                    remove_replaced(&transaction, plan)?;
                    insert_all(&transaction, REGIONS, &compacted.encoded_regions)?;
                    commit(transaction, &compacted.directory, &encode_record(node, &metadata))?;
                }
                Ok(compacted)
            })??;
        checkpoint.indexes.retain(&directory);
        for (region, index) in indexes {
            checkpoint.indexes.insert(&region, index);
        }
        Ok(CheckpointReader {
            blocks: checkpoint.blocks()?,
            directory,
            node,
            metadata,
            keys: self.keys.clone(),
            recent: Box::default(),
            checkpoint,
        })
    }

    /// Encodes the new blocks and regions, and writes all but the last blocks. The inner error is the fault of a read.
    fn compact(&self, plan: &[Compaction<'_>]) -> Result<Result<Compacted, Fault>, redb::Error> {
        let mut new = NewBlocks { next_number: self.directory.next_block, blocks: Vec::new() };
        let (mut regions, mut encoded_regions, mut copied) = (Vec::new(), Vec::new(), 0);
        let (mut last_blocks, mut block_bytes) = (Vec::new(), 0);
        let (mut indexes, mut index_bytes) = (Vec::new(), 0);
        for compaction in plan {
            let successors = match compaction.run(self, &mut new) {
                Ok(successors) => successors,
                Err(fault) => return Ok(Err(fault)),
            };
            for (number, layout, block) in new.blocks.drain(..) {
                let block = encrypt(&self.keys, Context::Block(number), layout, block);
                block_bytes += block.len();
                last_blocks.push((number, with_checksum(number, block)));
                if block_bytes > self.checkpoint.transaction_bytes_max
                    || buggify("a flush writes its blocks early", 64)
                {
                    let mut transaction = self.checkpoint.database().begin_write()?;
                    transaction.set_durability(Durability::None)?;
                    insert_all(&transaction, BLOCKS, &std::mem::take(&mut last_blocks))?;
                    transaction.commit()?;
                    block_bytes = 0;
                }
            }
            if compaction.region.is_some() {
                regions.extend_from_slice(&self.directory.regions[copied..compaction.position]);
                copied = compaction.position + 1;
            }
            for (region, index) in successors {
                let (number, (layout, encoded)) = (region.number(), region.encode());
                let encoded = encrypt(&self.keys, Context::Region(number), layout, encoded);
                encoded_regions.push((number, with_checksum(number, encoded)));
                regions.push(region.clone());
                let Some(index) = index else { continue };
                index_bytes += index.iter().map(LayerIndex::memory).sum::<usize>();
                if index_bytes <= self.checkpoint.indexes.bytes_max() {
                    indexes.push((region, index));
                }
            }
        }
        regions.extend_from_slice(&self.directory.regions[copied..]);
        let directory = Directory::new(regions, new.next_number);
        Ok(Ok(Compacted { directory, last_blocks, encoded_regions, indexes }))
    }
}

/// The result of the compactions of one flush.
struct Compacted {
    directory: Directory,
    last_blocks: Vec<(u64, Vec<u8>)>,
    encoded_regions: Vec<(u64, Vec<u8>)>,
    /// The indexes of the new regions, as far as they fit into the cache.
    indexes: Vec<(Arc<Region>, RegionIndex)>,
}

fn insert_all(
    transaction: &WriteTransaction,
    table: TableDefinition<'static, u64, &'static [u8]>,
    entries: &[(u64, Vec<u8>)],
) -> Result<(), redb::Error> {
    let mut table = transaction.open_table(table)?;
    for (number, content) in entries {
        table.insert(number, &content[..])?;
    }
    Ok(())
}

fn remove_replaced(
    transaction: &WriteTransaction,
    plan: &[Compaction<'_>],
) -> Result<(), redb::Error> {
    let (mut blocks, mut regions) =
        (transaction.open_table(BLOCKS)?, transaction.open_table(REGIONS)?);
    for compaction in plan {
        let merged = compaction.merged_layers().iter();
        for number in merged.flat_map(|layer| layer.blocks.start..=layer.blocks.end) {
            blocks.remove(number)?;
        }
        if let Some(replaced) = compaction.region {
            regions.remove(replaced.number())?;
        }
    }
    Ok(())
}

/// A verified block.
pub(crate) enum Block {
    Stored(AccessGuard<'static, &'static [u8]>),
    Decrypted(Arc<Vec<u8>>),
}

impl Block {
    fn open(
        reader: &CheckpointReader,
        number: u64,
        stored: AccessGuard<'static, &'static [u8]>,
    ) -> Option<Block> {
        let content = verified(number, stored.value())?;
        match reader.keys.is_enabled() {
            true => reader.recent.decrypt(&reader.keys, number, content).map(Block::Decrypted),
            false if reader.directory.is_record_of(number, content) => None,
            false => Some(Block::Stored(stored)),
        }
    }

    pub(crate) fn content(&self) -> &[u8] {
        match self {
            Block::Stored(stored) => {
                let stored = stored.value();
                &stored[..stored.len() - CHECKSUM_BYTES]
            }
            Block::Decrypted(content) => content,
        }
    }
}

fn commit(
    mut transaction: WriteTransaction,
    directory: &Directory,
    record: &[u8],
) -> Result<(), redb::Error> {
    transaction.set_durability(Durability::Immediate)?;
    // Without quick repair, the start after a crash would read the whole file.
    transaction.set_quick_repair(true);
    let mut meta = transaction.open_table(META)?;
    meta.insert(META_KEY, record)?;
    let summary = [directory.next_block, directory.hash()].map(u64::to_le_bytes);
    meta.insert(DIRECTORY_KEY, summary.as_flattened())?;
    drop(meta);
    Ok(transaction.commit()?)
}

impl Checkpoint {
    fn open(file: Arc<dyn DiskFile>, cache_bytes: usize) -> Result<Checkpoint, Fault> {
        let first_fault = Arc::new(OnceLock::new());
        let backend =
            Backend { file: TwinHeader::open(file.clone())?, first_fault: first_fault.clone() };
        let opened = catch_unwind(AssertUnwindSafe(|| {
            Builder::new()
                .set_cache_size(cache_shares::blocks(cache_bytes))
                .create_with_backend(backend)
        }));
        let what = || "invalid redb file".to_owned();
        match opened {
            Ok(Ok(database)) => Ok(Checkpoint {
                database: Some(database),
                is_corrupt: AtomicBool::new(false),
                first_fault,
                file,
                indexes: IndexCache::new(cache_shares::indexes(cache_bytes)),
                region_bytes: (cache_bytes / REGIONS_PER_CACHE_MIN)
                    .clamp(REGION_BYTES_MIN, REGION_BYTES_MAX),
                transaction_bytes_max: (cache_shares::blocks(cache_bytes) / 4)
                    .max(TRANSACTION_BYTES_MIN),
            }),
            Ok(Err(error)) => Err(fault_of("open", &what, error.into(), first_fault.get())),
            Err(_panic) => Err(panicked("open", &what)),
        }
    }

    /// Writes the tables of an empty checkpoint.
    fn initialize(&self, node: NodeId, keys: &Keys) -> Result<(), Fault> {
        self.run_redb("write", &|| "cannot create the tables".to_owned(), || {
            let transaction = self.database().begin_write()?;
            transaction.open_table(BLOCKS)?;
            transaction.open_table(REGIONS)?;
            let keyring = with_checksum(0, keys.id().to_le_bytes().to_vec());
            transaction.open_table(META)?.insert(KEYRING_KEY, &keyring[..])?;
            let record = encode_record(node, &CheckpointMetadata::default());
            commit(transaction, &Directory::default(), &record)
        })
    }

    /// Begins a read transaction.
    fn blocks(&self) -> Result<ReadOnlyTable<u64, &'static [u8]>, Fault> {
        self.run_redb("open", &|| "cannot open the blocks".to_owned(), || {
            Ok(self.database().begin_read()?.open_table(BLOCKS)?)
        })
    }

    fn meta(&self, key: &str) -> Result<Vec<u8>, Fault> {
        let record = self.run_redb("open", &|| format!("cannot read the {key} record"), || {
            let record = self.database().begin_read()?.open_table(META)?.get(key)?;
            Ok(record.map(|record| record.value().to_vec()))
        })?;
        let missing = || corruption("open", format!("the {key} record is missing"));
        self.record_fault(record.ok_or_else(missing))
    }

    fn read_keyring_id(&self) -> Result<u64, Fault> {
        let stored = self.meta(KEYRING_KEY)?;
        let id = verified(0, &stored).and_then(|id| id.try_into().ok()).map(u64::from_le_bytes);
        id.ok_or_else(|| corruption("open", "checksum mismatch in the keyring record".to_owned()))
    }

    fn read_directory(&self, keys: &Keys) -> Result<Directory, Fault> {
        let mut regions =
            self.run_redb("open", &|| "cannot read the regions".to_owned(), || {
                let mut regions = Vec::new();
                for stored in self.database().begin_read()?.open_table(REGIONS)?.iter()? {
                    let (number, stored) = stored?;
                    let content = verified(number.value(), stored.value()).and_then(|content| {
                        decrypt(keys, Context::Region(number.value()), content)
                    });
                    regions.extend(content.as_deref().map(Region::decode));
                }
                Ok(regions)
            })?;
        regions.sort_by(|left, right| {
            left.first_key.cmp(&right.first_key).then(left.last_tenant.cmp(&right.last_tenant))
        });
        if let ([next_block, hash], []) = self.meta(DIRECTORY_KEY)?.as_chunks() {
            let directory = Directory::new(regions, u64::from_le_bytes(*next_block));
            if directory.hash() == u64::from_le_bytes(*hash) {
                return Ok(directory);
            }
        }
        Err(corruption("open", "checksum mismatch in the directory of regions".to_owned()))
    }

    /// Runs `work` on redb and converts errors and panics to faults. redb panics on some corrupt
    /// pages. Catching the panic is safe: `work` only reads, or writes in a transaction that is
    /// dropped. In rare cases redb panics again while unwinding, which aborts the process.
    fn run_redb<T>(
        &self,
        operation: &'static str,
        what: &dyn Fn() -> String,
        work: impl FnOnce() -> Result<T, redb::Error>,
    ) -> Result<T, Fault> {
        self.record_fault(match catch_unwind(AssertUnwindSafe(work)) {
            Ok(Ok(done)) => Ok(done),
            Ok(Err(error)) => Err(fault_of(operation, what, error, self.first_fault.get())),
            Err(_panic) => Err(panicked(operation, what)),
        })
    }

    fn record_fault<T>(&self, result: Result<T, Fault>) -> Result<T, Fault> {
        if result.as_ref().is_err_and(|fault| fault.kind == FaultKind::Corruption) {
            self.is_corrupt.store(true, Ordering::Relaxed);
        }
        result
    }

    fn database(&self) -> &Database {
        self.database.as_ref().expect("it is `None` only while dropping")
    }
}

impl Drop for Checkpoint {
    /// Leaks the database if a page is corrupt. Closing a redb file writes to it. If pages are
    /// corrupt, redb panics, and panics again during the unwinding. The second panic aborts the
    /// process.
    #[expect(clippy::disallowed_methods, reason = "dropping the database would abort")]
    fn drop(&mut self) {
        if self.is_corrupt.load(Ordering::Relaxed) {
            std::mem::forget(self.database.take());
        }
    }
}

/// Converts an error of redb to a fault. `redb::Error` is non-exhaustive.
fn fault_of(
    operation: &'static str,
    what: &dyn Fn() -> String,
    error: redb::Error,
    first_fault: Option<&Fault>,
) -> Fault {
    match (error, first_fault) {
        (redb::Error::Io(_) | redb::Error::PreviousIo, Some(fault)) => fault.clone(),
        (redb::Error::UpgradeRequired(version), _) => {
            let detail =
                format!("unsupported redb format {version}; install a newer version of onebox");
            Fault::new(FaultKind::Version, operation, CHECKPOINT_FILE, detail)
        }
        (error, _) => corruption(operation, format!("{}: {error}", what())),
    }
}

fn panicked(operation: &'static str, what: &dyn Fn() -> String) -> Fault {
    corruption(operation, format!("{}: corrupt pages", what()))
}

/// Returns the storage of a redb file whose first sector has two copies.
pub(crate) fn backend(file: Arc<dyn DiskFile>) -> Result<impl StorageBackend, Fault> {
    Ok(Backend { file: TwinHeader::open(file)?, first_fault: Arc::default() })
}

/// Implements redb's storage interface on a [`DiskFile`].
#[derive(Debug)]
struct Backend {
    file: TwinHeader,
    first_fault: Arc<OnceLock<Fault>>,
}

impl Backend {
    fn record_fault<T>(&self, result: Result<T, Fault>) -> io::Result<T> {
        result.map_err(|mut fault| {
            if fault.kind == FaultKind::DiskFull {
                // redb cannot continue after the disk became full during a transaction. Callers
                // retry only after [`FaultKind::DiskFull`], which the check before a flush returns.
                fault.kind = FaultKind::Io;
                fault.detail = format!(
                    "the disk became full during a transaction ({}); free some space and restart",
                    fault.detail
                );
            }
            let error = io::Error::other(fault.clone());
            // Later faults are consequences of the first one.
            let _ = self.first_fault.set(fault);
            error
        })
    }
}

impl StorageBackend for Backend {
    fn len(&self) -> io::Result<u64> {
        self.record_fault(self.file.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let read = self.file.read_at(offset, out);
        if read.is_err()
            && self.record_fault(self.file.len())? < offset.saturating_add(out.len() as u64)
        {
            // A corrupt page can refer to a page past the end of the file. A disk error here would
            // make redb reject all later reads. Zeros are not a valid page, so redb reports
            // corruption of this page only.
            out.fill(0);
            return Ok(());
        }
        self.record_fault(read)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.record_fault(self.file.set_len(len))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.record_fault(self.file.sync())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.record_fault(self.file.write_at(offset, data))
    }
}

impl fmt::Debug for CheckpointReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CheckpointReader").field("metadata", &self.metadata).finish_non_exhaustive()
    }
}
