//! An in-memory disk that simulates power losses and disk faults, for tests and simulated nodes.
//!
//! The disk keeps two images of each file: the live image, which a running process reads, and the
//! durable image. It also records every unsynced change, sector by sector.
//! [`MemoryDisk::crash_image`] draws from a seed which of these changes survive a power loss.
//! Sectors without unsynced changes always survive.
//!
//! A failed sync behaves as on Linux. Later syncs succeed, but do not make the earlier writes
//! durable. Only a new write to the same sector does.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use onebox_service::{Fault, FaultKind};

use crate::disk::{Disk, DiskFile, OpenMode};

mod crash;
mod image;

pub use crash::CrashKind;
use image::{Image, SECTOR, Sector, split_by_sector};

/// A disk in memory. Clones share the same files.
#[derive(Clone)]
pub struct MemoryDisk {
    state: Arc<Mutex<DiskState>>,
}

impl Default for MemoryDisk {
    fn default() -> MemoryDisk {
        MemoryDisk::new()
    }
}

impl fmt::Debug for MemoryDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryDisk").field("files", &self.files()).finish()
    }
}

impl MemoryDisk {
    /// Creates an empty disk with unlimited capacity.
    pub fn new() -> MemoryDisk {
        MemoryDisk {
            state: Arc::new(Mutex::new(DiskState { capacity: u64::MAX, ..DiskState::default() })),
        }
    }

    /// Sets the capacity in bytes. The disk is full when the sum of all file lengths reaches it.
    pub fn set_capacity(&self, bytes: u64) {
        self.state().capacity = bytes;
    }

    /// Returns the number of changes so far: creations, writes, truncations, renames, removals and
    /// syncs. [`MemoryDisk::fail_after`] counts the same changes.
    pub fn operations(&self) -> u64 {
        self.state().operations
    }

    /// Returns the number of successful file and folder syncs.
    pub fn sync_count(&self) -> u64 {
        self.state().syncs
    }

    /// Returns the number of bytes read.
    pub fn bytes_read(&self) -> u64 {
        self.state().bytes_read
    }

    /// Returns the number of bytes written.
    pub fn bytes_written(&self) -> u64 {
        self.state().bytes_written
    }

    /// Simulates a power loss after `operations` more changes. The change during which the power
    /// fails takes effect in the live image, is not synced, and returns a fault. All later
    /// operations fail.
    pub fn fail_after(&self, operations: u64) {
        let mut state = self.state();
        state.power_fails_at = Some(state.operations + operations);
    }

    /// Calls `interrupt` at the first access after `operations` more changes, as if another thread
    /// used the disk at that time.
    pub fn interrupt_after(&self, operations: u64, interrupt: impl FnOnce() + Send + 'static) {
        let mut state = self.state();
        state.interrupt = Some((state.operations + operations, Box::new(interrupt)));
    }

    /// Makes the next `operation` on a path that contains `file_contains` fail once. Operations are
    /// `open`, `read`, `write`, `set_len`, `sync`, `rename`, `remove` and `sync_folder`. After a
    /// failed sync, the file's unsynced writes stay visible but are not durable.
    pub fn fail_next(&self, operation: &str, file_contains: &str) {
        self.state().fail_next.push((operation.to_owned(), file_contains.to_owned()));
    }

    /// Misdirects the next write to a path that contains `file_contains`: the write reports success
    /// but lands `sectors` sectors later, wrapping around at the end of the file.
    pub fn misdirect_next(&self, file_contains: &str, sectors: u64) {
        self.state().misdirect_next = Some((file_contains.to_owned(), sectors));
    }

    /// Deletes all files of this disk and of its clones, and frees their memory.
    pub fn erase(&self) {
        *self.state() = DiskState::default();
    }

    /// Simulates a restart of the process without a power loss. Clears all injected faults. All
    /// writes stay visible, and unsynced ones stay unsynced.
    pub fn restart_process(&self) {
        let mut state = self.state();
        state.power_fails_at = None;
        state.power_lost = false;
        state.fail_next.clear();
        state.misdirect_next = None;
        state.interrupt = None;
    }

    /// Returns the disk as a power loss at this moment leaves it. Equal seeds and kinds give equal
    /// images.
    #[must_use]
    pub fn crash_image(&self, seed: u64, kind: CrashKind) -> MemoryDisk {
        let image = self.state().crash(seed, kind);
        MemoryDisk { state: Arc::new(Mutex::new(image)) }
    }

