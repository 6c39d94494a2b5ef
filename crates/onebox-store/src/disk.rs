//! The `Disk` trait: a folder of files with explicit syncs. All storage code of onebox uses this
//! trait.
//!
//! The node implements the trait over real files. [`MemoryDisk`](crate::memory::MemoryDisk)
//! implements it in memory and can lose, tear and garble unsynced writes. Callers may rely on these
//! guarantees only:
//! - Written bytes are durable once a later [`DiskFile::sync`] of that file has returned.
//! - A created, renamed or removed name is durable once a later [`Disk::sync_folder`] of its folder
//!   has returned.
//! - Until then any subset of the writes may survive a power loss. Each sector of [`SECTOR_BYTES`]
//!   is then old, new or garbled.

use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;

use onebox_service::person::KeyAddress;
use onebox_service::{Fault, FaultKind, TenantId};

use crate::keys::Keys;

/// The unit of atomicity for unsynced writes. A power loss never changes durable bytes in sectors
/// that have no unsynced write.
pub const SECTOR_BYTES: u64 = 4096;

/// The access mode of [`Disk::open`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// Opens an existing file for reading.
    Read,
    /// Like `Read`, but first drops the file's pages from the operating system's cache, if the
    /// system supports that. Reads then come from the device.
    ReadUncached,
    /// Opens an existing file for reading and writing.
    Write,
    /// Creates the file, or truncates an existing one to zero bytes, for reading and writing.
    Create,
}

/// A folder of files. Paths are relative and separated by `/`, for example
/// `log/0000000000000001.seg`.
pub trait Disk: Send + Sync + Debug {
    /// Opens a file.
    ///
    /// # Errors
    /// Returns [`FaultKind::Io`](onebox_service::FaultKind::Io) if the file does not exist.
    fn open(&self, path: &str, mode: OpenMode) -> Result<Arc<dyn DiskFile>, Fault>;

    /// Creates a folder and its missing parents, durably.
    ///
    /// # Errors
    /// Returns the disk's fault.
    fn make_folder(&self, folder: &str) -> Result<(), Fault>;

    /// Returns the names of the files in a folder in ascending order, without the folder. A missing
    /// folder gives an empty list.
    ///
    /// # Errors
    /// Returns the disk's fault.
    fn list(&self, folder: &str) -> Result<Vec<String>, Fault>;

    /// Renames a file and replaces an existing file of the new name. Open handles stay valid.
    ///
    /// # Errors
    /// Returns the disk's fault.
    fn rename(&self, from: &str, to: &str) -> Result<(), Fault>;

    /// Removes a file.
    ///
    /// # Errors
    /// Returns the disk's fault.
    fn remove(&self, path: &str) -> Result<(), Fault>;

    /// Makes all created, renamed and removed names in a folder durable.
    ///
    /// # Errors
    /// Returns the disk's fault. The caller must not retry: a later success does not prove
    /// durability.
    fn sync_folder(&self, folder: &str) -> Result<(), Fault>;

    /// Returns the number of bytes that can still be written before the disk is full.
    ///
    /// # Errors
    /// Returns the disk's fault.
    fn free_bytes(&self) -> Result<u64, Fault>;

    /// Sets space aside for a job that writes much. If the bytes are not free beside the claims of
    /// other jobs on the same volume, waits until those have ended. A thread holds one claim at most.
    fn claim(&self, _bytes: u64) -> Claim {
        Claim::new(u64::MAX, ())
    }

    /// Returns the present keys for the data on this disk. The keyring itself is elsewhere.
    fn keys(&self) -> Keys {
        Keys::default()
    }

    /// Receives the path and the size of the newest segment, once that segment is durable. A disk
    /// can record both, and so detect that another program has deleted or truncated the file.
    fn record_newest_segment(&self, _path: &str, _bytes: u64) {}

    /// Removes the keys of tenants from the keyring, durably.
    ///
    /// # Errors
    /// The keyring cannot be written. The caller may retry.
    fn destroy_keys(&self, _tenants: &[TenantId]) -> Result<(), Fault> {
        Ok(())
    }

    /// Removes the keys of persons from the keyring, durably, and then from [`Keys::persons`].
    ///
    /// # Errors
    /// The keyring cannot be written. The caller may retry.
    fn destroy_person_keys(&self, _addresses: &[KeyAddress]) -> Result<(), Fault> {
        Err(Fault::new(FaultKind::Keyring, "destroy", "keys", "this disk has no keyring"))
    }
}

/// Space that is set aside until this value is dropped.
#[must_use = "dropping it releases the space"]
pub struct Claim {
    free_bytes: u64,
    _guard: Box<dyn Send>,
}

impl Claim {
    /// Creates a claim that `guard` releases when it is dropped.
    pub fn new(free_bytes: u64, guard: impl Send + 'static) -> Claim {
        Claim { free_bytes, _guard: Box::new(guard) }
    }

    /// Returns the bytes that no other job had claimed. They can be fewer than the claimed ones.
    #[must_use]
    pub fn free_bytes(&self) -> u64 {
        self.free_bytes
    }
}

/// Checks that no file with this name exists, because creating or renaming a file would overwrite
/// it. A listing may omit an existing file, for example a symbolic link, so this function also
/// tries to open the file.
///
/// # Errors
/// Returns corruption if the file is listed or can be opened, or the disk's fault.
pub(crate) fn ensure_absent(disk: &dyn Disk, folder: &str, name: &str) -> Result<(), Fault> {
    let path = if folder.is_empty() { name.to_owned() } else { format!("{folder}/{name}") };
    if disk.list(folder)?.iter().any(|listed| listed == name)
        || disk.open(&path, OpenMode::Read).is_ok()
    {
        let detail = "the file exists already, and onebox does not overwrite it; \
                      find out which program created it, then move it away and restart";
        return Err(Fault::new(FaultKind::Corruption, "create", path, detail));
    }
    Ok(())
}

/// An open file.
#[expect(clippy::len_without_is_empty, reason = "no caller checks whether a file is empty")]
pub trait DiskFile: Send + Sync + Debug {
    /// Returns the length in bytes.
    ///
    /// # Errors
    /// Returns the disk's fault.
    fn len(&self) -> Result<u64, Fault>;

    /// Fills `into` with the bytes from `offset` on.
    ///
    /// # Errors
    /// Returns the disk's fault. A range that exceeds the file is a fault, too.
    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<(), Fault>;

    /// Returns the number of reads through this handle that have waited for the device.
    fn uncached_reads(&self) -> u64;

    /// States whether the following writes should be fast, even if that delays other files.
    fn set_urgent(&self, _is_urgent: bool) {}

    /// Returns the space of these sectors to the file system, if it supports that. Their content is
    /// then undefined.
    fn discard(&self, _bytes: Range<u64>) {}

    /// Writes all of `bytes` at `offset`, and extends the file if needed.
    ///
    /// # Errors
    /// Returns the disk's fault. After a fault, any part of `bytes` may have been written.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), Fault>;

    /// Truncates the file, or extends it with zeros.
    ///
    /// # Errors
    /// Returns the disk's fault.
    fn set_len(&self, len: u64) -> Result<(), Fault>;

    /// Makes all bytes written so far, and the length, durable (`fdatasync`).
    ///
    /// # Errors
    /// Returns the disk's fault. The caller must not retry: a later success does not prove
    /// durability.
    fn sync(&self) -> Result<(), Fault>;
}
