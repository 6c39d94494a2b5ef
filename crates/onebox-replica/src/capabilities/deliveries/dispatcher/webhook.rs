//! Delivers the events of a subscription to its receiver: takes the lease, reads events, posts them,
//! and stores the progress. After a failover, the events since the stored progress repeat.
//!
//! A parallel subscription has several actions in progress: posts, one read for each [`Purpose`], and
//! one command. Any other subscription has one value for all events, and one action at a time.
//!
//! Invariant: a value has at most one post in progress, even across the leases of this task. Its
//! next event is posted only after the receiver has accepted the previous one, or after the command
//! that parks the previous one has succeeded.

use std::collections::{BTreeMap, BTreeSet};

use onebox_service::delivery::{
    Acquire, Advance, CommittedEvent, DeliveryCommand, DeliveryResponse, EventsPage, Subscription,
    SubscriptionAction, is_idle_store_due,
};
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::mutant::mutant;
use onebox_service::ordering::{Mark, OrderingField, PageSummary, short_value};
use onebox_service::person::erased_at;
use onebox_service::{Fault, Time};

use super::resend::Resend;
use super::retry::{Failure, FailureKind, has_room_to_park};
use super::value_queues::{Queue, ValueQueues};
use super::{
    Action, Backoff, CHECK_INTERVAL, Completion, DispatcherConfig, Post, Step, Task, TaskContext,
    TaskKind, producer,
};

/// Microseconds after which the progress is stored although more events wait. It limits the
/// duplicates after a failover.
const STORE_INTERVAL: u64 = 200_000;

pub(super) struct WebhookTask {
    /// Parallel subscriptions have their own slots.
    is_parallel: bool,
    config: DispatcherConfig,
    lease: Option<Lease>,
    /// The actions in progress by their numbers, each with the epoch of its lease.
    started: BTreeMap<u64, (Option<u64>, Work)>,
    last_number: u64,
    /// Delays the next request for the lease.
    backoff: Backoff,
}

enum Work {
    /// A command, and the value whose event it parks.
    Command(Option<String>),
    Read(Purpose, Mark),
    Post(Purpose, String),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Purpose {
    /// The first read or post of an event.
    First,
    /// The read of events that did not fit into their queue, or a post after a failure.
    Again,
    /// The read or post of a parked event.
    Resend,
}

/// A summary of the actions in progress.
#[derive(Default)]
struct Busy<'t> {
    has_command: bool,
    reads: BTreeSet<Purpose>,
    posts: usize,
    retries: usize,
    is_resending: bool,
    values: BTreeSet<&'t String>,
}

/// The progress under one lease.
struct Lease {
    /// The subscription, as of the last command.
    row: Subscription,
    field: OrderingField,
    queues: ValueQueues,
    resend: Resend,
    /// The values whose first event the next commands park.
    parking: BTreeSet<String>,
    /// The delay and the error of each kind of read whose last attempt failed.
    failed_reads: BTreeMap<Purpose, (Backoff, String)>,
    /// The value for which events were last read again. The values take turns.
    reread: String,
    /// The time at which a read last found no new events.
    idle_at: Option<u64>,
    /// The receiver is gone, and the next command pauses the subscription.
    pauses: bool,
    /// The next command stores this number of partitions of the topic.
    topic_partitions: Option<u32>,
    /// See [`Subscription::oversized_event`].
    oversized_event: String,
    has_changed: bool,
    /// The next action stores the progress, without the usual interval.
    is_urgent: bool,
    stored_at: u64,
    /// The other events that reads have passed since then.
    passed: u64,
}

impl WebhookTask {
    pub(super) fn new(kind: TaskKind, config: DispatcherConfig) -> WebhookTask {
        let (lease, started, last_number, backoff) = Default::default();
        let is_parallel = kind == TaskKind::ParallelWebhook;
        WebhookTask { is_parallel, config, lease, started, last_number, backoff }
    }

