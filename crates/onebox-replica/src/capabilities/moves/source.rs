//! The source's side of a move. Only the leader runs this code; the log contains the written rows.
//!
//! Invariant: the switch happens only while the destination has committed the current rows. A
//! response of the destination counts only in the epoch and the phase of its command.

use onebox_service::migration::progress::{PartitionProgress, TenantProgress};
use onebox_service::mutant::mutant;
use onebox_service::{Code, Fault, KeyspaceMut, TenantId, row_numbers};

use super::export::Export;
use super::{
    Context, ERASED, Move, MoveCommand, Phase, Residence, Step, read, redirect, retire, serve,
    write,
};
use crate::capabilities::migrations::dropped_tables;
use crate::capabilities::seam::{CommandError, find_tenant, refuse};
use crate::capabilities::timelines::restore_time;
use crate::limits::MOVE_CLOCK_SKEW_MAX;
use crate::tenants::tenant_rows::TenantRows;

const SWITCHED: &str = "`migrate switch` has selected the tenant; retry after `migrate finish`";

/// The source during one command.
pub(crate) struct Source<'s> {
    pub(crate) space: &'s mut dyn KeyspaceMut,
    pub(crate) tenants: &'s mut TenantRows,
    pub(crate) export: &'s mut Option<Export>,
    pub(crate) context: Context,
}

