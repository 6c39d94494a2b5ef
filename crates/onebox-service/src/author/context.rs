//! The environment of one request, and the events and costs that the request leaves behind.

use std::ops::Range;

use crate::storage::person::sealer::Sealer;
use crate::values::budget::UNLIMITED;
use crate::{ANONYMOUS, Budget, Caller, EventId, RowCounts, TenantId, Time, Trigger};

/// The bytes that cost as much as one row.
pub const BYTES_PER_COST: u64 = 256;

/// The steps of a script that cost as much as one row.
const SCRIPT_STEPS_PER_COST: u64 = 8;

/// The fuel of a function that costs as much as one row.
const FUEL_PER_COST: u64 = 512;

/// The environment of one request.
#[derive(Debug, Clone, Copy)]
pub struct Context<'c> {
    /// The tenant whose rows are visible.
    pub tenant: TenantId,
    /// The time that `now()` returns.
    pub now: Time,
    /// The seed of `random()`, derived from the seed of the log entry.
    pub seed: u64,
    /// The resources that the request may use.
    pub budget: Budget,
    /// The sender of the request.
    pub caller: &'c Caller,
    /// The source of the causes of timers, messages and outside calls.
    pub trigger: Trigger<'c>,
}

/// Returns the context of `apply` for committed events.
pub(crate) fn unlimited(tenant: TenantId, now: Time) -> Context<'static> {
    Context { tenant, now, seed: 0, budget: UNLIMITED, caller: &ANONYMOUS, trigger: Trigger::None }
}

/// The encoded events of one request, in the order in which they were recorded. Callers can reuse
/// the value for the next request, to avoid allocations.
#[derive(Debug, Default)]
pub struct RecordedEvents {
    bytes: Vec<u8>,
    events: Vec<(EventId, Range<usize>)>,
    pub(crate) rows_used: RowCounts,
    pub(crate) bytes_used: u64,
    pub(crate) script_steps: u64,
    pub(crate) fuel: u64,
    pub(crate) dry_run_cost: u64,
    pub(crate) has_run_script: bool,
    /// An `apply` of a pushed service has read the active version.
    pub(crate) has_read_version: bool,
    pub(crate) has_hit_limit: bool,
    pub(crate) rows: Option<Vec<u8>>,
    /// The personal values of the request, even if it failed. `None` without personal fields.
    pub sealer: Option<Box<Sealer>>,
}

impl RecordedEvents {
    /// Returns true if the engine of a pushed service has ended the code at one of its limits.
    pub fn has_hit_limit(&self) -> bool {
        self.has_hit_limit
    }

    /// Removes all events and keeps the allocated memory.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.events.clear();
        self.rows_used = RowCounts::default();
        self.bytes_used = 0;
        self.script_steps = 0;
        self.fuel = 0;
        self.dry_run_cost = 0;
        self.has_run_script = false;
        self.has_read_version = false;
        self.has_hit_limit = false;
        self.rows = None;
        self.sealer = None;
    }

    /// Returns the encoded writes of the request, if the service
    /// [logs them](crate::Service::logs_rows).
    pub fn rows(&self) -> Option<&[u8]> {
        self.rows.as_deref()
    }

    /// Returns true if the request ran a script of its tenant. Such a script can give another
    /// result on each node, for example from the address of a table.
    pub fn has_run_script(&self) -> bool {
        self.has_run_script
    }

    /// Returns the number of rows that the request read, scanned and wrote, even if it failed.
    pub fn rows_used(&self) -> u64 {
        u64::from(self.rows_used.read) + u64::from(self.rows_used.written)
    }

    /// Returns the parts of [`rows_used`](Self::rows_used).
    pub fn row_counts(&self) -> RowCounts {
        self.rows_used
    }

    /// Returns the cost of the request's bytes, script steps, fuel and dry runs, in rows.
    pub fn other_cost(&self) -> u64 {
        self.bytes_used / BYTES_PER_COST
            + self.script_steps / SCRIPT_STEPS_PER_COST
            + self.fuel / FUEL_PER_COST
            + self.dry_run_cost
    }

    /// Iterates over the id and the encoding of each event.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (EventId, &[u8])> {
        self.events.iter().map(|(id, range)| (*id, &self.bytes[range.clone()]))
    }

    /// Returns true if there are no events.
    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Adds an encoded event.
    pub fn push_encoded(&mut self, id: EventId, event: &[u8]) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(event);
        self.events.push((id, start..self.bytes.len()));
    }

    /// Adds the events and costs of a nested transaction.
    pub(crate) fn append(&mut self, nested: &RecordedEvents) {
        nested.iter().for_each(|(id, event)| self.push_encoded(id, event));
        self.add_costs(nested);
    }

    pub(crate) fn add_costs(&mut self, nested: &RecordedEvents) {
        self.script_steps += nested.script_steps;
        self.fuel += nested.fuel;
        self.dry_run_cost += nested.dry_run_cost;
        self.has_run_script |= nested.has_run_script;
    }

    pub(crate) fn push(&mut self, id: EventId, write: impl FnOnce(&mut Vec<u8>)) -> usize {
        let start = self.bytes.len();
        write(&mut self.bytes);
        self.events.push((id, start..self.bytes.len()));
        self.bytes.len() - start
    }
}