    fn complete_command(&mut self, now: u64, completion: Completion) {
        if let Completion::Executed(DeliveryResponse { mut subscriptions, open_values, .. }) =
            completion
            && let Some(row) = subscriptions.pop()
            && !row.is_paused
        {
            self.backoff = Backoff::default();
            match &mut self.lease {
                // A slow commit must not use up the interval.
                Some(lease) => (lease.row, lease.stored_at) = (row, now),
                None => {
                    self.lease = Some(Lease::new(now, ValueQueues::new(&row, open_values), row))
                }
            }
        } else {
            // The command may still arrive. A new epoch keeps it from moving the marks back.
            self.lease = None;
            self.backoff.fail(now);
        }
    }

    fn epoch(&self) -> Option<u64> {
        self.lease.as_ref().map(|lease| lease.row.epoch)
    }
}

impl Task for WebhookTask {
    fn step(&mut self, context: &TaskContext<'_>) -> Result<Step, Fault> {
        let TaskContext { now, state, tenant, name, config, .. } = *context;
        let is_active = |it: &Subscription| {
            !it.is_paused && !it.url.is_empty() && (it.parallel.is_some() || !self.is_parallel)
        };
        let Some(stored) = Subscription::get(state, tenant, &name)?.filter(is_active) else {
            self.lease = None;
            let is_over = self.started.is_empty();
            return Ok(if is_over { Step::End } else { Step::SleepUntil(now + CHECK_INTERVAL) });
        };
        if stored.parallel.is_some() && !self.is_parallel {
            return Ok(Step::Become(TaskKind::ParallelWebhook));
        }
        self.lease.take_if(|lease| lease.row.epoch < stored.epoch);
        let busy = Busy::of(&self.started, self.epoch());
        let mut wake = self.backoff.waits_until(now, config.service_retry_max);
        let next = match &mut self.lease {
            Some(lease) => lease.next_work(context, &busy)?,
            None if busy.has_command || wake.is_some() => None,
            None => Some((Work::Command(None), acquire(context, stored))),
        };
        let Some((work, Step::Perform(action))) = next else {
            wake = wake.or_else(|| self.lease.as_ref()?.next_time(context));
            return Ok(Step::SleepUntil(wake.unwrap_or(u64::MAX).min(now + CHECK_INTERVAL)));
        };
        if shows_erased_person(context, &action)? {
            // The next lease reads the events again, as after a failover.
            self.lease = None;
            return self.step(context);
        }
        self.last_number += 1;
        self.started.insert(self.last_number, (self.epoch(), work));
        Ok(match self.is_parallel {
            true => Step::Start(self.last_number, action),
            false => Step::Perform(action),
        })
    }

    fn complete(&mut self, now: u64, completion: Completion) {
        self.complete_started(now, self.last_number, completion);
    }

    fn complete_started(&mut self, now: u64, number: u64, completion: Completion) {
        let started = self.started.remove(&number).filter(|(epoch, _)| *epoch == self.epoch());
        match (started.map(|(_, work)| work), &mut self.lease) {
            (Some(Work::Command(_)), _) => self.complete_command(now, completion),
            (Some(Work::Read(purpose, after)), Some(lease)) => match completion {
                Completion::Read(page) => {
                    lease.add_page(now, (purpose, after), page, self.config.batch_max);
                }
                Completion::Failed(failure) => lease.fail_read(now, purpose, failure),
                other => unreachable!("{other:?} is not the result of a read"),
            },
            (Some(Work::Post(purpose, value)), Some(lease)) => {
                lease.complete_post(now, purpose, value, completion);
            }
            // The action belongs to an earlier lease.
            (None, _) | (_, None) => {}
        }
    }
}

