//! Writes the rows and the records of one entry at a time, on a leader and on a follower.
//!
//! This module has no rules of its own about requests or commands, and names no capability.

#![allow(missing_docs, reason = "some items are public only for onebox-copies")]

pub(crate) mod outcome;
pub mod records;
pub(crate) mod reexecution;
pub mod samples;
pub mod seeds;
pub(crate) mod turn_time;
pub mod watchdog;

use std::sync::Arc;

use onebox_service::execute::RecordedEvents;
use onebox_service::{Fault, Format, Schema, Service, Time, format, pushed, version};
use onebox_store::LogIndex;
use onebox_store::state::{Chain, Savepoint, State};

use self::reexecution::Reexecution;
use self::samples::Sampler;
use self::seeds::entry_seed;
use self::turn_time::TurnTime;
use self::watchdog::RunningRequest;
use crate::limits::Limits;
use crate::log::encryption::encrypt_entry;
use crate::log::entry::{EntryHeader, EntryWriter, Retention};
use crate::log::row_hashes::{self, GroupedWrites};
use crate::protocol::slow_requests::SlowRequests;
use crate::requests::RequestTable;
use crate::tenants::activity::Activity;

/// A service, its state, and the open entry.
pub struct StateWriter {
    pub service: Arc<dyn Service>,
    pub limits: Limits,
    pub state: State,
    pub requests: RequestTable,
    pub(crate) open: OpenEntry,
    /// The rows that all requests so far have read, scanned and written.
    pub(crate) rows_used: u64,
    /// The cost of bytes, script steps and fuel.
    pub(crate) other_cost: u64,
    pub(crate) time: TurnTime,
    pub(crate) activity: Activity,
    pub(crate) slow_requests: SlowRequests,
    pub(crate) running: Arc<RunningRequest>,
    pub(crate) reexecution: Reexecution,
    pub(crate) sampler: Sampler,
    /// The rows of the last call whose feature ran.
    pub(crate) call_rows: onebox_service::RowCounts,
}

/// The entry that collects executed requests until it is sealed.
#[derive(Default)]
pub(crate) struct OpenEntry {
    writer: EntryWriter,
    /// Events of the last executed request.
    pub(crate) recorded: RecordedEvents,
    pub(crate) time: Time,
    /// A random number that is not in the log.
    secret: u64,
    /// The seed of the requests' random numbers, derived from the secret.
    pub(crate) seed: u64,
    /// The bytes of [`State::write_hashes`] that the records contain.
    hashed: usize,
    /// The part of [`State::growth`] that the rows of tenants contain.
    pub(crate) counted: i64,
    /// The active version of the service's apply functions when the entry began.
    service_version: u32,
    /// The active format, including an activation in this entry.
    pub(crate) format: Format,
    /// The savepoint before the first request. `None` if no entry has begun.
    start: Option<Savepoint>,
}

impl StateWriter {
    pub(crate) fn new(service: Arc<dyn Service>, limits: Limits, state: State) -> StateWriter {
        StateWriter {
            service,
            limits,
            state,
            requests: RequestTable::new(limits),
            open: OpenEntry::default(),
            rows_used: 0,
            other_cost: 0,
            time: TurnTime::default(),
            activity: Activity::default(),
            slow_requests: SlowRequests::default(),
            running: Arc::default(),
            reexecution: Reexecution::default(),
            sampler: Sampler::default(),
            call_rows: Default::default(),
        }
    }

    /// Returns true if the open entry has no requests.
    pub(crate) fn is_empty(&self) -> bool {
        self.open.writer.is_empty()
    }

    /// Returns the size of the open entry's records in bytes.
    pub(crate) fn open_bytes(&self) -> usize {
        self.open.writer.len()
    }

    /// Returns true if nothing was ever written to this state.
    pub(crate) fn is_new(&self) -> bool {
        self.state.chain() == Chain::default() && self.is_empty()
    }

    /// Returns the cost of all requests so far. The unit is one row.
    pub(crate) fn cost(&self) -> u64 {
        self.rows_used + self.other_cost
    }

    pub(crate) fn retention(&self) -> Retention {
        Retention {
            session_idle_micros: self.limits.session_idle_max,
            idempotency_micros: self.limits.idempotency_retention,
        }
    }

    /// Returns the schema whose tables and indexes the state has.
    pub fn active_schema(&self) -> Result<&'static Schema, Fault> {
        pushed::active_schema(&*self.service, &self.state)
    }

    /// Returns the active format, which may not be committed yet.
    pub(crate) fn active_format(&self) -> Result<Format, Fault> {
        format::active(&self.state)
    }

    /// Begins an entry. If the open entry is empty, it is replaced.
    pub(crate) fn begin_entry(&mut self, time: Time, secret: u64) -> Result<(), Fault> {
        // Loads the methods of a pushed service, for example after a snapshot.
        self.active_schema()?;
        self.open.time = time;
        self.open.secret = secret;
        self.open.seed = entry_seed(secret);
        self.open.service_version = version::active(&self.state)?;
        self.open.format = self.active_format()?;
        self.open.start = Some(self.state.savepoint());
        Ok(())
    }

    pub(crate) fn assert_entry_has_begun(&self) {
        assert!(self.open.start.is_some(), "begin_entry() is called before anything is executed");
    }

    /// Seals the open entry and returns its encoding.
    pub(crate) fn seal_entry(&mut self, index: LogIndex) -> Result<Vec<u8>, Fault> {
        let (time, retention) = (self.open.time, self.retention());
        let rows_hash = self.finish_entry((index, self.open.format), time, retention)?;
        let (data, chain) = self.open.writer.seal(&EntryHeader {
            time,
            format: self.open.format,
            service_version: self.open.service_version,
            seed: self.open.seed,
            retention,
            chain_before: self.state.chain().0,
            rows_hash,
        });
        self.close_entry(chain);
        self.sampler.seal(Chain(chain));
        Ok(encrypt_entry(self.state.keys(), data))
    }

    /// Writes the rows at the end of an entry and returns their hash.
    pub(crate) fn finish_entry(
        &mut self,
        (index, format): (LogIndex, Format),
        time: Time,
        retention: Retention,
    ) -> Result<u128, Fault> {
        let mut writes = GroupedWrites::new(&mut self.state, self.open.hashed);
        if format >= Format::V6 {
            self.requests.tenants.index_events(&mut writes, index)?;
        }
        self.requests.finish_entry(&mut writes, time, retention)?;
        let groups = writes.into_groups();
        let mut hashes = Vec::with_capacity(groups.len());
        for (tenant, range) in groups {
            let key = self.hash_key(tenant)?;
            hashes.push(row_hashes::rows_hash(key.as_ref(), &self.state.write_hashes()[range]));
        }
        Ok(row_hashes::groups_hash(&hashes))
    }

    pub(crate) fn close_entry(&mut self, chain: u128) {
        self.state.seal_entry(Chain(chain));
        self.open.start = None;
        self.open.hashed = 0;
        self.open.counted = 0;
    }

    /// Undoes everything in the open entry.
    pub(crate) fn undo_open_entry(&mut self) {
        if let Some(start) = self.open.start.take() {
            self.state.rollback_to(start);
        }
        self.open.writer.clear();
        self.sampler.undo();
        self.open.hashed = 0;
        self.open.counted = 0;
        self.requests.clear_cache();
    }

    /// Undoes the newest sealed entry. There must be no open entry.
    pub(crate) fn undo_sealed_entry(&mut self) {
        self.state.undo_entry();
        self.sampler.undo();
        self.requests.clear_cache();
    }
}
