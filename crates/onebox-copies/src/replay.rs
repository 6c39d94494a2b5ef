//! Runs the archived requests of a partition through this build, and compares the results.
//!
//! Invariant: the state follows the recorded events. The writes of each feature are undone, so a
//! changed decision does not affect later requests. A changed `apply` does affect them, so the
//! first record with other rows ends the replay of its tenant, unless [`pushes`] applies.

mod personal;
mod pushes;
mod recorded;
mod report;
mod respelled;
mod traced;

use std::collections::BTreeSet;

use onebox_replica::archive::samples::SampleReader;
use onebox_replica::log::entry::{EntryHeader, Private, Record};
use onebox_replica::log::record_kind::RecordKind;
use onebox_replica::rebuild::archived_state::{ArchivedState, Moment, Progress};
use onebox_replica::writer::samples::{AFTER_ENTRY, has_secrets};
use onebox_replica::{Executor, StopReason, TimelineId};
use onebox_service::execute::RecordedEvents;
use onebox_service::{Code, Fault, FaultKind, TenantId, Time, version};
use onebox_store::LogIndex;

use self::pushes::UnfilledTables;
use self::recorded::Recorded;
pub use self::report::{Case, Change, Detail, Group, Origin, ReplayId, Report, Skip};

/// The requests of a replay.
#[derive(Debug, Clone, Copy, Default)]
pub struct Scope<'s> {
    /// The name of the only tenant.
    pub tenant: Option<&'s str>,
    /// Skips the samples before this log time.
    pub since: Option<Time>,
    /// Runs only these requests of one entry, and adds them to [`Report::exported`].
    pub export: Option<(LogIndex, Selection)>,
}

/// Requests of one entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Selection {
    /// One request.
    Request(Origin),
    /// The request that has recorded the event with this number.
    Event(TenantId, u64),
    /// All requests, including the samples.
    All,
}

/// Replays the requests after the position of `state`, and adds the results to a report.
///
/// # Errors
/// The store or the disk failed, or this build does not support an entry.
pub fn replay(
    state: &mut ArchivedState,
    scope: Scope<'_>,
    report: &mut Report,
    progress: &mut dyn FnMut(Progress, &Report),
) -> Result<(), Fault> {
    let (index, descriptor) = (state.position().index, state.archive.descriptor());
    let mut replay = Replay {
        scope,
        report,
        timeline: TimelineId(descriptor.timeline),
        partition: descriptor.partition,
        index,
        tenant: None,
        samples: SampleReader::open(&state.archive, state.executor.writer.state.keys(), index)?,
        diverged: BTreeSet::new(),
        events: RecordedEvents::default(),
        unfilled: UnfilledTables::default(),
    };
    replay.unfilled.update(&state.executor)?;
    replay.find_tenant(&state.executor)?;
    replay.check_samples(&mut state.executor, AFTER_ENTRY)?;
    let until = scope.export.map_or(Moment::End, |(index, _)| Moment::Entry(index));
    loop {
        let entries = state.next_entries(until)?;
        if entries.is_empty() {
            return Ok(());
        }
        for entry in &entries {
            replay.index = entry.index;
            let difference = state.apply_with(entry, |executor, index, data| {
                executor.apply_by_record(index, data, |executor, header, record, private| {
                    replay.check_and_apply(executor, header, record, private)
                })
            })?;
            if let Some(what) = difference.filter(|_| replay.diverged.is_empty()) {
                let object = format!("entry {}", entry.index);
                let detail = format!("{what}; run `archive verify`");
                return Err(Fault::new(FaultKind::Archive, "replay", object, detail));
            }
            replay.check_samples(&mut state.executor, AFTER_ENTRY)?;
        }
        progress(Progress::Entries(state.position()), replay.report);
    }
}

/// Adds the remedy to the fault of a replay that has stopped in a removed version of `apply`.
#[must_use]
pub fn explain(state: &ArchivedState, fault: Fault) -> Fault {
    let writer = &state.executor.writer;
    let oldest = *writer.service.versions().start();
    let Some(removed) = version::active(&writer.state).ok().filter(|it| *it < oldest) else {
        return fault;
    };
    let detail = format!(
        "{}\nThe archive has version {removed} of apply here, which this build has removed. Pass \
         `--since` with a time after a checkpoint of version {oldest}; `backup --to URL` adds one. \
         For earlier requests, use a build with version {removed}.",
        fault.detail
    );
    Fault { detail, ..fault }
}

