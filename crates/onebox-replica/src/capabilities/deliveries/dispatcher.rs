//! Delivers the messages, webhooks and followed events of a partition.
//!
//! The dispatcher is a pure state machine beside the replica. It finds its work in the published
//! state, and returns [`Action`]s, which its host performs. Each outbox, webhook and followed
//! service of a tenant is one task. Only a parallel webhook has several actions in progress.
//!
//! Outside calls have no order, so `calls` schedules them by endpoint instead.
//!
//! A host polls the dispatcher while its replica leads. That only avoids duplicate work: several
//! dispatchers may run at once, and any may stop at any time, because all progress is in the log.

mod calls;
mod consumer;
mod follow;
mod outbox;
mod producer;
mod resend;
mod retry;
mod slots;
mod value_queues;
mod webhook;

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use onebox_service::delivery::{
    BATCH_MAX, CommittedEvent, DeliveryCommand, DeliveryResponse, EventsPage, ReadEvents,
    Subscription,
};
use onebox_service::delivery_rows::{ACTIVE, DeliveryRow};
use onebox_service::kafka::{Consumer, FetchedRecords};
use onebox_service::keyspace::{self, PLATFORM_TABLE};
use onebox_service::outside_call::{CallQueue, EndpointCalled};
use onebox_service::personal::PersonalFields;
use onebox_service::{Address, Fault, Keyspace, Refusal, Service, TenantId, Time};
use onebox_store::state::{SeenWrites, View};

use self::calls::Calls;
pub use self::calls::{Advice, Answer, CALL_REASON_BYTES_MAX, CALLS_IN_PROGRESS_DEFAULT};
pub use self::consumer::Fetch;
pub use self::producer::Produce;
use self::retry::{Backoff, RETRY_FIRST};
pub use self::retry::{Failure, FailureKind};
use self::slots::Slots;
use crate::capabilities::migrations::unfinished::can_run_requests;
use crate::capabilities::moves::Residence;
use crate::capabilities::recovery;
use crate::capabilities::timelines;
use crate::limits::{ACTIONS_IN_PROGRESS_MAX, ACTIVE_ROWS_PER_POLL_MAX, PARALLEL_ACTIONS_MAX};
use crate::log::rows;
use crate::tenants::directory;

/// Microseconds after which a task that waits checks for commands of operators.
const CHECK_INTERVAL: u64 = 500_000;
/// Milliseconds for which a read waits for new events.
const WAIT_MS: u32 = 1_000;
/// With more tasks than actions in progress, reads do not wait, because they would block other
/// tasks. An idle task then sleeps for this many microseconds per task.
const CROWDED_SLEEP: u64 = 1_000;

/// Microseconds between two searches of a dispatcher without work. New rows end this wait.
const IDLE_SEARCH_INTERVAL: u64 = 200_000;

/// The settings of a dispatcher.
#[derive(Debug, Clone, Copy)]
pub struct DispatcherConfig {
    /// Messages or events in one batch.
    pub batch_max: usize,
    /// Microseconds between two attempts to reach a service.
    pub service_retry_max: u64,
    /// Microseconds between two attempts to reach a webhook, or a tenant that does not exist.
    pub slow_retry_max: u64,
}

impl Default for DispatcherConfig {
    fn default() -> DispatcherConfig {
        DispatcherConfig {
            batch_max: BATCH_MAX,
            service_retry_max: 5_000_000,
            slow_retry_max: 60_000_000,
        }
    }
}

/// Identifies a task.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskId {
    /// The kind of work.
    pub kind: TaskKind,
    /// The tenant.
    pub tenant: TenantId,
    /// The name of the outbox, the subscription or the followed service.
    /// An action of a parallel webhook appends `#` and its number.
    pub name: String,
}

