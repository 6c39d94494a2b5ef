//! Selects the background steps of a migration on the leader, and limits their rate.
//!
//! No result depends on this state: repeated passes over all tenants find the work again.

use std::collections::BTreeSet;

use onebox_service::migration::progress::{PartitionProgress, Phase, Stage, TenantProgress};
use onebox_service::migration::step::{self, Action, Quantum, Work};
use onebox_service::migration::{Kind, Migration};
use onebox_service::{Fault, TenantId, Time};

use super::commands::{find_tenant, is_present};
use super::dropped_tables;
use super::space::{self, Permit, SpaceUse};
use super::steps::{is_migration_held, is_quiet, last_event, take_migration_step};
use super::unique_values::Verdict;
use crate::capabilities::seam::{EntryContext, LeaderContext};
use crate::limits::{MIGRATION_PROBLEM_BYTES_MAX, REPLAY_EVENTS_MAX};
use crate::protocol::notice::Notice;
use crate::tenants::directory;
use crate::writer::turn_time;

/// The tenants that a pass visits in one tick.
const VISITS_PER_TICK: usize = 256;
/// Ticks between two passes: half a second by default.
const PASS_PAUSE_TICKS: u64 = 10;
/// The steps of one turn do the work of this many microseconds at the chosen rate.
const TURN_MICROS: u64 = 50_000;
/// A step counts as at least this many rows.
const STEP_ROWS_MIN: u64 = 4;
/// Suffices to learn whether a tenant has work.
const SMALLEST: Quantum = Quantum { rows_max: 1, bytes_max: 1 };

/// Executes the next steps, if this turn can seal an entry.
pub(crate) fn step(leader: &mut impl LeaderContext) -> Result<(), Fault> {
    let (ticks, uptime) = (leader.ticks(), leader.clock().uptime);
    let memory = &leader.entry().memory.migrations;
    if !(memory.schedule.is_due(ticks, uptime) || memory.wipe.hurries)
        || !leader.can_take_freeing_step()
        || is_migration_held(&leader.entry())
    {
        return Ok(());
    }
    let partition = PartitionProgress::read(&leader.entry().writer.state)?;
    let is_unlimited = is_quiet(&mut leader.entry(), uptime) && partition.is_rate_flexible;
    // The other stages delete the rows that a migration has written or replaced.
    let permit = if partition.stage() == Stage::Running {
        space::permit(leader)
    } else {
        leader.entry().memory.migrations.space = SpaceUse::default();
        Permit::Granted
    };
    // The steps borrow the rest of the memory.
    let mut schedule = std::mem::take(&mut leader.entry().memory.migrations.schedule);
    let dropped = partition.dropped.clone();
    if let Some(current) = schedule.current(&mut leader.entry(), partition, ticks)? {
        if leader.log_time() < current.begins_at() {
            schedule.wait(ticks);
        } else if permit != Permit::Granted {
            let mut entry = leader.entry();
            let has_work = schedule.pause(&mut entry, &current, (ticks, uptime))?;
            entry.memory.migrations.space.is_stopped |= has_work && permit == Permit::Denied;
        } else if schedule.run(&mut leader.begin_entry()?, &current, (ticks, uptime))? {
            leader.notify(Notice::MigrationEnded);
        }
        if is_unlimited && permit == Permit::Granted {
            schedule.step_at = uptime;
        }
    }
    leader.entry().memory.migrations.schedule = schedule;
    dropped_tables::step(leader, &dropped)
}

/// The schedule of one replica.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    /// The tenants that may have work.
    busy: BTreeSet<TenantId>,
    /// The tenant of the last step. Tenants take turns.
    last: u64,
    /// The tenants that the current pass has visited.
    visited: u64,
    /// The tick from which the next visits may run.
    visit_at: u64,
    /// The uptime from which the next steps may run.
    step_at: u64,
}

/// The migration of a partition at one moment.
struct Current {
    partition: PartitionProgress,
    kind: Option<Kind>,
}

impl Current {
    /// Returns the log time before which there is no work.
    fn begins_at(&self) -> Time {
        Time(self.partition.wipe_at)
    }
}

