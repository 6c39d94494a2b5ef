//! Executes a [`MigrationCommand`] into the open entry.
//!
//! Invariant: a migration leaves out a tenant that arrives or has departed, and the version of a
//! migration is activated only in a state in which all tenants have complete new tables.

use onebox_service::attempt::Reply;
use onebox_service::function::ModuleId;
use onebox_service::function::registry::Registry;
use onebox_service::migration::progress::{PartitionProgress, Phase, Stage, TenantProgress};
use onebox_service::migration::step::{Action, Replay};
use onebox_service::migration::{Kind, Migration, unfinished};
use onebox_service::mutant::mutant;
use onebox_service::{Code, Fault, Keyspace, Refusal, TenantId, added_index, version};
use prost::Message;

use super::space::{self, Permit};
use super::steps::{
    is_migration_held, is_quiet, last_event, take_migration_step, take_step_with_positions,
};
use super::{
    ListedTenant, Listing, MigrationCommand, Replayed, TenantReplay, Verb, copied_steps,
    deployments, dropped_tables, fills,
};
use crate::capabilities::moves;
use crate::capabilities::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, Policy, Response, Room, RunsOn,
    refuse,
};
use crate::capabilities::versions::Version;
use crate::is_removed;
use crate::limits::{
    MIGRATION_LISTED_MAX, MIGRATION_ROWS_PER_SECOND_DEFAULT, REPLAY_BYTES_MAX, REPLAY_EVENTS_MAX,
    SCRIPT_STEP_ITEMS_MAX,
};
use crate::tenants::directory;

impl Command for MigrationCommand {
    fn policy(&self) -> Policy {
        let is_fill = !self.module.is_empty() || self.deployment.is_some();
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: is_fill && self.verb() == Verb::Start,
            needs_room: if self.verb() == Verb::List { Room::ForExecution } else { Room::InEntry },
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        match self.verb() {
            Verb::List => {
                let mut listing = list(&mut leader.entry(), self.tenant)?;
                deployments::describe(leader, &self, &mut listing)?;
                listing.is_disk_low =
                    leader.is_disk_low() || leader.entry().memory.migrations.space.is_stopped;
                return Ok(Response::done(&listing));
            }
            Verb::Replay if is_migration_held(&leader.entry()) => {
                return Ok(Response::Immediate(Reply::Retry(
                    "a step of the migration runs too long",
                )));
            }
            // The next events need not wait for a round trip to the followers. The positions of the
            // tenants show the loss of an entry.
            Verb::Replay => {
                if !self.replays.is_empty() && !admit_events(leader)? {
                    let retry = Reply::Retry("the replay waits for a measurement of the disk");
                    return Ok(Response::Immediate(retry));
                }
                let uptime = leader.clock().uptime;
                let is_quiet = is_quiet(&mut leader.entry(), uptime);
                let response = Replayed { is_quiet, ..execute(leader, self)? }.encode_to_vec();
                return Ok(Response::Unconfirmed(Reply::Done { response, repeated: false }));
            }
            Verb::Start | Verb::Switch | Verb::Back | Verb::Cancel | Verb::Finish => {
                leader.entry().memory.migrations.schedule.restart();
            }
        }
        execute(leader, self).map(|replayed| Response::done(&replayed))
    }
}

/// Refuses earlier events while the disks lack space for their rows. Returns false if the events must
/// only wait.
fn admit_events(leader: &mut impl LeaderContext) -> Result<bool, CommandError> {
    match space::permit(leader) {
        Permit::Granted => Ok(true),
        Permit::Delayed => Ok(false),
        Permit::Denied => {
            leader.entry().memory.migrations.space.is_stopped = true;
            let message = "the disk has no spare space; free some, and repeat the command";
            refuse(Code::ResourceExhausted, message)
        }
    }
}

/// Checks that the leader and all other members support a version.
fn check_support(leader: &mut impl LeaderContext, version: u32) -> Result<(), String> {
    let service = &leader.entry().writer.service;
    if service.pushed().is_some() {
        return Err(unfinished::ADVICE.to_owned());
    }
    if version > *service.versions().end() {
        return Err(format!("the leader's build lacks version {version}; upgrade it"));
    }
    leader.check_version_support(version)
}

