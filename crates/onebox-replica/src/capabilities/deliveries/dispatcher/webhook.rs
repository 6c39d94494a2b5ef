//! Delivers the events of one subscription to its webhook: takes the lease, reads events, posts one
//! after the other, and stores the position. A Kafka topic receives the events in batches instead.
//!
//! Invariant: the stored position passes an event only after the receiver has accepted the event,
//! or in the command that parks the event. After a failover, the events since that position repeat.

use std::collections::VecDeque;

use onebox_service::delivery::{
    Acquire, Advance, CommittedEvent, DeliveryCommand, EventsPage, ParkedEvent, Subscription,
    SubscriptionAction, is_idle_store_due,
};
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::mutant::mutant;
use onebox_service::{Fault, Time};

use super::resend::Resend;
use super::retry::{Failure, FailureKind, Patience};
use super::{
    Action, Backoff, CHECK_INTERVAL, Completion, Step, Task, TaskContext, TaskKind, producer,
};

/// Microseconds after which the position is stored although more events wait. It limits the
/// duplicates after a failover.
pub(super) const STORE_INTERVAL: u64 = 200_000;

#[derive(Default)]
pub(super) struct WebhookTask {
    lease: Option<Lease>,
    /// The action in progress is a command, and not a read or a post.
    awaits_command: bool,
    backoff: Backoff,
}

/// The progress under one lease.
#[derive(Default)]
struct Lease {
    /// The subscription, with changes that may not be stored yet.
    row: Subscription,
    events: VecDeque<CommittedEvent>,
    /// Continues only while `events` is empty.
    resend: Resend,
    /// The command of the next step.
    advance: Option<Advance>,
    stored_at: u64,
    /// The other events that reads have passed since then.
    passed: u64,
    patience: Patience,
}

impl Task for WebhookTask {
    fn step(&mut self, context: &TaskContext<'_>) -> Result<Step, Fault> {
        let TaskContext { now, state, tenant, name, config, .. } = *context;
        let stored = Subscription::get(state, tenant, &name)?;
        let Some(stored) = stored.filter(|row| !row.is_paused && !row.url.is_empty()) else {
            return Ok(Step::End);
        };
        if stored.parallel.is_some() {
            return Ok(Step::Become(TaskKind::ParallelWebhook));
        }
        if self.lease.take_if(|lease| lease.row.epoch < stored.epoch).is_some() {
            self.backoff = Backoff::default();
        }
        if let Some(advance) = self.lease.as_mut().and_then(|lease| lease.advance.take()) {
            self.awaits_command = true;
            return Ok(command(context, SubscriptionAction::Advance(advance)));
        }
        let delay_max =
            if self.lease.is_some() { config.slow_retry_max } else { config.service_retry_max };
        if let Some(until) = self.backoff.waits_until(now, delay_max) {
            return Ok(Step::SleepUntil(until.min(now + CHECK_INTERVAL)));
        }
        match &mut self.lease {
            Some(lease) => lease.step(context),
            None => {
                self.awaits_command = true;
                Ok(acquire(context, stored))
            }
        }
    }

    fn complete(&mut self, now: u64, completion: Completion) {
        if std::mem::take(&mut self.awaits_command) {
            return self.complete_command(now, completion);
        }
        let lease = self.lease.as_mut().expect("only the holder of a lease reads and posts");
        let mut retry_after = 0;
        let has_progress = match completion {
            Completion::Read(page) => lease.add_events(now, page),
            Completion::Posted if lease.row.topic().is_some() => lease.finish_batch(now),
            Completion::Posted => lease.finish_event(now, None),
            Completion::Failed(failure) => {
                retry_after = failure.retry_after;
                lease.fail(now, failure)
            }
            Completion::Executed(_) | Completion::Answered(_) | Completion::Fetched(_) => {
                unreachable!("the last action was a read or a post")
            }
        };
        match has_progress {
            true => self.backoff = Backoff::default(),
            false => self.backoff.postpone(now, retry_after),
        }
    }
}

impl WebhookTask {
    fn complete_command(&mut self, now: u64, completion: Completion) {
        if let Completion::Executed(mut response) = completion
            && let Some(row) = response.subscriptions.pop()
        {
            let lease = self.lease.get_or_insert_default();
            (lease.row, lease.stored_at, lease.passed) = (row, now, 0);
        } else {
            // The command may still arrive. A new epoch keeps it from moving the position back.
            self.lease = None;
            self.backoff.fail(now);
        }
    }
}

