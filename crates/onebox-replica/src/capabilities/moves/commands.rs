//! Executes a [`MoveCommand`] into the open entry.
//!
//! Invariant: the rows of the platform and the rows of the tenant are in separate records. The
//! records of the platform can therefore be applied after the tenant was erased. The only exception
//! is the tenant's time of the last restore, which such a replay omits.

use onebox_service::attempt::Reply;
use onebox_service::execute::RecordedEvents;
use onebox_service::function::ModuleId;
use onebox_service::function::services::Serving;
use onebox_service::migration::Migration;
use onebox_service::migration::progress::{PartitionProgress, Stage};
use onebox_service::{
    Fault, Keyspace, Refusal, Sealed, TenantId, Time, added_index, row_numbers, version,
};
use onebox_store::state::State;
use prost::Message;

use super::export::Export;
use super::source::Source;
use super::{Batch, Context, MoveCommand, Residence, Step, destination, import, platform_index};
use crate::capabilities::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, MessageRecord, Place, Policy,
    Response, Room, RunsOn,
};
use crate::log::entry::{NewRecord, RecordKind};
use crate::log::row_changes::{LoggedKeyspace, RowChanges};
use crate::writer::records::platform_record;

/// A leader's state in memory while a tenant leaves its partition.
#[derive(Default)]
pub(crate) struct MoveMemory {
    /// The copy of a tenant that leaves this partition.
    export: Option<Export>,
}

impl MoveMemory {
    /// Returns the redirect for a write during the pause of a move. It names this partition,
    /// because the destination may never respond.
    pub(crate) fn check_pause(&self, tenant: TenantId, name: &str) -> Option<Refusal> {
        Some(Refusal::wrong_partition(name, self.export.as_ref()?.paused_for(tenant)?))
    }