/// Returns one page of the progress.
fn list(entry: &mut EntryContext<'_>, first: u64) -> Result<Listing, Fault> {
    let state = &entry.writer.state;
    let mut ids = directory::ids(state)?.after(TenantId(first.saturating_sub(1)));
    let (partition, mut tenants) = (PartitionProgress::read(state)?, Vec::new());
    for tenant in ids.by_ref().take(MIGRATION_LISTED_MAX as usize) {
        let progress = partition.of_tenant(state, tenant)?.unwrap_or_default();
        // The command waits for a tenant in transit, but must not send its events.
        let takes_events = is_present(state, tenant)?;
        tenants.push(ListedTenant {
            id: tenant.0,
            name: directory::tenant_name(state, tenant)?,
            progress: (!is_removed(state, tenant)?).then_some(progress),
            last_event: entry
                .writer
                .requests
                .tenants
                .get(state, tenant)?
                .filter(|_| takes_events)
                .map_or(0, |it| it.last_event),
        });
    }
    Ok(Listing {
        active_version: version::active(state)?,
        partition,
        compared: entry.memory.migrations.comparison.result().clone(),
        tenants,
        next: ids.next().map_or(0, |next| next.0),
        ..Listing::default()
    })
}

/// Returns the first tenant whose row meets a condition. Skips removed tenants.
pub(super) fn find_tenant(
    space: &dyn Keyspace,
    is_match: impl Fn(Option<TenantProgress>) -> bool,
) -> Result<Option<TenantId>, Fault> {
    for tenant in directory::ids(space)?.after(TenantId::PLATFORM) {
        if is_match(TenantProgress::read(space, tenant)?) && !is_removed(space, tenant)? {
            return Ok(Some(tenant));
        }
    }
    Ok(None)
}

/// Returns true if the partition serves an id.
pub(super) fn is_present(space: &dyn Keyspace, tenant: TenantId) -> Result<bool, Fault> {
    Ok(!is_removed(space, tenant)? && !moves::Residence::of(space, tenant)?.is_suspended)
}

fn refused<T>(message: impl Into<String>) -> Result<T, CommandError> {
    Err(CommandError::Refused(Refusal::platform(Code::FailedPrecondition, message)))
}

