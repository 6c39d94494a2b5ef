//! Checks and repairs the small files of a folder, such as `node` and `cluster-key`.
//!
//! Older releases read and write these files, so a file cannot contain a checksum. Instead, each
//! folder has two checksummed copies of all its small files. A change takes three durable steps:
//!
//! ```text
//! write small-files.1 ──► change the file ──► write small-files.2
//! ```
//!
//! Invariant: a file is repaired only if all valid copies agree on it. They differ after an
//! interrupted change, or if one copy is old. The file itself is correct in both cases.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use prost::Message;

use crate::directory::data_format::partition_folders;

/// The files with copies. Only [`change`] may write or remove them. The repair of `following`
/// depends on `initialized`, which therefore comes first.
const NAMES: [&str; 23] = [
    "initialized",
    "archive-url",
    "bundle",
    "cluster",
    "cluster-key",
    "floor",
    "following",
    "format",
    "founders",
    "leaving",
    "mirror",
    "node",
    "obsolete",
    "partitions",
    "peers",
    "reset",
    "restoring",
    "schema",
    "slow-requests",
    "timer-keys",
    "unclean",
    "unreleased",
    "vacant",
];
const COPIES: [&str; 2] = ["small-files.1", "small-files.2"];
/// A larger file is not read. It belongs to another program.
const SMALL_FILE_BYTES_MAX: u64 = 16 << 20;
/// The permissions of a file without secrets, before the umask.
pub(super) const ALL_USERS: u32 = 0o666;
/// The permissions of a file with secrets.
pub(super) const OWNER_ONLY: u32 = 0o600;

/// The process that has used a data directory last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LastWriter {
    KeptCopies,
    /// An older release may have changed files without their copies.
    Unknown,
}

/// The content of a copy, after its checksum.
#[derive(Clone, PartialEq, Message)]
struct Contents {
    #[prost(btree_map = "string, bytes", tag = "1")]
    files: BTreeMap<String, Vec<u8>>,
}

/// Returns true if the copies cover a file of this name.
pub(super) fn is_covered(name: &str) -> bool {
    NAMES.contains(&name)
}

/// Returns true for a copy, also for an incomplete one.
pub(super) fn is_copy(name: &OsStr) -> bool {
    COPIES.iter().any(|copy| name.to_string_lossy().starts_with(copy))
}

/// Replaces a file durably. After a power loss, it has either the old content or the new.
pub(super) fn write(folder: &Path, name: &str, content: &[u8], mode: u32) -> io::Result<()> {
    change(folder, &[(name, Some(content))], || replace(folder, name, content, mode))
}

/// Removes a file durably, if it exists. A repair would undo any other removal.
pub(crate) fn remove(folder: &Path, name: &str) -> io::Result<()> {
    change(folder, &[(name, None)], || unlink(folder, name))
}

/// Runs an operation that gives files these contents. `None` stands for a removal.
pub(super) fn change<T>(
    folder: &Path,
    results: &[(&str, Option<&[u8]>)],
    operation: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    if !results.iter().any(|(name, _)| is_covered(name)) {
        return operation();
    }
    let _lock = lock(folder)?;
    let mut contents = Contents::agreed(folder);
    for &(name, content) in results.iter().filter(|(name, _)| is_covered(name)) {
        match content {
            Some(content) => contents.files.insert(name.to_owned(), content.to_vec()),
            None => contents.files.remove(name),
        };
    }
    contents.store(folder, COPIES[0])?;
    let result = operation()?;
    contents.store(folder, COPIES[1])?;
    Ok(result)
}

/// Keeps changes and repairs out of a folder until the result is dropped.
pub(super) fn lock(folder: &Path) -> io::Result<File> {
    let opened = File::open(folder)?;
    opened.lock().map(|()| opened)
}

/// Removes the copies. The next repair accepts the files as they are.
pub(super) fn discard_copies(folder: &Path) -> io::Result<()> {
    // The second copy is the older one, so it must not remain alone.
    COPIES.iter().rev().try_for_each(|copy| unlink(folder, copy))
}

/// Returns true if a file exists, and differs from its copies.
pub(super) fn differs(folder: &Path, name: &str) -> bool {
    let expected = Contents::agreed(folder).files.remove(name);
    expected.zip(read(folder, name).ok()).is_some_and(|(expected, found)| expected != found)
}

/// Repairs the small files of a data directory, and their copies.
///
/// # Errors
/// A file cannot be repaired.
pub(super) fn repair(data: &Path, writer: LastWriter) -> Result<(), String> {
    let mut folders = partition_folders(data).filter(|folder| folder.is_dir());
    folders.try_for_each(|folder| repair_folder(&folder, writer))
}

/// Repairs a data directory periodically, until the result is dropped.
pub(super) fn start_scrub(data: PathBuf, interval: Duration) -> io::Result<mpsc::Sender<()>> {
    let (running, stop) = mpsc::channel::<()>();
    thread::Builder::new().name("small-files".to_owned()).spawn(move || {
        while stop.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
            if let Err(error) = repair(&data, LastWriter::KeptCopies) {
                tracing::error!(error, "the scrub of the small files failed");
            }
        }
    })?;
    Ok(running)
}

