//! Reads the rows of a tenant that keeps writing: all rows in key order, then the changed ones.
//!
//! Invariant: each row before the cursor is in a batch with its current value, or its key is in
//! `changed`. The pause of the tenant only lets the copy catch up; no guarantee depends on it.
//!
//! An export exists only in the leader's memory, and reads uncommitted rows. Any undo ends it.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use onebox_service::keyspace::PLATFORM_TABLE;
use onebox_service::migration::SCRATCH_TABLES;
use onebox_service::mutant::mutant;
use onebox_service::table::PageKey;
use onebox_service::{Fault, Keyspace, TenantId, keyspace, row_numbers, row_treatment, usage};
use onebox_store::state::State;

use super::{Batch, Move, MoveCommand, Step, prefix};
use crate::limits::{
    MOVE_BATCH_ROWS_MAX, MOVE_CHANGED_BYTES_MAX, MOVE_LONG_PAUSES_MAX, MOVE_PAUSE_MAX,
};
use crate::log::row_changes::RowChange;

/// The tenant pauses if the changed keys have not become fewer in this number of batches.
const PROGRESS_BATCHES: u64 = 16;

/// See the module's documentation.
pub(crate) struct Export {
    /// The command with the last batch.
    pending: MoveCommand,
    prefix: Vec<u8>,
    /// The tables of a migration that do not serve the tenant.
    unused_tables: Vec<u32>,
    /// The first key that was not read yet. `None` after the last row.
    cursor: Option<Vec<u8>>,
    changed: BTreeSet<Vec<u8>>,
    changed_bytes: usize,
    /// `changed_bytes` at the last check of the progress.
    checked_bytes: usize,
    /// The number of writes in the open entry that `changed` reflects.
    tracked_writes: usize,
    /// The counted bytes before the cursor.
    read_bytes: u64,
    was_drained: bool,
    pause: Pause,
    long_pauses: u32,
}

/// The times are uptimes.
#[derive(Clone, Copy)]
enum Pause {
    AllowedFrom(u64),
    Until(u64),
}

impl Export {
    pub(super) fn new(state: Move, unused_tables: Vec<u32>) -> Export {
        Export {
            prefix: prefix(state.source.id()),
            pending: MoveCommand::new(Step::Import, state),
            unused_tables,
            cursor: Some(Vec::new()),
            changed: BTreeSet::new(),
            changed_bytes: 0,
            checked_bytes: usize::MAX,
            tracked_writes: 0,
            read_bytes: 0,
            was_drained: false,
            pause: Pause::AllowedFrom(0),
            long_pauses: 0,
        }
    }

    pub(super) fn pending(&self) -> &MoveCommand {
        &self.pending
    }

    /// Notes the keys that the records of the open entry have written so far.
    pub(crate) fn track(&mut self, state: &State) {
        for whole in state.written_keys().skip(self.tracked_writes) {
            self.tracked_writes += 1;
            if let Some(key) = whole.strip_prefix(&self.prefix[..])
                && is_copied(whole, &self.unused_tables)
                && self.cursor.as_deref().is_none_or(|cursor| key < cursor)
                && (self.cursor.is_none() || !mutant("writes during the copy of a move lost"))
                && !self.has_overflowed()
                && self.changed.insert(key.to_vec())
            {
                self.changed_bytes += key.len();
            }
        }
    }

    /// Notes the last records of an entry. The later writes of the entry are responses, which stay
    /// here, and deletions of expired idempotency keys, which the destination repeats by itself.
    pub(crate) fn end_entry(&mut self, state: &State) {
        self.track(state);
        self.tracked_writes = 0;
    }

    /// Returns true if the copy cannot catch up. Changes may be missing then.
    pub(super) fn has_overflowed(&self) -> bool {
        self.changed_bytes > MOVE_CHANGED_BYTES_MAX || self.long_pauses >= MOVE_LONG_PAUSES_MAX
    }

    /// Returns true if the batches so far contain the current state of the tenant.
    pub(super) fn is_complete(&self, last_event: u64) -> bool {
        self.is_drained() && self.pending.batch.last_event == last_event
    }

    fn is_drained(&self) -> bool {
        self.cursor.is_none() && self.changed.is_empty()
    }