/// The kinds of tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TaskKind {
    /// Delivers the messages of an outbox.
    Outbox,
    /// Delivers the events of a subscription.
    Webhook,
    /// Reads and executes the events of another service.
    Follow,
    /// Sends an outside call, or stores the results of such calls.
    Call,
    /// Delivers the events of a parallel subscription.
    ParallelWebhook,
    /// Fetches and executes the records of a Kafka topic.
    Consumer,
}

impl TaskKind {
    /// Returns the number of slots that the tasks of this kind share.
    fn actions_max(self) -> usize {
        match self {
            TaskKind::ParallelWebhook => PARALLEL_ACTIONS_MAX,
            TaskKind::Outbox | TaskKind::Call => ACTIONS_IN_PROGRESS_MAX,
            // These tasks keep their slots while they wait for events, and may all have one tenant.
            TaskKind::Webhook | TaskKind::Follow | TaskKind::Consumer => {
                2 * ACTIONS_IN_PROGRESS_MAX
            }
        }
    }
}

/// Work for the host. The host must complete each action once, if necessary after a timeout.
#[derive(Debug, Clone)]
pub enum Action {
    /// Sends a command to the leader of a tenant.
    Execute(Address, DeliveryCommand),
    /// Reads the events of a tenant.
    Read(Address, ReadEvents),
    /// Makes one attempt of an outside call.
    Call {
        /// The call.
        call: Box<EndpointCalled>,
        /// The time until its deadline, at which the host ends the attempt.
        micros_left: u64,
    },
    /// Sends an event to the receiver of a subscription.
    Post(Post),
    /// Writes events to a Kafka topic.
    Produce(Produce),
    /// Reads records of a Kafka topic.
    Fetch(Fetch),
}

/// An event for the receiver of a subscription.
#[derive(Debug, Clone)]
pub struct Post {
    /// The URL.
    pub url: String,
    /// The key for the signature.
    pub secret: String,
    /// The key for a second signature, and the time until which it signs.
    pub old_secret: (String, Time),
    /// The event.
    pub event: CommittedEvent,
}

/// The result of an [`Action`].
#[derive(Debug, Clone)]
pub enum Completion {
    /// The command succeeded.
    Executed(DeliveryResponse),
    /// The events.
    Read(EventsPage),
    /// The endpoint has responded to an outside call.
    Answered(Answer),
    /// The records of a topic.
    Fetched(FetchedRecords),
    /// The receiver has accepted the event, or the broker all events.
    Posted,
    /// The action has not succeeded.
    Failed(Failure),
}

impl Completion {
    /// Creates a [temporary](FailureKind::Temporary) failure.
    pub fn failed(error: impl Into<String>) -> Completion {
        Completion::Failed(Failure::new(FailureKind::Temporary, error))
    }
}

impl From<Refusal> for Completion {
    fn from(refusal: Refusal) -> Completion {
        Completion::Failed(refusal.into())
    }
}

/// The dispatcher of one partition. See the module's documentation.
pub struct Dispatcher {
    config: DispatcherConfig,
    service: &'static str,
    followed: &'static [(&'static str, &'static str)],
    personal: Option<&'static PersonalFields>,
    /// False while the active module waits for a push.
    can_run_code: bool,
    /// The newest tenant that follows the other services.
    last_tenant: TenantId,
    /// The tenant before the first one of this partition.
    no_tenant: TenantId,
    seen: SeenWrites,
    /// The uptime from which a poll searches even without work.
    search_at: u64,
    /// The key at which the search for active rows continues. `None` for the first key.
    search_from: Option<Vec<u8>>,
    /// The tasks of each kind have their own limit, so that hanging webhooks delay no messages.
    queues: BTreeMap<TaskKind, Queue>,
    calls: Calls,
}

#[derive(Default)]
struct Queue {
    tasks: BTreeMap<TaskId, Box<dyn Task>>,
    slots: Slots,
    /// The end of the last sleep of each parallel webhook. A completion ends the sleep earlier.
    alarms: BTreeMap<TaskId, u64>,
}