/// The methods that receive a result return false if the task must wait before its next attempt.
impl Lease {
    fn step(&mut self, context: &TaskContext<'_>) -> Result<Step, Fault> {
        if let Some(batch) = producer::next_batch(&context.own, &self.row, &self.events) {
            return Ok(Step::Perform(Box::new(Action::Produce(batch))));
        }
        if let Some(event) = self.events.front().or(self.resend.event()) {
            return Ok(post(&self.row, event));
        }
        self.resend.begin(context, self.row.resend_from)?;
        let after = self.resend.read_after().unwrap_or(&self.row.position);
        Ok(context.read(&context.own.service, after, &self.row.types))
    }

    fn add_events(&mut self, now: u64, page: EventsPage) -> bool {
        if self.resend.read_after().is_some() {
            self.resend.add_page(page);
            self.store_resent();
            return true;
        }
        self.passed += page.passed_or_many();
        self.events = page.events.into();
        if self.events.is_empty() {
            self.row.position = page.next;
            let had_error = !std::mem::take(&mut self.row.error).is_empty();
            if had_error || is_idle_store_due(now - self.stored_at, self.passed) {
                self.store();
            }
        }
        true
    }

    /// A topic parks no events, so no resend ends here.
    fn finish_batch(&mut self, now: u64) -> bool {
        self.events.drain(..producer::batch_length(&self.events) - 1);
        self.finish_event(now, None)
    }

    /// Continues after the first event. With a rejection, parks the event.
    fn finish_event(&mut self, now: u64, rejection: Option<Failure>) -> bool {
        (self.row.rejections, self.row.error, self.patience) = Default::default();
        let Some(event) = self.events.pop_front() else {
            self.resend.complete_post(now, rejection, &self.row);
            self.store_resent();
            return true;
        };
        let (id, sequence) = (event.position(), event.sequence);
        let after = std::mem::replace(&mut self.row.position, id.clone());
        let park = rejection.map(|it| ParkedEvent {
            sequence,
            id,
            after,
            error: it.error,
            reason_number: 0,
        });
        if park.is_some() || self.events.is_empty() || now >= self.stored_at + STORE_INTERVAL {
            self.store().park = park;
        }
        true
    }

    fn fail(&mut self, now: u64, failure: Failure) -> bool {
        if failure.kind == FailureKind::Temporary && mutant("failed post counts as delivered") {
            return self.finish_event(now, None);
        }
        if self.resend.search_from_beginning(&failure) {
            return true;
        }
        if failure.rejects(&self.row) {
            self.row.rejections = self.row.rejections.saturating_add(1);
            let was_parked = self.resend.event().is_some();
            if was_parked || self.patience.reject(now, self.row.rejections, &self.row) {
                return self.finish_event(now, Some(failure));
            }
        }
        let pauses = failure.pauses(&self.row);
        self.row.error = failure.error;
        self.store().pauses = pauses;
        false
    }

    fn store_resent(&mut self) {
        if let Some(result) = self.resend.take_result() {
            let advance = self.store();
            (advance.resent, advance.park) = result;
        }
    }

    /// Makes the next step store the progress.
    fn store(&mut self) -> &mut Advance {
        let Subscription { epoch, position, rejections, error, .. } = self.row.clone();
        self.advance.insert(Advance { epoch, position, rejections, error, ..Advance::default() })
    }
}

/// Requests the lease. It has no duration, so that the next leader continues at once.
pub(super) fn acquire(context: &TaskContext<'_>, stored: Subscription) -> Step {
    let acquire = Acquire { epoch: stored.epoch, position: stored.position, ..Acquire::default() };
    command(context, SubscriptionAction::Acquire(acquire))
}

pub(super) fn command(context: &TaskContext<'_>, action: SubscriptionAction) -> Step {
    context.execute(DeliveryCommand::subscription(context.name, action))
}

pub(super) fn post(row: &Subscription, event: &CommittedEvent) -> Step {
    Step::Perform(Box::new(Action::Post {
        url: row.url.clone(),
        secret: row.secret.clone(),
        old_secret: (row.old_secret.clone(), Time(row.old_secret_until)),
        event: event.clone(),
    }))
}
