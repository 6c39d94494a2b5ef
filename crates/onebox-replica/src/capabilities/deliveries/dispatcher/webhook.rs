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
use onebox_service::{Code, Fault, Time};

use super::{
    Action, Backoff, CHECK_INTERVAL, Completion, Step, Task, TaskContext, TaskKind, producer,
};
use crate::capabilities::deliveries::subscriptions::parked_events;
use crate::limits::{PARKED_EVENTS_MAX, RETRY_AFTER_MAX, SECOND};

/// Microseconds after which the position is stored although more events wait. It limits the
/// duplicates after a failover.
pub(super) const STORE_INTERVAL: u64 = 200_000;
/// The error of a parked event that the log no longer has.
pub(super) const GIVEN_UP: &str =
    "the original event is given up; another `resend` removes it from this list";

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
    /// The parked event that is being sent again.
    resending: Option<ParkedEvent>,
    /// The command of the next step.
    advance: Option<Advance>,
    stored_at: u64,
    /// The other events that reads have passed since then.
    passed: u64,
    /// The time of the first rejection of the next event. Under a new lease, the time begins again.
    rejected_at: Option<u64>,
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
            return Ok(self.command(context, SubscriptionAction::Advance(advance)));
        }
        let delay_max =
            if self.lease.is_some() { config.slow_retry_max } else { config.service_retry_max };
        if let Some(until) = self.backoff.waits_until(now, delay_max) {
            return Ok(Step::SleepUntil(until.min(now + CHECK_INTERVAL)));
        }
        match &mut self.lease {
            Some(lease) => lease.step(context),
            None => {
                // The lease has no duration, so that the next leader continues at once.
                let acquire = Acquire {
                    epoch: stored.epoch,
                    position: stored.position,
                    ..Acquire::default()
                };
                Ok(self.command(context, SubscriptionAction::Acquire(acquire)))
            }
        }
    }

    fn complete(&mut self, now: u64, completion: Completion) {
        if std::mem::take(&mut self.awaits_command) {
            return self.complete_command(now, completion);
        }
        let lease = self.lease.as_mut().expect("only the holder of a lease reads and posts");
        let mut delay_min = 0;
        let has_progress = match completion {
            Completion::Read(page) => lease.add_events(now, page),
            Completion::Posted if lease.row.topic().is_some() => lease.finish_batch(now),
            Completion::Posted => lease.finish_event(now, None),
            Completion::Gone(error) if lease.row.pauses_if_gone => {
                lease.row.error = error;
                lease.store().pauses = true;
                false
            }
            Completion::Rejected(error) | Completion::Gone(error) => lease.reject_event(now, error),
            Completion::Postponed { error, micros, is_rejection } => {
                delay_min = micros.min(RETRY_AFTER_MAX);
                if is_rejection { lease.reject_event(now, error) } else { lease.fail(error) }
            }
            Completion::Failed(_) if mutant("failed post counts as delivered") => {
                lease.finish_event(now, None)
            }
            Completion::Failed(error) if lease.search_from_beginning(&error) => true,
            Completion::Failed(error) => lease.fail(error),
            Completion::Executed(_) | Completion::Answered(_) | Completion::Fetched(_) => {
                unreachable!("the last action was a read or a post")
            }
        };
        match has_progress {
            true => self.backoff = Backoff::default(),
            false => self.backoff.fail(now),
        }
        self.backoff.delay_min = delay_min;
    }
}

