//! The last corrupt checkpoint of a replica. It is kept for an analysis, until its space is needed.

use std::sync::Arc;

use onebox_service::Fault;
use onebox_store::Disk;
use onebox_store::disk::OpenMode;

pub(crate) const FILE: &str = "checkpoint.corrupt";

/// Empties the file on another thread. Its time still prevents a second rebuild in quick succession.
pub(crate) fn discard(disk: Arc<dyn Disk>) {
    let empty = move || -> Result<(), Fault> {
        let Ok(file) = disk.open(FILE, OpenMode::Write) else { return Ok(()) };
        let bytes = file.len()?;
        if bytes > 0 {
            file.set_len(0)?;
            tracing::warn!(bytes, "the disk is nearly full: discarded the content of {FILE}");
        }
        Ok(())
    };
    let run = move || empty().unwrap_or_else(|fault| tracing::warn!(%fault, "cannot empty {FILE}"));
    if let Err(error) = std::thread::Builder::new().name("discard".to_owned()).spawn(run) {
        tracing::warn!(%error, "cannot empty {FILE}");
    }
}
