//! Keeps the files of an incomplete state apart from those of a replica, by a prefix of their names.

use std::sync::Arc;

use onebox_service::Fault;
use onebox_store::format_file::FORMAT_FILE;
use onebox_store::keys::Keys;
use onebox_store::{Disk, DiskFile, OpenMode};

const PREFIX: &str = "archived.";

/// The files with the prefix in the root folder of a disk.
#[derive(Debug)]
pub struct Staging(Arc<dyn Disk>, &'static str);

impl Staging {
    /// Selects the files of an [`ArchivedState`](crate::archive::ArchivedState).
    pub fn new(disk: &Arc<dyn Disk>) -> Staging {
        Staging::with_prefix(disk, PREFIX)
    }

    pub fn with_prefix(disk: &Arc<dyn Disk>, prefix: &'static str) -> Staging {
        Staging(Arc::clone(disk), prefix)
    }

    /// The format belongs to the whole folder, so its file has no prefix.
    fn staged(&self, name: &str) -> String {
        if name == FORMAT_FILE { name.to_owned() } else { format!("{}{name}", self.1) }
    }

    /// Removes all files.
    pub fn clear(&self) -> Result<(), Fault> {
        self.list("")?
            .iter()
            .filter(|name| *name != FORMAT_FILE)
            .try_for_each(|name| self.remove(name))?;
        self.sync_folder("")
    }

    /// Gives a file a name without the prefix, durably.
    pub fn publish(&self, from: &str, to: &str) -> Result<(), Fault> {
        self.0.rename(&self.staged(from), to)?;
        self.sync_folder("")
    }
}

impl Disk for Staging {
    fn open(&self, path: &str, mode: OpenMode) -> Result<Arc<dyn DiskFile>, Fault> {
        self.0.open(&self.staged(path), mode)
    }

    fn make_folder(&self, folder: &str) -> Result<(), Fault> {
        unreachable!("a state has no folder {folder}")
    }

    fn list(&self, folder: &str) -> Result<Vec<String>, Fault> {
        let names = self.0.list(folder)?;
        let format = names.iter().map(String::as_str).filter(|name| *name == FORMAT_FILE);
        let staged = names.iter().filter_map(|name| name.strip_prefix(self.1));
        Ok(staged.chain(format).map(str::to_owned).collect())
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Fault> {
        self.0.rename(&self.staged(from), &self.staged(to))
    }

    fn remove(&self, path: &str) -> Result<(), Fault> {
        self.0.remove(&self.staged(path))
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
