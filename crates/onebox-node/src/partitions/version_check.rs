//! The check before each push, trial and rollback: compares the version that will serve with the
//! running one, and with the unfinished runs, waiting results and timers of all partitions.
//!
//! The first pass stops no request. The leaders then hold their queues for a second pass over the
//! runs that have changed, and for the switch.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::has_logins;
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::workflows::{
    HOLD_MICROS_MAX, Journal, JournalCursor, JournalPage, RunOperation, WaitingMessage,
    WorkflowCommand,
};
use onebox_service::function::ModuleId;
use onebox_service::function::registry::Registry;
use onebox_service::function::services::is_in_trial;
use onebox_service::journal::EntryKind;
use onebox_service::{Code, Outcome, Refusal, Service, journal_check};
use prost::Message;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Partitions;
use super::leader_commands::send;
use super::pushes::{FUNCTION_COMMAND_TIME_MAX, fetch, with_loader};
use crate::access::open_methods;
use crate::partition::handle::PartitionHandle;
use crate::timer_keys::{Conflict, TimerKeys};

const FIRST_LOGINS: &str = "with these first logins, only administrators keep their JWTs, and a login \
    under the name of another JWT would own its rows; to keep both, log users in as KIND:ID, and set \
    gateway.shared_callers to *";
const FOR_NEW_FIELDS: &str = "make the field `optional` and handle its absence";

/// With more unfinished runs, a hold would delay requests for too long.
const HELD_RUNS_MAX: u64 = 10_000;
/// With more timers, only the first pass reads them.
const HELD_TIMERS_MAX: u64 = 100_000;
/// The wait for a leader. The other partitions are held meanwhile.
const HOLD_COMMAND_TIME_MAX: Duration = Duration::from_micros(HOLD_MICROS_MAX / 2);

/// A change of the version.
#[derive(Clone)]
pub(crate) struct Switch {
    pub(crate) module: ModuleId,
    /// The module stops serving.
    pub(crate) is_rollback: bool,
    /// The tenants of a new trial.
    pub(crate) tenants: Vec<String>,
    pub(crate) accepts_loss: bool,
    pub(crate) may_park_runs: bool,
    /// The node accepts JWTs, so the new version must state who may call each method.
    pub(crate) needs_decisions: bool,
    /// The callers of some JWTs have names without a prefix, which a login could have, too.
    pub(crate) has_bare_jwts: bool,
}

/// The position of a check that takes several requests.
#[derive(Clone, Message)]
pub(crate) struct Progress {
    /// The finished visits of partitions. A second visit finds the tenants that have moved.
    #[prost(uint32, tag = "1")]
    visits: u32,
    #[prost(message, repeated, tag = "2")]
    cursors: Vec<JournalCursor>,
    #[prost(uint64, tag = "3")]
    pub(crate) runs: u64,
    /// The log time of each partition at its first page.
    #[prost(btree_map = "uint32, uint64", tag = "4")]
    began_at: BTreeMap<u32, u64>,
    #[prost(uint64, tag = "5")]
    timers: u64,
}

/// The running version and the next one.
struct Comparison {
    modules: [ModuleId; 2],
    switch: Switch,
    old: Arc<dyn Service>,
    new: Arc<dyn Service>,
    incomplete_results: Vec<String>,
    /// By the full name of the request.
    timer_conflicts: BTreeMap<String, Conflict>,
    has_workflows: bool,
}

/// The part of a check that one request performs.
pub(crate) struct Check<'a> {
    partitions: &'a Partitions,
    registries: &'a [Registry],
    switch: &'a Switch,
    pub(crate) progress: Progress,
    last: Option<Arc<Comparison>>,
    reads_timers: bool,
}