/// Executes any command but `List`.
fn execute(
    leader: &mut impl LeaderContext,
    command: MigrationCommand,
) -> Result<Replayed, CommandError> {
    if command.version > version::active(&leader.begin_entry()?.writer.state)? {
        check_support(leader, command.version).or_else(refused)?;
    }
    if let Some(fields) = &command.deployment {
        return deployments::execute(leader, &command, fields).map(|()| Replayed::default());
    }
    let row = PartitionProgress::read(&leader.entry().writer.state)?;
    match (command.module[..].try_into(), row.running_fill(), command.verb()) {
        (Ok(module), ..) => {
            let executed = fills::execute(&mut leader.entry(), &command, ModuleId(module));
            return executed.map(|()| Replayed::default());
        }
        (_, Some(_), Verb::Replay) if !command.problem.is_empty() => {
            return fills::stop_replay(&mut leader.entry(), &row, &command)
                .map(|()| Replayed::default());
        }
        (_, Some(fill), Verb::Replay) => {
            return replay(&mut leader.entry(), fill.replays, command.replays);
        }
        (_, Some(fill), _) => return refused(fills::busy(fill)),
        (_, None, _) if row.fill.is_some() => {
            return refused("the rows of the last push are being deleted; retry later");
        }
        (_, None, _) => {}
    }
    let writer = leader.entry().writer;
    let pending = Migration::pending(writer.active_schema()?, &writer.state)?;
    if writer.service.pushed().is_some() && needs_versions(command.verb(), row.stage(), pending) {
        return refused(unfinished::ADVICE);
    }
    let support = pending.map_or(Ok(()), |migration| check_support(leader, migration.version));
    let entry = &mut leader.entry();
    if let (Verb::Switch, Stage::Running, Some(migration)) = (command.verb(), row.stage(), pending)
        && !command.accepts_functions
    {
        check_functions(&entry.writer.state, migration)?;
    }
    let wipe_at = entry.writer.open.time.0.saturating_add(command.wipe_after);
    let for_all = |stage: Stage, wants_new| PartitionProgress {
        stage: stage as i32,
        wants_new,
        epoch: row.epoch + 1,
        ..row.clone()
    };
    let new = match (command.verb(), row.stage(), pending) {
        (Verb::Finish, Stage::Idle, None) if !row.dropped.is_empty() => {
            let mut row = row;
            row.dropped.iter_mut().filter(|it| it.wipe_at > 0).for_each(|it| it.wipe_at = wipe_at);
            row
        }
        (Verb::List, ..) | (Verb::Cancel, Stage::Idle, _) | (_, Stage::Idle, None) => {
            return Ok(Replayed::default());
        }
        (Verb::Finish, Stage::Finished, _) => PartitionProgress { wipe_at, ..row },
        (_, Stage::Finished, _) => {
            return refused(format!(
                "the migration to version {} is finished, and its old rows are not wiped yet; \
                 `migrate finish --wipe-after 1s` wipes them",
                row.version
            ));
        }
        (_, _, None) => {
            return refused("this build lacks the migration; use the build that has it");
        }
        (Verb::Start, stage, Some(migration)) => {
            support.or_else(refused)?;
            let row = match stage {
                Stage::Idle => begin(entry, migration)?,
                Stage::Cancelling => for_all(Stage::Running, false),
                Stage::Running | Stage::Finished => row,
            };
            match command.rows_per_second {
                0 => row,
                rate => PartitionProgress { rows_per_second: rate, is_rate_flexible: false, ..row },
            }
        }
        (Verb::Cancel, ..) => for_all(Stage::Cancelling, false),
        (_, Stage::Idle | Stage::Cancelling, _) => {
            return refused("the migration is not running; run `migrate start`");
        }
        (verb @ (Verb::Switch | Verb::Back), ..) if command.tenant == 0 => {
            for_all(Stage::Running, verb == Verb::Switch)
        }
        (verb @ (Verb::Switch | Verb::Back), ..) => {
            let tenant = existing(entry, command.tenant)?;
            let tenant = tenant.map_or_else(|| refused("the tenant does not exist"), Ok)?;
            take_migration_step(entry, tenant, Action::Choose(verb == Verb::Switch))?;
            return Ok(Replayed::default());
        }
        (Verb::Replay, _, Some(migration)) => {
            return replay(entry, migration.kind == Kind::Rebuild, command.replays);
        }
        (Verb::Finish, _, Some(migration)) => {
            support.or_else(refused)?;
            finish(entry, migration)?;
            PartitionProgress { stage: Stage::Finished as i32, wipe_at, ..row }
        }
    };
    take_migration_step(entry, TenantId::PLATFORM, Action::Partition(new))?;
    Ok(Replayed::default())
}

/// Returns true if a command would begin or continue a migration. Otherwise it only wipes rows, or
/// has arrived after the end of its fill.
fn needs_versions(verb: Verb, stage: Stage, pending: Option<Migration>) -> bool {
    match verb {
        Verb::Start | Verb::Switch | Verb::Back | Verb::Cancel => true,
        Verb::List | Verb::Finish | Verb::Replay => pending.is_some() && stage != Stage::Finished,
    }
}

/// Refuses the switch of a rebuild while modules are active. A module names its tables only when it
/// runs, so nobody but its author can tell whether it reads a replaced one.
fn check_functions(space: &dyn Keyspace, migration: Migration) -> Result<(), CommandError> {
    let registry = Registry::read(space)?;
    let methods = Vec::from_iter(registry.serving().into_keys()).join(", ");
    let tables = Vec::from_iter(migration.old_tables().map(|table| table.name)).join(", ");
    if migration.kind != Kind::Rebuild || methods.is_empty() || tables.is_empty() {
        return Ok(());
    }
    refused(format!(
        "the functions of {methods} fail after the switch if they read {tables}; roll them back, or \
         push modules that work with both versions and add --accept-functions \
         (see docs/build/changes.md#functions)"
    ))
}

fn existing(entry: &EntryContext<'_>, id: u64) -> Result<Option<TenantId>, Fault> {
    let ids = directory::ids(&entry.writer.state)?;
    Ok((ids.contains(TenantId(id)) && is_present(&entry.writer.state, TenantId(id))?)
        .then_some(TenantId(id)))
}

