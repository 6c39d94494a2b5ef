//! Starts, cancels and ends the [fill](onebox_service::migration::fill) that precedes a push or a
//! rollback.
//!
//! Invariant: a module that needs a fill is activated only with that fill complete, in the entry that
//! ends it. Until then, the schema of the running module stays.

use onebox_service::function::ModuleId;
use onebox_service::function::registry::{self, Module, Registry};
use onebox_service::migration::fill::Fill;
use onebox_service::migration::progress::{PartitionProgress, Phase, Stage};
use onebox_service::migration::step::Action;
use onebox_service::mutant::mutant;
use onebox_service::{Code, Failure, Fault, Format, Keyspace, Refusal, TenantId, version};

use super::commands::{check_is_stable, is_present};
use super::steps::{has_events, last_event, take_migration_step};
use super::{MigrationCommand, Verb, deployments, dropped_tables, unfinished};
use crate::capabilities::seam::{CommandError, EntryContext, refuse};
use crate::is_removed;
use crate::limits::{MIGRATION_PROBLEM_BYTES_MAX, MIGRATION_ROWS_PER_SECOND_DEFAULT};
use crate::tenants::directory;

/// Executes `Start`, `Switch`, `Back` or `Cancel` for a module. `Switch` promises that the activation
/// finds the fill complete.
///
/// Each of these commands reaches partition 0 first, except `Back`. That partition thus decides between
/// a switch and a cancellation.
pub(super) fn execute(
    entry: &mut EntryContext<'_>,
    command: &MigrationCommand,
    module: ModuleId,
) -> Result<(), CommandError> {
    deployments::check_none_runs(&entry.writer.state)?;
    let verb = command.verb();
    let row = PartitionProgress::read(&entry.writer.state)?;
    let is_running = row.running_fill().is_some_and(|fill| {
        fill.module() == module && (fill.is_rollback == command.is_rollback || verb == Verb::Cancel)
    });
    let needed = if command.is_rollback { needed_fill_back } else { needed_fill };
    let mut order = command.order.clone();
    // An older replica would drop these names from its row. Without them, the switch stops at a loss,
    // and the waiting command performs it.
    if let Some(order) = &mut order
        && entry.writer.active_format()? < Format::V7
    {
        order.accepted.clear();
    }
    let with_order = |fill: Fill| Fill { order: order.clone().or(fill.order), ..fill };
    let has_order = row.fill.as_ref().is_some_and(|fill| fill.order.is_some());
    let new = match (verb, is_running) {
        (Verb::Start, true) if command.order.is_none() => return Ok(()),
        (Verb::Back | Verb::Cancel, false) => return Ok(()),
        (Verb::Start, true) => PartitionProgress { fill: row.fill.map(with_order), ..row },
        (Verb::Back, true) => {
            PartitionProgress { fill: row.fill.map(with_order), wants_new: false, ..row }
        }
        (Verb::Cancel, true) if row.wants_new && has_order => {
            return refused("the switch has begun; wait until `onebox versions` shows its end");
        }
        (Verb::Cancel, true) => cancelled(row),
        (Verb::Switch, true) => {
            check_ready(&entry.writer.state, &row)?;
            if command.is_rollback {
                needed_fill_back(entry, module)?;
            }
            PartitionProgress { wants_new: true, ..row }
        }
        (Verb::Start | Verb::Switch, false) => match needed(entry, module)? {
            None => return Ok(()),
            Some(_) if verb == Verb::Start && !serves(entry, &command.base)? => {
                return refused("another version has become active; check `onebox versions`");
            }
            Some(mut fill) if verb == Verb::Start => {
                fill.guarded.retain(|_| !command.trusts_replay);
                let row = admit_module(entry, &row, (module, !fill.is_rollback), Some(&fill))?;
                begin(entry, &row, with_order(fill), command.rows_per_second)?
            }
            Some(_) => {
                return refused("another command has cancelled the fill; repeat the command");
            }
        },
        (Verb::List | Verb::Finish | Verb::Replay, _) => {
            return refuse(Code::InvalidArgument, "a fill has no such command");
        }
    };
    take_migration_step(entry, TenantId::PLATFORM, Action::Partition(new))?;
    Ok(())
}

/// The next change waits for the deletion of the filled rows, so a low rate ends here.
pub(super) fn cancelled(row: PartitionProgress) -> PartitionProgress {
    let rows_per_second = row.rows_per_second.max(MIGRATION_ROWS_PER_SECOND_DEFAULT);
    PartitionProgress { stage: Stage::Cancelling as i32, wants_new: false, rows_per_second, ..row }
}

