//! The checkpoint of formats 3 and 4, which keeps its blocks and regions in redb. A node writes it
//! until it has converted the file, after the activation of format 5.
//!
//! Invariants: regions and the record that describes them change in one durable transaction, which
//! also removes the replaced blocks. New blocks may precede it, but no region names them until then.
//! Disk faults below redb reach the caller unchanged. If redb returns an error or panics because of
//! corrupt pages, the caller gets a corruption fault.

mod database;
mod region_record;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use onebox_service::Fault;
use onebox_service::buggify::buggify;
use redb::{
    Durability, ReadOnlyTable, ReadableDatabase, ReadableTable, TableDefinition, WriteTransaction,
};

use self::database::RedbFile;
pub(super) use self::database::backend;
use crate::keys::{Context, Keys};
use crate::state::checkpoint::block::{Block, Layout, open_block, seal};
use crate::state::checkpoint::encoding::{
    CHECKPOINT_FILE, corruption, decode_record, verified, with_checksum,
};
use crate::state::checkpoint::layer::{BlockList, Layer, LayerIndex};
use crate::state::checkpoint::regions::{Directory, Region};
use crate::state::checkpoint::storage::{Opened, Storage, Transaction, block_name};
use crate::state::checkpoint::twin_header::TwinHeader;
use crate::state::row_buffer::{decode_number, encode_number};

const BLOCKS: TableDefinition<'static, u64, &'static [u8]> = TableDefinition::new("blocks");
const REGIONS: TableDefinition<'static, u64, &'static [u8]> = TableDefinition::new("regions");
const META: TableDefinition<'static, &'static str, &'static [u8]> = TableDefinition::new("meta");
const META_KEY: &str = "checkpoint";
const KEYRING_KEY: &str = "keyring";
const DIRECTORY_KEY: &str = "directory";

/// The smallest limit for the new blocks in one transaction.
const TRANSACTION_BYTES_MIN: usize = 32 << 10;

/// A read transaction.
struct RedbStorage {
    // Must be dropped before the database.
    blocks: ReadOnlyTable<u64, &'static [u8]>,
    directory: Arc<Directory>,
    file: Arc<RedbFile>,
    /// The limit for the new blocks in one transaction. If they did not fit into half of its cache,
    /// redb would write them, read them back for its checksums, and write them again.
    transaction_bytes_max: usize,
}

/// Writes a checkpoint without rows into an empty file.
pub(crate) fn create(
    file: TwinHeader,
    cache_bytes: usize,
    keys: &Keys,
    record: &[u8],
) -> Result<Opened, Fault> {
    let file = RedbFile::open(file, cache_bytes)?;
    file.run_redb("write", &|| "cannot create the tables".to_owned(), || {
        let transaction = file.database().begin_write()?;
        transaction.open_table(BLOCKS)?;
        transaction.open_table(REGIONS)?;
        let keyring = with_checksum(0, keys.id().to_le_bytes().to_vec());
        transaction.open_table(META)?.insert(KEYRING_KEY, &keyring[..])?;
        commit(transaction, &Directory::default(), record)
    })?;
    read(file, cache_bytes, keys)
}

pub(crate) fn open(file: TwinHeader, cache_bytes: usize, keys: &Keys) -> Result<Opened, Fault> {
    read(RedbFile::open(file, cache_bytes)?, cache_bytes, keys)
}

fn read(file: RedbFile, cache_bytes: usize, keys: &Keys) -> Result<Opened, Fault> {
    let (node, metadata) = file.record_fault(decode_record(&meta(&file, META_KEY)?))?;
    keys.check_id(file.record_fault(read_keyring_id(&file))?, CHECKPOINT_FILE)?;
    let directory = Arc::new(file.record_fault(read_directory(&file, keys))?);
    let storage = Arc::new(RedbStorage {
        blocks: begin_read(&file)?,
        directory: directory.clone(),
        file: Arc::new(file),
        transaction_bytes_max: (cache_bytes / 4).max(TRANSACTION_BYTES_MIN),
    });
    Ok(Opened { storage, directory, node, metadata })
}

