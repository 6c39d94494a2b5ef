//! A webhook receives all events, each for the first time in order. The stored position of its
//! subscription never goes back, and passes only events that are accepted or parked.

use std::collections::BTreeSet;

use onebox_service::delivery::Subscription;

use crate::report::verdict::Violation;

const INVARIANT: &str = "webhooks receive all events in order";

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
