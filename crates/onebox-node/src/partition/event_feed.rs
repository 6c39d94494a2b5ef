//! Reads the committed events of a partition for subscribers, on any node.
//!
//! All subscribers share one reader: it reads each part of the log once, and keeps the newest parts
//! in memory. It reads through the replica, which knows the committed entries of log and history,
//! but it never delays a write: the replica only starts a background job. Tenants that are behind
//! read only the entries in their index, and take turns.

mod parts;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use onebox_gateway::erased;
use onebox_replica::capabilities::events::{
    EventPosition, NextRange, PageEnd, PageRequest, PageSearch, RangeQuery, SearchStep,
    SearchedReplica, empty_until,
};
use onebox_replica::capabilities::moves::{Location, Residence};
use onebox_replica::capabilities::timelines;
use onebox_replica::peer::{EntriesChunk, EntriesRequest, PeerBody, RaftEntry};
use onebox_replica::{PeerMessage, absent_tenant, tenant};
use onebox_service::delivery::EventsPage;
use onebox_service::{Code, EventId, Refusal, TenantId, Time};
use onebox_store::LogIndex;
use onebox_store::state::View;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use self::parts::{FeedEvent, Formatter, Part, Parts};
use crate::machine::clocks::micros;
use crate::machine::mutex::lock;
use crate::partition::handle::PartitionHandle;
use crate::partition::residences::Residences;
use crate::peers::placement_wire::HolderRead;

/// The senders of the requests of each [`Lane`]. No node and no admin client has these ids.
const READER_IDS: [u64; 2] = [u64::MAX, u64::MAX - 1];
/// The shortest time between two reads of the newest entries. Under load, one read then contains
/// many entries.
const READ_INTERVAL: Duration = Duration::from_millis(5);
/// A reader that is at most this many entries behind reads the newest entries.
const NEWEST_ENTRIES: u64 = 64;
/// The time after which a request without a response is repeated. The replica ignores requests
/// while it reads entries for a backup.
const REPEAT_INTERVAL: Duration = Duration::from_millis(50);
/// The time after which a read fails. Meanwhile the other subscribers wait.
const READ_TIME_MAX: Duration = Duration::from_secs(5);
/// The number of tenants whose ids are in memory.
pub(crate) const TENANTS_CACHED_MAX: usize = 100_000;
/// The number of tenants whose ids one tick reads from the state. Each read may need the disk.
const TENANTS_PER_TICK_MAX: usize = 64;

/// Returns the full name and the JSON of an encoded event. `None` if the schema does not have it.
pub type EventFormat = Arc<dyn Fn(EventId, &[u8]) -> Option<(String, String)> + Send + Sync>;

/// The events to read.
#[derive(Debug, Clone)]
pub(crate) struct EventsRead<'r> {
    pub(crate) tenant: TenantId,
    /// The name of the tenant.
    pub(crate) subject: &'r str,
    /// Only events after this position.
    pub(crate) after: EventPosition,
    pub(crate) residence: Residence,
    /// Only events with these full names. Empty for all.
    pub(crate) types: &'r [String],
    pub(crate) limit: usize,
    /// The size at which the page ends, in bytes. The last event may exceed it.
    pub(crate) bytes: usize,
    /// How long to wait for the first event.
    pub(crate) wait_until: Instant,
}

/// The result of a read.
pub(crate) enum Found {
    Page(EventsPage),
    /// The next events are in another partition.
    Moved(Location),
}

/// The shared reader of a partition. See the module's documentation.
#[derive(Default)]
pub(crate) struct EventFeed {
    /// Wakes the subscribers when this node has published an entry, or stops.
    changed: watch::Sender<()>,
    parts: Mutex<Parts>,
    /// One lane for the entries on the disk, and one for older entries. A slow archive therefore
    /// does not delay the subscribers of new events.
    lanes: [Lane; 2],
    tenants: Mutex<Tenants>,
    pub(crate) residences: Residences,
}

/// Runs one read at a time.
#[derive(Default)]
struct Lane {
    /// Held during a read. Contains the time of the last one.
    reading: tokio::sync::Mutex<Option<Instant>>,
    response: Mutex<Option<oneshot::Sender<EntriesChunk>>>,
    /// Lets one reader of each tenant wait for `reading`, whose queue is fair.
    turns: Mutex<HashMap<TenantId, Weak<tokio::sync::Mutex<()>>>>,
}

impl Lane {
    fn turn_of(&self, tenant: TenantId) -> Arc<tokio::sync::Mutex<()>> {
        let mut turns = lock(&self.turns);
        if turns.len() == turns.capacity() {
            turns.retain(|_, turn| turn.strong_count() > 0);
            let count = turns.len();
            turns.reserve(count);
        }
        turns.get(&tenant).and_then(Weak::upgrade).unwrap_or_else(|| {
            let turn = Arc::default();
            turns.insert(tenant, Arc::downgrade(&turn));
            turn
        })
    }
}

