//! Implements the `DiskFile` trait with an open file.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use onebox_service::Fault;
use onebox_store::DiskFile;
use onebox_store::log::is_segment;

use crate::directory::folder::fault;
use crate::directory::slices::{SegmentUse, SlicedSync};
use crate::directory::usage::Usage;
use crate::machine::mutex::lock;

/// The most bytes in one write of a file with slices. Linux caches a larger write in larger pages,
/// and each append to a preallocated segment handles a whole page.
const PIECE_BYTES: usize = 32 << 10;

#[derive(Debug)]
pub(super) struct RealFile {
    name: String,
    file: Arc<File>,
    /// `None` for a segment, whose writer syncs each write itself.
    slices: Option<Mutex<SlicedSync>>,
    uncached_reads: AtomicU64,
    _use: Option<SegmentUse>,
    /// The last field, so that the file is closed first.
    _usage: Usage,
}

impl RealFile {
    pub(super) fn new(
        name: &str,
        file: File,
        segment_use: Option<SegmentUse>,
        usage: Usage,
    ) -> RealFile {
        // On other systems, each sync empties the cache of the device, which takes long.
        let has_slices = cfg!(target_os = "linux") && !is_segment(name);
        RealFile {
            name: name.to_owned(),
            file: Arc::new(file),
            slices: has_slices.then(Mutex::default),
            uncached_reads: AtomicU64::new(0),
            _use: segment_use,
            _usage: usage,
        }
    }

    /// Reads what the operating system has in memory. Returns the number of bytes.
    #[cfg(target_os = "linux")]
    fn read_cached(&self, offset: u64, into: &mut [u8]) -> usize {
        use rustix::io::{ReadWriteFlags, preadv2};
        let into = &mut [io::IoSliceMut::new(into)];
        // The ordinary read that follows reports any error.
        preadv2(&self.file, into, offset, ReadWriteFlags::NOWAIT).unwrap_or(0)
    }

    #[cfg(not(target_os = "linux"))]
    fn read_cached(&self, _offset: u64, _into: &mut [u8]) -> usize {
        0
    }

    fn fault_at(&self, operation: &'static str, offset: u64, error: &io::Error) -> Fault {
        let fault = fault(operation, &self.name, error);
        Fault { detail: format!("at offset {offset}: {}", fault.detail), ..fault }
    }
}

impl DiskFile for RealFile {
    fn len(&self) -> Result<u64, Fault> {
        Ok(self.file.metadata().map_err(|error| fault("stat", &self.name, &error))?.len())
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<(), Fault> {
        if self.read_cached(offset, into) == into.len() {
            return Ok(());
        }
        self.uncached_reads.fetch_add(1, Ordering::Relaxed);
        self.file.read_exact_at(into, offset).map_err(|error| self.fault_at("read", offset, &error))
    }

    fn uncached_reads(&self) -> u64 {
        self.uncached_reads.load(Ordering::Relaxed)
    }

    fn set_urgent(&self, is_urgent: bool) {
        if let Some(slices) = &self.slices {
            lock(slices).is_urgent = is_urgent;
        }
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), Fault> {
        let piece_bytes = if self.slices.is_some() { PIECE_BYTES } else { usize::MAX };
        for (number, piece) in bytes.chunks(piece_bytes).enumerate() {
            if let Some(slices) = &self.slices {
                lock(slices).before_write(&self.file, piece.len());
            }
            let offset = offset + (number * piece_bytes) as u64;
            let written = self.file.write_all_at(piece, offset);
            written.map_err(|error| self.fault_at("write", offset, &error))?;
        }
        Ok(())
    }

    #[cfg(target_os = "linux")]
    fn discard(&self, bytes: std::ops::Range<u64>) {
        use rustix::fs::{FallocateFlags, fallocate};
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        // After a failure, the sectors only keep their space.
        let _ = fallocate(&self.file, flags, bytes.start, bytes.end - bytes.start);
    }

    fn set_len(&self, len: u64) -> Result<(), Fault> {
        self.file.set_len(len).map_err(|error| fault("truncate", &self.name, &error))
    }

    fn sync(&self) -> Result<(), Fault> {
        let slices = self.slices.as_ref().map_or(Ok(()), |slices| lock(slices).finish());
        let synced = slices.and_then(|()| self.file.sync_data());
        synced.map_err(|error| fault("fdatasync", &self.name, &error))
    }
}
