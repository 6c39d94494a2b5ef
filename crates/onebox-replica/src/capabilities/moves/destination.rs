//! The destination's side of a move. Only the leader runs this code; the log contains the written
//! rows.
//!
//! Invariant: the row of an arrival outlasts its move, and its epoch only grows. A late command
//! therefore never begins or changes a copy.

use onebox_service::mutant::mutant;
use onebox_service::{Fault, KeyspaceMut, row_numbers};

use super::{
    Context, ERASED, Move, MoveCommand, Phase, Residence, Step, read, redirect, retire, serve,
    write,
};
use crate::limits::MOVE_CLOCK_SKEW_MAX;
use crate::requests::RequestTable;
use crate::tenants::directory;

const COPY_LOST: &str = "the destination lacks a part of the copy, as after a restore; retry";

/// Checks and counts a batch. Returns the next command, and true if the batch must be written.
pub(crate) fn admit_batch(
    space: &mut dyn KeyspaceMut,
    table: &RequestTable,
    context: Context,
    mut sent: Move,
    has_newer_format: bool,
) -> Result<(MoveCommand, bool), Fault> {
    let last: Move = read(space, row_numbers::ARRIVAL, &sent.source.partition)?;
    let is_open = last.epoch == sent.epoch && last.phase() == Phase::Copying;
    if is_open && sent.batches <= last.batches {
        return Ok((MoveCommand::new(Step::Export, last), false));
    }
    let is_first =
        sent.batches == 0 && (sent.epoch > last.epoch || mutant("late command of a move accepted"));
    let error = if !(is_first || (is_open && sent.batches == last.batches + 1)) {
        Some(COPY_LOST)
    } else if directory::erased_refusal(space, &sent.name)?.is_some() {
        Some(ERASED)
    } else if context.version != Some(sent.version) {
        Some(
            "the destination has another version of apply, or fills an index or the tables of a push",
        )
    } else if context.module_hash() != sent.module {
        Some("the destination has another version of the service; repeat the push, and retry")
    } else if has_newer_format {
        Some("the destination has an older format; run `cluster format activate` again")
    } else if context.is_disk_low {
        Some("the disk of the destination's leader is nearly full; free some space")
    } else if sent.time > context.now.0 + MOVE_CLOCK_SKEW_MAX {
        Some("the log time of the source is far ahead of the destination's; correct the clocks")
    } else if is_first {
        allocate(space, table, context, &mut sent)?
    } else {
        None
    };
    if let Some(error) = error {
        return Ok((abort(sent, error), false));
    }
    if is_first && last.phase() == Phase::Copying {
        retire(space, last.destination.id())?;
    }
    sent.time = context.now.0;
    store(space, Phase::Copying, &sent)?;
    Ok((MoveCommand::new(Step::Export, sent), true))
}

/// Gives the tenant a suspended id. Returns the reason if that is not possible.
fn allocate(
    space: &mut dyn KeyspaceMut,
    table: &RequestTable,
    context: Context,
    sent: &mut Move,
) -> Result<Option<&'static str>, Fault> {
    if directory::tenant(space, &sent.name)?.is_some() {
        return Ok(Some(
            "the destination has a tenant of this name; see docs/operate/tenants.md#backups",
        ));
    }
    let Some(tenant) = table.create_tenant(space, &sent.name)? else {
        return Ok(Some("the destination has reached tenants_max; use another partition"));
    };
    (sent.destination.tenant, sent.destination.after_entry) = (tenant.0, context.committed.0);
    redirect(space, &sent.name, tenant, sent.source)?;
    Residence::update(space, tenant, |residence| residence.origin = Some(sent.origin))?;
    Ok(None)
}

pub(crate) fn activate(space: &mut dyn KeyspaceMut, sent: Move) -> Result<MoveCommand, Fault> {
    let last: Move = read(space, row_numbers::ARRIVAL, &sent.source.partition)?;
    if directory::tenant(space, &sent.name)? == Some(sent.destination.id()) {
        return Ok(MoveCommand::new(Step::Finish, sent));
    }
    if (last.epoch, last.batches) != (sent.epoch, sent.batches) || last.phase() == Phase::Cancelled
    {
        return Ok(abort(sent, COPY_LOST));
    }
    if last.phase() == Phase::Copying {
        serve(space, &last.name, last.destination.id())?;
        store(space, Phase::Idle, &last)?;
    }
    Ok(MoveCommand::new(Step::Finish, sent))
}

pub(crate) fn discard(space: &mut dyn KeyspaceMut, sent: Move) -> Result<MoveCommand, Fault> {
    let last: Move = read(space, row_numbers::ARRIVAL, &sent.source.partition)?;
    if sent.epoch >= last.epoch {
        if last.phase() == Phase::Copying {
            retire(space, last.destination.id())?;
        }
        store(space, Phase::Cancelled, &sent)?;
    }
    Ok(MoveCommand::new(Step::Finish, sent))
}

fn abort(sent: Move, error: &str) -> MoveCommand {
    MoveCommand::new(Step::Abort, Move { error: error.to_owned(), ..sent })
}

fn store(space: &mut dyn KeyspaceMut, phase: Phase, row: &Move) -> Result<(), Fault> {
    let row = Move { phase: phase as i32, ..row.clone() };
    write(space, row_numbers::ARRIVAL, &row.source.partition, &row)
}