#[derive(Default)]
struct Tenants {
    ids: HashMap<String, TenantId>,
    /// Names whose ids are unknown. The next tick of the partition reads them from its state.
    wanted: Vec<(String, oneshot::Sender<Result<TenantId, Refusal>>)>,
}

impl EventFeed {
    /// Wakes the subscribers: this node has published an entry, or stops.
    pub(crate) fn wake(&self) {
        self.changed.send_replace(());
    }

    /// Returns a receiver that each [`Self::wake`] marks as changed.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Forgets all that was read from a state which a snapshot replaces. That state may be wrong, or
    /// lack an erasure.
    pub(crate) fn clear_caches(&self) {
        *lock(&self.parts) = Parts::default();
        lock(&self.tenants).ids.clear();
        self.residences.clear();
    }

    /// Handles a message of the replica. Returns it if it is for another node.
    pub(crate) fn receive(&self, message: Box<PeerMessage>) -> Option<Box<PeerMessage>> {
        let Some(lane) = READER_IDS.iter().position(|id| *id == message.to) else {
            return Some(message);
        };
        if let Some(PeerBody::EntriesChunk(chunk)) = message.body
            && let Some(sender) = lock(&self.lanes[lane].response).take()
        {
            // The receiver is gone if the request has timed out.
            let _ = sender.send(chunk);
        }
        None
    }

    // ---- tenants ----

    /// Returns the id of a tenant.
    ///
    /// # Errors
    /// The tenant does not exist, or belongs to another partition.
    pub(crate) async fn tenant(
        &self,
        handle: &PartitionHandle,
        name: &str,
    ) -> Result<TenantId, Refusal> {
        let receiver = {
            let mut tenants = lock(&self.tenants);
            if let Some(id) = tenants.ids.get(name) {
                return Ok(*id);
            }
            let (sender, receiver) = oneshot::channel();
            tenants.wanted.push((name.to_owned(), sender));
            receiver
        };
        handle.end_rest();
        // A replica that has stopped has no further ticks.
        match tokio::time::timeout(READ_TIME_MAX, receiver).await {
            Ok(Ok(found)) => found,
            Ok(Err(_)) | Err(_) => Err(stopping()),
        }
    }

    /// Returns true if a reader waits for [`Self::find_tenants`].
    pub(crate) fn awaits_tick(&self) -> bool {
        !lock(&self.tenants).wanted.is_empty()
    }

    /// Reads the ids of unknown tenants from the state of the partition.
    pub(crate) fn find_tenants(&self, view: &View) {
        if self.residences.refresh(view) {
            lock(&self.tenants).ids.clear();
        }
        let wanted: Vec<_> = {
            let wanted = &mut lock(&self.tenants).wanted;
            wanted.retain(|(_, sender)| !sender.is_closed());
            let count = wanted.len().min(TENANTS_PER_TICK_MAX);
            wanted.drain(..count).collect()
        };
        for (name, sender) in wanted {
            let found = match tenant(view, &name) {
                Ok(Some(id)) => Ok(id),
                Ok(None) => Err(absent_tenant(view, &name).unwrap_or_else(unreadable)),
                Err(fault) => Err(unreadable(fault)),
            };
            if let Ok(id) = found {
                let ids = &mut lock(&self.tenants).ids;
                if ids.len() >= TENANTS_CACHED_MAX {
                    ids.clear();
                }
                ids.insert(name, id);
            }
            let _ = sender.send(found);
        }
    }

    // ---- events ----

