//! Keeps the files of an incomplete state apart from those of a replica, by a prefix of their names.

use std::sync::Arc;

use onebox_service::Fault;
use onebox_store::keys::Keys;
use onebox_store::{Disk, DiskFile, OpenMode};

const PREFIX: &str = "archived.";

/// The files with the prefix in the root folder of a disk.
#[derive(Debug)]
pub(super) struct Staging(pub(super) Arc<dyn Disk>);

impl Staging {
    /// Removes all files.
    pub(super) fn clear(&self) -> Result<(), Fault> {
        self.list("")?.iter().try_for_each(|name| self.remove(name))?;
        self.sync_folder("")
    }

    /// Gives a file a name without the prefix, durably.
    pub(super) fn publish(&self, from: &str, to: &str) -> Result<(), Fault> {
        self.0.rename(&staged(from), to)?;
        self.sync_folder("")
    }
}

fn staged(name: &str) -> String {
    format!("{PREFIX}{name}")
}

impl Disk for Staging {
    fn open(&self, path: &str, mode: OpenMode) -> Result<Arc<dyn DiskFile>, Fault> {
        self.0.open(&staged(path), mode)
    }

    fn make_folder(&self, folder: &str) -> Result<(), Fault> {
        unreachable!("a state has no folder {folder}")
    }

    fn list(&self, folder: &str) -> Result<Vec<String>, Fault> {
        let names = self.0.list(folder)?;
        Ok(names.iter().filter_map(|name| name.strip_prefix(PREFIX)).map(str::to_owned).collect())
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Fault> {
        self.0.rename(&staged(from), &staged(to))
    }

    fn remove(&self, path: &str) -> Result<(), Fault> {
        self.0.remove(&staged(path))
    }

    fn sync_folder(&self, folder: &str) -> Result<(), Fault> {
        self.0.sync_folder(folder)
    }

    fn free_bytes(&self) -> Result<u64, Fault> {
        self.0.free_bytes()
    }

    fn keys(&self) -> Keys {
        self.0.keys()
    }
}
