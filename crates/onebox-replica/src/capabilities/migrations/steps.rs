//! Logs and applies the steps of a migration, under the watchdog.

use onebox_service::attempt::Reply;
use onebox_service::execute::{Context, Failure, RecordedEvents};
use onebox_service::migration::progress::{EventPosition, TenantProgress};
use onebox_service::migration::step::{self, Action, Step};
use onebox_service::{Fault, FaultKind, MethodId, Reason, TenantId, Time};
use prost::Message;

use super::comparison::Comparison;
use super::copied_steps;
use super::deployments::{self, DeploymentMemory};
use super::dropped_tables::Wipe;
use super::quiet::Quiet;
use super::recent_events::RecentEvents;
use super::schedule::Schedule;
use super::space::SpaceUse;
use super::unique_values::UniqueValues;
use crate::capabilities::seam::{Build, EntryContext, Place, PlatformRecord};
use crate::capabilities::versions;
use crate::limits::MIGRATION_PROBLEM_BYTES_MAX;
use crate::log::entry::RecordKind;
use crate::protocol::caller::Read;
use crate::tenants::directory;
use crate::writer::StateWriter;

/// The tenant and the method under which the watchdog reports a step. No tenant can have this name.
const WATCHED_STEP: (&str, &str) = ("(migration)", "migration step");

/// A leader's state in memory during a migration. No row depends on it.
#[derive(Default)]
pub(crate) struct MigrationMemory {
    pub(crate) schedule: Schedule,
    quiet: Quiet,
    pub(crate) space: SpaceUse,
    pub(crate) recent_events: RecentEvents,
    pub(crate) comparison: Comparison,
    pub(crate) unique_values: UniqueValues,
    pub(crate) wipe: Wipe,
    pub(crate) deployment: DeploymentMemory,
}

impl MigrationMemory {
    /// Keeps the events of a new record, if a rebuild has not caught up with the tenant.
    pub(crate) fn keep_events(
        &mut self,
        writer: &StateWriter,
        (tenant, first): (TenantId, u64),
        events: &RecordedEvents,
    ) -> Result<(), Fault> {
        if self.recent_events.is_active()
            && !events.is_empty()
            && TenantProgress::read(&writer.state, tenant)?.is_none_or(|it| it.awaits_events())
        {
            self.recent_events.add(tenant, first, writer.open.time, events);
        }
        Ok(())
    }
}

impl PlatformRecord for Action {
    const KIND: RecordKind = RecordKind::Migrate;
    type Output = usize;
    type Error = Failure;

    fn to_request(&self) -> Vec<u8> {
        Step { action: Some(self.clone()) }.encode_to_vec()
    }

    fn from_request(request: &[u8], build: Build<'_>) -> Result<Self, String> {
        let action = Step::decode(request).ok().and_then(|step| step.action);
        let action = action.ok_or("a migration step is invalid")?;
        if matches!(&action, Action::Partition(row) if row.deployment().is_some() && build.service.logs_rows())
        {
            return Err("it changes the tables of a Rust service; use its build".to_owned());
        }
        if let Action::Partition(row) = &action
            && row.version > 0
        {
            versions::check_unless_pushed(build.service, row.version)?;
        }
        Ok(action)
    }

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<usize, Failure> {
        if let Action::Partition(row) = self {
            deployments::note(entry, row);
            // The checkpoint decides which builds can start, also in a mirror and a second site.
            if row.fill.as_ref().is_some_and(|fill| fill.deployment.is_some()) {
                entry.writer.state.request_flush();
            }
        }
        step::execute(&*entry.writer.service, &mut entry.writer.state, place.tenant, self)
    }
}

/// Executes a step into the open entry, and returns the number of its rows. If code of the
/// service fails, logs that problem instead of the step.
pub(crate) fn take_migration_step(
    entry: &mut EntryContext<'_>,
    tenant: TenantId,
    action: Action,
) -> Result<usize, Fault> {
    take_step_with_positions(entry, tenant, action, &[])
}

