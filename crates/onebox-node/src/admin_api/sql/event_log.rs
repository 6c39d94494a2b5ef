//! Reads the table `events` from the logs in which a tenant has stayed, on the thread of the query.
//! A scan bypasses the cache of subscribers, and would otherwise evict their events.
//!
//! Invariant: a scan ends at the entry of the query's view. It fails at entries that this node
//! lacks, unless an operator has given them up.

use std::cell::OnceCell;
use std::collections::VecDeque;
use std::ops::{Range, RangeInclusive};

use onebox_replica::capabilities::events::find_entries;
use onebox_replica::encryption::decrypt_entry;
use onebox_replica::entry::{Entry, KIND_DATA};
use onebox_service::personal::{Opener, Stored};
use onebox_service::{Code, Outcome, Refusal, Sealed, TenantId};
use onebox_sql::{Direction, Event, EventBatches, Events};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use tokio::runtime::Handle;

use super::frozen::Frozen;
use crate::access::client_ids::ClientIds;
use crate::admin_api::event_history::Stay;
use crate::admin_api::{AdminApi, unreadable};
use crate::partition::residences;

pub(super) struct EventLog<'l> {
    api: &'l AdminApi,
    frozen: &'l Frozen,
    tenant: TenantId,
    opener: &'l Opener<'l>,
    runtime: &'l Handle,
    check_interrupt: &'l dyn Fn() -> Outcome<()>,
    /// Most queries read no event.
    stays: OnceCell<Outcome<Vec<Stay>>>,
}

/// Reads entries of one stay, in windows that double while one response holds them.
struct Reader<'r> {
    log: &'r EventLog<'r>,
    stay: &'r Stay,
    unread: Range<u64>,
    window_entries: u64,
}

impl<'l> EventLog<'l> {
    pub(super) fn new(
        api: &'l AdminApi,
        frozen: &'l Frozen,
        tenant: TenantId,
        opener: &'l Opener<'l>,
        runtime: &'l Handle,
        check_interrupt: &'l dyn Fn() -> Outcome<()>,
    ) -> EventLog<'l> {
        EventLog { api, frozen, tenant, opener, runtime, check_interrupt, stays: OnceCell::new() }
    }

    /// Returns the stays as of the view. The tenant may have moved since.
    fn find_stays(&self) -> Outcome<Vec<Stay>> {
        let Frozen { name, handle, view } = self.frozen;
        let mut stays = self.runtime.block_on(self.api.stays(name))?;
        let is_viewed =
            |it: &Stay| (it.handle.partition, it.tenant) == (handle.partition, self.tenant);
        let viewed = stays.iter().position(is_viewed).ok_or_else(residences::lagging)?;
        stays.truncate(viewed + 1);
        stays[viewed].entries = *stays[viewed].entries.start()..=view.position().index.0;
        Ok(stays)
    }

    fn reader<'r>(&'r self, stay: &'r Stay, unread: Range<u64>) -> Reader<'r> {
        Reader { log: self, stay, unread, window_entries: 1 }
    }

    /// Returns the last entry that has an event up to this sequence number, or else the first entry.
    fn seek(&self, stay: &Stay, mut entries: Range<u64>, sequence: u64) -> Outcome<u64> {
        while entries.start + 1 < entries.end {
            let middle = entries.start.midpoint(entries.end);
            match self.reader(stay, middle..entries.end).first_sequence()? {
                Some(found) if found <= sequence => entries.start = middle,
                Some(_) | None => entries.end = middle,
            }
        }
        Ok(entries.start)
    }
}

impl Events for EventLog<'_> {
    fn scan(
        &self,
        sequences: RangeInclusive<u64>,
        direction: Direction,
    ) -> Outcome<EventBatches<'_>> {
        let (first, last) = sequences.into_inner();
        let stays =
            self.stays.get_or_init(|| self.find_stays()).as_ref().map_err(Refusal::clone)?;
        let mut readers = VecDeque::new();
        for stay in stays {
            let mut entries = *stay.entries.start()..stay.entries.end() + 1;
            match direction {
                Direction::Forward if first > 1 => {
                    entries.start = self.seek(stay, entries.clone(), first)?
                }
                Direction::Backward if last < u64::MAX && !entries.is_empty() => {
                    entries.end = self.seek(stay, entries.clone(), last)? + 1;
                }
                Direction::Forward | Direction::Backward => {}
            }
            readers.push_back(self.reader(stay, entries));
        }
        Ok(Box::new(move || {
            readers.retain(|reader| !reader.unread.is_empty());
            let (events, end) = match direction {
                Direction::Forward => (readers.front_mut().map(Reader::forward), last..=u64::MAX),
                Direction::Backward => (readers.back_mut().map(Reader::backward), 0..=first),
            };
            let events = events.transpose()?;
            if events.iter().flatten().next_back().is_some_and(|it| end.contains(&it.sequence)) {
                readers.clear();
            }
            Ok(events)
        }))
    }

    fn format(&self, event: &Event) -> Option<(String, String)> {
        (self.api.formats.event)(event.kind, &event.data)
    }
}