impl<'a> Check<'a> {
    pub(crate) fn new(
        partitions: &'a Partitions,
        registries: &'a [Registry],
        switch: &'a Switch,
        mut progress: Progress,
    ) -> Check<'a> {
        progress.cursors.resize(registries.len(), JournalCursor::default());
        Check { partitions, registries, switch, progress, last: None, reads_timers: true }
    }

    /// Continues the pass. Returns false if the time `until` has come before its end.
    pub(crate) async fn run(&mut self, until: Option<Instant>) -> Outcome<bool> {
        let all = Vec::from_iter(self.partitions.all().zip(self.registries));
        let mut is_late = false;
        while (self.progress.visits as usize) < 2 * all.len() {
            let (handle, registry) = all[self.progress.visits as usize % all.len()];
            match self.switch.modules_in(registry) {
                Some(_) if is_late => return Ok(false),
                Some(modules) => self.check_page(handle, modules).await?,
                None => self.progress.visits += 1,
            }
            is_late = until.is_some_and(|until| Instant::now() > until);
        }
        Ok(true)
    }

    /// Checks what has changed since the first pass began, and switches before anything else changes.
    pub(crate) async fn finish(mut self, switch: impl Future<Output = Outcome<()>>) -> Outcome<()> {
        if self.progress.runs > HELD_RUNS_MAX
            || !self.last.as_ref().is_some_and(|it| it.reads_runs())
        {
            return switch.await;
        }
        self.progress.visits = 0;
        self.reads_timers = self.progress.timers <= HELD_TIMERS_MAX;
        for (partition, cursor) in (0..).zip(&mut self.progress.cursors) {
            *cursor = JournalCursor::default();
            cursor.changed_since = self.progress.began_at.get(&partition).copied().unwrap_or(0);
        }
        self.hold(true).await;
        let result = match self.run(None).await {
            Ok(_) => switch.await,
            Err(refusal) => Err(refusal),
        };
        self.hold(false).await;
        result
    }

    /// Ignores failures, because the check is valid without a hold, and a hold ends by itself.
    async fn hold(&self, begins: bool) {
        let until = Instant::now() + HOLD_COMMAND_TIME_MAX;
        let sends = self.partitions.all().cloned().map(|handle| async move {
            let command = WorkflowCommand::new("", RunOperation::Hold(begins));
            send::<()>(&handle, PartitionCommand::Workflows(command), until).await
        });
        let sends = JoinSet::from_iter(sends);
        sends.join_all().await;
    }

    async fn check_page(
        &mut self,
        handle: &PartitionHandle,
        modules: [ModuleId; 2],
    ) -> Outcome<()> {
        let Check { partitions, switch, progress, last, reads_timers, .. } = self;
        let comparison = match last.take().filter(|it| it.modules == modules) {
            Some(known) => known,
            None => Arc::new(Comparison::new(partitions, handle, modules, switch.clone()).await?),
        };
        *last = Some(Arc::clone(&comparison));
        let cursor = &mut progress.cursors[handle.partition as usize];
        cursor.with_messages = !comparison.incomplete_results.is_empty();
        cursor.with_timers = *reads_timers && !comparison.timer_conflicts.is_empty();
        let JournalPage { journals, next, messages, time, timers, examined_timers } =
            comparison.read_runs(handle, *cursor).await?;
        progress.visits += u32::from(std::mem::replace(cursor, next) == next);
        progress.runs += journals.len() as u64;
        progress.timers += examined_timers;
        progress.began_at.entry(handle.partition).or_insert(time);
        timers.iter().try_for_each(|it| comparison.check_timer(it))?;
        with_loader(partitions, move |_| {
            messages.iter().try_for_each(|it| comparison.check_message(it))?;
            journals.iter().try_for_each(|it| comparison.check_run(it))
        })
        .await
    }
}

impl Switch {
    fn timer_conflicts(&self, old: &dyn Service, new: &dyn Service) -> BTreeMap<String, Conflict> {
        // The verb `rollback` has only one flag.
        let is_waived = self.accepts_loss || (self.is_rollback && self.may_park_runs);
        if is_waived || old.schema().descriptors == new.schema().descriptors {
            return BTreeMap::new();
        }
        TimerKeys::of(new.schema()).conflicts(&TimerKeys::of(old.schema()).all())
    }

    /// Returns the running module of a partition and the next one, unless it has switched already.
    fn modules_in(&self, registry: &Registry) -> Option<[ModuleId; 2]> {
        match Vec::from_iter(registry.stack().map(|(module, _)| module.id()))[..] {
            [.., below, top] if self.is_rollback && top == self.module => Some([top, below]),
            _ if self.is_rollback => None,
            [.., top] if top != self.module => Some([top, self.module]),
            _ => {
                Some([registry.serving_module()?.id(), self.module]).filter(|[old, new]| old != new)
            }
        }
    }
}

