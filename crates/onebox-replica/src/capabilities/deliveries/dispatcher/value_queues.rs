//! Keeps the next events of each open value of a subscription in memory.
//!
//! Invariant: a queue has the first unfinished events of its value, without a gap. Events that do
//! not fit are read again later, so a slow value neither fills the memory nor stops the reading.

use std::collections::{BTreeMap, VecDeque};

use onebox_service::delivery::{Advance, CommittedEvent, EventsPage, ParkedEvent, Subscription};
use onebox_service::ordering::{Mark, OpenValue, PageSummary, ValueProgress};

use super::retry::{Backoff, Failure, Patience};
use crate::capabilities::deliveries::open_values::OpenValues;
use crate::capabilities::deliveries::shortened;
use crate::limits::QUEUED_EVENT_BYTES_MAX;

pub(super) struct ValueQueues {
    open: OpenValues,
    /// Has the same keys as `open`.
    queues: BTreeMap<String, Queue>,
    /// The size of all queued events.
    bytes: usize,
    /// Unless the subscription is parallel: the failures that the next read event had under an
    /// earlier lease.
    only_value: Option<OpenValue>,
}

#[derive(Default)]
pub(super) struct Queue {
    /// Each event, with a mark before it.
    events: VecDeque<(Mark, CommittedEvent)>,
    /// The events of the value up to this mark are finished or queued.
    loaded: Mark,
    backoff: Backoff,
    patience: Patience,
}

impl ValueQueues {
    pub(super) fn new(row: &Subscription, stored: Vec<OpenValue>) -> ValueQueues {
        let Subscription { position, rejections, error, parallel, .. } = row.clone();
        let only_value =
            parallel.is_none().then(|| OpenValue { rejections, error, ..OpenValue::default() });
        let open =
            if parallel.is_some() { OpenValues::of(row, stored) } else { OpenValues::at(position) };
        let queues = open.values.iter().map(|(value, it)| (value.clone(), Queue::at(&it.finished)));
        ValueQueues { queues: queues.collect(), open, bytes: 0, only_value }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&String, &Queue)> {
        self.queues.iter()
    }

