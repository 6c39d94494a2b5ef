//! The check before each push, trial and rollback: compares the version that will serve with the
//! running one, and with the unfinished runs and waiting results of all partitions.
//!
//! The check stops no request. A run that takes another step after it is parked by a mismatch.

use std::sync::Arc;

use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::workflows::{
    Journal, JournalCursor, JournalPage, RunOperation, WaitingMessage, WorkflowCommand,
};
use onebox_service::function::ModuleId;
use onebox_service::function::registry::Registry;
use onebox_service::journal::EntryKind;
use onebox_service::{Outcome, Service, workflow};
use prost::Message;
use tokio::time::Instant;

use super::Partitions;
use super::leader_commands::send;
use super::pushes::{FUNCTION_COMMAND_TIME_MAX, fetch, with_loader};
use crate::partition::handle::PartitionHandle;

const FOR_NEW_FIELDS: &str = "make the field `optional` and handle its absence";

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
}

/// The position of a check that takes several requests.
#[derive(Clone, Message)]
pub(crate) struct Progress {
    /// The finished visits of partitions. A second pass finds the tenants that have moved.
    #[prost(uint32, tag = "1")]
    visits: u32,
    #[prost(message, repeated, tag = "2")]
    cursors: Vec<JournalCursor>,
    #[prost(uint64, tag = "3")]
    pub(crate) runs: u64,
}

/// The running version and the next one.
struct Comparison {
    modules: [ModuleId; 2],
    switch: Switch,
    old: Arc<dyn Service>,
    new: Arc<dyn Service>,
    incomplete_results: Vec<String>,
}

/// Returns the progress if the time `until` has come before the end of the check.
pub(crate) async fn check(
    partitions: &Partitions,
    registries: &[Registry],
    switch: &Switch,
    mut progress: Progress,
    until: Option<Instant>,
) -> Outcome<Option<Progress>> {
    let all = Vec::from_iter(partitions.all().zip(registries));
    progress.cursors.resize(all.len(), JournalCursor::default());
    let mut last: Option<Arc<Comparison>> = None;
    while (progress.visits as usize) < 2 * all.len() {
        let position = progress.visits as usize % all.len();
        let (handle, registry) = all[position];
        let Some(modules) = switch.modules_in(registry) else {
            progress.visits += 1;
            continue;
        };
        let comparison = match last.filter(|it| it.modules == modules) {
            Some(known) => known,
            None => Arc::new(Comparison::new(partitions, handle, modules, switch.clone()).await?),
        };
        last = Some(Arc::clone(&comparison));
        let cursor = &mut progress.cursors[position];
        cursor.with_messages = !comparison.incomplete_results.is_empty();
        let JournalPage { journals, mut next, messages } =
            comparison.read_runs(handle, *cursor).await?;
        // A leader of release 0.2.0 drops this field.
        next.with_messages = cursor.with_messages;
        progress.visits += u32::from(std::mem::replace(cursor, next) == next);
        progress.runs += journals.len() as u64;
        with_loader(partitions, move |_| {
            messages.iter().try_for_each(|it| comparison.check_message(it))?;
            journals.iter().try_for_each(|it| comparison.check_run(it))
        })
        .await?;
        if until.is_some_and(|until| Instant::now() > until) {
            return Ok(Some(progress));
        }
    }
    Ok(None)
}

impl Switch {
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
            // A rollback restores names and code on purpose, and has the marks of dependent data.
            let is_exempt = switch.accepts_loss || switch.is_rollback;
            let losses = if is_exempt { Vec::new() } else { loader.losses(&old, &new)? };
            if !losses.is_empty() {
                return Err(format!(
                    "version {} would lose stored data or running code:\n  {}\nTo accept this, add --accept-loss.",
                    switch.module,
                    losses.join("\n  ")
                ));
            }
            let incomplete_results = if is_exempt { Vec::new() } else { loader.incomplete_results(&old, &new)? };
            Ok(Comparison { modules, switch, old: loader.service_of(&old)?, new: loader.service_of(&new)?, incomplete_results })
        })
        .await
    }

    async fn read_runs(
        &self,
        handle: &PartitionHandle,
        from: JournalCursor,
    ) -> Outcome<JournalPage> {
        if self.switch.may_park_runs && self.incomplete_results.is_empty() {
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
        if !tenants.is_empty() && !tenants.contains(tenant) {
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
            && let Err(mismatch) = workflow::check(&*self.new, run, entries)
            && workflow::check(&*self.old, run, entries).is_ok()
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
