//! Converts a checkpoint or a snapshot from the layout of formats 3 and 4, which keeps its blocks
//! and regions in redb. Releases up to 0.4.0 can leave this layout in a folder of a later format.
//!
//! ```text
//! copy each layer to checkpoint.new --> sync --> raise the folder's format --> rename --> sync
//! ```
//!
//! Invariant: after a crash or a fault, the name belongs to the intact old file or to the complete
//! new one. A conversion holds one layer in memory.

mod database;
mod reader;
mod region_record;

use std::sync::Arc;

use onebox_service::{Fault, FaultKind, Format};

pub(super) use self::database::backend;
use self::reader::RedbCheckpoint;
use crate::state::CheckpointMetadata;
use crate::state::checkpoint::encoding::encode_record;
use crate::state::checkpoint::layer::LayerWriter;
use crate::state::checkpoint::layer_file::LayerFile;
use crate::state::checkpoint::regions::{Directory, Region};
use crate::state::checkpoint::twin_header::TwinHeader;
use crate::state::checkpoint::{FOLDER, NEW_FILE};
use crate::{Disk, OpenMode, format_file};

/// Replaces a file by one with the same rows and the same record in the current layout.
pub(crate) fn convert(disk: &dyn Disk, name: &str) -> Result<(), Fault> {
    let old_bytes = disk.open(name, OpenMode::Read)?.len()?;
    let _claim = disk.claim(old_bytes);
    if let Err(fault) = prepare_replacement(disk, name) {
        // The file may not exist. If it stays, the next conversion overwrites it.
        let _ = disk.remove(NEW_FILE);
        if fault.kind != FaultKind::DiskFull {
            return Err(fault);
        }
        let detail = format!(
            "the file has the layout of an older release, and the disk has no room for a copy in \
             the current layout; the file is intact; free about {old_bytes} bytes and try again"
        );
        return Err(Fault::new(FaultKind::DiskFull, "convert", name, detail));
    }
    disk.rename(NEW_FILE, name)?;
    disk.sync_folder(FOLDER)
}

/// Returns the description of a file, without a conversion.
pub(crate) fn read_metadata(disk: &dyn Disk, name: &str) -> Result<CheckpointMetadata, Fault> {
    Ok(RedbCheckpoint::open(disk, name)?.metadata)
}

/// Raises the format last, so that the old release still opens the folder after a failed copy.
fn prepare_replacement(disk: &dyn Disk, name: &str) -> Result<(), Fault> {
    let old = RedbCheckpoint::open(disk, name)?;
    let new = LayerFile::new(TwinHeader::open(disk.open(NEW_FILE, OpenMode::Create)?)?, 0)?;
    let directory = Arc::new(copy_layers(&old, &new)?);
    new.commit(&old.keys, &directory, &encode_record(old.node, &old.metadata))?;
    format_file::raise(disk, old.metadata.format.max(Format::OLDEST))
}

fn copy_layers(old: &RedbCheckpoint, new: &LayerFile) -> Result<Directory, Fault> {
    let mut writer = LayerWriter::new(new, &old.keys, old.next_block);
    let mut regions = Vec::new();
    for region in &old.regions {
        let near = &region.first_key;
        let layers = region.layers.iter().map(|layer| {
            writer.copy(layer.clone(), old.index(layer, near)?, &old.blocks(layer, near)?)
        });
        regions.push(Region::new(near, layers.collect::<Result<_, _>>()?));
    }
    Ok(Directory::new(regions, old.next_block))
}

#[cfg(test)]
mod tests {
    use crate::memory::MemoryDisk;
    use crate::state::CHECKPOINT_FILE;
    use crate::state::checkpoint::CheckpointReader;

    #[test]
    fn the_description_is_readable_on_a_full_disk() {
        let packed = include_bytes!("../../tests/golden/redb-plain.lz4");
        let bytes = lz4_flex::block::decompress_size_prepended(packed).unwrap();
        let disk = MemoryDisk::new();
        disk.write_file(CHECKPOINT_FILE, &bytes);
        disk.set_capacity(bytes.len() as u64);
        assert_eq!(CheckpointReader::read_metadata(&disk).unwrap().applied.index.0, 4);
    }
}
