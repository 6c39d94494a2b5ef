//! The formats in which the fingerprints of released locks have run the given requests of a spec.
//!
//! Each request ran in the oldest format that had all of its events. The format shows in the rows,
//! so another one would change the lock.

use onebox_service::execute::RecordedEvents;
use onebox_service::outside_call::EndpointCalled;
use onebox_service::person::{FIRST_KIND, MARK};
use onebox_service::personal::may_be_sealed;
use onebox_service::timer::TimerSet;
use onebox_service::{Event, EventId, Format, LoginIssued, PersonErased, Service};
use prost::Message;

/// Returns the oldest format that has the events of a request.
pub(crate) fn needed(service: &dyn Service, events: &RecordedEvents) -> Format {
    let of_event = |(id, bytes)| match has_other_kind(service, id, bytes) {
        true => Format::V6,
        false => of_platform_event(id, bytes),
    };
    events.iter().map(of_event).max().unwrap_or(Format::V4)
}

fn of_platform_event(id: EventId, bytes: &[u8]) -> Format {
    let (needs_5, needs_6) = if id == TimerSet::ID {
        let timer = TimerSet::decode(bytes).unwrap_or_default();
        (timer.calendar.is_some(), timer.key.is_some())
    } else if id == <EndpointCalled>::ID {
        let call = <EndpointCalled>::decode(bytes).unwrap_or_default().http;
        let has_text = [&call.error, &call.retry_header].iter().any(|it| !it.is_empty());
        let has_list = !call.headers.is_empty() || !call.retry_if.is_empty();
        (has_text || has_list || call.at_most_once, false)
    } else if id == PersonErased::ID {
        (true, PersonErased::decode(bytes).is_ok_and(|it| it.person.contains(MARK)))
    } else {
        (false, id == LoginIssued::ID)
    };
    match (needs_5, needs_6) {
        (_, true) => Format::V6,
        (true, false) => Format::V5,
        (false, false) => Format::V4,
    }
}

/// Returns true if an event has a value of a person whose kind format 5 lacks.
fn has_other_kind(service: &dyn Service, id: EventId, bytes: &[u8]) -> bool {
    let Some(fields) = service.personal_fields() else { return false };
    if fields.kinds().all(|kind| kind != FIRST_KIND) {
        return may_be_sealed(bytes);
    }
    let mut is_found = false;
    fields.visit(fields.event_name(id).unwrap_or_default(), bytes, &mut |value| {
        is_found |= value.person.is_some_and(|it| it.contains(MARK));
    });
    is_found
}
