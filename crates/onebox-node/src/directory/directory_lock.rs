//! Ensures that only one process uses a data directory, with a lock on the file `lock`.
//! The holder of the lock repairs the small files before it reads them.

use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

use onebox_store::format_file::FORMAT_FILE;
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use crate::directory::data_format::{self, partition_folders};
use crate::directory::identity::write_durably;
use crate::directory::small_files::{self, LastWriter};
use crate::directory::{newest_segment, way_back};

pub(super) const LOCK: &str = "lock";
/// Ends the line in `lock`. Every release replaces that line before it changes a file, so these
/// words prove that no older release has used the directory since.
const KEEPS_COPIES: &str = " with copies of the small files";
/// The interval between two checks of the small files.
const SMALL_FILE_SCRUB_INTERVAL: Duration = Duration::from_secs(60);
/// The file that exists while a restore writes the directory.
const RESTORING: &str = "restoring";
/// The file that exists in the directory of a second site until its promotion is complete.
pub const FOLLOWING: &str = "following";
/// The file that exists in the directory of a mirror.
const MIRROR: &str = "mirror";
/// A folder that some file systems have in their root.
pub(super) const LOST_AND_FOUND: &str = "lost+found";

/// Holds the lock until this value is dropped or the process ends.
#[derive(Debug)]
pub struct DirectoryLock {
    file: File,
    last_writer: LastWriter,
    /// The scrub ends when this sender is dropped.
    _scrub: Option<mpsc::Sender<()>>,
}

impl DirectoryLock {
    /// Locks a data directory. `purpose` describes the work of this process, such as "reading the
    /// state". The error of another process that tries to lock the directory contains the purpose.
    /// A directory in an older format first gets its copy for the way back.
    ///
    /// # Errors
    /// Another process holds the lock, the file cannot be written, this build does not support the
    /// format, or a restore into the directory was interrupted.
    pub fn acquire(data: &Path, purpose: &str) -> Result<DirectoryLock, String> {
        let lock = DirectoryLock::lock(data, purpose)?;
        if data.join(FOLLOWING).exists() {
            return Err(format!(
                "the data directory {} belongs to a second site; use `serve --follow`, or run \
                 `promote` first",
                data.display()
            ));
        }
        if data.join(MIRROR).exists() {
            let shown = data.display();
            return Err(format!("the data directory {shown} belongs to a mirror; use another one"));
        }
        if data.join(RESTORING).exists() {
            return Err(format!(
                "the data directory {} is incomplete, because a restore was interrupted; run the \
                 restore again, or `cluster convert` if that command wrote it",
                data.display()
            ));
        }
        way_back::keep(data).map_err(|fault| fault.to_string())?;
        lock.with_scrub(data)
    }

    /// Locks an empty data directory, or one with an interrupted restore, whose files are removed
    /// unless it had the same purpose.
    /// Until [`Restoring::finish`], all other processes reject the directory, also after a crash.
    ///
    /// # Errors
    /// The directory is not empty or is in use, or a file cannot be written or removed.
    pub fn begin_restore(data: &Path, purpose: Option<&str>) -> Result<Restoring, String> {
        let shown = data.display();
        let lock = DirectoryLock::lock(data, "restoring")?;
        let files = content_of(data).map_err(|error| format!("cannot read {shown}: {error}"))?;
        let restoring = Restoring { data: data.to_owned(), _lock: lock };
        match fs::read_to_string(data.join(RESTORING)) {
            Ok(text) if purpose.is_some() && text == restoring_text(purpose) => {
                return Ok(restoring);
            }
            Err(_) if has_data(&files) => return Err(not_empty(data)),
            Ok(_) | Err(_) => restoring.set_purpose(None)?,
        }
        small_files::discard_copies(data)
            .map_err(|error| format!("cannot write to {shown}: {error}"))?;
        for file in files {
            let removed =
                if file.is_dir() { fs::remove_dir_all(&file) } else { fs::remove_file(&file) };
            removed.map_err(|error| format!("cannot remove {}: {error}", file.display()))?;
        }
        restoring.set_purpose(purpose).map(|()| restoring)
    }