fn repair_folder(folder: &Path, writer: LastWriter) -> Result<(), String> {
    let failed = |name: &str, error: io::Error| {
        format!(
            "cannot repair {}: {error}; check the disk, its free space and the owner of the files \
             (see docs/operate/damaged-files.md)",
            folder.join(name).display()
        )
    };
    let _lock = lock(folder).map_err(|error| failed("", error))?;
    let mut expected = Contents::agreed(folder);
    if writer == LastWriter::Unknown {
        expected.keep_immutable();
    }
    let mut contents = Contents::default();
    for name in NAMES {
        let found = read(folder, name);
        let is_missing = found.as_ref().is_err_and(|error| error.kind() == ErrorKind::NotFound);
        if is_missing && may_be_deleted(folder, name) {
            continue;
        }
        let found = found.ok();
        let Some(content) = expected.files.remove(name).or_else(|| found.clone()) else { continue };
        if found.as_ref() != Some(&content) {
            let is_secret = matches!(name, "cluster-key" | "slow-requests");
            let mode = if is_secret { OWNER_ONLY } else { ALL_USERS };
            replace(folder, name, &content, mode).map_err(|error| failed(name, error))?;
            let path = folder.join(name);
            tracing::warn!(
                file = %path.display(),
                is_missing,
                "repaired a small file from its copies; check this machine's disk, or see \
                 docs/operate/damaged-files.md to change the file on purpose"
            );
        }
        contents.files.insert(name.to_owned(), content);
    }
    COPIES.iter().try_for_each(|copy| contents.store(folder, copy).map_err(|it| failed(copy, it)))
}

fn may_be_deleted(folder: &Path, name: &str) -> bool {
    match name {
        // An operator deletes these files to end a refusal.
        "obsolete" | "slow-requests" | "timer-keys" => true,
        // The promotion is complete.
        "following" => folder.join("initialized").exists(),
        // The file would delete the replica that the folder has.
        "vacant" => fs::read_dir(folder.join("log")).is_ok_and(|mut log| log.next().is_some()),
        _ => false,
    }
}

impl Contents {
    /// Returns the files on which the valid copies agree.
    fn agreed(folder: &Path) -> Contents {
        let mut copies = COPIES.iter().filter_map(|copy| Contents::load(folder, copy));
        let mut agreed = copies.next().unwrap_or_default();
        for other in copies {
            agreed.files.retain(|name, content| other.files.get(name) == Some(&*content));
        }
        agreed
    }

    /// Keeps the files that no release changes.
    fn keep_immutable(&mut self) {
        let is_initialized = self.files.contains_key("initialized");
        self.files.retain(|name, content| match name.as_str() {
            "node" | "schema" | "initialized" | "founders" => true,
            "cluster-key" => is_initialized,
            "cluster" => is_initialized && !content.ends_with(b"restored\n"),
            _ => false,
        });
    }

    /// Returns `None` for a missing or damaged copy.
    fn load(folder: &Path, copy: &str) -> Option<Contents> {
        let bytes = read(folder, copy).ok()?;
        let (checksum, encoded) = bytes.split_first_chunk::<32>()?;
        Contents::decode(encoded).ok().filter(|_| blake3::hash(encoded) == *checksum)
    }

    /// Writes a copy, unless it has these contents. On a full disk, removes both copies instead,
    /// because a node must start and stop without free space.
    fn store(&self, folder: &Path, copy: &str) -> io::Result<()> {
        if Contents::load(folder, copy).unwrap_or_default() == *self {
            return Ok(());
        }
        let encoded = self.encode_to_vec();
        let bytes = [&blake3::hash(&encoded).as_bytes()[..], &encoded[..]].concat();
        replace(folder, copy, &bytes, OWNER_ONLY).or_else(|error| {
            let path = folder.join(copy);
            tracing::warn!(file = %path.display(), %error, "cannot copy the small files");
            discard_copies(folder)
        })
    }
}

fn read(folder: &Path, name: &str) -> io::Result<Vec<u8>> {
    let mut file = File::open(folder.join(name))?;
    if file.metadata()?.len() > SMALL_FILE_BYTES_MAX {
        return Err(ErrorKind::FileTooLarge.into());
    }
    // The cache of the system would hide damage on the disk.
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
    let mut content = Vec::new();
    file.read_to_end(&mut content)?;
    Ok(content)
}

fn replace(folder: &Path, name: &str, content: &[u8], mode: u32) -> io::Result<()> {
    // A replica writes `NAME.new` without the lock of the folder.
    let temporary =
        folder.join(format!("{name}.{}", if is_covered(name) { "next" } else { "new" }));
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create(true).truncate(true).mode(mode).open(&temporary)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&temporary, folder.join(name))?;
    File::open(folder)?.sync_all()
}

