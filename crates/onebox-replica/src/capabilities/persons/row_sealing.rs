//! Seals the rows from before a mark or a keyring in bounded steps on the leader, and reports the
//! rows that stay unsealed.
//!
//! No result depends on the schedule, because a request respells the rows that it reads. The
//! position in a tenant is replicated: see [`RowSealing`].

use std::collections::BTreeMap;

use onebox_service::migration::progress::{PartitionProgress, Stage};
use onebox_service::personal::{RowSealing, SEALING_REPEAT_MICROS, SealingLimits, SealingProgress};
use onebox_service::{Fault, Keyspace, TenantId, Time};

use crate::capabilities::monitor::{Gauge, Monitor, Part, Problem};
use crate::capabilities::moves::residences_version;
use crate::capabilities::seam::{EntryContext, LeaderContext};
use crate::is_removed;
use crate::limits::Limits;
use crate::log::entry::{NewRecord, RecordKind};
use crate::tenants::directory;
use crate::writer::records::platform_record;

/// The rows of one step. Each value costs the derivation of a key, and requests wait meanwhile.
const STEP_ROWS_MAX: u32 = 256;
/// The tenants without work that a pass visits in one tick.
const VISITS_PER_TICK: usize = 32;
/// Ticks between two passes while a move or a migration may cause work: one second by default.
const PASS_PAUSE_TICKS: u64 = 20;

/// A leader's pass over all tenants. No row depends on it.
#[derive(Debug, Default)]
pub(crate) struct Pass {
    /// The facts at the beginning of the pass.
    cause: Option<Cause>,
    /// The tenants up to this id are visited. `None` after the last one.
    visited: Option<TenantId>,
    /// A move has kept the pass from a tenant.
    has_skipped: bool,
    /// The tick from which the next step may run.
    step_at: u64,
}

/// A change of these facts can give any tenant outdated rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Cause {
    goal: u64,
    moves: u64,
    is_migrating: bool,
    /// The rows that stayed unsealed may have changed since the last period.
    period: u64,
}

/// Executes one step, if this turn can seal an entry. Commits thus pace the sealing.
pub(crate) fn step(leader: &mut impl LeaderContext) -> Result<(), Fault> {
    let ticks = leader.ticks();
    if ticks < leader.entry().memory.row_sealing.step_at || !leader.can_take_background_step() {
        return Ok(());
    }
    let EntryContext { writer, memory } = leader.entry();
    memory.row_sealing.step_at = ticks + 1;
    let Some(sealing) = RowSealing::of(&*writer.service, &writer.state)? else { return Ok(()) };
    if memory.timelines.is_fenced(&writer.state)? {
        return Ok(());
    }
    // A fill follows only requests, and would keep the clear values in its rows and entries.
    if PartitionProgress::read(&writer.state)?.running_fill().is_some() {
        memory.row_sealing = Pass { step_at: ticks + 1, ..Pass::default() };
        return Ok(());
    }
    let now = writer.state.applied().time;
    let Some(tenant) = next_tenant(&mut leader.entry(), &sealing, now, ticks)? else {
        return Ok(());
    };
    let mut entry = leader.begin_entry()?;
    let writer = &mut *entry.writer;
    let (place, limits) = ((tenant, writer.open.time), limits_of(&writer.limits));
    let done = sealing.step(&*writer.service, &mut writer.state, place, limits)?;
    let record =
        NewRecord { tenant, ..platform_record(RecordKind::SealRows, &writer.without_session()) };
    entry.add_record(record, &done.written)?;
    // Lookups by personal fields would wait for the new tokens. They also report a fault.
    let _ = entry.writer.state.token_map().open_noted(&entry.writer.state, done.rows);
    entry.memory.row_sealing.step_at = ticks;
    Ok(())
}

/// Continues the pass up to the next tenant that needs a step.
fn next_tenant(
    entry: &mut EntryContext<'_>,
    sealing: &RowSealing,
    now: Time,
    ticks: u64,
) -> Result<Option<TenantId>, Fault> {
    let (space, limits) = (&entry.writer.state, limits_of(&entry.writer.limits));
    let (pass, moves) = (&mut entry.memory.row_sealing, &entry.memory.moves);
    let cause = Cause::read(space, sealing, now)?;
    let must_repeat = pass.cause != Some(cause) || cause.is_migrating || pass.has_skipped;
    if pass.visited.is_none() && must_repeat {
        (pass.cause, pass.visited) = (Some(cause), Some(TenantId::PLATFORM));
        pass.has_skipped = false;
    }
    let Some(visited) = pass.visited else { return Ok(None) };
    let mut tenants = directory::ids(space)?.after(visited);
    for tenant in tenants.by_ref().take(VISITS_PER_TICK) {
        if !is_removed(space, tenant)? && sealing.progress(space, tenant, now)?.ended_at.is_none() {
            if moves.are_timers_paused(space, tenant)? {
                pass.has_skipped = true;
            } else if !sealing.is_small_and_current(space, tenant, limits)? {
                return Ok(Some(tenant));
            }
        }
        pass.visited = Some(tenant);
    }
    if tenants.next().is_none() {
        pass.visited = None;
        if cause.is_migrating || pass.has_skipped {
            pass.step_at = ticks + PASS_PAUSE_TICKS;
        }
    }
    Ok(None)
}

impl Cause {
    fn read(space: &dyn Keyspace, sealing: &RowSealing, now: Time) -> Result<Cause, Fault> {
        Ok(Cause {
            goal: sealing.goal,
            moves: residences_version(space)?,
            is_migrating: matches!(
                PartitionProgress::read(space)?.stage(),
                Stage::Running | Stage::Cancelling
            ),
            period: now.0 / SEALING_REPEAT_MICROS,
        })
    }
}

fn limits_of(limits: &Limits) -> SealingLimits {
    SealingLimits {
        rows_max: limits.index_fill_rows_max.min(STEP_ROWS_MAX) as usize,
        bytes_max: (limits.index_fill_bytes_max as usize).min(limits.entry_bytes_max),
        row_bytes_max: limits.budget.bytes_max as usize / 2,
    }
}

pub(crate) const MONITOR: Monitor<SealingProgress> = Monitor {
    prefix: SealingProgress::key,
    part: Part::Few,
    gauges: &[
        Gauge {
            name: "sealing_tenants",
            about: "Tenants whose rows from before a mark or a keyring are being sealed",
            value: |row| u64::from(row.ended_at.is_none()),
        },
        Gauge {
            name: "unsealed_rows",
            about: "Rows whose personal values the last search could not seal",
            value: SealingProgress::unsealed,
        },
    ],
    problem,
};

fn problem(row: &SealingProgress, tenant: &str) -> Option<Problem> {
    let first = |tables: &BTreeMap<String, u64>| tables.clone().pop_first();
    let (advice, (table, rows)) = match first(&row.unnamed) {
        Some(found) => (
            "They name no person, so no erasure covers their personal values. Mark the field with \
             the id of the person, or record these values again. To see rows of the table:",
            found,
        ),
        None => (
            "Sealed, they would be too large, or repeat a value of a unique index. Shorten or \
             delete them. To see rows of the table:",
            first(&row.blocked)?,
        ),
    };
    Some(Problem {
        kind: "unsealedRows",
        title: format!("{rows} rows of the table {table} stay unsealed in the tenant {tenant}"),
        advice: advice.to_owned(),
        remedy: format!("sql 'select * from {table} limit 20'"),
    })
}