    /// Flips one bit of the byte at `offset` in the live and in the durable image.
    ///
    /// # Panics
    /// Panics if the file or the byte does not exist.
    pub fn flip_bit(&self, path: &str, offset: u64) {
        let mut state = self.state();
        let number = state.names[path];
        let file = state.files.get_mut(&number).expect("a named file exists");
        assert!(offset < file.live.len, "no byte {offset} in {path}");
        let mask = 1 << (offset % 8);
        for image in [&mut file.live, &mut file.durable] {
            image.change(offset, |byte| byte ^ mask);
        }
    }

    /// Makes the sector with the byte at `offset` unreadable, until it is written again or the file
    /// is removed.
    ///
    /// # Panics
    /// Panics if the file does not exist.
    pub fn break_sector(&self, path: &str, offset: u64) {
        let mut state = self.state();
        let number = state.names[path];
        state.unreadable.push((number, offset / SECTOR as u64));
    }

    /// Returns the paths of all files in ascending order.
    pub fn files(&self) -> Vec<String> {
        self.state().names.keys().cloned().collect()
    }

    /// Returns the live content of a file.
    pub fn read_file(&self, path: &str) -> Option<Vec<u8>> {
        let state = self.state();
        let file = &state.files[state.names.get(path)?];
        let mut bytes = vec![0; usize::try_from(file.live.len).expect("the file fits in memory")];
        file.live.read(0, &mut bytes);
        Some(bytes)
    }

    /// Creates or replaces a file durably.
    pub fn write_file(&self, path: &str, bytes: &[u8]) {
        let mut state = self.state();
        state.folders.insert(folder_of(path).to_owned());
        let number = state.new_file(path);
        let file = state.files.get_mut(&number).expect("it was just created");
        file.live.write(0, bytes);
        file.durable = file.live.clone();
        state.used += bytes.len() as u64;
        if let Some(before) = state.names.insert(path.to_owned(), number) {
            state.used -= state.files[&before].live.len;
        }
        let before = state.durable_names.insert(path.to_owned(), number);
        state.unlinked.extend(before);
    }

    fn state(&self) -> MutexGuard<'_, DiskState> {
        let lock = || self.state.lock().expect("no thread panics while it holds the lock");
        let mut state = lock();
        let operations = state.operations;
        let Some((_, interrupt)) = state.interrupt.take_if(|(at, _)| *at <= operations) else {
            return state;
        };
        drop(state);
        interrupt();
        lock()
    }
}

impl Disk for MemoryDisk {
    fn open(&self, path: &str, mode: OpenMode) -> Result<Arc<dyn DiskFile>, Fault> {
        let mut state = self.state();
        state.check_fault("open", path)?;
        let found = state.names.get(path).copied();
        let number = match (mode, found) {
            (OpenMode::Read | OpenMode::ReadUncached | OpenMode::Write, Some(number)) => number,
            (OpenMode::Read | OpenMode::ReadUncached | OpenMode::Write, None) => {
                return Err(Fault::new(FaultKind::Io, "open", path, "no such file"));
            }
            (OpenMode::Create, Some(number)) => {
                state.apply_change("open", path, |state| state.set_len(number, 0))?;
                number
            }
            (OpenMode::Create, None) => {
                state.apply_change("open", path, |state| state.create(path))?
            }
        };
        let token = Arc::clone(&state.files[&number].handles);
        Ok(Arc::new(MemoryFile {
            disk: self.clone(),
            number,
            writable: matches!(mode, OpenMode::Write | OpenMode::Create),
            reads: AtomicU64::new(0),
            _open: token,
        }))
    }

    fn make_folder(&self, folder: &str) -> Result<(), Fault> {
        let mut state = self.state();
        state.check_fault("make_folder", folder)?;
        state.folders.insert(folder.to_owned());
        Ok(())
    }