impl RedbStorage {
    fn block(&self, keys: &Keys, number: u64, near: &[u8]) -> Result<Block, Fault> {
        let name = || block_name(number, near);
        let stored = self.file.run_redb("read", &name, || {
            Ok(self.blocks.get(number)?.map(|stored| Block::from(stored.value().to_vec())))
        })?;
        let is_rows = |block: &Block| {
            keys.is_enabled() || !region_record::is_record_of(&self.directory, number, block)
        };
        self.file.record_fault(match stored {
            Some(stored) => open_block(keys, Context::Block(number), stored)
                .filter(is_rows)
                .ok_or_else(|| corruption("read", format!("checksum mismatch in {}", name()))),
            None => Err(corruption("read", format!("{} is missing", name()))),
        })
    }
}

impl Storage for RedbStorage {
    fn is_legacy(&self) -> bool {
        true
    }

    fn index(&self, keys: &Keys, layer: &Layer, near: &[u8]) -> Result<LayerIndex, Fault> {
        let block = self.block(keys, layer.blocks.end, near)?;
        let mut rest = &block[..];
        let words = decode_number(&mut rest) as usize;
        let (filter, last_keys) = rest.split_at(words * size_of::<u64>());
        Ok(LayerIndex {
            filter: filter.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word)).collect(),
            list: BlockList::new(last_keys, Vec::new()),
        })
    }

    fn blocks(
        &self,
        keys: &Keys,
        _: (&Layer, &BlockList),
        numbers: Range<u64>,
        near: &[u8],
    ) -> Result<Vec<Block>, Fault> {
        numbers.map(|number| self.block(keys, number, near)).collect()
    }

    fn begin(&self) -> Result<Box<dyn Transaction + '_>, Fault> {
        Ok(Box::new(RedbTransaction { storage: self, blocks: Vec::new(), bytes: 0 }))
    }
}

/// The blocks that wait to be written.
struct RedbTransaction<'a> {
    storage: &'a RedbStorage,
    blocks: Vec<(u64, Vec<u8>)>,
    bytes: usize,
}

impl Transaction for RedbTransaction<'_> {
    fn add(
        &mut self,
        keys: &Keys,
        layer: &mut Layer,
        index: &LayerIndex,
        stored: &mut Vec<u8>,
    ) -> Result<(), Fault> {
        for (position, number) in layer.blocks.clone().enumerate() {
            self.push(number, stored[index.list.bytes_of(position..position + 1)].to_vec())?;
        }
        let mut block = Vec::new();
        encode_number(index.filter.len() as u64, &mut block);
        block.extend(index.filter.iter().flat_map(|word| word.to_le_bytes()));
        let layout = Layout::KeysAfter(block.len());
        block.extend_from_slice(index.list.encoded_keys());
        seal(keys, Context::Block(layer.blocks.end), layout, &mut block, 0);
        self.push(layer.blocks.end, block)
    }

    fn commit(
        &mut self,
        keys: &Keys,
        directory: &Arc<Directory>,
        record: &[u8],
    ) -> Result<Arc<dyn Storage>, Fault> {
        let RedbStorage { file, directory: old, transaction_bytes_max, .. } = self.storage;
        let mut records = Vec::new();
        for region in difference(directory, old) {
            let number = region_record::number(region);
            let (layout, mut encoded) = region_record::encode(region);
            seal(keys, Context::Region(number), layout, &mut encoded, 0);
            records.push((number, encoded));
        }
        file.run_redb("write", &|| "cannot write the regions".to_owned(), || {
            let transaction = file.database().begin_write()?;
            insert_all(&transaction, BLOCKS, &self.blocks)?;
            remove_replaced(&transaction, old, directory)?;
            insert_all(&transaction, REGIONS, &records)?;
            commit(transaction, directory, record)
        })?;
        Ok(Arc::new(RedbStorage {
            blocks: begin_read(file)?,
            directory: directory.clone(),
            file: file.clone(),
            transaction_bytes_max: *transaction_bytes_max,
        }))
    }
}

impl RedbTransaction<'_> {
    fn push(&mut self, number: u64, block: Vec<u8>) -> Result<(), Fault> {
        self.bytes += block.len();
        self.blocks.push((number, block));
        if self.bytes <= self.storage.transaction_bytes_max
            && !buggify("a flush writes its blocks early", 64)
        {
            return Ok(());
        }
        self.bytes = 0;
        let file = &self.storage.file;
        file.run_redb("write", &|| "cannot write the blocks".to_owned(), || {
            let mut transaction = file.database().begin_write()?;
            transaction.set_durability(Durability::None)?;
            insert_all(&transaction, BLOCKS, &std::mem::take(&mut self.blocks))?;
            Ok(transaction.commit()?)
        })
    }
}