impl<'t> Busy<'t> {
    fn of(started: &'t BTreeMap<u64, (Option<u64>, Work)>, current: Option<u64>) -> Busy<'t> {
        let mut busy = Busy::default();
        for (epoch, work) in started.values() {
            match work {
                Work::Command(parked) => {
                    busy.has_command = true;
                    busy.values.extend(parked);
                }
                Work::Read(purpose, _) => {
                    busy.reads.extend((*epoch == current).then_some(*purpose))
                }
                Work::Post(purpose, value) => {
                    busy.posts += 1;
                    busy.retries += usize::from(*purpose == Purpose::Again);
                    busy.is_resending |= *purpose == Purpose::Resend;
                    busy.values.insert(value);
                }
            }
        }
        busy
    }
}

impl Lease {
    fn new(now: u64, queues: ValueQueues, row: Subscription) -> Lease {
        Lease {
            field: row.order_by.clone().unwrap_or_default(),
            has_changed: !row.error.is_empty() && row.parallel.is_some(),
            is_urgent: false,
            row,
            queues,
            resend: Resend::default(),
            parking: BTreeSet::new(),
            failed_reads: BTreeMap::new(),
            reread: String::new(),
            idle_at: None,
            pauses: false,
            topic_partitions: None,
            oversized_event: String::new(),
            stored_at: now,
            passed: 0,
        }
    }

    fn next_work(
        &mut self,
        context: &TaskContext<'_>,
        busy: &Busy<'_>,
    ) -> Result<Option<(Work, Step)>, Fault> {
        if !busy.has_command {
            let is_urgent = self.is_urgent
                || self.pauses
                || !self.parking.is_empty()
                || self.resend.has_result();
            if is_urgent || (self.has_changed && context.now >= self.stored_at + STORE_INTERVAL) {
                return Ok(Some(self.store(context)));
            }
            if self.row.parallel.is_some() || self.queues.is_empty() {
                self.resend.begin(context, self.row.resend_from)?;
            }
        }
        if self.pauses || busy.posts >= self.requests_max() {
            return Ok(None);
        }
        // An ordered receiver gets nothing else while it delays a parked event.
        if self.row.parallel.is_none() && !matches!(self.resend, Resend::Idle) {
            return Ok(self.next_resend(context, busy));
        }
        let next = self.next_resend(context, busy).or_else(|| self.next_post(context, busy));
        Ok(next.or_else(|| self.next_read(context, busy)))
    }

    /// Returns the next time at which a retry or a store is due.
    fn next_time(&self, &TaskContext { now, config, .. }: &TaskContext<'_>) -> Option<u64> {
        let retries = self.queues.iter().map(|(_, queue)| queue.backoff());
        let retries = retries.chain(self.resend.backoff());
        let retries = retries.filter_map(|it| it.waits_until(now, config.slow_retry_max));
        let store =
            Some(self.stored_at + STORE_INTERVAL).filter(|at| self.has_changed && *at > now);
        let reads = self.failed_reads.values();
        let reads = reads.filter_map(|(it, _)| it.waits_until(now, config.service_retry_max));
        retries.chain(reads).chain(store).min()
    }

    fn requests_max(&self) -> usize {
        self.row.parallel.as_ref().map_or(1, |it| it.requests_max.max(1) as usize)
    }

    /// Returns the values that may be posted now. Retries get half of the requests, because they
    /// may all hang.
    fn due_values<'l>(
        &'l self,
        context: &TaskContext<'_>,
        busy: &Busy<'_>,
    ) -> impl Iterator<Item = (&'l String, &'l Queue)> {
        let may_retry = busy.retries < self.requests_max().div_ceil(2);
        self.queues.iter().filter(move |(value, queue)| {
            (may_retry || !queue.is_failing())
                && queue.backoff().waits_until(context.now, context.config.slow_retry_max).is_none()
                && !busy.values.contains(*value)
                && !self.parking.contains(*value)
        })
    }

    /// Posts the retry that has waited longest, or else the earliest event.
    fn next_post(&self, context: &TaskContext<'_>, busy: &Busy<'_>) -> Option<(Work, Step)> {
        let (value, queue, event) = self
            .due_values(context, busy)
            .filter_map(|(value, queue)| Some((value, queue, queue.next_event()?)))
            .min_by_key(|(_, it, event)| {
                (!it.is_failing(), it.backoff().failed_at(), event.sequence)
            })?;
        let purpose = if queue.is_failing() { Purpose::Again } else { Purpose::First };
        let batch = producer::next_batch(&context.own, &self.row, queue);
        let step = match batch {
            Some(batch) => Step::Perform(Box::new(Action::Produce(batch))),
            None => post(&self.row, event),
        };
        Some((Work::Post(purpose, value.clone()), step))
    }