    fn list(&self, folder: &str) -> Result<Vec<String>, Fault> {
        let mut state = self.state();
        state.check_fault("list", folder)?;
        let within = if folder.is_empty() { String::new() } else { format!("{folder}/") };
        let below = state
            .names
            .range(within.clone()..)
            .map(|(path, _)| path)
            .take_while(|path| path.starts_with(&within));
        let inside = below.filter(|path| folder_of(path) == folder);
        Ok(inside.map(|path| path.rsplit('/').next().unwrap_or(path).to_owned()).collect())
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Fault> {
        let mut state = self.state();
        state.check_fault("rename", from)?;
        state.apply_change("rename", from, |state| state.rename(from, to))
    }

    fn remove(&self, path: &str) -> Result<(), Fault> {
        let mut state = self.state();
        state.check_fault("remove", path)?;
        state.apply_change("remove", path, |state| {
            let Some(number) = state.names.remove(path) else {
                return Err(Fault::new(FaultKind::Io, "remove", path, "no such file"));
            };
            state.used -= state.files[&number].live.len;
            state.name_changes.push(NameChange { link: None, unlink: Some(path.to_owned()) });
            Ok(())
        })
    }

    fn sync_folder(&self, folder: &str) -> Result<(), Fault> {
        let mut state = self.state();
        state.check_fault("sync_folder", folder)?;
        state.apply_change("sync_folder", folder, |_| Ok(()))?;
        state.sync_names(folder);
        state.syncs += 1;
        Ok(())
    }

    fn free_bytes(&self) -> Result<u64, Fault> {
        let mut state = self.state();
        state.check_fault("free_bytes", "")?;
        Ok(state.capacity.saturating_sub(state.used))
    }
}

struct MemoryFile {
    disk: MemoryDisk,
    number: u64,
    writable: bool,
    reads: AtomicU64,
    /// A reference that keeps the content of a removed file alive.
    _open: Arc<()>,
}

impl fmt::Debug for MemoryFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryFile").field("number", &self.number).finish_non_exhaustive()
    }
}

impl MemoryFile {
    fn path(&self, state: &DiskState) -> Arc<str> {
        Arc::clone(&state.files[&self.number].path)
    }

    fn change<T>(
        &self,
        operation: &'static str,
        change: impl FnOnce(&mut DiskState) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let mut state = self.disk.state();
        let path = self.path(&state);
        if !self.writable {
            return Err(Fault::new(
                FaultKind::Io,
                operation,
                &*path,
                "the file is open for reading only",
            ));
        }
        state.check_fault(operation, &path)?;
        state.apply_change(operation, &path, change)
    }
}

impl DiskFile for MemoryFile {
    fn len(&self) -> Result<u64, Fault> {
        let mut state = self.disk.state();
        let path = self.path(&state);
        state.check_fault("len", &path)?;
        Ok(state.files[&self.number].live.len)
    }

    fn uncached_reads(&self) -> u64 {
        self.reads.load(Ordering::Relaxed)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<(), Fault> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        let mut state = self.disk.state();
        let path = self.path(&state);
        state.check_fault("read", &path)?;
        let image = &state.files[&self.number].live;
        let end = offset + into.len() as u64;
        if end > image.len {
            let detail =
                format!("the range {offset} to {end} exceeds the file length {}", image.len);
            return Err(Fault::new(FaultKind::Io, "read", &*path, detail));
        }
        let sectors = offset / SECTOR as u64..end.div_ceil(SECTOR as u64);
        let is_unreadable =
            |(file, sector): &(u64, u64)| *file == self.number && sectors.contains(sector);
        if state.unreadable.iter().any(is_unreadable) {
            return Err(Fault::new(FaultKind::Io, "read", &*path, "input/output error"));
        }
        image.read(offset, into);
        state.bytes_read += into.len() as u64;
        Ok(())
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), Fault> {
        self.change("write", |state| state.write(self.number, offset, bytes))
    }

    fn discard(&self, bytes: std::ops::Range<u64>) {
        let zeros = vec![0; (bytes.end - bytes.start) as usize];
        let mut state = self.disk.state();
        if !state.power_lost {
            let file = state.file(self.number);
            file.live.write(bytes.start, &zeros);
            file.record_unsynced(bytes.start, bytes.end);
        }
    }

    fn set_len(&self, len: u64) -> Result<(), Fault> {
        self.change("set_len", |state| state.set_len(self.number, len))
    }

    fn sync(&self) -> Result<(), Fault> {
        let mut state = self.disk.state();
        let path = self.path(&state);
        if let Err(fault) = state.check_fault("sync", &path) {
            state
                .file(self.number)
                .unsynced
                .iter_mut()
                .for_each(|change| change.sync_failed = true);
            return Err(fault);
        }
        state.apply_change("sync", &path, |_| Ok(()))?;
        state.file(self.number).sync();
        state.syncs += 1;
        Ok(())
    }
}

