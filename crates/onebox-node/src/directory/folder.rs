//! Implements the `Disk` trait with the files of a directory.
//!
//! Each fault contains the operation, the file and the error of the operating system. This module
//! retries nothing. Changes of small files also update their copies.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use onebox_service::person::KeyAddress;
use onebox_service::{Fault, FaultKind, TenantId};
use onebox_store::keys::Keys;
use onebox_store::log::is_segment;
use onebox_store::{Claim, Disk, DiskFile, OpenMode};

use crate::directory::budget::BUDGET;
use crate::directory::keyring::Keyring;
use crate::directory::real_file::RealFile;
use crate::directory::slices::OpenSegments;
use crate::directory::usage::Usage;
use crate::directory::{newest_segment, small_files, space};

/// The number of parent directories that [`Folder::open`] syncs, because it may have created them.
const PARENTS_SYNCED_MAX: usize = 4;

/// A data directory.
#[derive(Debug, Clone)]
pub struct Folder {
    root: PathBuf,
    keyring: Keyring,
    partition: u32,
    segments: OpenSegments,
    usage: Usage,
}

/// Returns the parents that may contain the name of a new directory. Those on other file systems do
/// not, and some of them cannot be synced, such as squashfs.
fn parents_to_sync(root: &Path) -> impl Iterator<Item = &Path> {
    let device =
        |path: &Path| path.metadata().ok().map(|it| std::os::unix::fs::MetadataExt::dev(&it));
    let own = device(root);
    root.ancestors().skip(1).take(PARENTS_SYNCED_MAX).take_while(move |it| device(it) == own)
}

impl Folder {
    /// Opens the directory at `root`. Creates it if it does not exist.
    ///
    /// # Errors
    /// The directory cannot be created or synced.
    pub fn open(root: &Path) -> Result<Folder, Fault> {
        let shown = root.display().to_string();
        // Other users of the machine must not read the data of the tenants.
        let created = DirBuilder::new().recursive(true).mode(0o700).create(root);
        created.map_err(|error| fault("create directory", &shown, &error))?;
        let root =
            root.canonicalize().map_err(|error| fault("resolve directory", &shown, &error))?;
        // The names of new directories must survive a power loss.
        for parent in parents_to_sync(&root) {
            let synced = File::open(parent).and_then(|opened| opened.sync_all());
            // A directory that this process cannot read is not new, so it needs no sync.
            if let Err(error) = synced
                && error.kind() != io::ErrorKind::PermissionDenied
            {
                return Err(fault("fsync", &parent.display().to_string(), &error));
            }
        }
        Ok(Folder::existing(&root))
    }

    /// Like [`Folder::open`], but creates and syncs nothing.
    pub fn existing(root: &Path) -> Folder {
        let (keyring, segments, usage) = Default::default();
        Folder { root: root.to_owned(), keyring, partition: 0, segments, usage }
    }

    /// Opens the directory of a partition, whose data the keyring encrypts.
    pub fn of_partition(
        root: &Path,
        keyring: &Keyring,
        partition: u32,
    ) -> Result<Arc<dyn Disk>, Fault> {
        Folder::with_usage(root, keyring, partition, Usage::default())
    }

    /// Like [`Folder::of_partition`]. The folder and each of its open files hold `usage`.
    pub(crate) fn with_usage(
        root: &Path,
        keyring: &Keyring,
        partition: u32,
        usage: Usage,
    ) -> Result<Arc<dyn Disk>, Fault> {
        Ok(Arc::new(Folder { keyring: keyring.clone(), partition, usage, ..Folder::open(root)? }))
    }

    fn path(&self, path: &str) -> PathBuf {
        self.root.join(path)
    }

    fn rename_file(&self, from: &str, to: &str) -> io::Result<()> {
        newest_segment::release(&self.root, from)?;
        if self.path(to).exists() {
            newest_segment::release(&self.root, to)?;
        }
        let content = small_files::is_covered(to).then(|| fs::read(self.path(from))).transpose()?;
        let results = [(from, None), (to, content.as_deref())];
        small_files::change(&self.root, &results, || fs::rename(self.path(from), self.path(to)))
    }
}

pub(super) fn fault(operation: &'static str, file: &str, error: &io::Error) -> Fault {
    let kind = match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => FaultKind::DiskFull,
        _ => FaultKind::Io,
    };
    Fault::new(kind, operation, file, error.to_string())
}