struct Replay<'r> {
    scope: Scope<'r>,
    report: &'r mut Report,
    timeline: TimelineId,
    partition: u32,
    /// The current entry.
    index: LogIndex,
    /// The tenant of the scope, once it exists.
    tenant: Option<TenantId>,
    samples: SampleReader,
    /// The tenants whose rows differ from the recorded rows.
    diverged: BTreeSet<TenantId>,
    /// The events of the last executed request.
    events: RecordedEvents,
    unfilled: UnfilledTables,
}

impl Replay<'_> {
    fn check_and_apply(
        &mut self,
        executor: &mut Executor,
        header: EntryHeader,
        record: &Record<'_>,
        private: &Private<'_>,
    ) -> Result<(), StopReason> {
        self.check_samples(executor, record.offset).map_err(StopReason::Fault)?;
        let (tenant, origin) = (record.tenant, Origin::Record(record.offset));
        let is_request = !record.method.is_empty()
            && !record.is_erased()
            && matches!(record.kind, RecordKind::Call | RecordKind::Timer | RecordKind::Received);
        let numbers = record.first_event..record.first_event + u64::from(record.event_count);
        if is_request && self.includes(tenant, origin, numbers) {
            Recorded::of_record(executor, header, record, private)
                .and_then(|recorded| self.check(executor, origin, &recorded))
                .map_err(StopReason::Fault)?;
        }
        if record.event_count > 0 && self.diverged.contains(&tenant) {
            // `apply` may fail on the wrong rows.
            return executor
                .apply_one(self.index, header, record, &private.without_events())
                .map(drop);
        }
        self.report.events += u64::from(record.event_count);
        let is_copied = respelled::needs_logged_rows(executor, header, record, private);
        let without_rows = private.without_rows();
        let is_copied = is_copied.map_err(StopReason::Fault)?;
        let follows_log = self.unfilled.follow_logged_rows();
        let method = if is_request { record.method } else { "onebox" };
        if follows_log
            && !is_copied
            && record.event_count > 0
            && self.includes(tenant, origin, 0..0)
        {
            let other = self.unfilled.other_row(executor, (header, record), private);
            if let Some(what) = other.map_err(StopReason::Fault)? {
                self.report.add(method, Change::Rows, self.id(origin), || Detail::Text(what));
            }
        }
        let applied = if is_copied || follows_log { private } else { &without_rows };
        if let Some(what) = executor.apply_one(self.index, header, record, applied)?
            && self.diverged.insert(tenant)
            && self.includes(tenant, origin, 0..0)
        {
            if header.service_version < *executor.writer.service.versions().start() {
                let object = format!("entry {}", self.index);
                let detail = "this build lacks the code for its events";
                return Err(StopReason::Fault(Fault::new(
                    FaultKind::Archive,
                    "replay",
                    object,
                    detail,
                )));
            }
            self.report.add(method, Change::Rows, self.id(origin), || Detail::Text(what));
        }
        if record.kind == RecordKind::Function {
            self.unfilled.update(executor).map_err(StopReason::Fault)?;
        }
        if matches!(record.kind, RecordKind::CreateTenant | RecordKind::MoveTenant) {
            self.find_tenant(executor).map_err(StopReason::Fault)?;
        }
        Ok(())
    }

    /// Checks the samples up to an offset in the current entry.
    fn check_samples(&mut self, executor: &mut Executor, offset: u32) -> Result<(), Fault> {
        while let Some((hash, sample)) = self.samples.next_until(self.index, offset)? {
            let is_recent = self.scope.since.is_none_or(|since| sample.time >= since.0);
            if is_recent && self.includes(TenantId(sample.tenant), Origin::Sample(hash), 0..0) {
                self.check(executor, Origin::Sample(hash), &Recorded::of_sample(&sample))?;
            }
        }
        Ok(())
    }

    fn check(
        &mut self,
        executor: &mut Executor,
        origin: Origin,
        recorded: &Recorded<'_>,
    ) -> Result<(), Fault> {
        let (id, service) = (self.id(origin), &*executor.writer.service);
        let Some(method) = service.schema().method(recorded.method) else {
            let detail = || Detail::Text("callers receive UNIMPLEMENTED".to_owned());
            self.report.add(recorded.method, Change::MethodRemoved, id, detail);
            return Ok(());
        };
        let (limits, state) = (&executor.writer.limits, &mut executor.writer.state);
        let skip = if self.diverged.contains(&recorded.tenant) {
            Some(Skip::RowsDiffer)
        } else if !self.unfilled.is_empty()
            && self.unfilled.are_used_by(&traced::of_request(
                (service, limits),
                state,
                method,
                recorded,
            )?)
        {
            Some(Skip::UnfilledTable)
        } else if has_secrets(service, method, recorded.body)
            && service.preparation(method).is_none_or(|steps| !steps.has_output(recorded.body))
        {
            Some(Skip::Secrets)
        } else {
            recorded.was_interrupted().then_some(Skip::Interrupted)
        };
        if let Some(skip) = skip {
            *self.report.skipped.entry(skip).or_default() += 1;
            return Ok(());
        }
        match origin {
            Origin::Record(_) => self.report.records += 1,
            Origin::Sample(_) => self.report.samples += 1,
        }
        if self.scope.export.is_some() {
            self.report.exported.push((id, traced::export(executor, method, recorded)?));
            return Ok(());
        }
        let (limits, events) = (&executor.writer.limits, &mut self.events);
        let state = &mut executor.writer.state;
        let mut got =
            state.with_rollback(|state| recorded.run(service, method, limits, state, events))?;
        // A push activates its version of `apply`, so pushed features need not support an older one.
        let newest = *onebox_service::migration::serving_versions(service).start();
        if service.logs_rows()
            && got.as_ref().is_err_and(|it| it.code == Code::Internal)
            && version::active(state)? < newest
        {
            got = state.with_rollback(|state| {
                version::set_active(state, newest)?;
                recorded.run(service, method, limits, state, events)
            })?;
        }
        let Some(change) = recorded.compare(&got, events) else { return Ok(()) };
        let has_missed_values = events.sealer.as_ref().is_some_and(|it| it.has_missed_values());
        let case = || Box::new(recorded.case(service, method, got.clone(), events));
        let mut opened = None;
        let mut is_incomplete = false;
        if service.personal_fields().is_some() {
            // Equal values have other bytes after a new mark or a new keyring.
            let case = opened.insert(case());
            is_incomplete = personal::open_case(service, state, case)?;
            if recorded::is_unchanged(case) {
                return Ok(());
            }
        }
        if has_missed_values
            || is_incomplete
            || traced::meets_later_erasure((service, limits), state, method, recorded)?
        {
            *self.report.skipped.entry(Skip::Erased).or_default() += 1;
        } else {
            let detail = || Detail::Case(opened.unwrap_or_else(case));
            self.report.add(recorded.method, change, id, detail);
        }
        Ok(())
    }

    /// Returns true if the scope has a request. `events` are the numbers of the request's events.
    fn includes(&self, tenant: TenantId, origin: Origin, events: std::ops::Range<u64>) -> bool {
        let is_selected = |(index, selection)| match selection {
            _ if index != self.index => false,
            Selection::Request(selected) => selected == origin,
            Selection::Event(owner, number) => owner == tenant && events.contains(&number),
            Selection::All => true,
        };
        (self.scope.tenant.is_none() || self.tenant == Some(tenant))
            && self.scope.export.is_none_or(is_selected)
    }

    fn find_tenant(&mut self, executor: &Executor) -> Result<(), Fault> {
        if let Some(name) = self.scope.tenant {
            self.tenant = onebox_replica::tenant(&executor.writer.state, name)?;
        }
        Ok(())
    }

    fn id(&self, origin: Origin) -> ReplayId {
        ReplayId { timeline: self.timeline, partition: self.partition, index: self.index, origin }
    }
}