fn begin(
    entry: &EntryContext<'_>,
    migration: Migration,
) -> Result<PartitionProgress, CommandError> {
    let (state, version) = (&entry.writer.state, migration.version);
    if version::active(state)? + 1 < version {
        return refused(format!("run `cluster activate` first, for version {}", version - 1));
    }
    check_is_stable(entry)?;
    let row = PartitionProgress::read(state)?;
    dropped_tables::check_unused(&row, entry.writer.active_schema()?, true)?;
    Ok(PartitionProgress {
        stage: Stage::Running as i32,
        version,
        epoch: 1,
        rows_per_second: MIGRATION_ROWS_PER_SECOND_DEFAULT,
        is_rate_flexible: true,
        old_tables: migration.old_tables().map(|table| table.id).collect(),
        ..row.ended()
    })
}

/// Refuses to begin beside other work on the tables.
pub(super) fn check_is_stable(entry: &EntryContext<'_>) -> Result<(), CommandError> {
    let state = &entry.writer.state;
    if added_index::next_fill(entry.writer.active_schema()?, state)?.is_some() {
        return refused("an index is being filled; retry later");
    }
    if moves::has_unfinished_move(state, |_| true)? {
        return refused("a tenant is moving; wait for the move, or cancel it");
    }
    Ok(())
}

fn finish(entry: &mut EntryContext<'_>, migration: Migration) -> Result<(), CommandError> {
    let is_behind = |row: Option<TenantProgress>| {
        let row = row.unwrap_or_default();
        let is_early = mutant("migration finished too early") && row.uses_new_tables();
        row.phase() != Phase::Switched && !is_early
    };
    if let Some(tenant) = find_tenant(&entry.writer.state, is_behind)? {
        let name = directory::tenant_name(&entry.writer.state, tenant)?;
        return refused(format!("tenant {name:?} has not switched; run `migrate switch`"));
    }
    Ok(entry.log(TenantId::PLATFORM, &Version(migration.version))?)
}

fn replay(
    entry: &mut EntryContext<'_>,
    is_rebuild: bool,
    replays: Vec<TenantReplay>,
) -> Result<Replayed, CommandError> {
    let events: usize = replays.iter().map(|it| it.replay.events.len()).sum();
    let bytes: usize = replays.iter().map(Message::encoded_len).sum();
    let bytes_max = 2 * REPLAY_BYTES_MAX + entry.writer.limits.budget.bytes_max as usize;
    if events.max(replays.len()) > REPLAY_EVENTS_MAX || bytes > bytes_max {
        return refused(format!("the command has {events} events in {bytes} bytes; send fewer"));
    }
    let is_copied = copied_steps::are_used(entry);
    if is_copied && replays.iter().any(|it| it.positions.len() != it.replay.events.len()) {
        return refused("the command lacks the positions of its events; upgrade onebox");
    }
    let open_bytes_max = entry.writer.open_bytes() + REPLAY_BYTES_MAX;
    let (partition, mut applied) = (PartitionProgress::read(&entry.writer.state)?, 0);
    for mut part in replays {
        let Some(tenant) = existing(entry, part.tenant)? else { continue };
        let row = partition.of_tenant(&entry.writer.state, tenant)?.unwrap_or_default();
        if is_copied {
            part.resume_at(row.events);
        }
        let TenantReplay { replay, positions, .. } = part;
        let is_next = row.events == replay.from || mutant("earlier events applied twice");
        if !is_rebuild || !row.awaits_events() || !is_next {
            continue;
        }
        let count = replay.events.len();
        let is_last = replay.to.last_event == last_event(entry, tenant)?;
        let action = Action::Replay(Replay { is_last, ..replay });
        let taken = take_step_with_positions(entry, tenant, action, &positions)?;
        applied += taken;
        let is_full = applied > SCRIPT_STEP_ITEMS_MAX || entry.writer.open_bytes() > open_bytes_max;
        if is_copied && (taken < count || is_full) {
            return Ok(Replayed { is_partial: true, ..Replayed::default() });
        }
    }
    Ok(Replayed::default())
}