/// A concurrent push reaches the partitions in the opposite order, and must not lie below a fill in some.
fn serves(entry: &EntryContext<'_>, base: &[u8]) -> Result<bool, Fault> {
    let registry = Registry::read(&entry.writer.state)?;
    Ok(base.is_empty() || registry.serving_module().is_none_or(|it| it.hash == base))
}

/// Checks a change of the registry. Returns the row that ends the fill with that change.
pub(crate) fn admit(
    entry: &mut EntryContext<'_>,
    [before, after]: [&Registry; 2],
    is_activation: bool,
) -> Result<Option<PartitionProgress>, CommandError> {
    let row = PartitionProgress::read(&entry.writer.state)?;
    let [old, new] = [before, after].map(|it| it.serving_module().map(Module::id));
    let next = new.filter(|_| old != new);
    if let Some(fill) = row.running_fill() {
        let module = fill.module();
        let is_meant = next == Some(module) && fill.is_rollback != is_activation;
        if is_meant && (row.wants_new || mutant("push before its fill")) {
            let stage = Stage::Finished as i32;
            return Ok(Some(PartitionProgress { stage, wants_new: false, abandoned: None, ..row }));
        }
        let is_kept = next.is_none() && after.modules.iter().any(|it| it.id() == module);
        return if is_kept { Ok(None) } else { refused(busy(fill)) };
    }
    let (Some(pushed), Some(next)) = (entry.writer.service.pushed(), next) else { return Ok(None) };
    if !row.dropped.is_empty() {
        let schema = pushed.stored_service(&entry.writer.state, next)?.schema();
        dropped_tables::check_unused(&row, schema, false)?;
    }
    // The rows may still have fields and entries whose numbers another schema would use.
    let is_cancelling = row.stage() == Stage::Cancelling;
    if row.fill.as_ref().is_some_and(|fill| is_cancelling || !fill.leftovers.is_empty()) {
        let code = registry::code(&entry.writer.state, next)?;
        let schema = pushed.service_of(&code).or_else(refused)?.schema();
        if !std::ptr::eq(schema, entry.writer.active_schema()?) {
            return refused("the rows of an undone push are being deleted; retry later");
        }
    }
    if let Some((top, _)) =
        before.stack().last().filter(|it| !is_activation && it.1.needs_fill_back())
    {
        return refused(format!(
            "the tables have values of version {}; run `onebox rollback` with the command of this \
             release",
            top.id()
        ));
    }
    if is_activation && needed_fill(entry, next)?.is_some() && has_events(entry)? {
        return refused(format!(
            "version {next} changes tables that are not filled yet; run `onebox push` with the \
             command of this release"
        ));
    }
    // The first module of a new partition begins with its newest version of `apply`.
    if old.is_some() || has_events(entry)? {
        admit_module(entry, &row, (next, is_activation), None)?;
    }
    Ok(None)
}

/// Checks that a module can serve after a push or a rollback, and after its fill. Returns the row
/// without the migration that the fill abandons.
fn admit_module(
    entry: &mut EntryContext<'_>,
    row: &PartitionProgress,
    (module, is_push): (ModuleId, bool),
    fill: Option<&Fill>,
) -> Result<PartitionProgress, CommandError> {
    let (state, Some(pushed)) = (&entry.writer.state, entry.writer.service.pushed()) else {
        return Ok(row.clone());
    };
    let schema = pushed.service_of(&registry::code(state, module)?).or_else(refused)?.schema();
    if is_push && pushed.needs_format_7(state, module)? {
        let feature = "this change of a released or versioned schema, a default for the callers of a \
                       service, or a Decimal or Money in a key or an index,";
        entry.writer.active_format()?.require(Format::V7, feature).or_else(refused)?;
    }
    Ok(match unfinished::admit(entry, row, (schema, is_push), fill)? {
        None => row.clone(),
        Some(_) if row.abandoned.is_some() => row.clone(),
        abandoned @ Some(_) => PartitionProgress { abandoned, ..row.ended() },
    })
}

/// Logs the result of [`admit`], after the switch away from the registry `before`.
pub(crate) fn finish(
    entry: &mut EntryContext<'_>,
    mut row: PartitionProgress,
    before: &Registry,
) -> Result<(), Fault> {
    if let (Some(fill), Some(module)) = (&row.fill, before.serving_module()) {
        row.dropped.extend(dropped_tables::after(fill, module.id(), entry.writer.open.time));
    }
    entry.memory.migrations.schedule.restart();
    take_migration_step(entry, TenantId::PLATFORM, Action::Partition(row)).map(drop)
}