impl Disk for Folder {
    fn open(&self, path: &str, mode: OpenMode) -> Result<Arc<dyn DiskFile>, Fault> {
        let mut options = OpenOptions::new();
        match mode {
            OpenMode::Read | OpenMode::ReadUncached => options.read(true),
            OpenMode::Write => options.read(true).write(true),
            OpenMode::Create => options.read(true).write(true).create(true).truncate(true),
        };
        let segment_use = is_segment(path).then(|| self.segments.begin_use(path));
        let open = || options.open(self.path(path));
        // A small file with content is written under another name, and then renamed.
        let opened = match mode == OpenMode::Create {
            true => small_files::change(&self.root, &[(path, Some(&b""[..]))], open),
            false => open(),
        };
        let file = opened.map_err(|error| fault("open", path, &error))?;
        // Without the advice, or if the system ignores it, reads may come from its cache.
        #[cfg(target_os = "linux")]
        if mode == OpenMode::ReadUncached {
            let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
        }
        Ok(Arc::new(RealFile::new(path, file, segment_use, self.usage.clone())))
    }

    fn make_folder(&self, folder: &str) -> Result<(), Fault> {
        fs::create_dir_all(self.path(folder))
            .map_err(|error| fault("create directory", folder, &error))?;
        let mut next = Path::new(folder).parent();
        while let Some(parent) = next {
            self.sync_folder(&parent.to_string_lossy())?;
            next = parent.parent();
        }
        Ok(())
    }

    fn list(&self, folder: &str) -> Result<Vec<String>, Fault> {
        let entries = match fs::read_dir(self.path(folder)) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(fault("list", folder, &error)),
        };
        let mut names = Vec::new();
        for entry in entries {
            let entry = entry.map_err(|error| fault("list", folder, &error))?;
            // If the type of a file cannot be determined, the listing fails. If the listing omitted
            // the file, the caller could overwrite it.
            if entry.file_type().map_err(|error| fault("stat", folder, &error))?.is_file() {
                names.push(entry.file_name().to_string_lossy().into_owned());
            }
        }
        names.sort();
        Ok(names)
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Fault> {
        self.rename_file(from, to).map_err(|error| fault("rename", from, &error))
    }

    fn remove(&self, path: &str) -> Result<(), Fault> {
        let removed = match is_segment(path) {
            true => newest_segment::release(&self.root, path)
                .and_then(|()| self.segments.remove(path, &self.path(path))),
            false => small_files::change(&self.root, &[(path, None)], || {
                fs::remove_file(self.path(path))
            }),
        };
        removed.map_err(|error| fault("remove", path, &error))
    }

    fn sync_folder(&self, folder: &str) -> Result<(), Fault> {
        let opened =
            File::open(self.path(folder)).map_err(|error| fault("open", folder, &error))?;
        opened.sync_all().map_err(|error| fault("fsync", folder, &error))
    }

    fn free_bytes(&self) -> Result<u64, Fault> {
        let stat = rustix::fs::statvfs(&self.root)
            .map_err(|error| fault("statvfs", ".", &error.into()))?;
        Ok(space::free_bytes(&stat))
    }

    fn claim(&self, bytes: u64) -> Claim {
        // The job's own writes report a volume that cannot be measured.
        BUDGET.claim(bytes, || self.free_bytes().unwrap_or(u64::MAX))
    }

    fn record_newest_segment(&self, path: &str, bytes: u64) {
        newest_segment::record(&self.root, path, bytes);
    }

    fn keys(&self) -> Keys {
        self.keyring.keys(self.partition)
    }

    fn destroy_person_keys(&self, addresses: &[KeyAddress]) -> Result<(), Fault> {
        let destroyed = self.keyring.destroy_persons(addresses);
        destroyed.map_err(|detail| Fault::new(FaultKind::Keyring, "destroy", "keys", detail))
    }

    fn destroy_keys(&self, tenants: &[TenantId]) -> Result<(), Fault> {
        let destroyed = self.keyring.destroy(self.partition, tenants);
        destroyed.map_err(|detail| Fault::new(FaultKind::Keyring, "destroy", "keys", detail))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_in_use_until_its_last_file_is_closed() {
        let (root, mut usage) = (tempfile::tempdir().unwrap(), Usage::default());
        let folder =
            Folder::with_usage(root.path(), &Keyring::default(), 0, usage.clone()).unwrap();
        let file = folder.open("file", OpenMode::Create).unwrap();
        drop(folder);
        assert!(!usage.is_last());
        drop(file);
        assert!(usage.is_last());
    }

    #[test]
    fn parents_on_other_file_systems_are_not_synced() {
        let parents = Vec::from_iter(parents_to_sync(Path::new("/proc/sys/kernel")));
        assert_eq!(parents, [Path::new("/proc/sys"), Path::new("/proc")]);
    }
}