    /// Returns the error of [`DirectoryLock::begin_restore`] for a directory with content.
    #[must_use]
    pub fn obstacle_to_restore(data: &Path) -> Option<String> {
        let has_content = content_of(data).is_ok_and(|files| has_data(&files));
        (has_content && !data.join(RESTORING).exists()).then(|| not_empty(data))
    }

    /// Locks the data directory of a second site, or an empty one.
    ///
    /// # Errors
    /// The directory has other content, or is in use.
    pub fn acquire_second_site(data: &Path, purpose: &str) -> Result<DirectoryLock, String> {
        let (lock, shown) = (DirectoryLock::lock(data, purpose)?, data.display());
        if !is_marked_or_empty(data, FOLLOWING)? {
            return Err(format!(
                "the data directory {shown} is not empty, and does not belong to a second site; if \
                 it was promoted, run `serve` without --follow"
            ));
        }
        lock.with_scrub(data)
    }

    /// Locks the data directory of a mirror, or an empty one.
    ///
    /// # Errors
    /// The directory has other content, or is in use.
    pub fn acquire_mirror(data: &Path) -> Result<DirectoryLock, String> {
        let (lock, shown) = (DirectoryLock::lock(data, "mirroring")?, data.display());
        if !is_marked_or_empty(data, MIRROR)? {
            return Err(format!(
                "the data directory {shown} is not empty, and does not belong to a mirror; use \
                 another --data"
            ));
        }
        write_durably(data, MIRROR, "A mirror keeps its rows here. Nodes do not start here.\n")
            .map_err(|error| format!("cannot write to {shown}: {error}"))?;
        lock.with_scrub(data)
    }

    fn lock(data: &Path, purpose: &str) -> Result<DirectoryLock, String> {
        // A damaged file `format` can look like that of a later release.
        if !partition_folders(data).any(|folder| small_files::differs(&folder, FORMAT_FILE)) {
            data_format::check(data)?;
        }
        let mut lock = DirectoryLock::acquire_in_any_format(data, purpose)?;
        small_files::repair(data, lock.last_writer)?;
        data_format::check(data)?;
        if lock.last_writer == LastWriter::Unknown {
            lock.last_writer = LastWriter::KeptCopies;
            // An older release may have restarted a log.
            partition_folders(data)
                .filter(|folder| folder.join("log").is_dir())
                .try_for_each(|folder| newest_segment::invalidate(&folder))
                .and_then(|()| lock.set_purpose(purpose))
                .map_err(|error| format!("cannot write to {}: {error}", data.display()))?;
        }
        Ok(lock)
    }

    fn with_scrub(self, data: &Path) -> Result<DirectoryLock, String> {
        let scrub = small_files::start_scrub(data.to_owned(), SMALL_FILE_SCRUB_INTERVAL)
            .map_err(|error| format!("cannot start the scrub of {}: {error}", data.display()))?;
        Ok(DirectoryLock { _scrub: Some(scrub), ..self })
    }

    /// Locks a data directory without any check of its content.
    ///
    /// # Errors
    /// Another process holds the lock, or the file cannot be written.
    pub fn acquire_in_any_format(data: &Path, purpose: &str) -> Result<DirectoryLock, String> {
        let path = data.join(LOCK);
        let shown = path.display();
        let opened =
            OpenOptions::new().read(true).write(true).create(true).truncate(false).open(&path);
        let mut file = opened.map_err(|error| format!("cannot open {shown}: {error}"))?;
        if let Err(error) = flock(&file, FlockOperation::NonBlockingLockExclusive) {
            if error != Errno::WOULDBLOCK {
                return Err(format!(
                    "cannot lock {shown}: {error}; use a file system with file locks"
                ));
            }
            let mut holder = String::new();
            let is_named = file.read_to_string(&mut holder).is_ok() && !holder.trim().is_empty();
            let holder = if is_named {
                holder.trim().trim_end_matches(KEEPS_COPIES)
            } else {
                "another process"
            };
            return Err(format!(
                "the data directory {} is in use by {holder}; stop it, or use another --data",
                data.display()
            ));
        }
        let mut last = String::new();
        let has_kept_copies = file.read_to_string(&mut last).is_ok()
            && last.lines().next().is_some_and(|line| line.ends_with(KEEPS_COPIES));
        let last_writer =
            if has_kept_copies { LastWriter::KeptCopies } else { LastWriter::Unknown };
        let mut lock = DirectoryLock { file, last_writer, _scrub: None };
        lock.set_purpose(purpose).map_err(|error| format!("cannot write {shown}: {error}"))?;
        Ok(lock)
    }