    /// Returns the next events of a tenant. Waits if there are none yet.
    ///
    /// # Errors
    /// This node does not have all entries, or may lack the newest ones.
    pub(crate) async fn read(
        &self,
        handle: &PartitionHandle,
        format: &EventFormat,
        read: EventsRead<'_>,
    ) -> Result<Found, Refusal> {
        let EventsRead { tenant, subject, after, residence, types, limit, bytes, wait_until } =
            read;
        let (mut changes, began, mut events) =
            (self.changed.subscribe(), Instant::now(), Vec::new());
        // The times of the search count from its beginning. A wait that is over is 0.
        let wait_until = micros(wait_until.saturating_duration_since(began));
        let request = PageRequest { tenant, residence, after, limit, bytes, wait_until };
        let mut search = PageSearch::new(0, request);
        let mut deleted_until = String::new();
        loop {
            changes.mark_unchanged();
            if handle.is_stopping() {
                return Err(stopping());
            }
            handle.check_not_erased(subject)?;
            let step = search.step(micros(began.elapsed()), handle)?;
            let (from, part) = match step {
                SearchStep::Skip(query) => {
                    search.skip(next_range(handle, query).await?);
                    continue;
                }
                SearchStep::Read(from, last) => {
                    (from, self.part(handle, tenant, from, last).await?)
                }
                SearchStep::Wait(until) => {
                    let until = began + Duration::from_micros(until);
                    let _ = tokio::time::timeout_at(until, changes.changed()).await;
                    continue;
                }
                SearchStep::Moved(_) if !deleted_until.is_empty() => {
                    let next = deleted_until.clone();
                    let page = EventsPage { next, deleted_until, ..EventsPage::default() };
                    return Ok(Found::Page(page));
                }
                SearchStep::Moved(next) => return Ok(Found::Moved(next)),
                SearchStep::Page(PageEnd { next, is_at_end, passed }) => {
                    let next = handle.client_ids.write_event(handle.partition, tenant, next);
                    let passed = Some(passed);
                    let page = EventsPage { events, next, is_at_end, passed, deleted_until };
                    return Ok(Found::Page(page));
                }
            };
            if part.is_given_up {
                search.add_given_up(part.last)?;
                if may_have_events(handle, tenant, part.last).await? {
                    let oldest = EventPosition::after(part.last);
                    deleted_until = handle.client_ids.write_event(handle.partition, tenant, oldest);
                }
                continue;
            }
            if !part.has_events_of(tenant) {
                search.pass(part.last, part.events_from(from).len());
                continue;
            }
            let mut formatter = Formatter::new(handle, format, subject);
            search.add(part.last, &part.events, FeedEvent::place, |event| {
                let is_wanted =
                    |name: &[u8]| types.is_empty() || types.iter().any(|it| it.as_bytes() == name);
                let shared = formatter.event(event).filter(|it| is_wanted(&it.name))?;
                events.push(shared.clone());
                Some(shared.json.len())
            });
            let (added_bytes, result) = formatter.finish();
            if added_bytes > 0 {
                lock(&self.parts).grow(&part, added_bytes);
            }
            result?;
        }
    }

    /// Returns the entry from which on all events are from this time or later, by binary search.
    ///
    /// # Errors
    /// This node does not have all entries up to `last`.
    pub(crate) async fn first_entry_at(
        &self,
        handle: &PartitionHandle,
        time: Time,
        last: LogIndex,
    ) -> Result<LogIndex, Refusal> {
        let (mut low, mut high) = (LogIndex(1), last.next());
        while low < high {
            let middle = LogIndex(low.0.midpoint(high.0));
            let (mut next, mut found) = (middle, None);
            while found.is_none() && next < high {
                let part = self.part(handle, TenantId::PLATFORM, next, last).await?;
                let event = part.events_from(middle).first();
                (next, found) = (part.last.next(), event.map(FeedEvent::entry_and_time));
            }
            match found {
                Some((entry, at)) if at < time => low = entry.next(),
                Some(_) | None => high = middle,
            }
        }
        Ok(low)
    }

    /// Returns the last entry that is given up. `None` if this node has the first entry, or cannot
    /// read its archive.
    pub(crate) async fn given_up(&self, handle: &PartitionHandle) -> Option<LogIndex> {
        let first = LogIndex(1);
        if handle.status().is_some_and(|status| status.replica.local_from <= first) {
            return None;
        }
        let missing =
            self.chunk(handle, first, handle.published().max(first)).await.ok()?.missing?;
        missing.is_given_up.then_some(LogIndex(missing.last))
    }

    /// Returns a part that contains the entry, from memory or from the log. The reader needs no entry
    /// after `last`.
    async fn part(
        &self,
        handle: &PartitionHandle,
        reader: TenantId,
        entry: LogIndex,
        mut last: LogIndex,
    ) -> Result<Arc<Part>, Refusal> {
        if let Some(part) = lock(&self.parts).find(entry) {
            return Ok(part);
        }
        let is_old = handle.status().is_some_and(|status| entry < status.replica.local_from);
        let lane = usize::from(is_old);
        let is_newest = handle.published().0.saturating_sub(entry.0) <= NEWEST_ENTRIES;
        let turn = self.lanes[lane].turn_of(reader);
        let _turn = turn.lock().await;
        let mut last_read = self.lanes[lane].reading.lock().await;
        // Another subscriber may have read the part while this one waited.
        if let Some(part) = lock(&self.parts).find(entry) {
            return Ok(part);
        }
        if is_newest {
            if let Some(at) = *last_read {
                tokio::time::sleep_until(at + READ_INTERVAL).await;
            }
            // The read includes the entries that were committed during the wait.
            last = last.max(handle.published());
        }
        let chunk = self.read_entries(handle, lane, entry, last).await?;
        *last_read = is_newest.then(Instant::now).or(*last_read);
        if let Some(missing) = chunk.missing.as_ref().filter(|missing| missing.is_given_up) {
            return Ok(Arc::new(Part::given_up(entry, LogIndex(missing.last))));
        }
        let begins = chunk.entries.first().is_some_and(|first| first.index == entry.0);
        let last = chunk.entries.last().filter(|_| begins && chunk.missing.is_none());
        let Some(last) = last.map(|last| LogIndex(last.index)) else {
            let message = format!(
                "this node does not have log entry {entry}: it is still fetching old entries, or \
                 its archive lacks them; use another node"
            );
            return Err(Refusal::platform(Code::Unavailable, message));
        };
        let part = Arc::new(Part::decode(&handle.keys()?, entry..=last, &chunk.entries)?);
        lock(&self.parts).add(Arc::clone(&part));
        Ok(part)
    }