impl Source<'_> {
    /// Executes `Status`, `Start` or `Cancel`.
    pub(crate) fn operate(&mut self, step: Step, mut new: Move) -> Result<Move, CommandError> {
        let tenant = find_tenant(self.space, &new.name)?;
        new.source.tenant = tenant.0;
        let last: Move = read(self.space, row_numbers::DEPARTURE, &())?;
        let is_own = last.source.id() == tenant;
        let is_copying = is_own && last.phase() == Phase::Copying;
        let target = if is_copying { last.destination } else { new.source };
        match step {
            Step::Start if new.destination.partition != target.partition => self.start(new, &last),
            Step::Cancel if is_copying => Ok(self.cancel(last, "an operator cancelled it")?.state),
            Step::Cancel if !is_own => {
                let (name, partition) = (new.name, new.source.partition);
                let message =
                    format!("tenant {name:?} is in partition {partition}, and not moving");
                refuse(Code::FailedPrecondition, message)
            }
            _ if is_own => Ok(self.export.as_ref().map_or(last, |it| it.pending().state.clone())),
            _ => Ok(new),
        }
    }

    fn start(&mut self, mut new: Move, last: &Move) -> Result<Move, CommandError> {
        let rejected = |code, why: &str| refuse(code, format!("cannot move {:?}: {why}", new.name));
        if new.source.id() == TenantId::DEFAULT {
            return rejected(Code::InvalidArgument, "only created tenants can move");
        }
        if last.phase() != Phase::Idle {
            let is_ending = last.phase() != Phase::Copying;
            let code = if is_ending { Code::Unavailable } else { Code::FailedPrecondition };
            let why = format!("{:?} is leaving the same partition; wait for that move", last.name);
            return rejected(code, &why);
        }
        let Some(version) = self.context.version else {
            let why = "the partition fills an index or the tables of a push; retry later";
            return rejected(Code::FailedPrecondition, why);
        };
        if self.has_switched(new.source.id())? {
            return rejected(Code::FailedPrecondition, SWITCHED);
        }
        if let Some(table) = dropped_tables::exportable_rows(self.space, new.source.id())? {
            let why = format!(
                "a move would delete the rows that `export --dropped {table}` can still read; delete them \
                 first with `migrate finish --wipe-after 1s`, or wait for the time in `migrate status`"
            );
            return rejected(Code::FailedPrecondition, &why);
        }
        new.origin = Residence::of(self.space, new.source.id())?.origin.unwrap_or(new.source);
        let module = self.context.module_hash();
        Ok(self.begin_copy(Move { version, module, epoch: last.epoch, ..new })?.state)
    }

    /// Executes `Resume`, `Export`, `Abort` or `Finish`. Returns the next command.
    pub(crate) fn step(&mut self, step: Step, sent: Move) -> Result<MoveCommand, Fault> {
        let row: Move = read(self.space, row_numbers::DEPARTURE, &())?;
        let is_current = (sent.epoch, sent.phase) == (row.epoch, row.phase);
        match step {
            Step::Resume => self.resume(row),
            Step::Export if is_current => self.continue_copy(sent),
            Step::Abort if is_current => self.cancel(row, &sent.error),
            Step::Finish if is_current => self.finish(row),
            _ => Ok(MoveCommand::default()),
        }
    }

    fn resume(&mut self, row: Move) -> Result<MoveCommand, Fault> {
        Ok(match (row.phase(), &self.export) {
            (Phase::Idle, _) => MoveCommand::default(),
            (Phase::Copying, Some(export)) => export.pending().clone(),
            (Phase::Copying, None) => self.begin_copy(row)?,
            (Phase::Switched, _) => {
                // `cluster reset-time` may have set log time back since the switch.
                let time = row.time.min(self.context.now.0);
                MoveCommand::new(Step::Activate, Move { time, ..row })
            }
            (Phase::Cancelled, _) => MoveCommand::new(Step::Discard, row),
        })
    }

    fn begin_copy(&mut self, row: Move) -> Result<MoveCommand, Fault> {
        // The epoch grows with log time, so that a restored partition does not repeat an epoch.
        let epoch = (row.epoch + 1).max(self.context.now.0);
        let row = self.store(Phase::Copying, Move { epoch, ..row })?;
        restore_time::attach(self.space, row.source.id())?;
        let mut progress = PartitionProgress::read(self.space)?;
        if let Some(migration) = self.context.migration {
            progress.old_tables = migration.new_tables().map(|table| table.id).collect();
        }
        let unused_tables = progress.unused_tables();
        Ok(self.export.insert(Export::new(row, unused_tables)).pending().clone())
    }

    /// Returns true if a tenant uses another version of `apply` than its partition, or if the
    /// destination would switch it although an operator may have held it back.
    fn has_switched(&self, tenant: TenantId) -> Result<bool, Fault> {
        Ok(self.context.migration.is_some()
            && (PartitionProgress::read(self.space)?.wants_new
                || TenantProgress::read(self.space, tenant)?
                    .is_some_and(|it| it.uses_new_tables()))
            && !mutant("switched tenant moved"))
    }

    fn continue_copy(&mut self, imported: Move) -> Result<MoveCommand, Fault> {
        let has_switched = self.has_switched(imported.source.id())?;
        let is_awaited = |export: &&mut Export| export.pending().state.batches == imported.batches;
        let Some(export) = self.export.as_mut().filter(is_awaited) else {
            return Ok(MoveCommand::default());
        };
        let row = Move { time: self.context.now.0, ..imported };
        if crate::is_removed(self.space, row.source.id())? {
            return self.cancel(row, ERASED);
        }
        if imported.time > row.time + MOVE_CLOCK_SKEW_MAX {
            // The idempotency keys of the tenant would expire early.
            return self.cancel(row, "the destination's log time is far ahead; correct the clocks");
        }
        if export.has_overflowed() {
            let error = "the tenant changes too many rows during the copy; lower its rate with \
                         `tenant quota`, and retry";
            return self.cancel(row, error);
        }
        if self.context.module_hash() != row.module {
            return self.cancel(row, "another version of the service was pushed; retry");
        }
        if self.context.version != Some(row.version) {
            return self.cancel(row, "a new version of apply was activated; retry");
        }
        if has_switched {
            return self.cancel(row, SWITCHED);
        }
        let tenant = self.tenants.get(self.space, row.source.id())?;
        let (last_event, bytes) = tenant.map_or((0, 0), |tenant| (tenant.last_event, tenant.bytes));
        if export.is_complete(last_event) {
            redirect(self.space, &row.name, row.source.id(), row.destination)?;
            return Ok(MoveCommand::new(Step::Activate, self.store(Phase::Switched, row)?));
        }
        export.advance(self.space, row, (last_event, bytes), self.context.batch_bytes)?;
        export.pause_if_due(self.context.uptime);
        Ok(export.pending().clone())
    }

    fn cancel(&mut self, row: Move, error: &str) -> Result<MoveCommand, Fault> {
        if row.phase() == Phase::Switched {
            // A restore has removed the destination's copy.
            serve(self.space, &row.name, row.source.id())?;
        }
        let row = self.store(Phase::Cancelled, Move { error: error.to_owned(), ..row })?;
        Ok(MoveCommand::new(Step::Discard, row))
    }

    fn finish(&mut self, row: Move) -> Result<MoveCommand, Fault> {
        if row.phase() == Phase::Switched {
            Residence::update(self.space, row.source.id(), |residence| {
                residence.next = Some(row.destination);
                (residence.last_entry, residence.left_at) = (self.context.committed.0, row.time);
            })?;
            retire(self.space, row.source.id())?;
        }
        Ok(MoveCommand::new(Step::Status, self.store(Phase::Idle, row)?))
    }

    /// Begins a phase, and ends the export of the previous one.
    fn store(&mut self, phase: Phase, mut row: Move) -> Result<Move, Fault> {
        *self.export = None;
        row.set_phase(phase);
        write(self.space, row_numbers::DEPARTURE, &(), &row).map(|()| row)
    }
}
