//! Runs redb on a [`DiskFile`], and converts its errors and panics to faults.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use onebox_service::{Fault, FaultKind};
use redb::{Builder, Database, StorageBackend};

use crate::DiskFile;
use crate::state::checkpoint::encoding::{CHECKPOINT_FILE, corruption};
use crate::state::checkpoint::twin_header::TwinHeader;

/// The open checkpoint file.
pub(super) struct RedbFile {
    /// `None` only while this value is being dropped.
    database: Option<Database>,
    /// Set once any read has found corruption.
    is_corrupt: AtomicBool,
    /// The first disk fault. After a fault, redb rejects all operations with an error that does not
    /// contain the cause.
    first_fault: Arc<OnceLock<Fault>>,
    is_closing: Arc<AtomicBool>,
}

impl RedbFile {
    pub(super) fn open(file: TwinHeader, cache_bytes: usize) -> Result<RedbFile, Fault> {
        let first_fault = Arc::new(OnceLock::new());
        let is_closing = Arc::new(AtomicBool::new(false));
        let backend =
            Backend { file, first_fault: first_fault.clone(), is_closing: is_closing.clone() };
        let opened = catch_unwind(AssertUnwindSafe(|| {
            Builder::new().set_cache_size(cache_bytes).create_with_backend(backend)
        }));
        let what = || "invalid redb file".to_owned();
        match opened {
            Ok(Ok(database)) => Ok(RedbFile {
                database: Some(database),
                is_corrupt: AtomicBool::new(false),
                first_fault,
                is_closing,
            }),
            Ok(Err(error)) => Err(fault_of("open", &what, error.into(), first_fault.get())),
            Err(_panic) => Err(panicked("open", &what)),
        }
    }

    /// Runs `work` on redb and converts errors and panics to faults. redb panics on some corrupt
    /// pages. Catching the panic is safe: `work` only reads. In rare cases redb panics again while
    /// unwinding, which aborts the process.
    pub(super) fn run_redb<T>(
        &self,
        operation: &'static str,
        what: &dyn Fn() -> String,
        work: impl FnOnce() -> Result<T, redb::Error>,
    ) -> Result<T, Fault> {
        self.record_fault(match catch_unwind(AssertUnwindSafe(work)) {
            Ok(Ok(done)) => Ok(done),
            Ok(Err(error)) => Err(fault_of(operation, what, error, self.first_fault.get())),
            Err(_panic) => Err(panicked(operation, what)),
        })
    }

    pub(super) fn record_fault<T>(&self, result: Result<T, Fault>) -> Result<T, Fault> {
        if result.as_ref().is_err_and(|fault| fault.kind == FaultKind::Corruption) {
            self.is_corrupt.store(true, Ordering::Relaxed);
        }
        result
    }

    pub(super) fn database(&self) -> &Database {
        self.database.as_ref().expect("it is `None` only while dropping")
    }
}

impl Drop for RedbFile {
    /// Leaks the database if a page is corrupt. Closing a redb file writes to it. If pages are
    /// corrupt, redb panics, and panics again during the unwinding. The second panic aborts the
    /// process.
    #[expect(clippy::disallowed_methods, reason = "dropping the database would abort")]
    fn drop(&mut self) {
        if self.is_corrupt.load(Ordering::Relaxed) {
            std::mem::forget(self.database.take());
        }
        // The pages that only the closing reads can be corrupt too. A failed read ends it early,
        // and leaves the file as a kill of the process does.
        self.is_closing.store(true, Ordering::Relaxed);
        // A cached page can still cause a panic.
        let _ = catch_unwind(AssertUnwindSafe(|| drop(self.database.take())));
    }
}

/// Converts an error of redb to a fault. `redb::Error` is non-exhaustive.
fn fault_of(
    operation: &'static str,
    what: &dyn Fn() -> String,
    error: redb::Error,
    first_fault: Option<&Fault>,
) -> Fault {
    match (error, first_fault) {
        (redb::Error::Io(_) | redb::Error::PreviousIo, Some(fault)) => fault.clone(),
        (redb::Error::UpgradeRequired(version), _) => {
            let detail =
                format!("unsupported redb format {version}; install a newer version of onebox");
            Fault::new(FaultKind::Version, operation, CHECKPOINT_FILE, detail)
        }
        (error, _) => corruption(operation, format!("{}: {error}", what())),
    }
}

fn panicked(operation: &'static str, what: &dyn Fn() -> String) -> Fault {
    corruption(operation, format!("{}: corrupt pages", what()))
}

/// Returns the storage of a redb file whose first sector has two copies.
pub(crate) fn backend(file: Arc<dyn DiskFile>) -> Result<impl StorageBackend, Fault> {
    Ok(Backend {
        file: TwinHeader::open(file)?,
        first_fault: Arc::default(),
        is_closing: Arc::default(),
    })
}

/// Implements redb's storage interface on a [`DiskFile`].
#[derive(Debug)]
struct Backend {
    file: TwinHeader,
    first_fault: Arc<OnceLock<Fault>>,
    is_closing: Arc<AtomicBool>,
}

impl Backend {
    fn record_fault<T>(&self, result: Result<T, Fault>) -> io::Result<T> {
        result.map_err(|fault| {
            let error = io::Error::other(fault.clone());
            // Later faults are consequences of the first one.
            let _ = self.first_fault.set(fault);
            error
        })
    }
}

impl StorageBackend for Backend {
    fn len(&self) -> io::Result<u64> {
        self.record_fault(self.file.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        if self.is_closing.load(Ordering::Relaxed) {
            return Err(io::Error::other("the file is being closed"));
        }
        let read = self.file.read_at(offset, out);
        if read.is_err()
            && self.record_fault(self.file.len())? < offset.saturating_add(out.len() as u64)
        {
            // A corrupt page can refer to a page past the end of the file. A disk error here would
            // make redb reject all later reads. Zeros are not a valid page, so redb reports
            // corruption of this page only.
            out.fill(0);
            return Ok(());
        }
        self.record_fault(read)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.record_fault(self.file.set_len(len))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.record_fault(self.file.sync())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.record_fault(self.file.write_at(offset, data))
    }
}