impl WebhookTask {
    fn command(&mut self, context: &TaskContext<'_>, action: SubscriptionAction) -> Step {
        self.awaits_command = true;
        context.execute(DeliveryCommand::subscription(context.name, action))
    }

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
        let Subscription { url, secret, types, position, resend_from, .. } = &self.row;
        if let Some(batch) = producer::next_batch(&context.own, &self.row, &self.events) {
            return Ok(Step::Perform(Box::new(Action::Produce(batch))));
        }
        if let Some(event) = self.events.front().cloned() {
            let (url, secret) = (url.clone(), secret.clone());
            let old_secret = (self.row.old_secret.clone(), Time(self.row.old_secret_until));
            return Ok(Step::Perform(Box::new(Action::Post { url, secret, old_secret, event })));
        }
        if *resend_from > 0 && self.resending.is_none() {
            let TaskContext { state, tenant, name, .. } = *context;
            self.resending = parked_events(state, tenant, name, *resend_from, 1)?.pop();
        }
        let after = self.resending.as_ref().map_or(position, |parked| &parked.after);
        Ok(context.read(&context.own.service, after, types))
    }

    fn add_events(&mut self, now: u64, page: EventsPage) -> bool {
        if let Some(parked) = self.resending.take() {
            self.find_parked(parked, page);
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

    /// Continues the search for a parked event with a page.
    fn find_parked(&mut self, mut parked: ParkedEvent, page: EventsPage) {
        let mut events = page.events.into_iter();
        match events.find(|event| event.sequence >= parked.sequence) {
            Some(event) if event.sequence == parked.sequence => self.events.push_back(event),
            None if !page.is_at_end => parked.after = page.next,
            Some(_) | None => {
                let advance = self.store();
                advance.resent = parked.sequence;
                advance.park = (parked.error != GIVEN_UP)
                    .then(|| ParkedEvent { error: GIVEN_UP.to_owned(), ..parked });
                return;
            }
        }
        self.resending = Some(parked);
    }

    /// Returns true if the position before a parked event is given up. The event itself may be left.
    fn search_from_beginning(&mut self, error: &str) -> bool {
        let is_given_up = self.events.is_empty() && error.starts_with(Code::OutOfRange.name());
        let parked = self.resending.as_mut().filter(|it| is_given_up && !it.after.is_empty());
        parked.map(|parked| parked.after.clear()).is_some()
    }

    fn finish_batch(&mut self, now: u64) -> bool {
        self.events.drain(..producer::batch_length(&self.events) - 1);
        self.finish_event(now, None)
    }

    /// Continues after the first event. With a rejection, parks the event.
    fn finish_event(&mut self, now: u64, rejection: Option<String>) -> bool {
        let Some(event) = self.events.pop_front() else { return true };
        let (id, sequence) = (event.position(), event.sequence);
        let (after, resent) = match self.resending.take() {
            Some(parked) => (parked.after, parked.sequence),
            None => (std::mem::replace(&mut self.row.position, id.clone()), 0),
        };
        (self.row.rejections, self.row.error, self.rejected_at) = (0, String::new(), None);
        let park = rejection.map(|error| ParkedEvent { sequence, id, after, error });
        if park.is_some() || self.events.is_empty() || now >= self.stored_at + STORE_INTERVAL {
            let advance = self.store();
            (advance.park, advance.resent) = (park, resent);
        }
        true
    }

    fn reject_event(&mut self, now: u64, error: String) -> bool {
        self.row.rejections = self.row.rejections.saturating_add(1);
        let Subscription { rejections, park_after, park_after_seconds: seconds, .. } = self.row;
        let rejected_at = *self.rejected_at.get_or_insert(now);
        let may_park = (park_after > 0 || seconds > 0)
            && rejections >= park_after
            && now >= rejected_at + u64::from(seconds) * SECOND
            && (self.row.parked as usize) < PARKED_EVENTS_MAX;
        if may_park || self.resending.is_some() {
            return self.finish_event(now, Some(error));
        }
        self.fail(error)
    }

    fn fail(&mut self, error: String) -> bool {
        self.row.error = error;
        self.store();
        false
    }

    /// Makes the next step store the progress.
    fn store(&mut self) -> &mut Advance {
        let Subscription { epoch, position, rejections, error, .. } = self.row.clone();
        self.advance.insert(Advance { epoch, position, rejections, error, ..Advance::default() })
    }
}
