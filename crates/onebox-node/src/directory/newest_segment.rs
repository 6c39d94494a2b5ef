//! The file `log/newest`, with the name and the size of the newest segment. Without it, a log
//! whose newest segment is deleted or truncated looks like a shorter, intact log.
//!
//! Invariant: the record never names a segment after the end of the durable log. An old or invalid
//! record only proves less, so its write needs no sync and does not delay an append.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use onebox_service::{Fault, FaultKind};
use onebox_store::Disk;
use onebox_store::log::is_segment;

use crate::directory::folder::{Folder, fault};

const FILE: &str = "log/newest";

/// Checks that the log in the folder of a partition has its recorded end.
///
/// # Errors
/// The newest segment is missing or truncated, or the folder cannot be read.
pub fn check(folder: &Path) -> Result<(), Fault> {
    let Some((segment, bytes)) = read(folder) else { return Ok(()) };
    let is_later = |name: &String| is_segment(name) && format!("log/{name}") > segment;
    if Folder::existing(folder).list("log")?.iter().any(is_later) {
        return Ok(());
    }
    let what = match fs::metadata(folder.join(&segment)) {
        Ok(found) if found.len() >= bytes => return Ok(()),
        Ok(found) => format!("has {} of {bytes} bytes", found.len()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => "is missing".to_owned(),
        Err(error) => return Err(fault("stat", &segment, &error)),
    };
    let detail = format!(
        "the newest segment {what}; put it back, or replace this node (see \
         docs/operate/damaged-files.md#the-end-of-the-log)"
    );
    Err(Fault::new(FaultKind::Corruption, "open", segment, detail))
}

/// Records a durable segment.
pub(super) fn record(folder: &Path, segment: &str, bytes: u64) {
    let text = format!("{segment} {bytes}");
    let line = format!("{text} {}\n", blake3::hash(text.as_bytes()));
    if let Err(error) = fs::write(folder.join(FILE), line) {
        tracing::warn!(%error, segment, "cannot record the newest segment");
    }
}

/// Must be called before a file is removed, renamed or replaced.
pub(super) fn release(folder: &Path, path: &str) -> io::Result<()> {
    if !is_segment(path) || read(folder).is_some_and(|(newest, _)| newest.as_str() > path) {
        return Ok(());
    }
    invalidate(folder)
}

/// Invalidates the record durably. The file stays, because the caller may have listed it.
pub(super) fn invalidate(folder: &Path) -> io::Result<()> {
    let mut file = match File::options().write(true).open(folder.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    // An empty file could not grow on a full disk.
    if file.metadata()?.len() > 0 {
        file.write_all(b"-")?;
    }
    file.sync_all()
}

fn read(folder: &Path) -> Option<(String, u64)> {
    let line = fs::read_to_string(folder.join(FILE)).ok()?;
    let (text, checksum) = line.trim_end().rsplit_once(' ')?;
    let (segment, bytes) = text.split_once(' ')?;
    let is_valid = blake3::hash(text.as_bytes()).to_hex().as_str() == checksum;
    is_valid.then_some((segment.to_owned(), bytes.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use onebox_store::log::{self, Batch, LogOptions};
    use onebox_store::names::{LogIndex, NodeId, Term};

    use super::*;

    #[test]
    fn a_lost_end_of_the_log_is_found_unless_the_log_has_removed_it() {
        const SECOND: &str = "log/0000000000000002.seg";
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path();
        let disk: Arc<dyn Disk> = Arc::new(Folder::existing(folder));
        let options = LogOptions { segment_bytes: 1 << 20, node: NodeId(1) };
        let mut opened = log::open(Arc::clone(&disk), options, LogIndex(0), Term(0), None).unwrap();
        while !folder.join(SECOND).exists() {
            opened.reader.extend(opened.writer.append(&Batch::default()).unwrap());
        }
        assert_eq!(check(folder), Ok(()));
        fs::remove_file(folder.join(SECOND)).unwrap();
        assert_eq!(check(folder).unwrap_err().file, SECOND);
        fs::write(folder.join(SECOND), [0_u8; 4096]).unwrap();
        assert!(check(folder).unwrap_err().detail.contains("has 4096 of"));
        disk.remove(SECOND).unwrap();
        assert_eq!(check(folder), Ok(()));
    }
}