    fn next_resend(&self, context: &TaskContext<'_>, busy: &Busy<'_>) -> Option<(Work, Step)> {
        if let Some(position) = self.resend.read_after() {
            let after = Mark { position: position.to_owned(), sequence: 0 };
            return self.read(context, busy, Purpose::Resend, &after);
        }
        let event = self.resend.due_event(context).filter(|_| !busy.is_resending)?;
        let value = short_value(self.field.value_of(event));
        (!busy.values.contains(&value))
            .then(|| (Work::Post(Purpose::Resend, value), post(&self.row, event)))
    }

    /// Reads events, because a request is free and no due value has an event in memory.
    fn next_read(&mut self, context: &TaskContext<'_>, busy: &Busy<'_>) -> Option<(Work, Step)> {
        let next = self.due_values(context, busy).min_by_key(|(value, _)| **value <= self.reread);
        if let Some((value, queue)) = next
            && let Some(read) = self.read(context, busy, Purpose::Again, queue.finished())
        {
            self.reread = value.clone();
            return Some(read);
        }
        // The reads of a crowded dispatcher do not wait for events.
        if context.wait_ms == 0 && self.idle_at.is_some_and(|at| context.now < at + CHECK_INTERVAL)
        {
            return None;
        }
        self.read(context, busy, Purpose::First, self.queues.read_after()?)
    }

    fn read(
        &self,
        context: &TaskContext<'_>,
        busy: &Busy<'_>,
        purpose: Purpose,
        after: &Mark,
    ) -> Option<(Work, Step)> {
        let TaskContext { now, config, .. } = *context;
        let failed = self.failed_reads.get(&purpose);
        let until = failed.and_then(|(it, _)| it.waits_until(now, config.service_retry_max));
        (until.is_none() && !busy.reads.contains(&purpose)).then(|| {
            let read = context.read(&context.own.service, &after.position, &self.row.types);
            (Work::Read(purpose, after.clone()), read)
        })
    }

    /// Stores the progress, together with the result of a resend or with one event to park.
    fn store(&mut self, context: &TaskContext<'_>) -> (Work, Step) {
        let (resent, mut park) = self.resend.take_result().unwrap_or_default();
        let value = if resent == 0 { self.parking.pop_first() } else { None };
        if let Some(value) = value.as_ref().filter(|_| has_room_to_park(&self.row)) {
            park = self.queues.finish(value);
        }
        let read_error = self.failed_reads.values().map(|(_, error)| error.as_str()).next();
        let mut advance = Advance {
            epoch: self.row.epoch,
            error: read_error.unwrap_or(self.resend.error()).to_owned(),
            park,
            resent,
            pauses: self.pauses,
            topic_partitions: self.topic_partitions.take(),
            oversized_event: self.oversized_event.clone(),
            ..Advance::default()
        };
        self.queues.report(&mut advance);
        self.is_urgent = false;
        (self.has_changed, self.stored_at, self.passed) = (false, context.now, 0);
        (Work::Command(value), command(context, SubscriptionAction::Advance(advance)))
    }

    fn add_page(
        &mut self,
        now: u64,
        (purpose, after): (Purpose, Mark),
        page: EventsPage,
        queue_max: usize,
    ) {
        self.has_changed |= self.failed_reads.remove(&purpose).is_some();
        match purpose {
            Purpose::Resend => return self.resend.add_page(page),
            Purpose::First if self.row.parallel.is_none() => return self.add_in_order(now, page),
            Purpose::First => {
                self.idle_at = (page.events.is_empty() && page.is_at_end).then_some(now)
            }
            Purpose::Again => {}
        }
        self.passed += page.passed_or_many();
        self.has_changed |=
            !page.events.is_empty() || is_idle_store_due(now - self.stored_at, self.passed);
        self.queues.add(&PageSummary::new(&self.field, after, &page), &page.events, queue_max);
        if self.queues.iter().all(|(_, queue)| queue.next_event().is_some()) {
            // Another read has brought the events, so the failed one is not repeated.
            self.has_changed |= self.failed_reads.remove(&Purpose::Again).is_some();
        }
    }