/// Returns the regions that only the first directory has.
fn difference<'a>(
    first: &'a Directory,
    second: &Directory,
) -> impl Iterator<Item = &'a Arc<Region>> {
    let others = BTreeSet::from_iter(second.regions.iter().map(Arc::as_ptr));
    first.regions.iter().filter(move |region| !others.contains(&Arc::as_ptr(region)))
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
    old: &Directory,
    new: &Directory,
) -> Result<(), redb::Error> {
    let mut blocks = transaction.open_table(BLOCKS)?;
    let mut regions = transaction.open_table(REGIONS)?;
    let kept = BTreeSet::from_iter(new.layers().map(|layer| layer.blocks.start));
    for region in difference(old, new) {
        let merged = region.layers.iter().filter(|layer| !kept.contains(&layer.blocks.start));
        for number in merged.flat_map(|layer| layer.blocks.start..=layer.blocks.end) {
            blocks.remove(number)?;
        }
        regions.remove(region_record::number(region))?;
    }
    Ok(())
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
    let summary = [directory.next_block, region_record::hash(directory)].map(u64::to_le_bytes);
    meta.insert(DIRECTORY_KEY, summary.as_flattened())?;
    drop(meta);
    Ok(transaction.commit()?)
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

fn read_directory(file: &RedbFile, keys: &Keys) -> Result<Directory, Fault> {
    let mut regions = file.run_redb("open", &|| "cannot read the regions".to_owned(), || {
        let mut regions = Vec::new();
        for stored in file.database().begin_read()?.open_table(REGIONS)?.iter()? {
            let (number, stored) = stored?;
            let stored = Block::from(stored.value().to_vec());
            let content = open_block(keys, Context::Region(number.value()), stored);
            regions.extend(content.as_deref().map(region_record::decode));
        }
        Ok(regions)
    })?;
    regions.sort_by(|left, right| {
        left.first_key.cmp(&right.first_key).then(left.last_tenant.cmp(&right.last_tenant))
    });
    if let ([next_block, hash], []) = meta(file, DIRECTORY_KEY)?.as_chunks() {
        let directory = Directory::new(regions, u64::from_le_bytes(*next_block));
        if region_record::hash(&directory) == u64::from_le_bytes(*hash) {
            return Ok(directory);
        }
    }
    Err(corruption("open", "checksum mismatch in the directory of regions".to_owned()))
}

/// Writes one layer, and returns its blocks and its region as redb has them.
#[cfg(test)]
pub(crate) fn stored_layer(
    rows: &[crate::state::row_buffer::Row<'_>],
    number: u64,
) -> ([Vec<u8>; 2], Vec<u8>) {
    use crate::state::checkpoint::{encoding::encode_record, layer::LayerWriter};
    use crate::{Disk, NodeId, OpenMode};

    let file = crate::memory::MemoryDisk::new().open("file", OpenMode::Create).unwrap();
    let twin = || TwinHeader::open(file.clone()).unwrap();
    {
        let keys = Keys::default();
        let record = encode_record(NodeId(0), &Default::default());
        let storage = create(twin(), 0, &keys, &record).unwrap().storage;
        let mut transaction = storage.begin().unwrap();
        let (layer, _) =
            LayerWriter::new(&mut *transaction, &keys, number).write(rows, 100).unwrap();
        let directory = Directory::new(vec![Region::new(rows[0].0, 0, vec![layer])], number + 2);
        transaction.commit(&keys, &Arc::new(directory), &record).unwrap();
    }
    let file = RedbFile::open(twin(), 0).unwrap();
    let read = file.database().begin_read().unwrap();
    let get = |table: TableDefinition<'_, u64, &'static [u8]>, number: u64| {
        read.open_table(table).unwrap().get(number).unwrap().unwrap().value().to_vec()
    };
    ([get(BLOCKS, number), get(BLOCKS, number + 1)], get(REGIONS, number))
}
