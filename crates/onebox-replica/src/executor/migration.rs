//! Executes and applies the records of [migrations](crate::capabilities::migrations).

use onebox_service::attempt::Reply;
use onebox_service::execute::{Context, RecordedEvents};
use onebox_service::migration::progress::TenantProgress;
use onebox_service::migration::step::{self, Action, Step};
use onebox_service::{Failure, Fault, MethodId, TenantId};
use onebox_store::LogIndex;
use prost::Message;

use super::{Executor, cannot_apply, platform_record, stop_reason};
use crate::limits::MIGRATION_PROBLEM_BYTES_MAX;
use crate::log::entry::NewRecord;
use crate::log::record_kind::RecordKind;
use crate::protocol::stop_reason::StopReason;

/// The tenant and the method under which the watchdog reports a step. No tenant can have this name.
const WATCHED_STEP: (&str, &str) = ("(migration)", "migration step");

impl Executor {
    /// Executes a step into the open entry, and returns the number of its rows. If code of the
    /// service fails, logs that problem instead of the step.
    pub(crate) fn take_migration_step(
        &mut self,
        tenant: TenantId,
        action: Action,
    ) -> Result<usize, Fault> {
        self.assert_entry_has_begun();
        let savepoint = self.state.savepoint();
        let mut problem = match self.run_watched(tenant, &action) {
            Ok(rows) => return self.add_migration_record(tenant, action).map(|()| rows),
            Err(Failure::Fault(fault)) => return Err(fault),
            Err(Failure::Bug(message)) => message,
            Err(Failure::Refused(refusal)) => refusal.message,
        };
        assert!(!matches!(action, Action::Fail(_)), "cannot store a problem: {problem}");
        self.state.rollback_to(savepoint);
        problem.truncate(problem.floor_char_boundary(MIGRATION_PROBLEM_BYTES_MAX));
        self.take_migration_step(tenant, Action::Fail(problem))
    }

    /// Lets the watchdog see a step that runs code of the service. Fails if an earlier step of the
    /// tenant has never ended on some node.
    fn run_watched(&mut self, tenant: TenantId, action: &Action) -> Result<usize, Failure> {
        let runs_code = step::runs_code(&*self.service, &self.state, tenant, action);
        if !runs_code.map_err(Failure::Fault)? {
            return step::execute(&*self.service, &mut self.state, tenant, action);
        }
        let ((name, method), body) = (WATCHED_STEP, tenant.0.to_be_bytes());
        if let Some(Reply::Refused(_)) = self.slow_requests.reply_to(name, method, &body) {
            return Err(Failure::Bug("a step has not ended in time on some node".to_owned()));
        }
        self.running.begin(name, method, &body, None);
        let result = step::execute(&*self.service, &mut self.state, tenant, action);
        self.running.end();
        result
    }

    /// Returns true while a step runs too long on some node, and may still turn out to be endless.
    pub(crate) fn is_migration_held(&self) -> bool {
        let (name, method) = WATCHED_STEP;
        matches!(self.slow_requests.reply_to(name, method, &[]), Some(Reply::Retry(_)))
    }

    fn add_migration_record(&mut self, tenant: TenantId, action: Action) -> Result<(), Fault> {
        self.count_bytes(tenant)?;
        let (request, key) =
            (Step { action: Some(action) }.encode_to_vec(), self.hash_key(tenant)?);
        let record = platform_record(RecordKind::Migrate, &self.without_session());
        let record = NewRecord { tenant, request: &request, ..record };
        self.push_record(record, key.as_ref(), &RecordedEvents::default());
        Ok(())
    }

    pub(super) fn apply_migration_step(
        &mut self,
        index: LogIndex,
        tenant: TenantId,
        step: &[u8],
    ) -> Result<(), StopReason> {
        let action = Step::decode(step).ok().and_then(|step| step.action);
        let action = action.ok_or_else(|| cannot_apply(index, "a migration step is invalid"))?;
        if let Action::Partition(row) = &action
            && row.version > 0
        {
            self.check_is_supported(index, row.version)?;
        }
        let applied = step::execute(&*self.service, &mut self.state, tenant, &action);
        applied.map(drop).map_err(|failure| stop_reason(index, failure))
    }

    /// Returns the number of a tenant's last event, including the open entry.
    pub(crate) fn last_event(&mut self, tenant: TenantId) -> Result<u64, Fault> {
        Ok(self.requests.tenants.get(&self.state, tenant)?.map_or(0, |row| row.last_event))
    }

    /// Keeps the events of a new record, if a rebuild has not caught up with the tenant.
    pub(super) fn keep_recent_events(
        &mut self,
        record: &NewRecord<'_>,
        events: &RecordedEvents,
    ) -> Result<(), Fault> {
        if self.recent_events.is_active()
            && !events.is_empty()
            && TenantProgress::read(&self.state, record.tenant)?.is_none_or(|it| it.awaits_events())
        {
            self.recent_events.add(record.tenant, record.first_event, self.open.time, events);
        }
        Ok(())
    }

    /// Runs a request with both versions of a rebuild. The watchdog covers both runs.
    pub(crate) fn compare_versions(
        &mut self,
        request @ (tenant, method, body): (&str, MethodId, &[u8]),
        context: &Context<'_>,
    ) -> Result<(), Fault> {
        self.running.begin(tenant, self.service.schema().info(method).name, body, None);
        let compared = self.comparison.compare(&*self.service, &mut self.state, request, context);
        self.running.end();
        compared
    }
}
