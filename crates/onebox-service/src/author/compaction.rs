//! Compaction rules: the [`Compact`] trait for authors, and the [`Compactor`] that runs the rules.
//!
//! The compactor passes each event of a tenant to the rule of its type, in order. The rule edits
//! *groups*: short lists of events, each with a stage and a key. The compacted stream of the tenant
//! has the events without a rule in their original order, then the groups by stage and key.
//!
//! Invariant: all groups are rows of a [`Keyspace`], so their number does not affect the memory.

use std::ops::ControlFlow;

use prost::Message;

use crate::author::service::with_event_name;
use crate::storage::keyspace::{self, end_of_prefix};
use crate::values::failure::{guarded, or_abort};
use crate::{
    Apply, Event, EventId, Failure, Fault, Key, Keyspace, KeyspaceMut, Service, TenantId, Time,
};

/// The size at which a group accepts no further event. Each change rewrites the whole group.
pub const GROUP_BYTES_MAX: usize = 1 << 20;

/// The table of the groups. Index 0 has the events without a rule, and index `n + 1` stage `n`.
const GROUPS_TABLE: u32 = u32::MAX;

/// The rule of an event with the option `compact: true`.
///
/// A rule is correct if the compacted events write the same rows as the original events. Later
/// compactions pass the compacted events to the rules again, followed by the newer events.
///
/// ```text
/// impl Compact for PriceSet {
///     fn compact(self, stream: &mut Compactor<'_>) {
///         stream.group(PRICES, &self.product).keep_only(&self);
///     }
/// }
/// ```
pub trait Compact: Apply {
    /// Changes the compacted stream for this event. An event that the rule does not add is dropped.
    fn compact(self, stream: &mut Compactor<'_>);
}

/// The rule for an encoded event. Returns a description if the bytes cannot be decoded.
pub type CompactionRule = fn(&[u8], &mut Compactor<'_>) -> Result<(), String>;

/// Returns the rule of an event type, for [`Service::compaction_rule`].
pub fn rule_of<E: Compact>() -> CompactionRule {
    |bytes, stream| {
        E::decode(bytes).map_err(|error| format!("cannot decode it: {error}"))?.compact(stream);
        Ok(())
    }
}

/// An encoded event, with the log time and the version of `apply` of its record.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct StreamEvent {
    #[prost(fixed64, tag = "1")]
    time: u64,
    #[prost(uint32, tag = "2")]
    version: u32,
    #[prost(uint32, tag = "3")]
    id: u32,
    #[prost(bytes = "vec", tag = "4")]
    data: Vec<u8>,
}

impl StreamEvent {
    /// Creates an event.
    pub fn new(time: Time, version: u32, id: EventId, data: Vec<u8>) -> StreamEvent {
        StreamEvent { time: time.0, version, id: id.0, data }
    }

    /// Returns the log time. An event from a rule has the time of the event that ran the rule.
    pub fn time(&self) -> Time {
        Time(self.time)
    }

    /// Returns the version of `apply` that was active at that time.
    pub fn version(&self) -> u32 {
        self.version
    }

    /// Returns the id of the event in the schema.
    pub fn id(&self) -> EventId {
        EventId(self.id)
    }

    /// Returns the encoded event.
    pub fn data(&self) -> &[u8] {
        &self.data
    }
}

/// The value of a row. Two concatenated values are the encoding of the concatenated lists.
#[derive(Clone, PartialEq, Message)]
struct Events {
    #[prost(message, repeated, tag = "1")]
    events: Vec<StreamEvent>,
}

impl Events {
    fn of_row(value: &[u8]) -> Vec<StreamEvent> {
        Events::decode(value).expect("the compactor has encoded the row").events
    }
}

/// The compacted stream of one tenant, while a rule runs.
pub struct Compactor<'a> {
    space: &'a mut dyn KeyspaceMut,
    tenant: TenantId,
    time: Time,
    version: u32,
}

impl Compactor<'_> {
    /// Returns the group with this stage and key. Lower stages come first in the stream, so the
    /// events of a stage may depend on the rows of lower stages.
    pub fn group(&mut self, stage: u8, key: &impl Key) -> Group<'_> {
        let key = keyspace::key(self.tenant, GROUPS_TABLE, u32::from(stage) + 1, key);
        Group { space: self.space, key, time: self.time, version: self.version }
    }

    /// Like [`Compactor::group`], for an encoded key.
    #[doc(hidden)]
    pub fn group_encoded(&mut self, stage: u8, key: &[u8]) -> Group<'_> {
        let mut group = self.group(stage, &());
        group.key.extend_from_slice(key);
        group
    }

    /// Returns the version of `apply` with which the current event was recorded.
    pub fn version(&self) -> u32 {
        self.version
    }
}

/// The events with one stage and one key, in the order in which rules have added them.
pub struct Group<'a> {
    space: &'a mut dyn KeyspaceMut,
    key: Vec<u8>,
    time: Time,
    version: u32,
}

