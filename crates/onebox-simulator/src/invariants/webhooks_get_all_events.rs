//! A webhook receives all events, each for the first time in order. The stored position of its
//! subscription never goes back, and passes only events that are accepted or parked.

use std::collections::BTreeSet;

use onebox_replica::delivery::RowChanges;
use onebox_replica::entry::{Private, Record, RecordKind};
use onebox_service::TenantId;
use onebox_service::delivery::{ParkedEvent, Subscription};
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::keyspace::{self, PLATFORM_TABLE};
use prost::Message;

use super::Violation;

const INVARIANT: &str = "webhooks receive all events in order";
/// The tenant and the name of the simulated subscription. Its positions are event numbers.
const TENANT: TenantId = TenantId(TenantId::DEFAULT.0 + 1);
pub(crate) const NAME: &str = "hook";

/// The subscription of a partition in the committed log, and the events that its receiver got.
#[derive(Debug, Default)]
pub(crate) struct Webhook {
    /// The number of the tenant's committed events.
    pub(crate) events: u64,
    pub(crate) row: Option<Subscription>,
    position: u64,
    /// The events that were parked at any time.
    parked: BTreeSet<u64>,
    pub(crate) accepted: BTreeSet<u64>,
}

impl Webhook {
    /// Checks a committed record.
    pub(crate) fn add(
        &mut self,
        record: &Record<'_>,
        private: &Private<'_>,
    ) -> Result<(), Violation> {
        if record.tenant == TENANT {
            self.events += u64::from(record.event_count);
        }
        if record.kind != RecordKind::Delivery {
            return Ok(());
        }
        let prefix = |index| keyspace::key(TENANT, PLATFORM_TABLE, index, &NAME);
        let rows = RowChanges::decode(private.request).expect("a replica has applied the record");
        for change in rows.changes {
            let Some(value) = change.value.as_deref() else { continue };
            if change.key.starts_with(&prefix(ParkedEvent::INDEX)) {
                self.parked.insert(ParkedEvent::decode(value).expect("rows are valid").sequence);
            } else if change.key == prefix(Subscription::INDEX) {
                self.store(Subscription::decode(value).expect("rows are valid"))?;
            }
        }
        Ok(())
    }

    fn store(&mut self, row: Subscription) -> Result<(), Violation> {
        let position = row.position.parse().unwrap_or(0);
        if position < self.position {
            let message = format!("the position went back from {} to {position}", self.position);
            return Err((INVARIANT, message));
        }
        self.check_finished(position)?;
        (self.position, self.row) = (position, Some(row));
        Ok(())
    }

    /// Checks that all events up to `last` are accepted or parked.
    pub(crate) fn check_finished(&self, last: u64) -> Result<(), Violation> {
        let is_open = |event: &u64| !self.accepted.contains(event) && !self.parked.contains(event);
        match (self.position + 1..=last).find(is_open) {
            None => Ok(()),
            Some(event) => Err((INVARIANT, format!("the subscription skipped event {event}"))),
        }
    }

    /// Checks that the receiver has accepted all events, at the end of a run.
    pub(crate) fn check_complete(&self) -> Result<(), Violation> {
        let (accepted, events) = (self.accepted.len() as u64, self.events);
        match &self.row {
            Some(row) if accepted < events => {
                Err((INVARIANT, format!("the receiver has {accepted} of {events} events: {row:?}")))
            }
            Some(_) | None => Ok(()),
        }
    }
}