    /// Returns the end of the read events, unless no further value can be opened.
    pub(super) fn read_after(&self) -> Option<&Mark> {
        let has_room =
            if self.only_value.is_some() { self.is_empty() } else { !self.open.is_full() };
        has_room.then_some(&self.open.read)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Adds the progress to a command.
    pub(super) fn report(&self, advance: &mut Advance) {
        let OpenValues { read, values } = self.open.clone();
        let Some(next) = &self.only_value else {
            advance.progress = Some(ValueProgress { read, values: values.into_values().collect() });
            return;
        };
        let open = values.into_values().next();
        let open = open.unwrap_or_else(|| OpenValue { finished: read, ..next.clone() });
        (advance.position, advance.rejections) = (open.finished.position, open.rejections);
        if advance.error.is_empty() {
            advance.error = open.error;
        }
    }

    /// Queues the page after all finished events as one value. The marks count within the page.
    pub(super) fn add_in_order(&mut self, page: EventsPage) {
        let inherited = self.only_value.replace(OpenValue::default()).expect("there is one value");
        if page.events.is_empty() {
            self.open.read.position = page.next;
            return;
        }
        let finished = Mark { sequence: 0, ..self.open.read.clone() };
        let queue = self.queues.entry(String::new()).or_insert(Queue::at(&finished));
        for (sequence, event) in (1..).zip(page.events) {
            self.bytes += size(&event);
            let after = Mark { position: event.position(), sequence };
            queue.events.push_back((std::mem::replace(&mut queue.loaded, after), event));
        }
        let last = queue.loaded.sequence;
        self.open.values.insert(String::new(), OpenValue { finished, last, ..inherited });
        self.open.read.clone_from(&queue.loaded);
    }

    /// Queues the events of a page, up to `queue_max` for each value.
    pub(super) fn add(&mut self, page: &PageSummary, events: &[CommittedEvent], queue_max: usize) {
        let admitted = self.open.admit(page);
        for (value, open) in &mut self.open.values {
            let queue =
                self.queues.entry(value.clone()).or_insert_with(|| Queue::at(&open.finished));
            let Some(indexes) = admitted.events_after(value, &queue.loaded) else { continue };
            let mut end = admitted.count;
            for &index in indexes {
                let has_room = self.bytes < QUEUED_EVENT_BYTES_MAX && !queue.is_failing();
                if queue.events.len() >= if has_room { queue_max } else { 1 } {
                    end = index;
                    break;
                }
                self.bytes += size(&events[index]);
                page.advance(&mut queue.loaded, index);
                queue.events.push_back((queue.loaded.clone(), events[index].clone()));
            }
            page.advance(&mut queue.loaded, end);
            open.finished.clone_from(queue.finished());
        }
        self.open.close_finished();
        self.queues.retain(|value, _| self.open.values.contains_key(value));
    }

    /// Finishes the first event of a value. Returns the row that would park it.
    pub(super) fn finish(&mut self, value: &str) -> Option<ParkedEvent> {
        let (open, queue) = (self.open.values.get_mut(value)?, self.queues.get_mut(value)?);
        let (before, event) = queue.events.pop_front()?;
        self.bytes -= size(&event);
        (queue.backoff, queue.patience) = Default::default();
        (open.finished, open.rejections) = (queue.finished().clone(), 0);
        let error = std::mem::take(&mut open.error);
        if open.finished.sequence >= open.last {
            self.open.values.remove(value);
            self.queues.remove(value);
        }
        let (sequence, id) = (event.sequence, event.position());
        Some(ParkedEvent { sequence, id, after: before.position, error, reason_number: 0 })
    }

    /// Delays the next attempt of a value. Returns true if the options of `row` park its event.
    pub(super) fn fail(
        &mut self,
        now: u64,
        value: &str,
        failure: &Failure,
        row: &Subscription,
    ) -> bool {
        let found = self.open.values.get_mut(value).zip(self.queues.get_mut(value));
        let (open, queue) = found.expect("a value with a request in progress is open");
        open.error = shortened(&failure.error);
        queue.backoff.postpone(now, failure.retry_after);
        if !failure.rejects(row) {
            return false;
        }
        open.rejections = open.rejections.saturating_add(1);
        queue.patience.reject(now, open.rejections, row)
    }

    /// Frees the memory of a failing value for the other values, if it is scarce.
    pub(super) fn unload(&mut self, value: &str) {
        if self.bytes >= QUEUED_EVENT_BYTES_MAX / 2
            && self.only_value.is_none()
            && let Some(queue) = self.queues.get_mut(value)
        {
            queue.loaded = queue.finished().clone();
            self.bytes -= queue.events.drain(..).map(|(_, event)| size(&event)).sum::<usize>();
        }
    }
}

impl Queue {
    fn at(finished: &Mark) -> Queue {
        Queue { loaded: finished.clone(), ..Queue::default() }
    }

    /// Returns `None` if the next event must be read again.
    pub(super) fn next_event(&self) -> Option<&CommittedEvent> {
        self.events().next()
    }

    pub(super) fn events(&self) -> impl Iterator<Item = &CommittedEvent> {
        self.events.iter().map(|(_, event)| event)
    }

    pub(super) fn finished(&self) -> &Mark {
        self.events.front().map_or(&self.loaded, |(before, _)| before)
    }

    pub(super) fn is_failing(&self) -> bool {
        self.backoff.failed_at().is_some()
    }

    pub(super) fn backoff(&self) -> &Backoff {
        &self.backoff
    }
}

fn size(event: &CommittedEvent) -> usize {
    event.json.len() + event.data.len() + event.sealed.as_ref().map_or(0, |it| it.data.len())
}
