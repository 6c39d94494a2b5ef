//! Sends the parked events of a webhook again, one after the other.

use onebox_service::delivery::{CommittedEvent, EventsPage, ParkedEvent, Subscription};
use onebox_service::delivery_rows::LastError;
use onebox_service::{Code, Fault, Reason};

use super::{Backoff, Failure, TaskContext};
use crate::capabilities::deliveries::subscriptions::parked_events;

/// The error of a parked event that the log no longer has.
const GIVEN_UP: &str = "the original event is given up; another `resend` removes it from this list";

#[derive(Default)]
pub(super) enum Resend {
    #[default]
    Idle,
    Searching(ParkedEvent),
    Posting(ParkedEvent, Box<CommittedEvent>, Backoff),
    /// The sequence of the event, and its row if it stays parked.
    Done(u64, Option<ParkedEvent>),
}

impl Resend {
    /// Begins with the next parked event from a sequence on, unless `from` is 0.
    pub(super) fn begin(&mut self, context: &TaskContext<'_>, from: u64) -> Result<(), Fault> {
        if matches!(self, Resend::Idle) && from > 0 {
            let parked = parked_events(context.state, context.tenant, context.name, from, 1)?.pop();
            *self = parked.map_or(Resend::Idle, Resend::Searching);
        }
        Ok(())
    }

    pub(super) fn read_after(&self) -> Option<&str> {
        let Resend::Searching(parked) = self else { return None };
        Some(&parked.after)
    }

    pub(super) fn add_page(&mut self, page: EventsPage) {
        let Resend::Searching(parked) = std::mem::take(self) else { return };
        let sequence = parked.sequence;
        *self = match page.events.into_iter().find(|event| event.sequence >= sequence) {
            Some(event) if event.sequence == sequence => {
                Resend::Posting(parked.without_error(), Box::new(event), Backoff::default())
            }
            None if !page.is_at_end => {
                Resend::Searching(ParkedEvent { after: page.next, ..parked })
            }
            Some(_) | None if parked.reason() == Some(Reason::EventGivenUp) => {
                Resend::Done(sequence, None)
            }
            Some(_) | None => {
                let reason_number = Reason::EventGivenUp as u32;
                let parked = ParkedEvent { error: GIVEN_UP.to_owned(), reason_number, ..parked };
                Resend::Done(sequence, Some(parked))
            }
        };
    }

    /// Returns true if the position before the event is given up. The event itself may be left.
    pub(super) fn search_from_beginning(&mut self, failure: &Failure) -> bool {
        let Resend::Searching(parked) = self else { return false };
        failure.code == Some(Code::OutOfRange) && !std::mem::take(&mut parked.after).is_empty()
    }

    pub(super) fn backoff(&self) -> Option<&Backoff> {
        let Resend::Posting(_, _, backoff) = self else { return None };
        Some(backoff)
    }

    pub(super) fn due_event(&self, context: &TaskContext<'_>) -> Option<&CommittedEvent> {
        let Resend::Posting(_, event, backoff) = self else { return None };
        backoff
            .waits_until(context.now, context.config.slow_retry_max)
            .is_none()
            .then_some(&**event)
    }

    pub(super) fn complete_post(&mut self, now: u64, failure: Option<Failure>, row: &Subscription) {
        let Resend::Posting(parked, event, mut backoff) = std::mem::take(self) else { return };
        *self = match failure {
            None => Resend::Done(parked.sequence, None),
            Some(failure) if failure.rejects(row) => {
                Resend::Done(parked.sequence, Some(ParkedEvent { error: failure.error, ..parked }))
            }
            Some(Failure { error, retry_after, .. }) => {
                backoff.postpone(now, retry_after);
                Resend::Posting(ParkedEvent { error, ..parked }, event, backoff)
            }
        };
    }

    /// Returns the reason why the receiver has not responded to the event, or an empty text.
    pub(super) fn error(&self) -> &str {
        let Resend::Posting(parked, _, backoff) = self else { return "" };
        if backoff.failed_at().is_some() { &parked.error } else { "" }
    }

    pub(super) fn has_result(&self) -> bool {
        matches!(self, Resend::Done(..))
    }

    pub(super) fn take_result(&mut self) -> Option<(u64, Option<ParkedEvent>)> {
        let Resend::Done(sequence, parked) = self else { return None };
        let result = (*sequence, parked.take());
        *self = Resend::Idle;
        Some(result)
    }
}