impl Queue {
    fn complete_started(&mut self, now: u64, action: &TaskId, completion: Completion) {
        let (name, number) = action.name.rsplit_once('#').expect("the action has a number");
        let id = TaskId { name: name.to_owned(), ..*action };
        self.slots.release(id.tenant);
        // The task of a removed tenant ends before its actions.
        if let Some(task) = self.tasks.get_mut(&id) {
            task.complete_started(now, number.parse().expect("the number is valid"), completion);
        }
        if let Some(due) = self.alarms.remove(&id) {
            self.slots.wake(now, due, id);
        }
    }
}

trait Task: Send {
    /// Returns the next step.
    fn step(&mut self, context: &TaskContext<'_>) -> Result<Step, Fault>;
    /// Receives the result of the last action.
    fn complete(&mut self, now: u64, completion: Completion);
    /// Receives the result of an action of [`Step::Start`].
    fn complete_started(&mut self, _now: u64, _number: u64, _completion: Completion) {}
}

enum Step {
    Perform(Box<Action>),
    /// Performs an action with this number. The task takes further steps meanwhile.
    Start(u64, Box<Action>),
    /// Replaces the task by one of another kind.
    Become(TaskKind),
    SleepUntil(u64),
    End,
}

struct TaskContext<'c> {
    now: u64,
    state: &'c dyn Keyspace,
    tenant: TenantId,
    name: &'c str,
    /// The service and the tenant of the task.
    own: Address,
    config: DispatcherConfig,
    wait_ms: u32,
    followed: &'static [(&'static str, &'static str)],
    personal: Option<&'static PersonalFields>,
}

impl TaskContext<'_> {
    /// Sends a command to the tenant of the task.
    fn execute(&self, command: DeliveryCommand) -> Step {
        Step::Perform(Box::new(Action::Execute(self.own.clone(), command)))
    }

    /// Reads the next events of this tenant's name from a service.
    fn read(&self, service: &str, after: &str, types: &[String]) -> Step {
        let (limit, wait_ms) = (self.config.batch_max as u32, self.wait_ms);
        let read = ReadEvents { after: after.to_owned(), types: types.to_vec(), limit, wait_ms };
        Step::Perform(Box::new(Action::Read(Address::new(service, &self.own.tenant), read)))
    }
}

impl Dispatcher {
    /// Creates a dispatcher without tasks. `has_default_tenant` is true in the home partition of
    /// the tenant `default`.
    pub fn new(
        service: &dyn Service,
        config: DispatcherConfig,
        has_default_tenant: bool,
    ) -> Dispatcher {
        let no_tenant = if has_default_tenant { TenantId::PLATFORM } else { TenantId::DEFAULT };
        Dispatcher {
            config,
            no_tenant,
            service: service.schema().name,
            followed: service.followed_events(),
            personal: service.personal_fields(),
            can_run_code: true,
            last_tenant: no_tenant,
            seen: SeenWrites::default(),
            search_at: 0,
            search_from: None,
            queues: BTreeMap::new(),
            calls: Calls::default(),
        }
    }

    /// Limits the attempts in progress at an endpoint.
    pub fn limit_calls(&mut self, endpoint: &str, max: usize) {
        self.calls.limit(endpoint, max);
    }

    /// Sets the estimated log time for the next poll. Retries and deadlines of outside calls need
    /// it, because the time of the state stands still without new entries.
    pub fn set_log_time(&mut self, time: Time) {
        self.calls.set_log_time(time.0);
    }

