//! A webhook receives all events, each for the first time in order. The stored position of its
//! subscription never goes back, and passes only events that are accepted or parked.
//! The webhook and the workers of a parallel subscription receive them in order for each value.

use std::collections::BTreeSet;

use onebox_service::delivery::Subscription;
use onebox_service::ordering::{FieldPlace, OrderingField};

use crate::register::notes::FOLLOWED_EVENT;
use crate::report::verdict::Violation;

const INVARIANT: &str = "webhooks receive all events in order";
/// The number and the protobuf type (`uint64`) of the field that orders parallel subscriptions.
const FIELD: (u32, i32) = (100, 4);

/// Returns the value of an event: one frequent value, some rare ones, and many that occur once.
fn value_of(event: u64) -> u64 {
    match event % 8 {
        0 => event,
        1..4 => 0,
        _ => 1 + event % 5,
    }
}

/// Appends the value to an encoded event.
pub(crate) fn add_ordering_field(event: u64, data: &mut Vec<u8>) {
    prost::encoding::uint64::encode(FIELD.0, &value_of(event), data);
}

pub(crate) fn ordering_field() -> OrderingField {
    let place = FieldPlace {
        event: FOLLOWED_EVENT.into(),
        numbers: vec![FIELD.0],
        kind: FIELD.1,
        since: 0,
    };
    OrderingField { name: "value".to_owned(), places: vec![place] }
}

/// The subscription of a tenant in the committed logs.
#[derive(Debug, Default)]
pub(crate) struct Webhook {
    pub(crate) row: Option<Subscription>,
    /// The number of events before the stored position.
    position: u64,
    /// The events that were parked at any time.
    parked: BTreeSet<u64>,
}

impl Webhook {
    pub(crate) fn park(&mut self, event: u64) {
        self.parked.insert(event);
    }

    /// Checks a committed row, whose position follows so many events.
    pub(crate) fn store(
        &mut self,
        row: Subscription,
        position: u64,
        accepted: &BTreeSet<u64>,
    ) -> Result<(), Violation> {
        if position < self.position {
            let message = format!("the position went back from {} to {position}", self.position);
            return Err((INVARIANT, message));
        }
        self.check_finished(position, accepted)?;
        (self.position, self.row) = (position, Some(row));
        Ok(())
    }

    /// Checks that an event may arrive now.
    pub(crate) fn check_order(
        &self,
        event: u64,
        accepted: &BTreeSet<u64>,
    ) -> Result<(), Violation> {
        if self.row.as_ref().is_none_or(|row| row.parallel.is_none()) {
            return self.check_finished(event - 1, accepted);
        }
        let previous = (self.position + 1..event).rfind(|it| value_of(*it) == value_of(event));
        match previous.filter(|it| !accepted.contains(it) && !self.parked.contains(it)) {
            None => Ok(()),
            Some(it) => Err((INVARIANT, format!("event {event} overtook event {it} of its value"))),
        }
    }

    /// Checks that all events up to `last` are accepted or parked.
    pub(crate) fn check_finished(
        &self,
        last: u64,
        accepted: &BTreeSet<u64>,
    ) -> Result<(), Violation> {
        let is_open = |event: &u64| !accepted.contains(event) && !self.parked.contains(event);
        match (self.position + 1..=last).find(is_open) {
            None => Ok(()),
            Some(event) => Err((INVARIANT, format!("the subscription skipped event {event}"))),
        }
    }

    /// Checks that the receiver has accepted all events, at the end of a run.
    pub(crate) fn check_complete(&self, accepted: usize, events: usize) -> Result<(), Violation> {
        match &self.row {
            Some(row) if accepted < events => {
                Err((INVARIANT, format!("the receiver has {accepted} of {events} events: {row:?}")))
            }
            Some(_) | None => Ok(()),
        }
    }
}
