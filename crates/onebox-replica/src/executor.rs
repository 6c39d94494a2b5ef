//! Executes requests into the open entry, and applies entries that other replicas executed. The
//! turns of the replica call this code.
//!
//! Invariant: executing the requests of an entry writes the same rows, in the same order, as
//! applying the entry on another replica. FORMAT.md lists the order.
//!
//! This module does not depend on the consensus or on callers. Specs run services with it, without
//! a replica.

#![allow(missing_docs, reason = "some items are public only for onebox-copies")]

mod apply;
mod attempts;
mod by_record;
pub mod call;
pub mod prefetch;
mod retries;
mod tenants;

use std::sync::Arc;

use onebox_service::execute::RecordedEvents;
use onebox_service::function::registry::FunctionCommand;
use onebox_service::timer::DueTimer;
use onebox_service::{Fault, Format, Service, TenantId, Time};
use onebox_store::LogIndex;
use onebox_store::state::State;

use crate::capabilities::Memory;
use crate::capabilities::erasure::Erasures;
use crate::capabilities::migrations::deployments;
use crate::capabilities::seam::EntryContext;
use crate::capabilities::timers::firing::{self, FiredTimer};
use crate::capabilities::versions::{ActivateFormat, Version};
use crate::limits::Limits;
use crate::writer::StateWriter;

/// A service, its state, and the open entry.
pub struct Executor {
    pub writer: StateWriter,
    pub(crate) memory: Memory,
    /// The newest format that this executor applies.
    pub(crate) format_max: Format,
    /// Replaces the seed of each call, for specs.
    fixed_seed: Option<u64>,
    /// The first difference between the entry that is being applied and its leader's result.
    difference: Option<String>,
    /// The state was [partial](crate::capabilities::erasure) before the entry that is being
    /// applied.
    is_entry_partial: bool,
}

impl Executor {
    /// Creates an executor without an open entry.
    pub fn new(service: Arc<dyn Service>, limits: Limits, state: State) -> Executor {
        Executor {
            writer: StateWriter::new(service, limits, state),
            memory: Memory::default(),
            format_max: Format::NEWEST,
            fixed_seed: None,
            difference: None,
            is_entry_partial: false,
        }
    }

    /// Like [`Executor::new`], for a state that may have erased tenants.
    ///
    /// # Errors
    /// The state has rows whose key is destroyed, has another layout, or cannot be read.
    pub fn open(
        service: Arc<dyn Service>,
        limits: Limits,
        state: State,
    ) -> Result<Executor, Fault> {
        let erasures = Erasures::read(&state)?;
        let mut executor = Executor::new(service, limits, state);
        executor.memory.erasures = erasures;
        if !executor.is_new() {
            deployments::check_state(&mut executor.entry())?;
        }
        Ok(executor)
    }