    /// Takes the followed events and the marks of a pushed service from the state of the next poll.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn follow_pushes(&mut self, service: &dyn Service, state: &View) -> Result<(), Fault> {
        let Some(pushed) = service.pushed() else { return Ok(()) };
        let active = pushed.active(state)?;
        self.personal = active.personal_fields();
        self.can_run_code = can_run_requests(service, state)?;
        let followed = active.followed_events();
        if std::mem::replace(&mut self.followed, followed) != followed {
            self.last_tenant = self.no_tenant;
        }
        Ok(())
    }

    /// Passes the actions that are due to `perform`. `now` is the uptime in microseconds. `state`
    /// must contain only committed entries.
    ///
    /// # Errors
    /// The fault of reading a row. The next poll continues.
    pub fn poll(
        &mut self,
        now: u64,
        state: &View,
        perform: &mut dyn FnMut(TaskId, Action),
    ) -> Result<(), Fault> {
        if state.was_flushed_since(&self.seen) {
            self.search_at = now;
        }
        self.add_new_rows(now, state);
        if now < self.search_at && self.is_idle() {
            return Ok(());
        }
        if !self.can_run_code || timelines::is_paused(state)? || recovery::is_unrecorded(state)? {
            return Ok(());
        }

        self.find_tenants(now, state)?;
        self.find_active_rows(now, state)?;
        self.search_at = now + IDLE_SEARCH_INTERVAL;
        self.calls.poll(now, state, (self.service, self.config), self.personal, perform)?;
        let mut replacements = Vec::new();
        for (kind, Queue { tasks, slots, alarms }) in &mut self.queues {
            let is_parallel = *kind == TaskKind::ParallelWebhook;
            let is_crowded = tasks.len() > ACTIONS_IN_PROGRESS_MAX;
            while let Some(id) = slots.take(now) {
                let mut step = || {
                    let tenant = &directory::tenant_name(state, id.tenant)?;
                    let context = TaskContext {
                        now,
                        state,
                        tenant: id.tenant,
                        name: &id.name,
                        own: Address::new(self.service, tenant),
                        config: self.config,
                        followed: self.followed,
                        personal: self.personal,
                        wait_ms: if is_crowded { 0 } else { WAIT_MS },
                    };
                    match crate::is_removed(state, id.tenant)? {
                        true => Ok(Step::End),
                        false if Residence::of(state, id.tenant)?.is_suspended => {
                            Ok(Step::SleepUntil(now + RETRY_FIRST))
                        }
                        false => tasks.get_mut(&id).expect("a due task exists").step(&context),
                    }
                };
                let step = step();
                if !matches!(step, Ok(Step::Perform(_) | Step::Start(..))) {
                    slots.release(id.tenant);
                }
                match step {
                    Ok(Step::Perform(action)) => perform(id, *action),
                    Ok(Step::Start(number, action)) => {
                        perform(TaskId { name: format!("{}#{number}", id.name), ..id }, *action);
                        slots.sleep_until(now, id);
                    }
                    Ok(Step::Become(kind)) => {
                        tasks.remove(&id);
                        replacements.push(TaskId { kind, ..id });
                    }
                    Ok(Step::SleepUntil(due)) => {
                        alarms.extend(is_parallel.then(|| (id.clone(), due)));
                        slots.sleep_until(due, id);
                    }
                    Ok(Step::End) => {
                        tasks.remove(&id);
                        alarms.remove(&id);
                    }
                    Err(fault) => {
                        slots.sleep_until(now, id);
                        return Err(fault);
                    }
                }
            }
        }
        replacements.into_iter().for_each(|id| self.add_task(now, id));
        Ok(())
    }

    /// Receives the result of an action. The next poll continues its task.
    ///
    /// # Panics
    /// If this dispatcher does not have the task.
    pub fn complete(&mut self, now: u64, id: TaskId, completion: Completion) {
        if id.kind == TaskKind::Call {
            return self.calls.complete(now, &id, completion);
        }
        let queue = self.queues.entry(id.kind).or_default();
        if id.kind == TaskKind::ParallelWebhook {
            return queue.complete_started(now, &id, completion);
        }
        let task = queue.tasks.get_mut(&id).expect("a task with an action in progress exists");
        let is_idle = matches!(&completion, Completion::Read(page) if page.events.is_empty());
        task.complete(now, completion);
        let sleeps = is_idle && queue.tasks.len() > ACTIONS_IN_PROGRESS_MAX;
        let sleep = if sleeps { CROWDED_SLEEP * queue.tasks.len() as u64 } else { 0 };
        queue.slots.release(id.tenant);
        queue.slots.sleep_until(now + sleep, id);
    }

    /// Lets each new tenant follow the other services.
    fn find_tenants(&mut self, now: u64, state: &dyn Keyspace) -> Result<(), Fault> {
        if directory::last_tenant(state)? == self.last_tenant {
            return Ok(());
        }
        for tenant in directory::ids(state)?.after(self.last_tenant) {
            self.last_tenant = tenant;
            for (source, _) in self.followed {
                let name = (*source).to_owned();
                self.add_task(now, TaskId { kind: TaskKind::Follow, tenant, name });
            }
        }
        Ok(())
    }

    /// Returns true if only a new entry can bring work.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.followed.is_empty()
            && self.search_from.is_none()
            && self.calls.is_empty()
            && self.queues.values().all(|queue| queue.tasks.is_empty())
    }

    /// Adds the rows that new entries have activated.
    fn add_new_rows(&mut self, now: u64, state: &View) {
        let (head, end) = active_rows();
        for key in state.new_keys(&mut self.seen, (&head, &end)) {
            match task_of(&key[head.len()..]) {
                id if id.kind == TaskKind::Call => self.calls.add(now, id, true),
                id => self.add_task(now, id),
            }
        }
    }

    /// Searches the next part of the index. This finds the work of earlier leaders, and writes that were
    /// flushed between two polls.
    fn find_active_rows(&mut self, now: u64, state: &View) -> Result<(), Fault> {
        let (head, end) = active_rows();
        let from = self.search_from.take().unwrap_or_else(|| head.clone());
        let mut count = 0;
        state.scan(&from, &end, &mut |key, _| {
            if count == ACTIVE_ROWS_PER_POLL_MAX {
                self.search_from = Some(key.to_vec());
                return ControlFlow::Break(());
            }
            count += 1;
            self.add_task(now, task_of(&key[head.len()..]));
            ControlFlow::Continue(())
        })
    }

    fn add_task(&mut self, now: u64, id: TaskId) {
        if id.kind == TaskKind::Webhook
            && let Some(queue) = self.queues.get(&TaskKind::ParallelWebhook)
            && queue.tasks.contains_key(&TaskId { kind: TaskKind::ParallelWebhook, ..id.clone() })
        {
            return;
        }
        let queue = self.queues.entry(id.kind).or_default();
        if queue.tasks.contains_key(&id) {
            return;
        }
        let task: Box<dyn Task> = match id.kind {
            TaskKind::Call => return self.calls.add(now, id, false),
            TaskKind::Consumer => Box::<consumer::ConsumerTask>::default(),
            TaskKind::Outbox => Box::<outbox::OutboxTask>::default(),
            TaskKind::Webhook | TaskKind::ParallelWebhook => {
                Box::new(webhook::WebhookTask::new(id.kind, self.config))
            }
            TaskKind::Follow => Box::new(follow::FollowTask::new(now)),
        };
        queue.tasks.insert(id.clone(), task);
        queue.slots.sleep_until(now, id);
    }
}

/// Returns the range of the index of active rows.
fn active_rows() -> (Vec<u8>, Vec<u8>) {
    let mut head = Vec::new();
    keyspace::pack_head(TenantId::PLATFORM, PLATFORM_TABLE, ACTIVE, &mut head);
    (head.clone(), keyspace::end_of_prefix(head))
}

fn task_of(fields: &[u8]) -> TaskId {
    let (index, tenant, name): (u32, u64, String) = rows::unpack(fields);
    let kind = match index {
        Subscription::INDEX => TaskKind::Webhook,
        Consumer::INDEX => TaskKind::Consumer,
        CallQueue::INDEX => TaskKind::Call,
        _ => TaskKind::Outbox,
    };
    TaskId { kind, tenant: TenantId(tenant), name }
}
