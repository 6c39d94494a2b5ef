//! Executes a [`MoveCommand`] into the open entry.
//!
//! Invariant: the rows of the platform and the rows of the tenant are in separate records. The
//! records of the platform can therefore be applied after the tenant was erased.

use onebox_service::execute::RecordedEvents;
use onebox_service::migration::progress::{PartitionProgress, Stage};
use onebox_service::{Fault, Refusal, TenantId, added_index, version};
use prost::Message;

use super::{Executor, platform_record};
use crate::capabilities::deliveries::CommandError;
use crate::capabilities::moves::source::Source;
use crate::capabilities::moves::{
    Batch, Context, MoveCommand, Residence, Step, destination, import,
};
use crate::log::entry::NewRecord;
use crate::log::record_kind::RecordKind;
use crate::log::row_changes::{LoggedKeyspace, RowChanges};

impl Executor {
    /// Returns the response, which is the next command of a mover.
    pub(crate) fn execute_move(
        &mut self,
        command: MoveCommand,
        uptime: u64,
        is_disk_low: bool,
    ) -> Result<MoveCommand, CommandError> {
        self.assert_entry_has_begun();
        if let Some(export) = &mut self.export {
            export.track(&self.state);
        }
        let context = self.move_context(uptime, is_disk_low)?;
        let (step, MoveCommand { state, batch, .. }) = (command.step(), command);
        let mut log = RowChanges::default();
        let space = &mut LoggedKeyspace { space: &mut self.state, log: &mut log };
        let (tenants, export) = (&mut self.requests.tenants, &mut self.export);
        let mut source = Source { space, tenants, export, context };
        let (next, has_new_batch) = match step {
            Step::Status | Step::Start | Step::Cancel => {
                (MoveCommand::new(Step::Status, source.operate(step, state)?), false)
            }
            Step::Resume | Step::Export | Step::Abort | Step::Finish => {
                (source.step(step, state)?, false)
            }
            Step::Import => destination::admit_batch(space, &self.requests, context, state)?,
            Step::Activate => (destination::activate(space, state)?, false),
            Step::Discard => (destination::discard(space, state)?, false),
        };
        if log.changes.is_empty() {
            return Ok(next);
        }
        self.add_platform_record(RecordKind::MoveTenant, &log.encode_to_vec());
        if has_new_batch {
            self.import_batch(next.state.destination.id(), &batch)?;
        } else {
            // The command may have ended a pause, during which the tenant's timers were skipped.
            self.forget_fired_timers();
        }
        Ok(next)
    }

    fn move_context(&self, uptime: u64, is_disk_low: bool) -> Result<Context, Fault> {
        let fill = added_index::next_fill(self.service.schema(), &self.state)?;
        let is_stable =
            fill.is_none() && PartitionProgress::read(&self.state)?.stage() == Stage::Idle;
        Ok(Context {
            now: self.open.time,
            uptime,
            committed: self.state.applied().index,
            version: is_stable.then_some(version::active(&self.state)?),
            is_disk_low,
            batch_bytes: self.limits.snapshot_chunk_bytes.min(self.limits.entry_bytes_max),
        })
    }

    fn import_batch(&mut self, tenant: TenantId, batch: &Batch) -> Result<(), Fault> {
        import::apply(&mut self.state, &mut self.requests.tenants, tenant, batch)?;
        let record = platform_record(RecordKind::ImportRows, &self.without_session());
        let record = NewRecord { tenant, request: &batch.encode_to_vec(), ..record };
        self.add_record(record, &RecordedEvents::default())
    }

    /// Returns the redirect for a write during the pause of a move. It names this partition, because
    /// the destination may never respond.
    pub(super) fn check_pause(&self, tenant: TenantId, name: &str) -> Option<Refusal> {
        Some(Refusal::wrong_partition(name, self.export.as_ref()?.paused_for(tenant)?))
    }

    /// Returns true if a move holds back the timers of a tenant.
    pub(super) fn are_timers_paused(&self, tenant: TenantId) -> Result<bool, Fault> {
        let is_paused = self.export.as_ref().is_some_and(|it| it.paused_for(tenant).is_some());
        Ok(is_paused || Residence::of(&self.state, tenant)?.is_suspended)
    }

    /// Lets a paused tenant write again if its destination does not respond in time.
    pub(crate) fn end_long_pause(&mut self, uptime: u64) {
        if self.export.as_mut().is_some_and(|export| export.end_long_pause(uptime)) {
            self.forget_fired_timers();
        }
    }
}
