//! Limits the resources of one request. A request that exceeds its budget is refused with
//! RESOURCE_EXHAUSTED, or with INVALID_ARGUMENT if a single key is too long. It has no effect.

use std::cell::Cell;

use crate::{Code, Refusal};

/// The maximum of each resource for one request. `limits.rs` in `onebox-replica` defines the values
/// for production.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Budget {
    /// Number of reads by key plus number of scans. Both count even if they find no row.
    pub rows_read_max: u32,
    /// Number of rows and index entries written or deleted.
    pub rows_written_max: u32,
    /// Number of rows and index entries that scans visit.
    pub scan_steps_max: u32,
    /// Total bytes of rows read and written, recorded events, and the response.
    pub bytes_max: u32,
    /// Number of recorded events.
    pub events_max: u32,
    /// Number of ids from `new_id()`.
    pub new_ids_max: u32,
    /// Size of one encoded key, in bytes. This limits the length of strings in key fields.
    pub key_bytes_max: u32,
}

/// The rows and index entries that a request has used, even if it failed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RowCounts {
    /// Reads by key, scans, and the steps of scans.
    pub read: u32,
    /// Writes and deletions.
    pub written: u32,
}

/// A limited resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource {
    /// See [`Budget::rows_read_max`].
    RowsRead,
    /// See [`Budget::rows_written_max`].
    RowsWritten,
    /// See [`Budget::scan_steps_max`].
    ScanSteps,
    /// See [`Budget::bytes_max`].
    Bytes,
    /// See [`Budget::events_max`].
    Events,
    /// See [`Budget::new_ids_max`].
    NewIds,
}

impl Resource {
    fn name(self) -> &'static str {
        match self {
            Resource::RowsRead => "rows read",
            Resource::RowsWritten => "rows written",
            Resource::ScanSteps => "rows scanned",
            Resource::Bytes => "bytes read and written",
            Resource::Events => "events recorded",
            Resource::NewIds => "new ids",
        }
    }

    fn max(self, budget: &Budget) -> u32 {
        match self {
            Resource::RowsRead => budget.rows_read_max,
            Resource::RowsWritten => budget.rows_written_max,
            Resource::ScanSteps => budget.scan_steps_max,
            Resource::Bytes => budget.bytes_max,
            Resource::Events => budget.events_max,
            Resource::NewIds => budget.new_ids_max,
        }
    }
}

/// Counts the resources that a request has used.
#[derive(Debug)]
pub(crate) struct Meter {
    budget: Budget,
    used: [Cell<u32>; 6],
}

impl Meter {
    pub(crate) fn new(budget: Budget) -> Meter {
        Meter { budget, used: Default::default() }
    }

    /// Returns the number of rows that were read, scanned and written.
    pub(crate) fn rows(&self) -> RowCounts {
        let used = |resource: Resource| self.used[resource as usize].get();
        let read = used(Resource::RowsRead).saturating_add(used(Resource::ScanSteps));
        RowCounts { read, written: used(Resource::RowsWritten) }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.used[Resource::Bytes as usize].get().into()
    }

    /// Returns a refusal if a key of this size is too long.
    pub(crate) fn check_key(&self, bytes: usize) -> Result<(), Refusal> {
        let max = self.budget.key_bytes_max;
        if bytes <= max as usize {
            return Ok(());
        }
        let message = format!(
            "a value in the request is too long for a table key: the key has {bytes} bytes, the \
             maximum is {max}"
        );
        Err(Refusal::platform(Code::InvalidArgument, message))
    }

    /// Adds `amount` to the used amount of `resource`. Returns a refusal if the sum exceeds the
    /// budget.
    pub(crate) fn charge(&self, resource: Resource, amount: usize) -> Result<(), Refusal> {
        let used = &self.used[resource as usize];
        let total = used.get().saturating_add(u32::try_from(amount).unwrap_or(u32::MAX));
        used.set(total);
        let max = resource.max(&self.budget);
        if total <= max {
            return Ok(());
        }
        let message = format!(
            "the request exceeds the limit of {max} {}; split it into smaller requests",
            resource.name()
        );
        Err(Refusal::platform(Code::ResourceExhausted, message))
    }
}