fn unlink(folder: &Path, name: &str) -> io::Result<()> {
    match fs::remove_file(folder.join(name)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => File::open(folder)?.sync_all(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use onebox_replica::capabilities::placement::vacancy;
    use onebox_service::Format;
    use onebox_store::{Disk, LogIndex, OpenMode, format_file};

    use super::*;
    use crate::directory::cluster_key::ClusterKey;
    use crate::directory::directory_lock::DirectoryLock;
    use crate::directory::folder::Folder;
    use crate::directory::identity::{node_id, set_initialized, write_durably};

    fn start(data: &Path) {
        DirectoryLock::acquire(data, "testing").unwrap();
    }

    fn started() -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        start(folder.path());
        write_durably(folder.path(), "partitions", "1").unwrap();
        folder
    }

    #[test]
    fn a_start_repairs_a_damaged_missing_or_old_file_or_copy() {
        let folder = started();
        let data = folder.path();
        let names = ["partitions", COPIES[0], COPIES[1]];
        let contents = || names.map(|name| fs::read(data.join(name)).unwrap());
        let old = contents();
        write_durably(data, "partitions", "1+2").unwrap();
        let new = contents();
        for (number, name) in names.into_iter().enumerate() {
            let mut flipped = new[number].clone();
            *flipped.last_mut().unwrap() ^= 1;
            for damaged in [&flipped[..], &new[number][..1], &old[number][..]] {
                fs::write(data.join(name), damaged).unwrap();
                start(data);
                assert_eq!(contents(), new, "{name}");
            }
            fs::remove_file(data.join(name)).unwrap();
            start(data);
            assert_eq!(contents(), new, "{name}");
        }
    }

    #[test]
    fn an_interrupted_change_leaves_the_file_as_it_is() {
        for reached in ["1", "2"] {
            let folder = started();
            let file = folder.path().join("partitions");
            let crash = || -> io::Result<()> {
                fs::write(&file, reached)?;
                Err(ErrorKind::Interrupted.into())
            };
            change(folder.path(), &[("partitions", Some(&b"2"[..]))], crash).unwrap_err();
            start(folder.path());
            assert_eq!(fs::read_to_string(&file).unwrap(), reached);
        }
    }

    #[test]
    fn the_changes_of_an_older_release_stay_and_the_identity_is_still_repaired() {
        let folder = started();
        let data = folder.path();
        let node = node_id(data).unwrap();
        write_durably(data, "leaving", "").unwrap();
        fs::write(data.join("lock"), "process 7 (serving)\n").unwrap();
        fs::write(data.join("partitions"), "1+1").unwrap();
        for name in ["leaving", "node"] {
            fs::remove_file(data.join(name)).unwrap();
        }
        // This lock repairs nothing, so it must not hide the older release.
        DirectoryLock::acquire_in_any_format(data, "converting").unwrap();
        for _ in 0..2 {
            start(data);
            assert_eq!(node_id(data), Ok(node));
            assert!(!data.join("leaving").exists());
            assert_eq!(fs::read_to_string(data.join("partitions")).unwrap(), "1+1");
            fs::remove_file(data.join("partitions")).unwrap();
        }
    }

    #[test]
    fn the_files_of_a_replica_return_unless_the_replica_has_removed_them() {
        let folder = started();
        let partition = folder.path().join("partition-1");
        let disk = Folder::open(&partition).unwrap();
        format_file::raise(&disk, Format::V4).unwrap();
        vacancy::vacate(&disk, LogIndex(7)).unwrap();
        disk.rename("vacant", "floor").unwrap();
        disk.open("unclean", OpenMode::Create).unwrap();
        fs::write(partition.join("format"), "99\nonebox 0.3.0\n").unwrap();
        for name in ["floor", "unclean"] {
            fs::remove_file(partition.join(name)).unwrap();
        }
        start(folder.path());
        assert_eq!(vacancy::floor(&disk), Ok(Some(LogIndex(7))));
        disk.remove("unclean").unwrap();
        start(folder.path());
        assert_eq!(disk.list("").unwrap(), ["floor", "format", COPIES[0], COPIES[1]]);
    }

    #[test]
    fn a_node_without_copies_gets_no_new_identity_and_no_new_key() {
        let folder = started();
        set_initialized(folder.path()).unwrap();
        assert!(node_id(folder.path()).unwrap_err().contains("node is missing"));
        assert!(ClusterKey::read_or_create(folder.path()).unwrap_err().contains("cluster-key"));
    }

    #[test]
    fn the_scrub_repairs_a_file() {
        let folder = started();
        let file = folder.path().join("partitions");
        let _scrub = start_scrub(folder.path().to_owned(), Duration::from_millis(1)).unwrap();
        fs::remove_file(&file).unwrap();
        let begun = Instant::now();
        while !file.exists() {
            assert!(begun.elapsed() < Duration::from_secs(120), "the file is still missing");
            thread::yield_now();
        }
    }
}
