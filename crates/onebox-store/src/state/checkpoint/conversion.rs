//! Converts a checkpoint from the legacy layout, without a pause of the writes.
//!
//! Each flush copies some layers to a new file. A layer never changes, so its copy stays valid
//! until a merge replaces the layer. Once the new file has all layers, a rename makes it the
//! checkpoint. After a crash before that rename, the conversion starts over.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard, PoisonError};

use onebox_service::Fault;
use onebox_service::buggify::buggify;

use super::encoding::{CHECKPOINT_FILE, encode_record};
use super::layer::{Layer, LayerWriter};
use super::layer_file::LayerFile;
use super::regions::{Directory, Region};
use super::storage::Transaction;
use super::twin_header::TwinHeader;
use super::{CheckpointReader, FOLDER, NEW_FILE, spare_bytes};
use crate::disk::SECTOR_BYTES;
use crate::{Disk, OpenMode};

/// The new file, and its layers by their first blocks.
pub(super) struct Conversion {
    target: LayerFile,
    copies: BTreeMap<u64, Layer>,
}

/// The limits of one step.
#[derive(Clone, Copy)]
pub(crate) struct Step {
    /// The bytes that the flush will write. The step copies more, so that the conversion ends.
    pub(crate) flush_bytes: u64,
    /// The disk space that the flush leaves.
    pub(crate) free_bytes: u64,
}

/// Copies the next layers of the newest reader. After the last layer, returns the reader that
/// replaces it. Gives up the new file if the rest would not fit on the disk.
pub(crate) fn advance(
    old: &CheckpointReader,
    disk: &dyn Disk,
    step: Step,
) -> Result<Option<CheckpointReader>, Fault> {
    let current = lock(old).take();
    let is_missing = |layer: &&Layer| {
        current.as_ref().is_none_or(|it| !it.copies.contains_key(&layer.blocks.start))
    };
    let missing = old.directory.layers().filter(is_missing);
    if missing.map(|layer| 2 * layer.bytes + SECTOR_BYTES).sum::<u64>() >= step.free_bytes {
        return current.map_or(Ok(()), |_| disk.remove(NEW_FILE)).map(|()| None);
    }
    let spare_bytes = spare_bytes(old.shared.cache_bytes);
    let mut conversion = current.map_or_else(|| Conversion::begin(disk, spare_bytes), Ok)?;
    if conversion.copy(old, 2 * step.flush_bytes + spare_bytes)? {
        return conversion.finish(old, disk).map(Some);
    }
    *lock(old) = Some(conversion);
    Ok(None)
}

/// Returns true between two steps of a conversion.
pub(crate) fn is_unfinished(old: &CheckpointReader) -> bool {
    lock(old).is_some()
}

/// Removes the file of an unfinished conversion.
pub(crate) fn abandon(old: &CheckpointReader, disk: &dyn Disk) -> Result<(), Fault> {
    let current = lock(old).take();
    current.map_or(Ok(()), |_| disk.remove(NEW_FILE))
}

fn lock(old: &CheckpointReader) -> MutexGuard<'_, Option<Conversion>> {
    old.shared.conversion.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Conversion {
    fn begin(disk: &dyn Disk, spare_bytes: u64) -> Result<Conversion, Fault> {
        let file = disk.open(NEW_FILE, OpenMode::Create)?;
        let target = LayerFile::new(TwinHeader::open(file)?, spare_bytes)?;
        Ok(Conversion { target, copies: BTreeMap::new() })
    }

    /// Returns true if the new file has all layers.
    fn copy(&mut self, old: &CheckpointReader, mut bytes_left: u64) -> Result<bool, Fault> {
        let live = BTreeSet::from_iter(old.directory.layers().map(|layer| layer.blocks.start));
        self.copies.retain(|first, _| live.contains(first));
        let mut writer = LayerWriter::new(&mut self.target, &old.keys, old.directory.next_block);
        for region in &old.directory.regions {
            for layer in &region.layers {
                if self.copies.contains_key(&layer.blocks.start) {
                    continue;
                }
                if bytes_left == 0 || buggify("a conversion pauses", 4) {
                    return Ok(false);
                }
                bytes_left = bytes_left.saturating_sub(layer.bytes);
                let index = old.storage.index(&old.keys, layer, &region.first_key)?;
                let blocks = old.storage.blocks(
                    &old.keys,
                    (layer, &index.list),
                    layer.blocks.clone(),
                    &region.first_key,
                )?;
                self.copies.insert(layer.blocks.start, writer.copy(layer.clone(), index, &blocks)?);
            }
        }
        Ok(true)
    }

    fn finish(
        mut self,
        old: &CheckpointReader,
        disk: &dyn Disk,
    ) -> Result<CheckpointReader, Fault> {
        let regions = old.directory.regions.iter().map(|region| {
            let layers = region.layers.iter().map(|layer| self.copies[&layer.blocks.start].clone());
            Region::new(&region.first_key, region.last_tenant, layers.collect())
        });
        let directory = Arc::new(Directory::new(regions.collect(), old.directory.next_block));
        let record = encode_record(old.node, &old.metadata);
        self.target.commit(&old.keys, &directory, &record)?;
        disk.rename(NEW_FILE, CHECKPOINT_FILE)?;
        disk.sync_folder(FOLDER)?;
        // The faults of an open file have the name under which it was opened.
        CheckpointReader::open_file(disk, CHECKPOINT_FILE, old.shared.cache_bytes)
    }
}