    fn add_in_order(&mut self, now: u64, page: EventsPage) {
        self.passed += page.passed_or_many();
        let is_due = is_idle_store_due(now - self.stored_at, self.passed);
        self.is_urgent |= page.events.is_empty() && (is_due || !self.row.error.is_empty());
        self.queues.add_in_order(page);
    }

    fn fail_read(&mut self, now: u64, purpose: Purpose, failure: Failure) {
        if purpose == Purpose::Resend && self.resend.search_from_beginning(&failure) {
            return;
        }
        let (backoff, last_error) = self.failed_reads.entry(purpose).or_default();
        backoff.fail(now);
        self.has_changed |= *last_error != failure.error;
        *last_error = failure.error;
    }

    fn complete_post(&mut self, now: u64, purpose: Purpose, value: String, completion: Completion) {
        let failure = match completion {
            Completion::Posted => None,
            Completion::Failed(Failure {
                kind: FailureKind::Repartitioned(partitions), ..
            }) => {
                self.topic_partitions = Some(partitions);
                self.is_urgent = true;
                return;
            }
            Completion::Failed(Failure { kind: FailureKind::Temporary, .. })
                if mutant("failed post counts as delivered") =>
            {
                None
            }
            Completion::Failed(failure) => Some(failure),
            other => unreachable!("{other:?} is not the result of a post"),
        };
        self.has_changed = true;
        self.pauses |= failure.as_ref().is_some_and(|it| it.pauses(&self.row));
        if purpose == Purpose::Resend {
            return self.resend.complete_post(now, failure, &self.row);
        }
        let is_oversized =
            self.row.topic().is_some() && failure.as_ref().is_some_and(|it| it.rejects(&self.row));
        let queue = self.queues.iter().next().filter(|_| is_oversized);
        let event = queue.and_then(|(_, queue)| queue.next_event());
        self.oversized_event = event.map(CommittedEvent::position).unwrap_or_default();
        match &failure {
            None => {
                let batch = self.row.topic().and(self.queues.iter().next());
                for _ in 0..batch.map_or(1, |(_, queue)| producer::batch_length(queue)) {
                    self.queues.finish(&value);
                }
            }
            Some(it) if self.queues.fail(now, &value, it, &self.row) => {
                self.parking.insert(value);
            }
            Some(_) => self.queues.unload(&value),
        }
        // With one action at a time, the next read or retry could delay the store for long.
        self.is_urgent |=
            self.row.parallel.is_none() && (failure.is_some() || self.queues.is_empty());
    }
}

/// Returns true if an action would send values whose person was erased while they were queued.
fn shows_erased_person(context: &TaskContext<'_>, action: &Action) -> Result<bool, Fault> {
    let sealed = match action {
        Action::Post(post) => Vec::from_iter(&post.event.sealed),
        Action::Produce(batch) => batch.records.iter().flat_map(|it| &it.1.sealed).collect(),
        Action::Execute(..) | Action::Read(..) | Action::Fetch(..) | Action::Call { .. } => {
            Vec::new()
        }
    };
    for person in sealed.into_iter().flat_map(|event| &event.persons) {
        if erased_at(context.state, context.tenant, person)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Requests the lease. It has no duration, so that the next leader continues at once.
fn acquire(context: &TaskContext<'_>, stored: Subscription) -> Step {
    let acquire = Acquire { epoch: stored.epoch, position: stored.position, ..Acquire::default() };
    command(context, SubscriptionAction::Acquire(acquire))
}

fn command(context: &TaskContext<'_>, action: SubscriptionAction) -> Step {
    context.execute(DeliveryCommand::subscription(context.name, action))
}

fn post(row: &Subscription, event: &CommittedEvent) -> Step {
    Step::Perform(Box::new(Action::Post(Post {
        url: row.url.clone(),
        secret: row.secret.clone(),
        old_secret: (row.old_secret.clone(), Time(row.old_secret_until)),
        event: event.clone(),
    })))
}