    /// Changes the purpose.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn set_purpose(&mut self, purpose: &str) -> std::io::Result<()> {
        let copies = if self.last_writer == LastWriter::KeptCopies { KEEPS_COPIES } else { "" };
        let line = format!("process {} ({purpose}){copies}\n", std::process::id());
        // Truncating the file first would free its block. On a full disk, the write might then get
        // no other block.
        self.file.rewind()?;
        self.file.write_all(line.as_bytes())?;
        self.file.set_len(line.len() as u64)
    }
}

/// Returns true if a directory has the file `marker`, or no content.
fn is_marked_or_empty(data: &Path, marker: &str) -> Result<bool, String> {
    let is_content = |file: fs::DirEntry| {
        let path = file.path();
        let has_stem = |name: &str| path.file_stem() == Some(OsStr::new(name));
        !small_files::is_copy(&file.file_name())
            && ![LOCK, LOST_AND_FOUND, marker].into_iter().any(has_stem)
    };
    let files =
        fs::read_dir(data).map_err(|error| format!("cannot read {}: {error}", data.display()))?;
    Ok(data.join(marker).exists() || !files.flatten().any(is_content))
}

/// A data directory that a restore writes. Everybody else rejects it until [`Restoring::finish`].
#[derive(Debug)]
pub struct Restoring {
    data: PathBuf,
    _lock: DirectoryLock,
}

fn content_of(data: &Path) -> io::Result<Vec<PathBuf>> {
    let is_content = |name: &OsStr| {
        name != LOCK
            && Path::new(name).file_stem() != Some(RESTORING.as_ref())
            && name != LOST_AND_FOUND
            && !small_files::is_copy(name)
    };
    let entries = fs::read_dir(data)?.collect::<io::Result<Vec<_>>>()?;
    let entries = entries.iter().filter(|entry| is_content(&entry.file_name()));
    Ok(entries.map(fs::DirEntry::path).collect())
}

/// Returns false for the files of a node that has only waited for a cluster, as after a lost volume.
fn has_data(content: &[PathBuf]) -> bool {
    const OF_WAITING: [&str; 6] = ["node", "peers", "schema", "unreleased", "timer-keys", "admin"];
    content.iter().any(|file| !OF_WAITING.iter().any(|name| file.ends_with(name)))
}

fn not_empty(data: &Path) -> String {
    let shown = data.display();
    format!(
        "the data directory {shown} is not empty; use an empty --data, or move its content away"
    )
}

fn restoring_text(purpose: Option<&str>) -> String {
    let purpose = purpose.unwrap_or_default();
    format!("A restore writes this directory. Nodes do not start with it.\n{purpose}\n")
}

impl Restoring {
    /// Records which restore may continue with the files.
    pub fn set_purpose(&self, purpose: Option<&str>) -> Result<(), String> {
        write_durably(&self.data, RESTORING, &restoring_text(purpose))
            .map_err(|error| format!("cannot write to {}: {error}", self.data.display()))
    }

    /// Makes the directory usable. Its files must be durable.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn finish(self) -> Result<(), String> {
        let synced = File::open(&self.data).and_then(|folder| folder.sync_all());
        synced
            .and_then(|()| small_files::remove(&self.data, RESTORING))
            .map_err(|error| format!("cannot complete {}: {error}", self.data.display()))
    }
}