    /// Returns true if a move holds back the timers of a tenant.
    pub(crate) fn are_timers_paused(
        &self,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<bool, Fault> {
        let is_paused = self.export.as_ref().is_some_and(|it| it.paused_for(tenant).is_some());
        Ok(is_paused || Residence::of(space, tenant)?.is_suspended)
    }

    /// Lets a paused tenant write again if its destination does not respond in time. Returns true
    /// if a pause has ended.
    pub(crate) fn end_long_pause(&mut self, uptime: u64) -> bool {
        self.export.as_mut().is_some_and(|export| export.end_long_pause(uptime))
    }

    /// Records the keys that the open entry has changed, before it is sealed.
    pub(crate) fn end_entry(&mut self, state: &State) {
        if let Some(export) = &mut self.export {
            export.end_entry(state);
        }
    }
}

impl Command for MoveCommand {
    fn policy(&self) -> Policy {
        // The command checks the room itself, together with the time of its entry. A full disk
        // cancels a move, and does not refuse its commands.
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: false,
            needs_room: Room::None,
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let step = self.step();
        // The tenant's `now()` must not go back in its new partition.
        let not_before = Time(if step == Step::Activate { self.state.time } else { 0 });
        leader.raise_log_time(not_before);
        let writer = leader.begin_entry()?.writer;
        if (step == Step::Import && writer.open_bytes() >= writer.limits.entry_bytes_max)
            || writer.open.time < not_before
            || leader.must_pause_execution()
        {
            return Ok(Response::Immediate(Reply::Retry("the open entry cannot take the command")));
        }
        let (uptime, is_disk_low) = (leader.clock().uptime, leader.is_disk_low());
        let next = execute_move(&mut leader.entry(), self, uptime, is_disk_low)?;
        let reply = Reply::Done { response: next.encode_to_vec(), repeated: false };
        // A batch need not wait for the commit of its rows, because the switch follows them.
        // But an idempotency key changes again if its result stays unconfirmed.
        let is_key = |key: &[u8]| matches!(platform_index(key), Some((row_numbers::KEY, _)));
        let may_change = leader.entry().writer.reexecution.is_enabled()
            && next.batch.rows.iter().any(|row| is_key(&row.key));
        Ok(if step == Step::Export && !may_change {
            Response::Immediate(reply)
        } else {
            Response::AfterCommit(reply)
        })
    }
}

/// Returns the response, which is the next command of a mover.
fn execute_move(
    entry: &mut EntryContext<'_>,
    command: MoveCommand,
    uptime: u64,
    is_disk_low: bool,
) -> Result<MoveCommand, CommandError> {
    entry.writer.assert_entry_has_begun();
    if let Some(export) = &mut entry.memory.moves.export {
        export.track(&entry.writer.state);
    }
    let context = move_context(entry, uptime, is_disk_low)?;
    let (step, MoveCommand { state, batch, format, .. }) = (command.step(), command);
    let own_format = onebox_service::format::active(&entry.writer.state)?.to_field();
    let mut log = RowChanges::default();
    let space = &mut LoggedKeyspace { space: &mut entry.writer.state, log: &mut log };
    let (tenants, export) = (&mut entry.writer.requests.tenants, &mut entry.memory.moves.export);
    let mut source = Source { space, tenants, export, context };
    let (next, has_new_batch) = match step {
        Step::Status | Step::Start | Step::Cancel => {
            (MoveCommand::new(Step::Status, source.operate(step, state)?), false)
        }
        Step::Resume | Step::Export | Step::Abort | Step::Finish => {
            let mut next = source.step(step, state)?;
            if next.step() == Step::Import {
                next.format = own_format;
            }
            (next, false)
        }
        Step::Import => {
            let has_newer_format = format > own_format;
            destination::admit_batch(
                space,
                &entry.writer.requests,
                context,
                state,
                has_newer_format,
            )?
        }
        Step::Activate => (destination::activate(space, state)?, false),
        Step::Discard => (destination::discard(space, state)?, false),
    };
    if log.changes.is_empty() {
        return Ok(next);
    }
    entry.writer.add_platform_record(
        RecordKind::MoveTenant,
        TenantId::PLATFORM,
        &log.encode_to_vec(),
    )?;
    if has_new_batch {
        import_batch(entry, next.state.destination.id(), &batch)?;
    } else {
        // The command may have ended a pause, during which the tenant's timers were skipped.
        entry.memory.timers.forget();
    }
    Ok(next)
}

fn move_context(
    entry: &EntryContext<'_>,
    uptime: u64,
    is_disk_low: bool,
) -> Result<Context, Fault> {
    let fill = added_index::next_fill(entry.writer.active_schema()?, &entry.writer.state)?;
    let migration = PartitionProgress::read(&entry.writer.state)?;
    let stage = migration.stage();
    // A tenant moves only between partitions with the same tables.
    let has_layout = migration.layout != 0 && !entry.writer.service.logs_rows();
    let layout = has_layout.then(|| ModuleId::of(&migration.layout.to_be_bytes()));
    let is_stable = fill.is_none()
        && migration.abandoned.is_none()
        && migration.fill.is_none_or(|fill| fill.leftovers.is_empty());
    let pending = Migration::pending(entry.writer.active_schema()?, &entry.writer.state)?;
    let is_running = matches!(stage, Stage::Running | Stage::Cancelling);
    let is_stable = is_stable && (pending.is_some() || !is_running);
    Ok(Context {
        now: entry.writer.open.time,
        uptime,
        committed: entry.writer.state.applied().index,
        version: is_stable.then_some(version::active(&entry.writer.state)?),
        module: layout.or(Serving::read(&entry.writer.state)?.map(|serving| serving.module().0)),
        migration: pending.filter(|_| is_running),
        is_disk_low,
        batch_bytes: entry
            .writer
            .limits
            .snapshot_chunk_bytes
            .min(entry.writer.limits.entry_bytes_max),
    })
}

fn import_batch(
    entry: &mut EntryContext<'_>,
    tenant: TenantId,
    batch: &Batch,
) -> Result<(), Fault> {
    batch.apply(entry, entry.place(tenant))?;
    let record = platform_record(Batch::KIND, &entry.writer.without_session());
    let rows = batch.encode_to_vec();
    let record = NewRecord { tenant, request: Sealed::from_stored(&rows), ..record };
    entry.add_record(record, &RecordedEvents::default())
}

impl MessageRecord for Batch {
    const KIND: RecordKind = RecordKind::ImportRows;
    const DESCRIPTION: &'static str = "a batch of a move";

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        import::apply(
            &mut entry.writer.state,
            &mut entry.writer.requests.tenants,
            place.tenant,
            self,
        )
    }
}