/// Like [`take_migration_step`], with the `positions` of a [`TenantReplay`](super::TenantReplay).
pub(super) fn take_step_with_positions(
    entry: &mut EntryContext<'_>,
    tenant: TenantId,
    action: Action,
    positions: &[EventPosition],
) -> Result<usize, Fault> {
    entry.writer.assert_entry_has_begun();
    let savepoint = entry.writer.state.savepoint();
    let dirty_bytes = entry.writer.state.dirty_bytes();
    let mut problem = match log_watched(entry, tenant, &action, positions) {
        Ok(rows) => {
            let written = entry.writer.state.dirty_bytes().saturating_sub(dirty_bytes);
            entry.memory.migrations.space.add(written);
            return Ok(rows);
        }
        Err(Failure::Fault(fault)) if fault.kind == FaultKind::Keyring => fault.to_string(),
        Err(Failure::Fault(fault)) => return Err(fault),
        Err(Failure::Bug(message)) => message,
        // A fill compares personal values, and takes the step again.
        Err(Failure::Refused(refusal)) if Reason::IndexLoading.explains(&refusal) => {
            entry.writer.state.rollback_to(savepoint);
            return Ok(0);
        }
        Err(Failure::Refused(refusal)) => refusal.message,
    };
    assert!(!matches!(action, Action::Fail(_)), "cannot store a problem: {problem}");
    entry.writer.state.rollback_to(savepoint);
    problem.truncate(problem.floor_char_boundary(MIGRATION_PROBLEM_BYTES_MAX));
    take_migration_step(entry, tenant, Action::Fail(problem))
}

/// Lets the watchdog see a step that runs code of the service. Fails if an earlier step of the
/// tenant has never ended on some node.
fn log_watched(
    entry: &mut EntryContext<'_>,
    tenant: TenantId,
    action: &Action,
    positions: &[EventPosition],
) -> Result<usize, Failure> {
    let is_copied = tenant != TenantId::PLATFORM
        && !matches!(action, Action::Wipe(_))
        && copied_steps::are_used(entry);
    let log = |entry: &mut EntryContext<'_>| match is_copied {
        true => copied_steps::log(entry, tenant, action, positions),
        false => entry.log(tenant, action),
    };
    let runs_code = step::runs_code(&*entry.writer.service, &entry.writer.state, tenant, action);
    if !runs_code.map_err(Failure::Fault)? {
        return log(entry);
    }
    let ((name, method), body) = (WATCHED_STEP, tenant.0.to_be_bytes());
    if let Some(Reply::Refused(_)) = entry.writer.slow_requests.reply_to(name, method, &body) {
        return Err(Failure::Bug("a step has not ended in time on some node".to_owned()));
    }
    entry.writer.running.begin(name, method, &body, None);
    let result = log(entry);
    entry.writer.running.end();
    result
}

/// Returns true while a step runs too long on some node, and may still turn out to be endless.
pub(crate) fn is_migration_held(entry: &EntryContext<'_>) -> bool {
    let (name, method) = WATCHED_STEP;
    matches!(entry.writer.slow_requests.reply_to(name, method, &[]), Some(Reply::Retry(_)))
}

/// Returns true if the partition has had no recent writes. Call it regularly.
pub(super) fn is_quiet(entry: &mut EntryContext<'_>, uptime: u64) -> bool {
    entry.memory.migrations.quiet.observe(entry.writer.cost(), uptime)
}

/// Returns the number of a tenant's last event, including the open entry.
pub(crate) fn last_event(entry: &mut EntryContext<'_>, tenant: TenantId) -> Result<u64, Fault> {
    Ok(entry
        .writer
        .requests
        .tenants
        .get(&entry.writer.state, tenant)?
        .map_or(0, |row| row.last_event))
}

/// Returns true if any tenant has an event.
pub(crate) fn has_events(entry: &mut EntryContext<'_>) -> Result<bool, Fault> {
    for tenant in directory::ids(&entry.writer.state)?.after(TenantId::PLATFORM) {
        if last_event(entry, tenant)? > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Runs a request with both versions of a rebuild. The watchdog covers both runs.
pub(crate) fn compare_versions(
    entry: &mut EntryContext<'_>,
    request @ (tenant, method, body): (&str, MethodId, &[u8]),
    context: &Context<'_>,
) -> Result<(), Fault> {
    entry.writer.running.begin(tenant, entry.writer.service.schema().info(method).name, body, None);
    let compared = entry.memory.migrations.comparison.compare(
        &*entry.writer.service,
        &mut entry.writer.state,
        request,
        context,
    );
    entry.writer.running.end();
    compared
}

/// Sometimes runs a query with both versions of a rebuild. The query has the budget of a write,
/// because writes wait meanwhile.
pub(crate) fn compare_read(
    entry: &mut EntryContext<'_>,
    read: &Read,
    now: Time,
) -> Result<(), Fault> {
    if entry.writer.service.schema().info(read.method).read_only
        && entry.memory.migrations.comparison.selects(true)
        && let Some(tenant) = directory::tenant(&entry.writer.state, &read.tenant)?
    {
        let context = Context {
            tenant,
            now,
            seed: 0,
            budget: entry.writer.limits.budget,
            caller: &read.caller,
            trigger: onebox_service::Trigger::None,
        };
        compare_versions(entry, (&read.tenant, read.method, &read.body), &context)?;
    }
    Ok(())
}
