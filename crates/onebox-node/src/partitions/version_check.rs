//! The check before each push, trial and rollback: compares the version that will serve with the
//! running one, and with the stored messages and unfinished runs of all partitions. Its result is one
//! list of losses, each of which needs consent.
//!
//! The first pass stops no request. The leaders then hold their queues for a second pass over what may
//! have changed, and for the switch.

mod comparison;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::workflows::{
    HOLD_MICROS_MAX, JournalCursor, JournalPage, RunOperation, StoredCursor, StoredPage,
    WorkflowCommand,
};
use onebox_service::difference::{Loss, check_consent};
use onebox_service::function::ModuleId;
use onebox_service::function::registry::Registry;
use onebox_service::{Code, Outcome, Refusal};
use prost::Message;
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::comparison::{Comparison, Modules};
use super::Partitions;
use super::leader_commands::send;
use super::pushes::{FUNCTION_COMMAND_TIME_MAX, with_loader};
use crate::partition::handle::PartitionHandle;

/// With more unfinished runs, a hold would delay requests for too long.
const HELD_RUNS_MAX: u64 = 10_000;
/// With more stored messages, only the first pass reads them.
const HELD_MESSAGES_MAX: u64 = 100_000;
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
    /// The names of the losses that have consent.
    pub(crate) accepted: Vec<String>,
    /// Like `may_park_runs`, a flag with which release 0.4.0 has begun a fill.
    pub(crate) accepts_all: bool,
    pub(crate) may_park_runs: bool,
    /// The node accepts JWTs, so the new version must state who may call each method.
    pub(crate) needs_decisions: bool,
    /// The callers of some JWTs have names without a prefix, which a login could have, too.
    pub(crate) has_bare_jwts: bool,
}

/// The inputs of a check that no switch follows.
#[derive(Clone, Default)]
pub(crate) struct Preview {
    /// The bundle of a push, which the cluster may lack.
    pub(crate) code: Option<Vec<u8>>,
    /// The check also converts and checks each row, as the fill would.
    pub(crate) reads_rows: bool,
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
    pub(crate) messages: u64,
    /// The key of the next stored message in the visited partition. `None` until its runs are read.
    #[prost(bytes = "vec", optional, tag = "6")]
    next_stored: Option<Vec<u8>>,
    /// The first loss of each name.
    #[prost(message, repeated, tag = "7")]
    pub(crate) losses: Vec<Loss>,
}

/// The part of a check that one request performs.
pub(crate) struct Check<'a> {
    partitions: &'a Partitions,
    registries: &'a [Registry],
    switch: &'a Switch,
    pub(crate) preview: Preview,
    pub(crate) progress: Progress,
    last: Option<Arc<Comparison>>,
    reads_messages: bool,
}