impl Comparison {
    async fn new(
        partitions: &Partitions,
        handle: &PartitionHandle,
        modules: [ModuleId; 2],
        switch: Switch,
    ) -> Outcome<Comparison> {
        let old = fetch(handle, modules[0]).await?;
        let new = fetch(handle, modules[1]).await?;
        with_loader(partitions, move |loader| {
            loader.service_of(&new)?.check_is_runnable().map_err(|refusal| {
                format!("version {} cannot serve: {}", modules[1], refusal.message)
            })?;
            if switch.needs_decisions && !switch.is_rollback {
                open_methods::check(&*loader.service_of(&new)?).map_err(|it| it.message)?;
            }
            // A rollback restores names and code on purpose, and has the marks of dependent data.
            let is_exempt = switch.accepts_loss || switch.is_rollback;
            let mut losses = if is_exempt { Vec::new() } else { loader.losses(&old, &new)? };
            let has_logins = |code| loader.service_of(code).map(|it| has_logins(it.schema()));
            if switch.has_bare_jwts && !is_exempt && !has_logins(&old)? && has_logins(&new)? {
                losses.push(FIRST_LOGINS.to_owned());
            }
            if !losses.is_empty() {
                return Err(format!(
                    "version {} would lose stored data or running code:\n  {}\nTo accept this, add --accept-loss.",
                    switch.module,
                    losses.join("\n  ")
                ));
            }
            let incomplete_results = if is_exempt { Vec::new() } else { loader.incomplete_results(&old, &new)? };
            let has_workflows = loader.has_workflows(&old)?;
            let (old, new) = (loader.service_of(&old)?, loader.service_of(&new)?);
            let timer_conflicts = switch.timer_conflicts(&*old, &*new);
            Ok(Comparison {
                modules,
                switch,
                old,
                new,
                incomplete_results,
                timer_conflicts,
                has_workflows,
            })
        })
        .await
    }

    fn reads_runs(&self) -> bool {
        (self.has_workflows && !self.switch.may_park_runs)
            || !self.incomplete_results.is_empty()
            || !self.timer_conflicts.is_empty()
    }

    async fn read_runs(
        &self,
        handle: &PartitionHandle,
        from: JournalCursor,
    ) -> Outcome<JournalPage> {
        if !self.reads_runs() {
            return Ok(JournalPage { next: from, ..JournalPage::default() });
        }
        let command = WorkflowCommand::new("", RunOperation::ReadUnfinished(from));
        send(
            handle,
            PartitionCommand::Workflows(command),
            Instant::now() + FUNCTION_COMMAND_TIME_MAX,
        )
        .await
    }

    fn check_timer(&self, WaitingMessage { tenant, request }: &WaitingMessage) -> Outcome<()> {
        let Some(conflict) = self.timer_conflicts.get(request) else { return Ok(()) };
        let flag = if self.switch.is_rollback { "--unchecked" } else { "--accept-loss" };
        let message = format!(
            "version {} does not fit the tenant {tenant}: {conflict}. To accept this, add {flag}.",
            self.modules[1]
        );
        Err(Refusal::platform(Code::FailedPrecondition, message))
    }

    fn check_message(
        &self,
        WaitingMessage { tenant, request }: &WaitingMessage,
    ) -> Result<(), String> {
        if !self.incomplete_results.contains(request) {
            return Ok(());
        }
        Err(format!(
            "version {} cannot run a waiting {request} of tenant {tenant}: its result lacks a new \
             field; {FOR_NEW_FIELDS}",
            self.modules[1]
        ))
    }

    fn check_run(&self, Journal { tenant, run, entries }: &Journal) -> Result<(), String> {
        let Switch { tenants, may_park_runs, .. } = &self.switch;
        if !tenants.is_empty() && !is_in_trial(tenants, tenant) {
            return Ok(());
        }
        let has_result = |step| {
            entries.iter().any(|it| {
                it.kind() == EntryKind::Result && it.step == step && it.refusal.is_empty()
            })
        };
        let mut calls = entries.iter().filter(|it| it.kind() == EntryKind::Call);
        let problem = if let Some(call) =
            calls.find(|it| self.incomplete_results.contains(&it.name) && has_result(it.number))
        {
            format!("its stored result of {} lacks a new field; {FOR_NEW_FIELDS}", call.name)
        } else if !may_park_runs
            && let Err(mismatch) = journal_check::check(&*self.new, run, entries)
            // A run waits unharmed for a push while this release cannot run the old code.
            && (self.old.check_is_runnable().is_err()
                || journal_check::check(&*self.old, run, entries).is_ok())
        {
            format!("{mismatch}; to park such runs instead, add --unchecked")
        } else {
            return Ok(());
        };
        Err(format!(
            "version {} cannot continue run {} of tenant {tenant}: {problem}",
            self.modules[1], run.id
        ))
    }
}