    /// Returns some recent entries, beginning with `from`.
    pub(crate) async fn entries(
        &self,
        handle: &PartitionHandle,
        from: LogIndex,
        last: LogIndex,
    ) -> Result<Vec<RaftEntry>, Refusal> {
        let _reading = self.lanes[0].reading.lock().await;
        Ok(self.read_entries(handle, 0, from, last).await?.entries)
    }

    /// Returns some entries of any age, beginning with `from`, or the range that this node lacks.
    pub(crate) async fn chunk(
        &self,
        handle: &PartitionHandle,
        from: LogIndex,
        last: LogIndex,
    ) -> Result<EntriesChunk, Refusal> {
        let is_old = handle.status().is_some_and(|status| from < status.replica.local_from);
        let _reading = self.lanes[usize::from(is_old)].reading.lock().await;
        self.read_entries(handle, usize::from(is_old), from, last).await
    }

    async fn read_entries(
        &self,
        handle: &PartitionHandle,
        lane: usize,
        entry: LogIndex,
        committed: LogIndex,
    ) -> Result<EntriesChunk, Refusal> {
        let until = Instant::now() + READ_TIME_MAX;
        while Instant::now() < until {
            let (sender, receiver) = oneshot::channel();
            *lock(&self.lanes[lane].response) = Some(sender);
            let request = EntriesRequest { from: entry.0, last: committed.0 };
            if handle.is_remote() {
                return handle.read_on_holder(HolderRead::Entries(request)).await;
            }
            let body = PeerBody::EntriesRequest(request);
            handle.ask_replica(READER_IDS[lane], body).map_err(|_| stopping())?;
            match tokio::time::timeout(REPEAT_INTERVAL, receiver).await {
                Ok(Ok(chunk)) if chunk.from == entry.0 => return Ok(chunk),
                Ok(_) | Err(_) if handle.is_stopping() => return Err(stopping()),
                Ok(_) | Err(_) => {}
            }
        }
        let message = format!("this node cannot read log entry {entry}; use another node");
        Err(Refusal::platform(Code::Unavailable, message))
    }
}

/// Reads the index of a tenant's events. Returns `None` if the holder of the partition cannot.
pub(crate) async fn next_range(
    handle: &PartitionHandle,
    query: RangeQuery,
) -> Result<Option<NextRange>, Refusal> {
    if handle.is_remote() {
        return Ok(handle.read_on_holder(HolderRead::NextRange(query)).await.ok());
    }
    let Some(view) = handle.published_view() else { return Ok(None) };
    let range = erased::spawn_blocking(move || query.run(&view)).await;
    range.map_err(|_| stopping())?.map(Some).map_err(unreadable)
}

/// Returns false if a tenant has no events in the entries up to `last`.
async fn may_have_events(
    handle: &PartitionHandle,
    tenant: TenantId,
    last: LogIndex,
) -> Result<bool, Refusal> {
    let Some(view) = handle.published_view() else { return Ok(true) };
    let empty = erased::spawn_blocking(move || empty_until(&view, tenant, 0)).await;
    Ok(empty.map_err(|_| stopping())?.map_err(unreadable)? < last)
}

impl SearchedReplica for PartitionHandle {
    fn published(&self) -> LogIndex {
        PartitionHandle::published(self)
    }

    fn unreadiness(&self) -> Option<String> {
        Some(self.health()).filter(|health| !health.ready).map(|health| health.reason)
    }

    fn is_fenced(&self) -> bool {
        self.published_view().is_some_and(|view| matches!(timelines::fenced(&view), Ok(Some(_))))
    }
}

pub(crate) fn stopping() -> Refusal {
    Refusal::platform(
        Code::Unavailable,
        "this node is stopping, or installs a snapshot; use another node",
    )
}

pub(crate) fn unreadable(fault: onebox_service::Fault) -> Refusal {
    Refusal::platform(Code::Unavailable, format!("cannot read the tenant: {fault}"))
}
