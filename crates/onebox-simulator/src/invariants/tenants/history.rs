//! The committed records of one tenant, through the logs of all partitions and under all its ids.
//!
//! Invariants: at most one id serves the tenant, and only that id executes requests. Its events are
//! numbered from 1 without gaps, and its time never goes back.

use std::collections::{BTreeMap, BTreeSet};

use onebox_replica::RowChanges;
use onebox_replica::capabilities::events::EventCursor;
use onebox_replica::entry::{Private, Record, RecordKind};
use onebox_service::delivery::{ParkedEvent, Subscription};
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::kafka::Consumer;
use onebox_service::message::Outbox;
use onebox_service::outside_call::DueCall;
use onebox_service::{Address, TenantId, Time, keyspace};
use onebox_store::LogIndex;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use crate::invariants::tenants::calls_have_one_result::OutsideCalls;
use crate::invariants::tenants::clear_values::ClearValues;
use crate::invariants::tenants::keys_live_their_time::KeyUses;
use crate::invariants::tenants::messages_execute_once::Messages;
use crate::invariants::tenants::persons::PersonModel;
use crate::invariants::tenants::records_execute_once::Consumed;
use crate::invariants::tenants::runs_continue::Runs;
use crate::invariants::tenants::timers_fire_once::Timers;
use crate::invariants::tenants::webhooks_get_all_events::Webhook;
use crate::report::verdict::Violation;

const SERVED_ONCE: &str = "one partition serves a tenant";

/// A partition, and an id in it.
pub(crate) type Place = (usize, TenantId);

/// The entry of a record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Commit {
    pub(crate) partition: usize,
    pub(crate) index: LogIndex,
    /// The log time.
    pub(crate) time: Time,
    /// The virtual time at which the first replica applied the entry.
    pub(crate) at: u64,
}

#[derive(Debug, Default)]
pub(crate) struct History {
    /// All ids, in the order of their allocation.
    pub(crate) ids: Vec<Place>,
    pub(crate) served: Option<Place>,
    /// The home partition has recorded that another partition creates the tenant.
    pub(crate) is_placed: bool,
    pub(crate) clear_values: ClearValues,
    pub(crate) persons: PersonModel,
    /// The entries that concern the tenant.
    pub(crate) commits: Vec<Commit>,
    /// The entries with calls of the tenant's clients.
    pub(crate) calls: Vec<Commit>,
    /// For each event: the position of its id in `ids`, its entry, and its hash.
    pub(crate) events: Vec<(usize, LogIndex, u64)>,
    /// The log time of the last request.
    pub(crate) time: Time,
    pub(crate) keys: KeyUses,
    pub(crate) timers: Timers,
    pub(crate) messages: Messages,
    pub(crate) outside_calls: OutsideCalls,
    pub(crate) runs: Runs,
    pub(crate) webhook: Webhook,
    /// The subscription that writes to the topic of the tenant.
    pub(crate) producer: Webhook,
    pub(crate) consumer: Option<Consumer>,
    pub(crate) consumed: Consumed,
    pub(crate) outboxes: BTreeMap<Address, Outbox>,
}

impl History {
    /// Records that a partition begins or ceases to serve the tenant.
    pub(crate) fn serve(
        &mut self,
        partition: usize,
        id: Option<TenantId>,
    ) -> Result<(), Violation> {
        match (self.served, id) {
            (Some(served), Some(id)) if served != (partition, id) => {
                return Err((
                    SERVED_ONCE,
                    format!("{served:?} and {:?} serve it", (partition, id)),
                ));
            }
            (Some((other, _)), None) if other != partition => {}
            (_, id) => self.served = id.map(|id| (partition, id)),
        }
        Ok(())
    }

    /// Checks the next record. `retention` is the lifetime of an idempotency key.
    pub(crate) fn add(
        &mut self,
        (commit, retention): (Commit, u64),
        record: &Record<'_>,
        private: &Private<'_>,
    ) -> Result<(), Violation> {
        let (Commit { partition, index, time, .. }, kind) = (commit, record.kind);
        let place =
            || format!("{kind:?} {} in entry {index} of partition {partition}", record.method);
        if record.event_count > 0 || matches!(kind, RecordKind::Call | RecordKind::Refuse) {
            if self.served != Some((partition, record.tenant)) {
                return Err((SERVED_ONCE, format!("{}, but {:?} serves", place(), self.served)));
            }
            if std::mem::replace(&mut self.time, time) > time {
                return Err(("the time of a tenant never goes back", place()));
            }
        }
        let id = self.ids.iter().rposition(|id| *id == (partition, record.tenant));
        for event in private.events() {
            if event.number != self.events.len() as u64 + 1 {
                let (number, last) = (event.number, self.events.len());
                let message = format!("event {number} of {} follows event {last}", place());
                return Err(("events are numbered without gaps", message));
            }
            self.events.push((
                id.expect("the id has a name"),
                index,
                xxh3_64(event.data.into_stored()),
            ));
        }
        self.keys.add(commit, retention, record, private)?;
        self.timers.add(time, record, private)?;
        self.outside_calls.add(private)?;
        self.runs.add(private)?;
        self.consumed.add(record, private)?;
        self.messages.add(record, private);
        Ok(())
    }

    /// Reads the rows that a record of the kind `Delivery` writes for one id of the tenant.
    pub(crate) fn add_delivery(
        &mut self,
        id: TenantId,
        rows: &RowChanges,
        (accepted, written): (&BTreeSet<u64>, &BTreeSet<u64>),
    ) -> Result<(), Violation> {
        const VALID: &str = "a replica has applied the row";
        for change in &rows.changes {
            let parts = keyspace::split(&change.key).filter(|parts| parts.tenant == id);
            let Some(mut parts) = parts else { continue };
            if parts.index == DueCall::INDEX {
                let endpoint = keyspace::unpack_first::<String>(&mut parts.fields).expect(VALID);
                let [due, number] = [(); 2]
                    .map(|()| keyspace::unpack_first::<u64>(&mut parts.fields).expect(VALID));
                if due == DueCall::PARKED {
                    self.outside_calls.set_parked((endpoint, number), change.value.is_some());
                }
            }
            let Some(value) = change.value.as_deref() else {
                let name = keyspace::unpack_first::<String>(&mut parts.fields);
                let name = name.filter(|_| parts.index == Outbox::INDEX);
                name.inspect(|name| drop(self.outboxes.remove(&Address::parse(name))));
                continue;
            };
            if parts.index == Outbox::INDEX {
                let outbox = Outbox::decode(value).expect(VALID);
                self.outboxes.insert(outbox.to.clone(), outbox);
            } else if parts.index == ParkedEvent::INDEX {
                self.webhook.park(ParkedEvent::decode(value).expect(VALID).sequence);
            } else if parts.index == Subscription::INDEX {
                let row = Subscription::decode(value).expect(VALID);
                let position = EventCursor::parse(&row.position).map_or(0, |it| self.passed(it));
                match row.topic().is_some() {
                    true => self.producer.store(row, position, written)?,
                    false => self.webhook.store(row, position, accepted)?,
                }
            } else if parts.index == Consumer::INDEX {
                self.consumer = Some(Consumer::decode(value).expect(VALID));
            }
        }
        Ok(())
    }

    /// Returns the number of events before a position.
    pub(crate) fn passed(&self, cursor: EventCursor) -> u64 {
        let place = (cursor.partition as usize, cursor.tenant);
        let end = (self.ids.iter().position(|id| *id == place), cursor.position.entry);
        let before = self.events.partition_point(|(id, entry, _)| (Some(*id), *entry) < end);
        cursor.position.number.max(before as u64)
    }
}