/// Gives a problem to the first tenant that awaits earlier events.
pub(super) fn stop_replay(
    entry: &mut EntryContext<'_>,
    row: &PartitionProgress,
    MigrationCommand { problem, tenant: first, .. }: &MigrationCommand,
) -> Result<(), CommandError> {
    let problem = &problem[..problem.floor_char_boundary(MIGRATION_PROBLEM_BYTES_MAX)];
    for tenant in directory::ids(&entry.writer.state)?.after(TenantId(first.saturating_sub(1))) {
        let progress = row.of_tenant(&entry.writer.state, tenant)?.unwrap_or_default();
        if progress.awaits_events()
            && is_present(&entry.writer.state, tenant)?
            && progress.events.last_event < last_event(entry, tenant)?
        {
            take_migration_step(entry, tenant, Action::Fail(problem.to_owned()))?;
            break;
        }
    }
    Ok(())
}

/// Returns the advice for a command that must wait for the fill of a module.
pub(super) fn busy(fill: &Fill) -> String {
    let advice = match fill.is_rollback {
        _ if fill.deployment.is_some() => return deployments::BUSY.to_owned(),
        true => "wait for this rollback, or cancel it with a push of the running version",
        false => "wait for its push, or cancel it with `onebox rollback`",
    };
    format!("the tables of version {} are being filled; {advice}", fill.module())
}

/// Returns `None` if the module serves again already.
fn needed_fill_back(
    entry: &EntryContext<'_>,
    base: ModuleId,
) -> Result<Option<Fill>, CommandError> {
    let registry = Registry::read(&entry.writer.state)?;
    match (registry.stack().last(), entry.writer.service.pushed()) {
        (Some((top, _)), _) if top.id() == base => Ok(None),
        (Some((top, change)), Some(pushed))
            if change.base == base.0 && change.tenants.is_empty() =>
        {
            registry.check_rollback(top.id()).map_err(CommandError::Refused)?;
            pushed.fill_back(&entry.writer.state, base).map(Some).map_err(rejection)
        }
        _ => refused("another version has become active; check `onebox versions`"),
    }
}

fn needed_fill(entry: &EntryContext<'_>, module: ModuleId) -> Result<Option<Fill>, CommandError> {
    let state = &entry.writer.state;
    let Some(pushed) = entry.writer.service.pushed() else {
        return refused("the leader runs a Rust build, which takes no pushes");
    };
    let code = registry::code(state, module)?;
    if code.is_empty() {
        return refuse(Code::NotFound, format!("version {module} is not stored; push it again"));
    }
    pushed.fill(state, &code).map_err(rejection)
}

fn rejection(failure: Failure) -> CommandError {
    match failure {
        Failure::Fault(fault) => fault.into(),
        Failure::Refused(refusal) => CommandError::Refused(refusal),
        Failure::Bug(why) => {
            CommandError::Refused(Refusal::platform(Code::FailedPrecondition, why))
        }
    }
}

pub(super) fn begin(
    entry: &EntryContext<'_>,
    row: &PartitionProgress,
    fill: Fill,
    rate: u32,
) -> Result<PartitionProgress, CommandError> {
    let state = &entry.writer.state;
    match (row.stage(), &row.fill) {
        (Stage::Idle, _) => check_is_stable(entry)?,
        (Stage::Running, Some(other)) => return refused(busy(other)),
        (_, Some(_)) => return refused("the rows of the last push are being deleted; retry later"),
        (_, None) => {
            return refused("a migration has not ended; `migrate finish --wipe-after 1s` ends it");
        }
    }
    if let Some(pushed) = entry.writer.service.pushed() {
        let schema = pushed.stored_service(state, fill.module())?.schema();
        dropped_tables::check_unused(row, schema, fill.replays)?;
    }
    let last_tenant = directory::last_tenant(state)?.0;
    let key_bytes_max = entry.writer.limits.budget.key_bytes_max;
    Ok(PartitionProgress {
        stage: Stage::Running as i32,
        version: version::active(state)?,
        rows_per_second: if rate > 0 { rate } else { MIGRATION_ROWS_PER_SECOND_DEFAULT },
        is_rate_flexible: rate == 0,
        fill: Some(Fill { last_tenant, key_bytes_max, ..fill }),
        ..row.ended()
    })
}

pub(super) fn check_ready(
    space: &dyn Keyspace,
    row: &PartitionProgress,
) -> Result<(), CommandError> {
    for tenant in directory::ids(space)?.after(TenantId::PLATFORM) {
        let progress = row.of_tenant(space, tenant)?;
        let is_ready =
            progress.is_some_and(|it| it.phase() == Phase::Ready && it.problem.is_none());
        if !is_ready && !is_removed(space, tenant)? {
            let name = directory::tenant_name(space, tenant)?;
            return refused(format!("the tables of tenant {name:?} are not filled"));
        }
    }
    Ok(())
}

pub(super) fn refused<T>(message: impl Into<String>) -> Result<T, CommandError> {
    refuse(Code::FailedPrecondition, message)
}
