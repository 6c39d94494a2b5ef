//! Turns the log entries of all partitions into the commands that replay them for a rebuild.
//!
//! A tenant that has moved has events in several logs. Event numbers continue across moves, so the
//! feeder pauses a log until the other logs have delivered the earlier events.
//!
//! The feeder stores nothing. After any failure, a new one continues at the tenants' positions.

mod compacted;

use std::collections::{BTreeMap, VecDeque};

use onebox_replica::capabilities::migrations::{
    ListedTenant, MigrationCommand, TenantReplay, Verb,
};
use onebox_replica::limits::{REPLAY_BYTES_MAX, REPLAY_EVENTS_MAX};
use onebox_replica::log::encryption::decrypt_entry;
use onebox_replica::log::entry::Entry;
use onebox_service::TenantId;
use onebox_service::migration::progress::EventPosition;
use onebox_service::migration::step::{PastEvent, Replay};
use onebox_store::keys::Keys;
use prost::Message;

use self::compacted::Beginning;
pub use self::compacted::CompactedEvents;

/// Collects the earlier events of the tenants that await them.
#[derive(Debug)]
pub struct Feeder {
    tenants: Vec<Waiting>,
    /// The position in `tenants` for each partition and id, including the ids before moves.
    ids: BTreeMap<(u32, u64), usize>,
    /// The incomplete command for each partition.
    open: BTreeMap<u32, Batch>,
    complete: VecDeque<(u32, MigrationCommand)>,
    events_max: usize,
}

/// The result of adding events to a [`Feeder`].
#[derive(Debug, PartialEq, Eq)]
pub enum Added {
    /// The feeder has taken all events that it needs.
    All,
    /// The tenant with this name lacks earlier events. The caller must add those of other
    /// partitions, and then the same events again.
    Blocked(String),
}

#[derive(Debug)]
struct Waiting {
    name: String,
    partition: u32,
    id: u64,
    /// The position after all collected events.
    position: EventPosition,
    beginning: Beginning,
}

#[derive(Debug, Default)]
struct Batch {
    replays: BTreeMap<u64, TenantReplay>,
    events: usize,
    bytes: usize,
}

impl Feeder {
    /// `partitions` has all tenants of each partition. A command has at most `events_max` events.
    pub fn new(partitions: &[Vec<ListedTenant>], events_max: usize) -> Feeder {
        let (mut tenants, mut names) = (Vec::new(), BTreeMap::new());
        for (partition, tenant, position) in waiting(partitions) {
            names.insert(&tenant.name, tenants.len());
            tenants.push(Waiting {
                name: tenant.name.clone(),
                partition,
                id: tenant.id,
                position,
                beginning: Beginning::default(),
            });
        }
        let ids = all(partitions)
            .filter_map(|(partition, it)| Some(((partition, it.id), *names.get(&it.name)?)))
            .collect();
        let (open, complete) = Default::default();
        Feeder { tenants, ids, open, complete, events_max: events_max.min(REPLAY_EVENTS_MAX) }
    }

    /// Returns true if no tenant awaits events.
    pub fn is_empty(&self) -> bool {
        self.tenants.is_empty()
    }

    /// Returns true if the log of a partition can have awaited events. Each partition has an id for the
    /// default tenant, which never moves.
    pub fn needs_log(&self, partition: u32) -> bool {
        let mut ids = self.ids.range((partition, 0)..=(partition, u64::MAX));
        ids.any(|((_, id), at)| {
            *id != TenantId::DEFAULT.0 || self.tenants[*at].partition == partition
        })
    }

    /// Returns true if this feeder can continue: its tenants have received its commands. Tenants
    /// that it lacks need a new feeder only once this one is at the end of the logs.
    pub fn matches(&self, partitions: &[Vec<ListedTenant>], is_at_end: bool) -> bool {
        let order = |position: EventPosition| (position.last_event, position.compacted);
        waiting(partitions).all(|(partition, tenant, position)| {
            let own = self.ids.get(&(partition, tenant.id)).map(|at| &self.tenants[*at]);
            own.map_or(!is_at_end, |own| order(own.position) <= order(position))
        })
    }

    /// Adds the data of a committed entry with requests.
    ///
    /// # Errors
    /// The entry cannot be decrypted or decoded.
    pub fn add_entry(&mut self, partition: u32, keys: &Keys, data: &[u8]) -> Result<Added, String> {
        let data = decrypt_entry(keys, data)?;
        let entry = Entry::decode(&data)?;
        for record in entry.records() {
            let record = record?;
            let known = self.ids.get(&(partition, record.tenant.0));
            let Some(&tenant) = known.filter(|_| record.event_count > 0) else { continue };
            let compacted = self.tenants[tenant].beginning.last_event;
            for event in record.private()?.events().filter(|it| it.number > compacted) {
                let position = self.tenants[tenant].position;
                let is_next = event.number == position.last_event + 1 && position.stream == 0;
                if event.number > position.last_event && !is_next {
                    return Ok(Added::Blocked(self.tenants[tenant].name.clone()));
                }
                if is_next {
                    let (time, id) = (entry.header.time.0, event.id.0);
                    let to = EventPosition { last_event: event.number, ..position };
                    self.push(
                        tenant,
                        Some(PastEvent { time, id, data: event.data.as_stored().to_vec() }),
                        to,
                    );
                }
            }
        }
        Ok(Added::All)
    }

    fn push(&mut self, tenant: usize, event: Option<PastEvent>, to: EventPosition) {
        let Waiting { partition, id, ref mut position, .. } = self.tenants[tenant];
        let from = std::mem::replace(position, to);
        let batch = self.open.entry(partition).or_default();
        let replay = Replay { from, ..Replay::default() };
        let first = TenantReplay { tenant: id, replay, positions: Vec::new() };
        let TenantReplay { replay, positions, .. } = batch.replays.entry(id).or_insert(first);
        positions.extend(event.is_some().then_some(to));
        batch.events += 1;
        batch.bytes += event.as_ref().map_or(0, Message::encoded_len);
        replay.events.extend(event);
        replay.to = to;
        if batch.events >= self.events_max || batch.bytes >= REPLAY_BYTES_MAX {
            self.close(partition);
        }
    }

    fn close(&mut self, partition: u32) {
        let replays = self.open.remove(&partition).unwrap_or_default().replays;
        let replays = replays.into_values().collect();
        self.complete.push_back((partition, MigrationCommand { replays, ..Verb::Replay.into() }));
    }

    /// Completes all commands, at the end of the logs.
    pub fn flush(&mut self) {
        while let Some(&partition) = self.open.keys().next() {
            self.close(partition);
        }
    }

    /// Returns the next complete command, and its partition. Commands must arrive in this order.
    pub fn next_command(&mut self) -> Option<(u32, MigrationCommand)> {
        self.complete.pop_front()
    }
}

fn all(partitions: &[Vec<ListedTenant>]) -> impl Iterator<Item = (u32, &ListedTenant)> {
    (0..).zip(partitions).flat_map(|(number, tenants)| tenants.iter().map(move |it| (number, it)))
}

/// Returns the tenants that lack earlier events, with their partitions and positions.
fn waiting(
    partitions: &[Vec<ListedTenant>],
) -> impl Iterator<Item = (u32, &ListedTenant, EventPosition)> {
    all(partitions).filter_map(|(partition, tenant)| {
        let events = tenant.progress.as_ref().filter(|it| it.awaits_events())?.events;
        (events.last_event < tenant.last_event).then_some((partition, tenant, events))
    })
}