impl<'a> Check<'a> {
    pub(crate) fn new(
        partitions: &'a Partitions,
        registries: &'a [Registry],
        switch: &'a Switch,
        mut progress: Progress,
    ) -> Check<'a> {
        progress.cursors.resize(registries.len(), JournalCursor::default());
        let preview = Preview::default();
        Check {
            partitions,
            registries,
            switch,
            preview,
            progress,
            last: None,
            reads_messages: true,
        }
    }

    /// Continues the pass. Returns false if the time `until` has come before its end.
    pub(crate) async fn run(&mut self, until: Option<Instant>) -> Outcome<bool> {
        let all = Vec::from_iter(self.partitions.all().zip(self.registries));
        let mut is_late = false;
        while (self.progress.visits as usize) < 2 * all.len() {
            let (handle, registry) = all[self.progress.visits as usize % all.len()];
            match Modules::of(self.switch, registry) {
                Some(_) if is_late => return Ok(false),
                Some(modules) => self.check_page(handle, modules).await?,
                None => self.progress.visits += 1,
            }
            is_late = until.is_some_and(|until| Instant::now() > until);
        }
        Ok(true)
    }

    /// Refuses the switch unless each loss that the check has found has consent.
    pub(crate) fn check_consent(&self) -> Outcome<()> {
        let Switch { module, is_rollback, accepted, accepts_all, .. } = self.switch;
        let losses = if *accepts_all { &[] } else { &self.progress.losses[..] };
        check_consent(losses, accepted).map_err(|losses| {
            let verb = if *is_rollback { "rollback" } else { "push" };
            let message = format!("the {verb} of version {module} has losses:\n{losses}");
            Refusal::platform(Code::FailedPrecondition, message)
        })
    }

    /// Checks what has changed since the first pass began, and switches before anything else changes.
    pub(crate) async fn finish(mut self, switch: impl Future<Output = Outcome<()>>) -> Outcome<()> {
        self.reads_messages = self.progress.messages <= HELD_MESSAGES_MAX;
        let reads = |it: &Arc<Comparison>| it.reads_runs || !it.stored.kinds.is_empty();
        if self.progress.runs > HELD_RUNS_MAX || !self.last.as_ref().is_some_and(reads) {
            return switch.await;
        }
        self.progress.visits = 0;
        for (partition, cursor) in (0..).zip(&mut self.progress.cursors) {
            *cursor = JournalCursor::default();
            cursor.changed_since = self.progress.began_at.get(&partition).copied().unwrap_or(0);
        }
        self.hold(true).await;
        let result = match self.run(None).await.and_then(|_| self.check_consent()) {
            Ok(()) => switch.await,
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

    async fn check_page(&mut self, handle: &PartitionHandle, modules: Modules) -> Outcome<()> {
        let comparison = match self.last.take().filter(|it| it.modules == modules) {
            Some(known) => known,
            None => {
                let inputs = (self.switch.clone(), self.preview.clone());
                let new =
                    Arc::new(Comparison::new(self.partitions, handle, modules, inputs).await?);
                self.progress.add(new.losses.clone());
                new
            }
        };
        self.last = Some(Arc::clone(&comparison));
        let losses = match self.progress.next_stored.take() {
            None => self.check_runs(handle, comparison).await?,
            Some(from) => self.check_stored(handle, comparison, from).await?,
        };
        self.progress.add(losses);
        Ok(())
    }

    async fn check_runs(
        &mut self,
        handle: &PartitionHandle,
        comparison: Arc<Comparison>,
    ) -> Outcome<Vec<Loss>> {
        let progress = &mut self.progress;
        let cursor = &mut progress.cursors[handle.partition as usize];
        let JournalPage { journals, next, time } = match comparison.reads_runs {
            true => read(handle, RunOperation::ReadUnfinished(*cursor)).await?,
            false => JournalPage { next: *cursor, ..JournalPage::default() },
        };
        progress.next_stored = (std::mem::replace(cursor, next) == next).then(Vec::new);
        progress.runs += journals.len() as u64;
        progress.began_at.entry(handle.partition).or_insert(time);
        with_loader(self.partitions, move |_| {
            Ok(journals.iter().filter_map(|it| comparison.check_run(it)).collect())
        })
        .await
    }

    /// Only the first visit reads these. The pass under the hold finds the tenants that have moved.
    async fn check_stored(
        &mut self,
        handle: &PartitionHandle,
        comparison: Arc<Comparison>,
        from: Vec<u8>,
    ) -> Outcome<Vec<Loss>> {
        let is_first_visit = (self.progress.visits as usize) < self.registries.len();
        if !self.reads_messages || !is_first_visit || comparison.stored == StoredCursor::default() {
            self.progress.visits += 1;
            return Ok(Vec::new());
        }
        let cursor = StoredCursor { from, ..comparison.stored.clone() };
        let StoredPage { messages, next } = read(handle, RunOperation::ReadStored(cursor)).await?;
        self.progress.visits += u32::from(next.is_empty());
        self.progress.next_stored = Some(next).filter(|it| !it.is_empty());
        self.progress.messages += messages.len() as u64;
        with_loader(self.partitions, move |loader| {
            let mut losses = loader.check_stored(comparison.code(), &messages)?;
            losses.extend(messages.iter().filter_map(|it| comparison.check_timer(it)));
            Ok(losses)
        })
        .await
    }
}

impl Progress {
    fn add(&mut self, losses: Vec<Loss>) {
        for loss in losses {
            if self.losses.iter().all(|it| it.name != loss.name) {
                self.losses.push(loss);
            }
        }
    }
}

async fn read<T: Message + Default>(
    handle: &PartitionHandle,
    operation: RunOperation,
) -> Outcome<T> {
    let command = PartitionCommand::Workflows(WorkflowCommand::new("", operation));
    send(handle, command, Instant::now() + FUNCTION_COMMAND_TIME_MAX).await
}