/// The content of the disk.
#[derive(Default)]
struct DiskState {
    files: BTreeMap<u64, File>,
    /// The live names.
    names: BTreeMap<String, u64>,
    durable_names: BTreeMap<String, u64>,
    name_changes: Vec<NameChange>,
    /// Files that lost a durable name. A file is freed once it has neither a name nor an open
    /// handle.
    unlinked: Vec<u64>,
    folders: BTreeSet<String>,
    files_created: u64,
    used: u64,
    capacity: u64,
    operations: u64,
    syncs: u64,
    bytes_written: u64,
    bytes_read: u64,
    power_fails_at: Option<u64>,
    power_lost: bool,
    fail_next: Vec<(String, String)>,
    /// The files and sectors that cannot be read.
    unreadable: Vec<(u64, u64)>,
    /// A path fragment and a number of sectors: see [`MemoryDisk::misdirect_next`].
    misdirect_next: Option<(String, u64)>,
    /// See [`MemoryDisk::interrupt_after`].
    interrupt: Option<(u64, Box<dyn FnOnce() + Send>)>,
}

/// An unsynced change of names. Both parts of a rename within one folder survive a power loss, or
/// neither does.
#[derive(Clone)]
struct NameChange {
    link: Option<(String, u64)>,
    unlink: Option<String>,
}

struct File {
    /// The last name, for fault messages.
    path: Arc<str>,
    live: Image,
    durable: Image,
    unsynced: Vec<Change>,
    /// All lengths since the last sync.
    lengths: Vec<u64>,
    handles: Arc<()>,
}

/// An unsynced write within one sector: the bytes `start..end` of `after`.
struct Change {
    sector: usize,
    start: usize,
    end: usize,
    after: Sector,
    /// Set after a failed sync. Later syncs do not make this change durable.
    sync_failed: bool,
}

impl DiskState {
    /// Returns an injected fault for this operation, or a fault if the power is lost.
    fn check_fault(&mut self, operation: &'static str, path: &str) -> Result<(), Fault> {
        if self.power_lost {
            return Err(Fault::new(FaultKind::Io, operation, path, "power lost"));
        }
        let planned = self
            .fail_next
            .iter()
            .position(|(on, part)| on == operation && path.contains(part.as_str()));
        if let Some(planned) = planned {
            self.fail_next.remove(planned);
            return Err(Fault::new(FaultKind::Io, operation, path, "input/output error"));
        }
        Ok(())
    }

    /// Counts and performs a change. If the power is lost at this change, the change is performed
    /// but returns a fault.
    fn apply_change<T>(
        &mut self,
        operation: &'static str,
        path: &str,
        change: impl FnOnce(&mut DiskState) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        self.power_lost = self.power_fails_at == Some(self.operations);
        self.operations += 1;
        let made = change(self)?;
        self.check_fault(operation, path)?;
        Ok(made)
    }

    fn new_file(&mut self, path: &str) -> u64 {
        self.files_created += 1;
        let file = File {
            path: Arc::from(path),
            live: Image::default(),
            durable: Image::default(),
            unsynced: Vec::new(),
            lengths: Vec::new(),
            handles: Arc::new(()),
        };
        self.files.insert(self.files_created, file);
        self.files_created
    }

    fn create(&mut self, path: &str) -> Result<u64, Fault> {
        let folder = folder_of(path);
        if !folder.is_empty() && !self.folders.contains(folder) {
            return Err(Fault::new(FaultKind::Io, "open", path, "no such folder"));
        }
        let number = self.new_file(path);
        self.names.insert(path.to_owned(), number);
        self.name_changes.push(NameChange { link: Some((path.to_owned(), number)), unlink: None });
        Ok(number)
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), Fault> {
        if !folder_of(to).is_empty() && !self.folders.contains(folder_of(to)) {
            return Err(Fault::new(
                FaultKind::Io,
                "rename",
                from,
                format!("the folder of {to} does not exist"),
            ));
        }
        let Some(number) = self.names.remove(from) else {
            return Err(Fault::new(FaultKind::Io, "rename", from, "no such file"));
        };
        if let Some(replaced) = self.names.insert(to.to_owned(), number) {
            self.used -= self.files[&replaced].live.len;
        }
        self.file(number).path = Arc::from(to);
        self.name_changes.push(NameChange {
            link: Some((to.to_owned(), number)),
            unlink: Some(from.to_owned()),
        });
        Ok(())
    }

