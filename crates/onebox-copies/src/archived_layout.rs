//! Reads the layout of a Rust service from an archived checkpoint, without an import.

use onebox_replica::archive::{Archive, CheckpointName};
use onebox_service::migration::layout;
use onebox_service::migration::progress::PartitionProgress;
use onebox_service::{Fault, Service, Time};
use onebox_store::Disk;
use prost::Message;

/// Returns the log time since which the tables fit a build, if they fit it. `disk` supplies the keys.
pub(crate) fn layout_since(
    archive: &Archive,
    name: CheckpointName,
    service: &dyn Service,
    disk: &dyn Disk,
) -> Result<Option<Time>, Fault> {
    let Some(own) = layout::id_of(service) else { return Ok(Some(Time(0))) };
    let key = PartitionProgress::key();
    let (manifest, mut progress) = (archive.manifest(name)?, None);
    for part in 0..manifest.parts.len() {
        let rows = archive.rows(&disk.keys(), &manifest, part)?.rows;
        if let Some(row) = rows.iter().find(|row| row.key >= key) {
            progress = PartitionProgress::decode(&row.value[..]).ok().filter(|_| row.key == key);
            break;
        }
    }
    Ok(progress.unwrap_or_default().fits_since(own).map(Time))
}