    /// Reads the next batch. `state` is the move after the previous batch.
    pub(super) fn advance(
        &mut self,
        space: &dyn Keyspace,
        mut state: Move,
        (last_event, tenant_bytes): (u64, u64),
        bytes_max: usize,
    ) -> Result<(), Fault> {
        let mut rows = match self.cursor.take() {
            Some(cursor) => self.read_range(space, &cursor, bytes_max)?,
            None => self.read_changed(space, bytes_max)?,
        };
        // The destination gives the tenant another hash key, from which another key would follow.
        if state.batches == 0
            && let Some(key) = PageKey::of(space, state.source.id())?
        {
            let row_key = PageKey::row_key(state.source.id()).split_off(self.prefix.len());
            rows.push(RowChange { key: row_key, value: Some(key.to_row()) });
        }
        state.batches += 1;
        state.rows += rows.len() as u64;
        state.percent = match self.cursor {
            Some(_) => (100 * self.read_bytes / tenant_bytes.max(1)).min(99),
            None => 100,
        };
        (self.pending.state, self.pending.batch) = (state, Batch { rows, last_event });
        Ok(())
    }

    fn read_range(
        &mut self,
        space: &dyn Keyspace,
        cursor: &[u8],
        bytes_max: usize,
    ) -> Result<Vec<RowChange>, Fault> {
        let (mut rows, mut count, mut bytes) = (Vec::new(), 0, 0);
        let from = [&self.prefix, cursor].concat();
        space.scan(&from, &keyspace::end_of_prefix(self.prefix.clone()), &mut |whole, value| {
            let key = whole[self.prefix.len()..].to_vec();
            if count == MOVE_BATCH_ROWS_MAX || bytes >= bytes_max {
                self.cursor = Some(key);
                return ControlFlow::Break(());
            }
            let size = whole.len() + value.len();
            (count, bytes) = (count + 1, bytes + size);
            self.read_bytes += if usage::is_counted(whole) { size as u64 } else { 0 };
            if is_copied(whole, &self.unused_tables) {
                rows.push(RowChange { key, value: Some(value.to_vec()) });
            }
            ControlFlow::Continue(())
        })?;
        Ok(rows)
    }

    fn read_changed(
        &mut self,
        space: &dyn Keyspace,
        bytes_max: usize,
    ) -> Result<Vec<RowChange>, Fault> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while rows.len() < MOVE_BATCH_ROWS_MAX
            && bytes < bytes_max
            && let Some(key) = self.changed.pop_first()
        {
            let value = space.get(&[&self.prefix[..], &key].concat())?.map(|value| value.to_vec());
            self.changed_bytes -= key.len();
            bytes += key.len() + value.as_ref().map_or(0, Vec::len);
            rows.push(RowChange { key, value });
        }
        Ok(rows)
    }

    /// Pauses the tenant after a batch, if further batches would not shorten the pause.
    pub(super) fn pause_if_due(&mut self, uptime: u64) {
        // The second of two such batches has only the writes of one round trip.
        let mut is_due = self.was_drained && self.is_drained();
        self.was_drained = self.is_drained();
        if self.cursor.is_none() && self.pending.state.batches.is_multiple_of(PROGRESS_BATCHES) {
            is_due |= self.changed_bytes >= self.checked_bytes;
            self.checked_bytes = self.changed_bytes;
        }
        if is_due && matches!(self.pause, Pause::AllowedFrom(from) if from <= uptime) {
            self.pause = Pause::Until(uptime + MOVE_PAUSE_MAX);
        }
    }

    /// Ends a pause that has reached its limit. Returns true if it did.
    pub(crate) fn end_long_pause(&mut self, uptime: u64) -> bool {
        let is_over = matches!(self.pause, Pause::Until(until) if until <= uptime);
        if is_over {
            self.long_pauses += 1;
            self.pause = Pause::AllowedFrom(uptime + MOVE_PAUSE_MAX);
        }
        is_over
    }

    /// Returns the source partition if the writes of this tenant are paused.
    pub(crate) fn paused_for(&self, tenant: TenantId) -> Option<u32> {
        let source = self.pending.state.source;
        (source.id() == tenant && matches!(self.pause, Pause::Until(_))).then_some(source.partition)
    }
}

fn is_copied(key: &[u8], unused_tables: &[u32]) -> bool {
    keyspace::split(key).is_none_or(|parts| match (parts.table, parts.index) {
        (PLATFORM_TABLE, row_numbers::KEY) if mutant("idempotency keys not moved") => false,
        (PLATFORM_TABLE, number) => {
            row_numbers::treatment(number).is_none_or(|it| it.on_move == row_treatment::Move::Moves)
        }
        // The tenant arrives as before its migration, or as after the wipe.
        (SCRATCH_TABLES.., _) => false,
        (table, _) => !unused_tables.contains(&table),
    })
}