    fn write(&mut self, number: u64, offset: u64, bytes: &[u8]) -> Result<(), Fault> {
        let offset = self.write_offset(number, offset, bytes.len() as u64);
        let end = offset + bytes.len() as u64;
        self.grow(number, end, "write")?;
        self.bytes_written += bytes.len() as u64;
        let written = offset / SECTOR as u64..end.div_ceil(SECTOR as u64);
        self.unreadable.retain(|(file, sector)| *file != number || !written.contains(sector));
        let file = self.file(number);
        file.live.write(offset, bytes);
        file.record_unsynced(offset, end);
        Ok(())
    }

    /// Returns the offset at which a write to `offset` lands.
    fn write_offset(&mut self, number: u64, offset: u64, length: u64) -> u64 {
        let file = &self.files[&number];
        let Some((_, sectors)) =
            self.misdirect_next.take_if(|(part, _)| file.path.contains(part.as_str()))
        else {
            return offset;
        };
        let places = (file.live.len.saturating_sub(length) / SECTOR as u64).max(1);
        (offset / SECTOR as u64 + sectors) % places * SECTOR as u64
    }

    fn set_len(&mut self, number: u64, len: u64) -> Result<(), Fault> {
        self.grow(number, len, "set_len")?;
        let file = self.file(number);
        let before = file.live.len;
        if len < before {
            file.live.truncate(len);
            file.record_unsynced(len, before);
            file.lengths.push(len);
            if self.is_named(number) {
                self.used -= before - len;
            }
        }
        Ok(())
    }

    /// Returns whether the file has a name. Files without a name do not count as used space.
    fn is_named(&self, number: u64) -> bool {
        self.names.values().any(|named| *named == number)
    }

    fn grow(&mut self, number: u64, len: u64, operation: &'static str) -> Result<(), Fault> {
        let more = len.saturating_sub(self.files[&number].live.len);
        if more == 0 {
            return Ok(());
        }
        let free = self.capacity.saturating_sub(self.used);
        if more > free {
            let path = &self.files[&number].path;
            return Err(Fault::new(
                FaultKind::DiskFull,
                operation,
                &**path,
                format!("{more} more bytes are needed, but only {free} are free"),
            ));
        }
        if self.is_named(number) {
            self.used += more;
        }
        let file = self.file(number);
        file.live.grow(len);
        file.lengths.push(len);
        Ok(())
    }

    fn file(&mut self, number: u64) -> &mut File {
        self.files.get_mut(&number).expect("a file with a handle or a name exists")
    }

    fn sync_names(&mut self, folder: &str) {
        for change in &mut self.name_changes {
            if let Some((path, number)) = change.link.take_if(|(path, _)| folder_of(path) == folder)
            {
                self.unlinked.extend(self.durable_names.insert(path, number));
            }
            if let Some(path) = change.unlink.take_if(|path| folder_of(path) == folder) {
                self.unlinked.extend(self.durable_names.remove(&path));
            }
        }
        self.name_changes.retain(|change| change.link.is_some() || change.unlink.is_some());
        let DiskState { files, names, durable_names, name_changes, unlinked, .. } = self;
        unlinked.retain(|number| {
            let linked = name_changes
                .iter()
                .filter_map(|change| change.link.as_ref().map(|(_, number)| number));
            let named = names
                .values()
                .chain(durable_names.values())
                .chain(linked)
                .any(|named| named == number);
            let kept =
                named || files.get(number).is_some_and(|file| Arc::strong_count(&file.handles) > 1);
            if !kept {
                files.remove(number);
            }
            kept && !named
        });
    }
}

impl File {
    /// Records an unsynced write of the range, whose bytes are in the live image.
    fn record_unsynced(&mut self, from: u64, to: u64) {
        for (sector, start, end) in split_by_sector(from, to) {
            self.unsynced.push(Change {
                sector,
                start,
                end,
                after: self.live.sector(sector),
                sync_failed: false,
            });
        }
    }

    fn sync(&mut self) {
        self.durable.truncate(self.live.len.min(self.durable.len));
        self.durable.grow(self.live.len);
        // A disk writes whole sectors, so a later write also makes earlier failed ones durable.
        let written: BTreeSet<usize> = self
            .unsynced
            .iter()
            .filter(|change| !change.sync_failed)
            .map(|change| change.sector)
            .collect();
        self.unsynced.retain(|change| change.sync_failed && !written.contains(&change.sector));
        for sector in written {
            if sector < self.durable.sectors.len() {
                self.durable.sectors[sector] = self.live.sector(sector);
            }
        }
        self.lengths.clear();
    }
}

fn folder_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}

#[cfg(test)]
mod tests;
