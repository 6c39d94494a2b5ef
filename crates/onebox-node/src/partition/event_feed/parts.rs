//! The parts of the log that the feed keeps in memory.
//!
//! The first subscriber of an event converts it to JSON, so the events of a tenant without
//! subscribers cost little. Personal values stay sealed here, because an erasure does not clear the
//! parts.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};

use onebox_replica::capabilities::events::EventPosition;
use onebox_replica::encryption::decrypt_entry;
use onebox_replica::entry::{Entry, KIND_DATA};
use onebox_replica::peer::RaftEntry;
use onebox_service::delivery::{CommittedEvent, SealedEvent};
use onebox_service::migration::layout::{self, Layout};
use onebox_service::personal::may_be_sealed;
use onebox_service::timer::PLATFORM_EVENT_ID_MIN;
use onebox_service::{Code, EventId, Outcome, Refusal, TenantId, Time, Timestamp};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use prost::bytes::Bytes;
use serde_json::Value;

use super::{EventFormat, unreadable};
use crate::access::client_ids::ClientIds;
use crate::partition::handle::PartitionHandle;

/// The largest size of the parts in memory, in bytes.
const CACHED_BYTES_MAX: usize = 32 * 1024 * 1024;

#[derive(Default)]
pub(super) struct Parts {
    /// Each part with its size, by its first entry.
    parts: BTreeMap<LogIndex, (Arc<Part>, usize)>,
    bytes: usize,
}

/// Consecutive entries with their events.
#[derive(Default)]
pub(super) struct Part {
    first: LogIndex,
    pub(super) last: LogIndex,
    pub(super) events: Vec<FeedEvent>,
    tenants: BTreeSet<TenantId>,
    /// The size without the JSON.
    bytes: usize,
    /// The entries up to `last` are given up, so their events are missing.
    pub(super) is_given_up: bool,
}

pub(super) struct FeedEvent {
    cause: Arc<Cause>,
    /// The number of the event among all events of the tenant.
    number: u64,
    id: EventId,
    data: Bytes,
    /// The event for subscribers. `None` for an event of the platform without a public form.
    shared: OnceLock<Option<Box<CommittedEvent>>>,
}

/// The record of some events.
struct Cause {
    entry: LogIndex,
    time: Time,
    tenant: TenantId,
    method: String,
    caller: String,
    session: u64,
    sequence: u64,
}

impl Parts {
    pub(super) fn find(&self, entry: LogIndex) -> Option<Arc<Part>> {
        let (_, (part, _)) = self.parts.range(..=entry).next_back()?;
        (entry <= part.last).then(|| Arc::clone(part))
    }

    pub(super) fn add(&mut self, part: Arc<Part>) {
        let replaced = self.parts.insert(part.first, (Arc::clone(&part), 0));
        self.bytes -= replaced.map_or(0, |(_, bytes)| bytes);
        self.grow(&part, part.bytes);
    }

    /// Counts further bytes of a part. If there are too many, removes the oldest other parts,
    /// because most subscribers read the end of the log.
    pub(super) fn grow(&mut self, part: &Part, added: usize) {
        let Some((_, bytes)) = self.parts.get_mut(&part.first) else { return };
        *bytes += added;
        self.bytes += added;
        while self.bytes > CACHED_BYTES_MAX
            // A subscriber of old events reads this part page by page.
            && let Some(oldest) = self.parts.keys().copied().find(|other| *other != part.first)
        {
            self.bytes -= self.parts.remove(&oldest).map_or(0, |(_, bytes)| bytes);
        }
    }
}

impl Part {
    pub(super) fn given_up(first: LogIndex, last: LogIndex) -> Part {
        Part { first, last, is_given_up: true, ..Part::default() }
    }

    pub(super) fn decode(
        keys: &Keys,
        range: RangeInclusive<LogIndex>,
        entries: &[RaftEntry],
    ) -> Outcome<Part> {
        let (first, last) = range.into_inner();
        let mut part = Part { first, last, bytes: size_of::<Part>(), ..Part::default() };
        for raw in
            entries.iter().filter(|it| it.kind == u32::from(KIND_DATA) && !it.data.is_empty())
        {
            part.add_entry(keys, raw)?;
        }
        Ok(part)
    }

    fn add_entry(&mut self, keys: &Keys, raw: &RaftEntry) -> Outcome<()> {
        let invalid =
            |what| Refusal::platform(Code::Internal, format!("log entry {}: {what}", raw.index));
        let data = decrypt_entry(keys, &raw.data).map_err(invalid)?;
        let entry = Entry::decode(&data).map_err(invalid)?;
        for record in entry.records() {
            let record = record.map_err(invalid)?;
            if record.event_count == 0 {
                continue;
            }
            let cause = Arc::new(Cause {
                entry: LogIndex(raw.index),
                time: entry.header.time,
                tenant: record.tenant,
                method: record.method.to_owned(),
                caller: record.caller.to_owned(),
                session: record.session,
                sequence: record.sequence,
            });
            self.tenants.insert(record.tenant);
            self.bytes += size_of::<Cause>() + record.method.len() + record.caller.len();
            for event in record.private().map_err(invalid)?.events() {
                let data = Bytes::copy_from_slice(event.data.into_stored());
                self.bytes += size_of::<FeedEvent>() + data.len();
                self.events.push(FeedEvent {
                    cause: Arc::clone(&cause),
                    number: event.number,
                    id: event.id,
                    data,
                    shared: OnceLock::new(),
                });
            }
        }
        Ok(())
    }