    /// Returns the part that a capability may use.
    pub(crate) fn entry(&mut self) -> EntryContext<'_> {
        EntryContext { writer: &mut self.writer, memory: &mut self.memory }
    }

    /// Returns true if the state [lacks the rows](crate::capabilities::erasure) of tenants that are
    /// erased later.
    pub fn is_partial(&self) -> bool {
        self.memory.erasures.is_state_partial()
    }

    /// Returns the number of rows that all requests so far have read, scanned and written.
    pub fn rows_used(&self) -> u64 {
        self.writer.rows_used
    }

    /// Returns the state, including the open entry.
    pub fn state(&self) -> &State {
        &self.writer.state
    }

    /// Returns the state, to commit and publish sealed entries.
    pub fn state_mut(&mut self) -> &mut State {
        &mut self.writer.state
    }

    /// Returns true if the open entry has no requests.
    pub fn is_empty(&self) -> bool {
        self.writer.is_empty()
    }

    /// Returns the size of the open entry's records in bytes.
    pub fn open_bytes(&self) -> usize {
        self.writer.open_bytes()
    }

    /// Returns true if nothing was ever written to this state.
    pub fn is_new(&self) -> bool {
        self.writer.is_new()
    }

    /// Returns the open entry's time.
    pub fn entry_time(&self) -> Time {
        self.writer.open.time
    }

    /// Returns the events that the last executed request recorded. They are valid only if it took
    /// effect.
    pub fn recorded(&self) -> &RecordedEvents {
        &self.writer.open.recorded
    }

    /// Sets the seed of `random()` in the following calls of a spec. `None` derives each seed.
    pub fn set_fixed_seed(&mut self, seed: Option<u64>) {
        self.fixed_seed = seed;
    }

    /// Replaces the seed of the open entry, whose requests were executed elsewhere.
    pub fn set_entry_seed(&mut self, seed: u64) {
        self.writer.open.seed = seed;
    }

    /// Corrupts the state, for simulations of memory errors.
    pub(crate) fn corrupt_state(&mut self) -> Result<(), Fault> {
        onebox_service::KeyspaceMut::put(&mut self.writer.state, b"\x01 no entry wrote this", b"")
    }

    // ---- the open entry ----

    /// Begins an entry. If the open entry is empty, it is replaced. `secret` is a random number.
    /// The seeds of all random numbers and the hash keys of new tenants are derived from it.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn begin_entry(&mut self, time: Time, secret: u64) -> Result<(), Fault> {
        self.writer.begin_entry(time, secret)?;
        self.memory.timers.search_again();
        self.memory.timelines.is_fenced(&self.writer.state).map(drop)
    }

    /// Seals the open entry as the one after the last committed entry. Returns its encoding.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn seal_entry(&mut self) -> Result<Vec<u8>, Fault> {
        self.seal_entry_at(self.writer.state.applied().index.next())
    }

    /// Like [`Executor::seal_entry`]. The rows of the entry name its index in the log.
    pub(crate) fn seal_entry_at(&mut self, index: LogIndex) -> Result<Vec<u8>, Fault> {
        deployments::end_entry(&mut self.entry())?;
        self.memory.moves.end_entry(&self.writer.state);
        self.memory.migrations.unique_values.end_entry(&self.writer.state)?;
        self.memory.timers.search_again();
        self.writer.seal_entry(index)
    }

    /// Undoes everything in the open entry.
    pub fn undo_open_entry(&mut self) {
        self.writer.undo_open_entry();
        self.memory.undo(false);
        self.writer.state.set_deploying(self.memory.migrations.deployment.has_met_one);
    }

    /// Undoes the newest sealed entry. There must be no open entry.
    pub fn undo_sealed_entry(&mut self) {
        self.writer.undo_sealed_entry();
        self.memory.undo(true);
        self.writer.state.set_deploying(self.memory.migrations.deployment.has_met_one);
    }

    // ---- capabilities that specs and tools use without a replica ----

    /// Activates a version of the service's apply functions, in the open entry.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn activate_version(&mut self, version: u32) -> Result<(), Fault> {
        self.entry().log(TenantId::PLATFORM, &Version(version))
    }

    /// Activates a newer format, in the open entry.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn activate_format(&mut self, format: Format) -> Result<(), Fault> {
        self.entry().log(TenantId::PLATFORM, &ActivateFormat(format))
    }

    /// Stores, activates or deactivates a module, in the open entry.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn change_functions(&mut self, command: &FunctionCommand) -> Result<(), Fault> {
        self.entry().log(TenantId::PLATFORM, command)
    }

    /// Returns the first timer that is due at this time.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn next_due_timer(&mut self, at: Time) -> Result<Option<DueTimer>, Fault> {
        firing::next_due_timer(&mut self.entry(), at)
    }

    /// Executes the request of the first timer that is due, in the open entry. Returns what it did,
    /// or `None` if no timer is due at the time of the entry.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn fire_timer(&mut self) -> Result<Option<FiredTimer>, Fault> {
        firing::fire_timer(&mut self.entry())
    }
}
