//! Limits the resources of one request. A request that exceeds its budget is refused with
//! RESOURCE_EXHAUSTED, or with INVALID_ARGUMENT if a single key is too long. It has no effect.

use std::cell::Cell;

use crate::{Code, Reason, Refusal};

/// The maximum of each resource for one request. `limits.rs` in `onebox-replica` defines the values
/// for production.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Budget {
    /// Number of reads by key plus number of scans. Both count even if they find no row.
    pub rows_read_max: u32,
    /// Number of rows and index entries written or deleted.
    pub rows_written_max: u32,
    /// Number of rows and index entries that scans return.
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

/// The limits that the schema sets for one request of a method. The [`Budget`] also applies.
/// `LimitOptions` in `onebox/options.proto` describes the fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are those of LimitOptions")]
pub struct MethodLimits {
    pub rows_read: u32,
    pub rows_scanned: u32,
    pub rows_written: u32,
    pub bytes: u32,
    pub events: u32,
    pub pages: u32,
    pub fuel: u32,
    pub memory_bytes: u32,
}

impl MethodLimits {
    /// The limits of a method without the option `limits`.
    pub const DEFAULT: MethodLimits = MethodLimits {
        rows_read: u32::MAX,
        rows_scanned: u32::MAX,
        rows_written: u32::MAX,
        bytes: u32::MAX,
        events: u32::MAX,
        pages: u32::MAX,
        fuel: 10_000_000,
        memory_bytes: 4 << 20,
    };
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
    /// Reads and writes of the pages of canvases.
    Pages,
}

impl Resource {
    const ALL: [Resource; 7] = [
        Resource::RowsRead,
        Resource::RowsWritten,
        Resource::ScanSteps,
        Resource::Bytes,
        Resource::Events,
        Resource::NewIds,
        Resource::Pages,
    ];

    fn name(self) -> &'static str {
        match self {
            Resource::RowsRead => "rows read",
            Resource::RowsWritten => "rows written",
            Resource::ScanSteps => "rows scanned",
            Resource::Bytes => "bytes read and written",
            Resource::Events => "events recorded",
            Resource::NewIds => "new ids",
            Resource::Pages => "pages read and written",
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
            Resource::Pages => u32::MAX,
        }
    }

    fn limit(self, limits: &MethodLimits) -> u32 {
        match self {
            Resource::RowsRead => limits.rows_read,
            Resource::RowsWritten => limits.rows_written,
            Resource::ScanSteps => limits.rows_scanned,
            Resource::Bytes => limits.bytes,
            Resource::Events => limits.events,
            Resource::NewIds => u32::MAX,
            Resource::Pages => limits.pages,
        }
    }
}

/// Counts the resources that a request has used.
#[derive(Debug, Clone)]
pub(crate) struct Meter {
    budget: Budget,
    limits: Cell<&'static MethodLimits>,
    used: [Cell<u32>; Resource::ALL.len()],
    /// The highest value of `used` that both the budget and the limits allow.
    max: [Cell<u32>; Resource::ALL.len()],
}

impl Meter {
    pub(crate) fn new(budget: Budget) -> Meter {
        let max = Resource::ALL.map(|resource| Cell::new(resource.max(&budget)));
        Meter { budget, limits: Cell::new(&MethodLimits::DEFAULT), used: Default::default(), max }
    }

    /// Applies the limits of a method to all further use. The earlier work of onebox, for example
    /// for a timer, does not count towards them.
    pub(crate) fn restrict(&self, limits: &'static MethodLimits) {
        self.limits.set(limits);
        for (resource, (used, max)) in Resource::ALL.iter().zip(self.used.iter().zip(&self.max)) {
            max.set(max.get().min(used.get().saturating_add(resource.limit(limits))));
        }
    }

    /// Returns the number of rows that were read, scanned and written.
    pub(crate) fn rows(&self) -> RowCounts {
        let used = |resource: Resource| self.used[resource as usize].get();
        let read = used(Resource::RowsRead).saturating_add(used(Resource::ScanSteps));
        RowCounts { read, written: used(Resource::RowsWritten) }
    }

    pub(crate) fn has_scanned(&self) -> bool {
        self.used[Resource::ScanSteps as usize].get() > 0
    }

    /// Returns true if a charge has been refused.
    pub(crate) fn is_exceeded(&self) -> bool {
        self.used.iter().zip(&self.max).any(|(used, max)| used.get() > max.get())
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.used[Resource::Bytes as usize].get().into()
    }

    /// Returns a refusal if a key of this size is too long.
    #[inline]
    pub(crate) fn check_key(&self, bytes: usize) -> Result<(), Refusal> {
        if bytes <= self.budget.key_bytes_max as usize { Ok(()) } else { Err(self.long_key(bytes)) }
    }

    #[cold]
    fn long_key(&self, bytes: usize) -> Refusal {
        let max = self.budget.key_bytes_max;
        Reason::KeyTooLong.refusal(format!(
            "a value in the request is too long for a table key: the key has {bytes} bytes, the \
             maximum is {max}"
        ))
    }

    /// Adds `amount` to the used amount of `resource`. Returns a refusal if the sum exceeds the
    /// budget.
    #[inline]
    pub(crate) fn charge(&self, resource: Resource, amount: usize) -> Result<(), Refusal> {
        let used = &self.used[resource as usize];
        let total = used.get().saturating_add(u32::try_from(amount).unwrap_or(u32::MAX));
        used.set(total);
        if total <= self.max[resource as usize].get() {
            return Ok(());
        }
        Err(self.exceeded(resource))
    }

    #[cold]
    fn exceeded(&self, resource: Resource) -> Refusal {
        let (name, max) = (resource.name(), resource.max(&self.budget));
        let message = if self.max[resource as usize].get() < max {
            let limit = resource.limit(self.limits.get());
            format!("the request exceeds the limit of {limit} {name} in the schema of its method")
        } else {
            // Only the budget of queries allows no events.
            let advice = if self.budget.events_max == 0 {
                "set page_size if the method has pages; otherwise the service must add them"
            } else {
                "send fewer items if it has a list; otherwise the service must work in steps"
            };
            format!(
                "the request exceeds the limit of {max} {name}; {advice} (see \
                 docs/build/large-work.md)"
            )
        };
        Refusal::platform(Code::ResourceExhausted, message)
    }
}

pub(crate) const UNLIMITED: Budget = Budget {
    rows_read_max: u32::MAX,
    rows_written_max: u32::MAX,
    scan_steps_max: u32::MAX,
    bytes_max: u32::MAX,
    events_max: u32::MAX,
    new_ids_max: u32::MAX,
    key_bytes_max: u32::MAX,
};