impl Schedule {
    /// Returns true if a turn may have work.
    fn is_due(&self, ticks: u64, uptime: u64) -> bool {
        ticks >= self.visit_at || (!self.busy.is_empty() && uptime >= self.step_at)
    }

    /// Begins a new pass at once, because goals have changed.
    pub(crate) fn restart(&mut self) {
        (self.visited, self.visit_at) = (0, 0);
    }

    /// Waits for the next tick, because no work is possible.
    fn wait(&mut self, ticks: u64) {
        *self = Schedule { visit_at: ticks + 1, ..Schedule::default() };
    }

    /// Returns the migration that is in progress, and prepares the leader for it.
    fn current(
        &mut self,
        entry: &mut EntryContext<'_>,
        partition: PartitionProgress,
        ticks: u64,
    ) -> Result<Option<Current>, Fault> {
        let stage = partition.stage();
        let pending = Migration::pending(entry.writer.active_schema()?, &entry.writer.state)?;
        // Only a fill ends the migration of a pushed service.
        let pending = pending.filter(|_| !entry.writer.service.logs_rows());
        let kind = pending.map(|migration| migration.kind);
        let is_rebuilding = stage == Stage::Running && kind == Some(Kind::Rebuild);
        let replays = partition.running_fill().is_some_and(|fill| fill.replays);
        entry.memory.migrations.recent_events.set_active(is_rebuilding || replays);
        entry.memory.migrations.comparison.set_active(is_rebuilding);
        entry.memory.migrations.unique_values.set_migration(pending.filter(|_| is_rebuilding));
        if stage == Stage::Idle {
            self.wait(ticks);
            return Ok(None);
        }
        Ok(Some(Current { partition, kind }))
    }

    /// Visits tenants and executes steps, in the open entry. Returns true if the migration ended.
    fn run(
        &mut self,
        entry: &mut EntryContext<'_>,
        current: &Current,
        (ticks, uptime): (u64, u64),
    ) -> Result<bool, Fault> {
        if ticks >= self.visit_at && self.visit(entry, current, ticks)? {
            return end_if_complete(entry, current);
        }
        if uptime < self.step_at {
            return Ok(false);
        }
        let (limits, rate) =
            (entry.writer.limits, u64::from(current.partition.rows_per_second.max(1)));
        let rows_max = (rate * TURN_MICROS / 1_000_000).clamp(1, limits.index_fill_rows_max.into());
        let bytes_max = limits.index_fill_bytes_max.min(limits.entry_bytes_max as u32);
        // The steps of a Rust service log no rows, so the size of the entry does not bound them.
        let written_max = entry.memory.migrations.space.total_bytes + limits.entry_bytes_max as u64;
        let mut rows = 0;
        while rows < rows_max
            && !entry.writer.time.is_over()
            && entry.memory.migrations.space.total_bytes < written_max
            && entry.writer.open_bytes() < limits.entry_bytes_max
            && let Some(&tenant) =
                self.busy.range(TenantId(self.last + 1)..).next().or(self.busy.first())
        {
            self.last = tenant.0;
            let quantum = Quantum { rows_max: (rows_max - rows) as u32, bytes_max };
            match work(entry, current, tenant, quantum)? {
                Some(done) => {
                    rows += (done as u64).max(STEP_ROWS_MIN);
                    entry.writer.time.add(turn_time::Work::Platform);
                }
                None => drop(self.busy.remove(&tenant)),
            }
        }
        self.step_at = uptime + rows * 1_000_000 / rate;
        Ok(false)
    }

    /// Like [`Schedule::run`], without steps. Returns true if a tenant has work.
    fn pause(
        &mut self,
        entry: &mut EntryContext<'_>,
        current: &Current,
        (ticks, uptime): (u64, u64),
    ) -> Result<bool, Fault> {
        if ticks >= self.visit_at {
            self.visit(entry, current, ticks)?;
        }
        self.step_at = uptime + TURN_MICROS;
        while let Some(&tenant) = self.busy.first() {
            if next_action(entry, current, tenant, SMALLEST)?.is_some() {
                return Ok(true);
            }
            self.busy.remove(&tenant);
        }
        Ok(false)
    }

