//! Reads the blocks and regions of a checkpoint in redb.
//!
//! Invariants: every block and region is verified. Disk faults below redb reach the caller
//! unchanged. If redb returns an error or panics because of corrupt pages, the caller gets a
//! corruption fault.

use onebox_service::Fault;
use redb::{ReadOnlyTable, ReadableDatabase, ReadableTable, TableDefinition};

use super::database::RedbFile;
use super::region_record::{self, RegionRecord};
use crate::keys::{Context, Keys};
use crate::state::checkpoint::block::{Block, open_block};
use crate::state::checkpoint::encoding::{
    CHECKPOINT_FILE, block_name, corruption, decode_record, verified,
};
use crate::state::checkpoint::layer::{BlockList, Layer, LayerIndex};
use crate::state::checkpoint::twin_header::TwinHeader;
use crate::state::row_buffer::decode_number;
use crate::state::{CheckpointMetadata, NodeId};
use crate::{Disk, OpenMode};

const BLOCKS: TableDefinition<'static, u64, &'static [u8]> = TableDefinition::new("blocks");
const REGIONS: TableDefinition<'static, u64, &'static [u8]> = TableDefinition::new("regions");
const META: TableDefinition<'static, &'static str, &'static [u8]> = TableDefinition::new("meta");
const META_KEY: &str = "checkpoint";
const KEYRING_KEY: &str = "keyring";
const DIRECTORY_KEY: &str = "directory";

/// The cache of redb. A conversion reads each block once, so only inner pages need it.
const CACHE_BYTES: usize = 4 << 20;

/// The last commit of a file.
pub(super) struct RedbCheckpoint {
    pub(super) node: NodeId,
    pub(super) metadata: CheckpointMetadata,
    /// In key order.
    pub(super) regions: Vec<RegionRecord>,
    pub(super) next_block: u64,
    pub(super) keys: Keys,
    // Must be dropped before the database.
    blocks: ReadOnlyTable<u64, &'static [u8]>,
    file: RedbFile,
}

impl RedbCheckpoint {
    /// Opens the file for writing, because redb updates its header and repairs it after a crash.
    pub(super) fn open(disk: &dyn Disk, name: &str) -> Result<RedbCheckpoint, Fault> {
        let twin = TwinHeader::open(disk.open(name, OpenMode::Write)?)?;
        let file = RedbFile::open(twin, CACHE_BYTES)?;
        let keys = disk.keys();
        let (node, metadata) = file.record_fault(decode_record(&meta(&file, META_KEY)?))?;
        keys.check_id(file.record_fault(read_keyring_id(&file))?, CHECKPOINT_FILE)?;
        let (regions, next_block) = file.record_fault(read_directory(&file, &keys))?;
        let blocks = begin_read(&file)?;
        Ok(RedbCheckpoint { node, metadata, regions, next_block, keys, blocks, file })
    }

    /// Reads the index block of a layer. A fault names the key `near`.
    pub(super) fn index(&self, layer: &Layer<()>, near: &[u8]) -> Result<LayerIndex, Fault> {
        let block = self.block(layer.blocks.end, near)?;
        let mut rest = &block[..];
        let words = decode_number(&mut rest) as usize;
        let (filter, last_keys) = rest.split_at(words * size_of::<u64>());
        Ok(LayerIndex {
            filter: filter.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word)).collect(),
            list: BlockList::new(last_keys, Vec::new()),
        })
    }

    /// Reads the data blocks of a layer. A fault names the key `near`.
    pub(super) fn blocks(&self, layer: &Layer<()>, near: &[u8]) -> Result<Vec<Block>, Fault> {
        layer.blocks.clone().map(|number| self.block(number, near)).collect()
    }

    fn block(&self, number: u64, near: &[u8]) -> Result<Block, Fault> {
        let name = || block_name(number, near);
        let stored = self.file.run_redb("read", &name, || {
            Ok(self.blocks.get(number)?.map(|stored| Block::from(stored.value().to_vec())))
        })?;
        let is_rows = |block: &Block| {
            self.keys.is_enabled() || !region_record::is_record_of(&self.regions, number, block)
        };
        self.file.record_fault(match stored {
            Some(stored) => open_block(&self.keys, Context::Block(number), stored)
                .filter(is_rows)
                .ok_or_else(|| corruption("read", format!("checksum mismatch in {}", name()))),
            None => Err(corruption("read", format!("{} is missing", name()))),
        })
    }
}

fn begin_read(file: &RedbFile) -> Result<ReadOnlyTable<u64, &'static [u8]>, Fault> {
    file.run_redb("open", &|| "cannot open the blocks".to_owned(), || {
        Ok(file.database().begin_read()?.open_table(BLOCKS)?)
    })
}

fn meta(file: &RedbFile, key: &str) -> Result<Vec<u8>, Fault> {
    let record = file.run_redb("open", &|| format!("cannot read the {key} record"), || {
        let record = file.database().begin_read()?.open_table(META)?.get(key)?;
        Ok(record.map(|record| record.value().to_vec()))
    })?;
    let missing = || corruption("open", format!("the {key} record is missing"));
    file.record_fault(record.ok_or_else(missing))
}

fn read_keyring_id(file: &RedbFile) -> Result<u64, Fault> {
    let stored = meta(file, KEYRING_KEY)?;
    let id = verified(0, &stored).and_then(|id| id.try_into().ok()).map(u64::from_le_bytes);
    id.ok_or_else(|| corruption("open", "checksum mismatch in the keyring record".to_owned()))
}

/// Returns the regions and the next block number.
fn read_directory(file: &RedbFile, keys: &Keys) -> Result<(Vec<RegionRecord>, u64), Fault> {
    let mut regions = file.run_redb("open", &|| "cannot read the regions".to_owned(), || {
        let mut regions = Vec::new();
        for stored in file.database().begin_read()?.open_table(REGIONS)?.iter()? {
            let (number, stored) = stored?;
            let stored = Block::from(stored.value().to_vec());
            let content = open_block(keys, Context::Region(number.value()), stored);
            regions.extend(content.as_deref().map(RegionRecord::decode));
        }
        Ok(regions)
    })?;
    regions.sort_by(|left, right| {
        left.first_key.cmp(&right.first_key).then(left.last_tenant.cmp(&right.last_tenant))
    });
    if let ([next_block, hash], []) = meta(file, DIRECTORY_KEY)?.as_chunks() {
        let next_block = u64::from_le_bytes(*next_block);
        if region_record::hash(&regions, next_block) == u64::from_le_bytes(*hash) {
            return Ok((regions, next_block));
        }
    }
    Err(corruption("open", "checksum mismatch in the directory of regions".to_owned()))
}