impl Reader<'_> {
    fn first_sequence(mut self) -> Outcome<Option<u64>> {
        while !self.unread.is_empty() {
            if let Some(event) = self.forward()?.first() {
                return Ok(Some(event.sequence));
            }
        }
        Ok(None)
    }

    /// Returns the first or the last unread entries that can have events. Without any, the reader ends.
    fn next_range(&mut self, direction: Direction) -> Outcome<Option<Range<u64>>> {
        let (Frozen { handle, view, .. }, tenant) = (self.log.frozen, self.stay.tenant);
        // The index of an earlier stay has been deleted with the rows.
        if (self.stay.handle.partition, tenant) != (handle.partition, self.log.tenant) {
            return Ok(Some(self.unread.clone()));
        }
        let found = find_entries(view, tenant, self.unread.start..=self.unread.end - 1, direction);
        let found = found.map_err(unreadable)?.map(|it| *it.start()..it.end() + 1);
        if found.is_none() {
            self.unread.end = self.unread.start;
        }
        Ok(found)
    }

    fn forward(&mut self) -> Outcome<Vec<Event>> {
        let Some(Range { start, end }) = self.next_range(Direction::Forward)? else {
            return Ok(Vec::new());
        };
        let (events, next) = self.read(start..end.min(start + self.window_entries))?;
        (self.unread.start, self.window_entries) = (next, 2 * (next - start));
        Ok(events)
    }

    /// The replica reads only forward, so a window that exceeds one response is read again later.
    fn backward(&mut self) -> Outcome<Vec<Event>> {
        let Some(Range { start, end }) = self.next_range(Direction::Backward)? else {
            return Ok(Vec::new());
        };
        let start = start.max(end.saturating_sub(self.window_entries));
        let (mut events, next) = self.read(start..end)?;
        if next < end {
            self.window_entries = (end - start).div_ceil(4);
            return Ok(Vec::new());
        }
        (self.unread.end, self.window_entries) = (start, 2 * (end - start));
        events.reverse();
        Ok(events)
    }

    /// Reads at least the first of these entries. Returns their events, and the next entry.
    fn read(&self, entries: Range<u64>) -> Outcome<(Vec<Event>, u64)> {
        (self.log.check_interrupt)()?;
        let (handle, mut next) = (&self.stay.handle, entries.start);
        let chunk = handle.events.chunk(handle, LogIndex(next), LogIndex(entries.end - 1));
        let chunk = self.log.runtime.block_on(chunk)?;
        if let Some(missing) = chunk.missing.filter(|missing| missing.is_given_up) {
            return Ok((Vec::new(), entries.end.min(missing.last.max(next) + 1)));
        }
        if chunk.entries.first().is_none_or(|first| first.index != next) {
            let message = format!(
                "this node does not have log entry {next}: it is still fetching old entries, or \
                 its archive lacks them; use another node"
            );
            return Err(Refusal::platform(Code::Unavailable, message));
        }
        let (keys, mut events) = (handle.keys()?, Vec::new());
        for raw in chunk.entries.iter().take_while(|raw| raw.index < entries.end) {
            next = raw.index + 1;
            if raw.kind == u32::from(KIND_DATA) && !raw.data.is_empty() {
                self.decode(&keys, &raw.data, &mut events).map_err(|what| {
                    Refusal::platform(Code::Internal, format!("log entry {}: {what}", raw.index))
                })?;
            }
        }
        let open = |(event, sealed): (Event, Sealed)| {
            let clear = self.log.opener.open(Stored::Event(event.kind), sealed.borrowed());
            Ok(Event { data: clear.map_err(unreadable)?.into_owned(), ..event })
        };
        Ok((events.into_iter().map(open).collect::<Outcome<_>>()?, next))
    }

    /// Adds each event without its data, and the data as it is stored.
    fn decode(
        &self,
        keys: &Keys,
        entry: &[u8],
        events: &mut Vec<(Event, Sealed)>,
    ) -> Result<(), String> {
        let entry = decrypt_entry(keys, entry)?;
        let entry = Entry::decode(&entry)?;
        for record in entry.records() {
            let record = record?;
            if record.tenant != self.stay.tenant || record.event_count == 0 {
                continue;
            }
            let request = match record.session {
                0 => String::new(),
                session => {
                    ClientIds::request_prefix(self.stay.handle.partition, session, record.sequence)
                }
            };
            events.extend(record.private()?.events().map(|event| {
                (
                    Event {
                        sequence: event.number,
                        time: entry.header.time,
                        kind: event.id,
                        data: Vec::new(),
                        method: record.method.to_owned(),
                        caller: record.caller.to_owned(),
                        request: request.clone(),
                    },
                    event.data.to_vec(),
                )
            }));
        }
        Ok(())
    }
}