    /// Visits the next tenants. Returns true at the end of a pass, if no tenant has work.
    fn visit(
        &mut self,
        entry: &mut EntryContext<'_>,
        current: &Current,
        ticks: u64,
    ) -> Result<bool, Fault> {
        let mut ids = directory::ids(&entry.writer.state)?.after(TenantId(self.visited));
        for tenant in ids.by_ref().take(VISITS_PER_TICK) {
            if next_action(entry, current, tenant, SMALLEST)?.is_some() {
                self.busy.insert(tenant);
            }
        }
        let next = ids.next();
        let is_complete = next.is_none();
        self.visited = next.map_or(0, |next| next.0 - 1);
        // The wipe of dropped tables needs each tick, and the next fill waits for the end of this one.
        let is_urgent = !is_complete || current.partition.dropped.iter().any(|it| it.wipe_at == 0);
        self.visit_at = ticks + if is_urgent { 1 } else { PASS_PAUSE_TICKS };
        Ok(is_complete && self.busy.is_empty())
    }
}

/// Takes the next step of a tenant, or continues the search for duplicates that precedes that step.
/// Returns the number of rows, or `None` if no work is possible now.
fn work(
    entry: &mut EntryContext<'_>,
    current: &Current,
    tenant: TenantId,
    quantum: Quantum,
) -> Result<Option<usize>, Fault> {
    let Some(action) = next_action(entry, current, tenant, quantum)? else { return Ok(None) };
    let row = TenantProgress::read(&entry.writer.state, tenant)?;
    let leads_to_switch = matches!(
        step::next_work(current.kind, &current.partition, row.as_ref()),
        Some(Work::Compare | Work::Enter(Phase::Switched))
    );
    if leads_to_switch && matches!(action, Action::Advance(_)) {
        let entries = quantum.rows_max as usize;
        match entry.memory.migrations.unique_values.search(&entry.writer.state, tenant, entries)? {
            Verdict::Clean => {}
            Verdict::Advanced => return Ok(Some(entries)),
            Verdict::Waits => return Ok(None),
        }
    }
    take_migration_step(entry, tenant, action).map(Some)
}

/// Returns the next step of a tenant, if one is possible now.
fn next_action(
    entry: &mut EntryContext<'_>,
    current: &Current,
    tenant: TenantId,
    quantum: Quantum,
) -> Result<Option<Action>, Fault> {
    let row = current.partition.of_tenant(&entry.writer.state, tenant)?;
    let work = step::next_work(current.kind, &current.partition, row.as_ref());
    let duplicate = entry.memory.migrations.unique_values.problem(tenant, row.as_ref());
    if (work.is_none() && duplicate.is_none()) || !is_present(&entry.writer.state, tenant)? {
        return Ok(None);
    }
    if let Some(problem) = duplicate {
        let end = problem.floor_char_boundary(MIGRATION_PROBLEM_BYTES_MAX);
        return Ok(Some(Action::Fail(problem[..end].to_owned())));
    }
    if work != Some(Work::AwaitEvents) {
        return Ok(Some(Action::Advance(quantum)));
    }
    let (from, last) = (row.unwrap_or_default().events, last_event(entry, tenant)?);
    let quantum = Quantum { rows_max: quantum.rows_max.min(REPLAY_EVENTS_MAX as u32), ..quantum };
    Ok(entry
        .memory
        .migrations
        .recent_events
        .replay(tenant, from, last, quantum)
        .map(Action::Replay))
}

/// Removes the row of a cancelled or wiped migration, once no tenant has a row.
fn end_if_complete(entry: &mut EntryContext<'_>, current: &Current) -> Result<bool, Fault> {
    if current.partition.stage() == Stage::Running
        || find_tenant(&entry.writer.state, |row| row.is_some())?.is_some()
    {
        return Ok(false);
    }
    let end = Action::Partition(current.partition.ended());
    take_migration_step(entry, TenantId::PLATFORM, end).map(|_| true)
}
