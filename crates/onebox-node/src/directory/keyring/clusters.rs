//! Notices that two clusters use the folder of one keyring. They derive the same keys for different
//! tenants and persons, so an erasure in one would destroy data of the other.
//!
//! Invariant: once two clusters have met in a folder, no process destroys a key there until an
//! operator removes the file `SERVICE.shared`.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use onebox_replica::TimelineId;

use super::{Keyring, KeyringFile, OpenKeyring};
use crate::directory::identity::{is_initialized, write_durably};
use crate::machine::mutex::lock;

/// The cluster of this node, and its record in the folder of the keyring.
pub(super) struct Claim {
    timeline: TimelineId,
    data: PathBuf,
    /// The record, with a shared lock for as long as the node runs.
    record: Option<File>,
}

impl Keyring {
    /// Names the cluster of this node. A new cluster claims the keyring at once.
    pub(crate) fn set_cluster(&self, timeline: TimelineId, data: &Path, is_new: bool) {
        let Some(open) = self.0.as_deref() else { return };
        let data = fs::canonicalize(data).unwrap_or_else(|_| data.to_owned());
        *lock(&open.claim) = Some(Claim { timeline, data, record: None });
        if is_new {
            open.claim_or_log(true);
        }
    }

    /// Records that the cluster of this node is no copy, and therefore destroys keys.
    pub(crate) fn claim(&self) {
        if let Some(open) = self.0.as_deref() {
            open.claim_or_log(false);
        }
    }
}

impl OpenKeyring {
    fn claim_or_log(&self, is_new: bool) {
        let checked = self.file.lock().and_then(|_lock| {
            self.check_sole_cluster(is_new).map_err(|error| self.file.failure("change", error))
        });
        if let Err(error) = checked {
            tracing::error!(error, "no erasure can complete");
        }
    }

    /// Fails if another cluster uses the keyring. The caller holds the lock of the folder.
    pub(super) fn check_sole_cluster(&self, is_new: bool) -> io::Result<()> {
        if let Some(claim) = lock(&self.claim).as_mut() {
            claim.renew(&self.file, is_new)?;
        }
        let mark = self.file.folder.join(self.file.sibling("shared"));
        match fs::read_to_string(&mark) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            text => Err(io::Error::other(format!(
                "{}, and an erasure in one would destroy keys of the other; stop the other cluster \
                 or give it its own copy of the keyring, and then delete {}",
                text?.trim(),
                mark.display()
            ))),
        }
    }
}

impl Claim {
    /// Replaces the records of other clusters with the own one, and marks the folder if one of them
    /// is still in use. A restored cluster succeeds a stopped one, but a new cluster does not.
    fn renew(&mut self, file: &KeyringFile, is_new: bool) -> io::Result<()> {
        let (prefix, folder) = (file.sibling("cluster-"), fs::canonicalize(&file.folder)?);
        let own = folder.join(format!("{prefix}{}", self.timeline));
        let first_line = format!("{}\n", folder.display());
        for entry in fs::read_dir(&folder)? {
            let (name, path) = entry.map(|it| (it.file_name(), it.path()))?;
            if path == own || !name.to_string_lossy().starts_with(&prefix) {
                continue;
            }
            let runs = match File::open(&path)?.try_lock() {
                Ok(()) => false,
                Err(TryLockError::WouldBlock) => true,
                Err(TryLockError::Error(error)) => return Err(error),
            };
            let text = fs::read_to_string(&path)?;
            let data = Path::new(text.lines().nth(1).unwrap_or_default());
            // The record in a copy of the folder names the original.
            let is_stopped = text.starts_with(&first_line)
                && data != self.data
                && is_initialized(data) == Ok(true);
            if runs || (is_new && is_stopped) {
                let (other, own) = (data.display(), self.data.display());
                let text = format!("two clusters use it, with their data in {other} and {own}\n");
                write_durably(&folder, &file.sibling("shared"), &text)?;
            }
            if !runs {
                fs::remove_file(&path)?;
            }
        }
        if self.record.is_none() || !own.exists() {
            // Another node of this cluster may hold the file, so its inode must stay.
            let mut record = File::create(&own)?;
            record.lock_shared()?;
            writeln!(record, "{first_line}{}", self.data.display())?;
            self.record = Some(record);
        }
        Ok(())
    }
}

impl KeyringFile {
    /// Returns the name of another file of this service.
    fn sibling(&self, extension: &str) -> String {
        format!("{}{extension}", self.name.trim_end_matches("keyring"))
    }
}