impl Group<'_> {
    /// Returns the last event of a type.
    ///
    /// # Panics
    /// If the event cannot be decoded.
    pub fn last<E: Event>(&self) -> Option<E> {
        Some(E::decode(&self.last_encoded(E::ID)?[..]).expect("a rule has encoded the event"))
    }

    #[doc(hidden)]
    pub fn last_encoded(&self, id: EventId) -> Option<Vec<u8>> {
        let events = Events::of_row(&or_abort(self.space.get(&self.key))?);
        events.into_iter().rfind(|event| event.id() == id).map(|event| event.data)
    }

    /// Appends an event.
    ///
    /// # Panics
    /// If the group has reached [`GROUP_BYTES_MAX`].
    pub fn push(&mut self, event: &impl Event) {
        self.push_encoded(encoded(event));
    }

    #[doc(hidden)]
    pub fn push_encoded(&mut self, event: (EventId, Vec<u8>)) {
        let earlier = or_abort(self.space.get(&self.key)).unwrap_or_default();
        assert!(
            earlier.len() < GROUP_BYTES_MAX,
            "its group has reached the limit of {GROUP_BYTES_MAX} bytes; use a more specific key"
        );
        or_abort(self.space.put(&self.key, &[&earlier[..], &self.encode(event)].concat()));
    }

    /// Replaces all events by this event.
    pub fn keep_only(&mut self, event: &impl Event) {
        or_abort(self.space.put(&self.key, &self.encode(encoded(event))));
    }

    /// Drops all events.
    pub fn clear(&mut self) {
        or_abort(self.space.delete(&self.key));
    }

    fn encode(&self, (id, data): (EventId, Vec<u8>)) -> Vec<u8> {
        let event = StreamEvent::new(self.time, self.version, id, data);
        Events { events: vec![event] }.encode_to_vec()
    }
}

fn encoded<E: Event>(event: &E) -> (EventId, Vec<u8>) {
    (E::ID, event.encode_to_vec())
}

/// Returns true if an event has the option `compact`.
pub fn has_rule(service: &dyn Service, event: EventId) -> bool {
    service.compaction_rule(event).is_some() || service.compacts_by_script(event)
}

/// Passes the next event of a tenant to its rule, or keeps an event without a rule. `position` must
/// grow with each event of the tenant.
///
/// # Errors
/// The rule panicked, or a row cannot be read.
pub fn add(
    service: &dyn Service,
    space: &mut dyn KeyspaceMut,
    (tenant, position): (TenantId, u64),
    event: StreamEvent,
) -> Result<(), Failure> {
    let id = event.id();
    let script =
        if service.compacts_by_script(id) { service.table_script(space, tenant)? } else { None };
    let mut stream = Compactor { space, tenant, time: event.time(), version: event.version };
    let has_run = guarded(|| match service.compaction_rule(id) {
        Some(rule) => rule(event.data(), &mut stream).map(|()| true).map_err(Failure::Bug),
        None => Ok(script.is_some_and(|script| script.compact(id, event.data(), &mut stream))),
    });
    if !has_run.map_err(|failure| with_event_name(service, id, failure))? {
        keep(space, (tenant, position), event)?;
    }
    Ok(())
}

/// Like [`add`], but keeps the event even if it has a rule.
///
/// # Errors
/// A row cannot be read.
pub fn keep(
    space: &mut dyn KeyspaceMut,
    (tenant, position): (TenantId, u64),
    event: StreamEvent,
) -> Result<(), Fault> {
    let key = keyspace::key(tenant, GROUPS_TABLE, 0, &position);
    space.put(&key, &Events { events: vec![event] }.encode_to_vec())
}

/// Reads the compacted stream of a tenant in pages.
#[derive(Debug)]
pub struct Cursor {
    from: Vec<u8>,
    to: Vec<u8>,
}

impl Cursor {
    /// Returns a cursor before the first event.
    pub fn new(tenant: TenantId) -> Cursor {
        let mut from = Vec::new();
        keyspace::pack_onto(&(tenant.0, GROUPS_TABLE), &mut from);
        Cursor { to: end_of_prefix(from.clone()), from }
    }

    /// Returns the next groups, until they have at least `bytes` bytes. Returns none at the end.
    ///
    /// # Errors
    /// A row cannot be read.
    pub fn read(&mut self, space: &dyn Keyspace, bytes: usize) -> Result<Vec<StreamEvent>, Fault> {
        let (mut events, mut room, mut next) = (Vec::new(), bytes, self.to.clone());
        space.scan(&self.from, &self.to, &mut |key, value| {
            events.extend(Events::of_row(value));
            room = room.saturating_sub(value.len());
            if room > 0 {
                return ControlFlow::Continue(());
            }
            next = [key, &[0]].concat();
            ControlFlow::Break(())
        })?;
        self.from = next;
        Ok(events)
    }
}