    pub(super) fn has_events_of(&self, tenant: TenantId) -> bool {
        self.tenants.contains(&tenant)
    }

    pub(super) fn events_from(&self, entry: LogIndex) -> &[FeedEvent] {
        &self.events[self.events.partition_point(|it| it.cause.entry < entry)..]
    }
}

impl FeedEvent {
    pub(super) fn place(&self) -> (TenantId, EventPosition) {
        (self.cause.tenant, EventPosition { entry: self.cause.entry, number: self.number })
    }

    pub(super) fn entry_and_time(&self) -> (LogIndex, Time) {
        (self.cause.entry, self.cause.time)
    }
}

/// Converts events of one tenant for its subscribers.
pub(super) struct Formatter<'f> {
    handle: &'f PartitionHandle,
    format: &'f EventFormat,
    /// The name of the tenant.
    subject: &'f str,
    replacement: OnceCell<Outcome<Option<[&'static Layout; 2]>>>,
    added_bytes: usize,
    failure: Option<Refusal>,
}

impl<'f> Formatter<'f> {
    pub(super) fn new(
        handle: &'f PartitionHandle,
        format: &'f EventFormat,
        subject: &'f str,
    ) -> Self {
        let replacement = OnceCell::new();
        Formatter { handle, format, subject, replacement, added_bytes: 0, failure: None }
    }

    /// Returns `None` for an event without a public form, and after a failure.
    pub(super) fn event<'e>(&mut self, event: &'e FeedEvent) -> Option<&'e CommittedEvent> {
        if event.shared.get().is_none() && self.failure.is_none() {
            match self.convert(event) {
                Ok(converted) => {
                    let bytes = converted.as_ref().map_or(0, |it| {
                        size_of::<CommittedEvent>() + it.id.len() + it.name.len() + it.json.len()
                    });
                    self.added_bytes += event.shared.set(converted).map_or(0, |()| bytes);
                }
                Err(refusal) => self.failure = Some(refusal),
            }
        }
        event.shared.get()?.as_deref()
    }

    /// Returns the bytes by which the events have grown, and the first failure.
    pub(super) fn finish(self) -> (usize, Outcome<()>) {
        (self.added_bytes, self.failure.map_or(Ok(()), Err))
    }

    fn convert(&self, event: &FeedEvent) -> Outcome<Option<Box<CommittedEvent>>> {
        let (handle, data) = (self.handle, event.data.clone());
        let Some((name, json)) = self.name_and_json(event)? else { return Ok(None) };
        let (tenant, position) = event.place();
        let id = handle.client_ids.write_event(handle.partition, tenant, position);
        // A value from before its mark is clear, and an erasure must hide it, too.
        let is_personal = handle
            .service()
            .personal_fields()
            .is_some_and(|it| it.has_event(event.id) || it.event_name(event.id).is_none());
        let sealed = (is_personal || may_be_sealed(&data)).then(|| {
            Box::new(SealedEvent { id: event.id.0, data: data.clone(), persons: Vec::new() })
        });
        Ok(Some(Box::new(CommittedEvent {
            time: 0,
            json: self.cloud_event(event, &id, &name, &json).into(),
            id: id.into(),
            sequence: event.number,
            name: Bytes::from(name),
            data,
            sealed,
        })))
    }

    fn name_and_json(&self, event: &FeedEvent) -> Outcome<Option<(String, String)>> {
        let replacement = self.replacement.get_or_init(|| {
            let view = self.handle.published_view();
            let found = view.map(|it| layout::replacement(&**self.handle.service(), &it));
            Ok(found.transpose().map_err(unreadable)?.flatten())
        });
        let (id, data) = (event.id, &event.data[..]);
        let is_whole =
            replacement.clone()?.is_none_or(|[own, next]| own.shows_event(next, id, data));
        let formatted = (self.format)(id, data).filter(|_| is_whole);
        // Some events of the platform have no public form.
        if formatted.is_none() && id.0 < PLATFORM_EVENT_ID_MIN {
            let message = format!(
                "log entry {}: this node cannot decode an event with the id {}; use a node with the \
                 newest version of the service",
                event.cause.entry, id.0
            );
            return Err(Refusal::platform(Code::Unavailable, message));
        }
        Ok(formatted)
    }

    fn cloud_event(&self, event: &FeedEvent, id: &str, name: &str, data: &str) -> String {
        let Cause { time, method, caller, session, sequence, .. } = &*event.cause;
        let mut json = format!(
            "{{\"specversion\":\"1.0\",\"id\":\"{id}\",\"source\":\"/{}\",\"subject\":{},\
             \"type\":\"{name}\",\"time\":\"{}\",\"datacontenttype\":\"application/json\",\
             \"sequence\":\"{}\",\"method\":\"{method}\"",
            self.handle.service().schema().name,
            Value::from(self.subject),
            Timestamp::from(*time),
            event.number,
        );
        if !caller.is_empty() {
            json.push_str(&format!(",\"caller\":{}", Value::from(&caller[..])));
        }
        if *session > 0 {
            let request = ClientIds::request_prefix(self.handle.partition, *session, *sequence);
            json.push_str(&format!(",\"request\":\"{request}\""));
        }
        json.push_str(&format!(",\"data\":{data}}}"));
        json
    }
}
