//! Searches the log of one replica for the next page of a tenant's events. The host reads the
//! entries and waits.
//!
//! Invariant: a page is at the end only while the replica is ready. Without a leader, a replica
//! cannot tell a quiet log from one that continues elsewhere.

mod cursor;

use onebox_service::keyspace::Direction;
use onebox_service::mutant::mutant;
use onebox_service::{Code, Fault, Outcome, Refusal, TenantId};
use onebox_store::LogIndex;
use onebox_store::state::View;

pub use self::cursor::{EventCursor, EventPosition};
use super::recovery;
use crate::capabilities::moves::{Location, Residence};
pub use crate::tenants::bounds::empty_until;
pub use crate::tenants::event_index::{Entries, find_entries};

/// Microseconds after which a search returns how far it came, unless it may wait longer.
const SEARCH_TIME_MAX: u64 = 1_000_000;
/// Microseconds between two checks that a replica with a quiet log is still ready.
const READY_CHECK_INTERVAL: u64 = 2_000_000;
/// Microseconds for which a search waits for its replica to become ready. An election then
/// interrupts no stream.
const UNREADY_TIME_MAX: u64 = 2_000_000;
/// Microseconds between two checks during that time.
const UNREADY_CHECK_INTERVAL: u64 = 50_000;
/// A reader that is more entries behind uses the index. The others share the newest entries.
const SEARCHED_ENTRIES_MAX: u64 = 8;

/// The events to find. Times are microseconds on any clock of the host.
#[derive(Debug, Clone, Copy)]
pub struct PageRequest {
    /// The id of the tenant in this partition.
    pub tenant: TenantId,
    /// The residence of that id.
    pub residence: Residence,
    /// Only events after this position.
    pub after: EventPosition,
    /// The largest number of events.
    pub limit: usize,
    /// The size at which the page ends. The last event may exceed it.
    pub bytes: usize,
    /// The time until which the search waits for the first event.
    pub wait_until: u64,
}

/// The replica that a search reads.
pub trait SearchedReplica {
    /// Returns the last entry that readers see.
    fn published(&self) -> LogIndex;
    /// Returns the reason if the replica is not [ready](crate::Readiness).
    fn unreadiness(&self) -> Option<String>;
    /// Returns true if a second site has replaced the cluster.
    fn is_fenced(&self) -> bool;
}

/// The next work of the host.
#[derive(Debug, Clone, Copy)]
pub enum SearchStep {
    /// Pass the result of this query to [`PageSearch::skip`].
    Skip(RangeQuery),
    /// Pass the events of the first entry, and of some more up to the second one, to
    /// [`PageSearch::add`].
    Read(LogIndex, LogIndex),
    /// Continue at this time, or when the replica publishes an entry.
    Wait(u64),
    /// The page is complete.
    Page(PageEnd),
    /// The tenant has no more events here. Begin a search at its next location.
    Moved(Location),
}

/// A position in the events of a tenant, for a lookup in its index.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct RangeQuery {
    #[prost(uint64, tag = "1")]
    tenant: u64,
    #[prost(uint64, tag = "2")]
    entry: u64,
    #[prost(uint64, tag = "3")]
    number: u64,
}

/// The next entries that can have events. If there are none, the range begins after the view.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct NextRange {
    #[prost(uint64, tag = "1")]
    first: u64,
    #[prost(uint64, tag = "2")]
    last: u64,
    /// A recovery in place has lost the event at the position.
    #[prost(bool, tag = "3")]
    is_lost: bool,
}

impl RangeQuery {
    /// Reads the index.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn run(self, view: &View) -> Result<NextRange, Fault> {
        let (tenant, LogIndex(viewed)) = (TenantId(self.tenant), view.position().index);
        let first = self.entry.max(empty_until(view, tenant, self.number)?.next().0);
        let found = find_entries(view, tenant, first..=viewed, Direction::Forward)?;
        let (first, last) = found.map_or((viewed + 1, viewed), Entries::into_inner);
        let is_lost = self.number > 0 && recovery::is_lost(view, LogIndex(self.entry))?;
        Ok(NextRange { first, last, is_lost })
    }
}

/// The end of a page.
#[derive(Debug, Clone, Copy)]
pub struct PageEnd {
    /// The position at which the next page begins.
    pub next: EventPosition,
    /// There were no further events.
    pub is_at_end: bool,
    /// The number of other events that the search has passed.
    pub passed: u64,
}

/// A search in progress.
#[derive(Debug, Clone, Copy)]
pub struct PageSearch {
    request: PageRequest,
    began: u64,
    next: EventPosition,
    /// The entry at which the search ends.
    last: LogIndex,
    /// The end of the range that the index has returned last.
    range_end: LogIndex,
    has_read: bool,
    found: usize,
    bytes: usize,
    passed: u64,
    unready_since: Option<u64>,
    /// The reader continues after an event that a recovery in place has lost.
    is_lost: bool,
}

impl PageSearch {
    /// Begins a search.
    #[must_use]
    pub fn new(now: u64, request: PageRequest) -> PageSearch {
        let (next, last, has_read, unready_since) = (request.after, LogIndex(0), false, None);
        let (found, bytes, passed) = (0, 0, 0);
        PageSearch {
            request,
            began: now,
            next,
            last,
            range_end: LogIndex(0),
            has_read,
            found,
            bytes,
            passed,
            unready_since,
            is_lost: false,
        }
    }

    /// Skips the entries before a range. A host that cannot read the index passes `None`.
    pub fn skip(&mut self, range: Option<NextRange>) {
        let NextRange { first, last, is_lost } =
            range.unwrap_or(NextRange { last: u64::MAX, ..NextRange::default() });
        let start = self.next.max(EventPosition { entry: LogIndex(first), number: 0 });
        // Skipped entries count like events, because the next reader may have to search them.
        self.passed += start.entry.0 - self.next.entry.0;
        (self.next, self.range_end) = (start, LogIndex(last).max(start.entry));
        self.is_lost = is_lost;
    }

    /// Returns the next step.
    ///
    /// # Errors
    /// The replica may lack the newest events.
    pub fn step(&mut self, now: u64, replica: &dyn SearchedReplica) -> Outcome<SearchStep> {
        if self.is_lost {
            let message = "a recovery has lost this event; continue after an earlier event or time";
            return Err(Refusal::platform(Code::FailedPrecondition, message));
        }
        let PageRequest { residence, wait_until, .. } = self.request;
        let is_empty = self.found == 0;
        // Under load, the log grows during each read. A page with events does not wait for more.
        if is_empty {
            let left_after = residence.next.map(|_| LogIndex(residence.last_entry));
            self.last = left_after.unwrap_or_else(|| replica.published());
        }
        if self.next.entry <= self.last {
            let until = (self.began + SEARCH_TIME_MAX).max(if is_empty { wait_until } else { 0 });
            let behind = replica.published().0.saturating_sub(self.next.entry.0);
            return Ok(if self.is_full() || now >= until {
                self.page(false)
            } else if self.next.entry <= self.range_end {
                SearchStep::Read(self.next.entry, self.last.min(self.range_end))
            } else if behind > SEARCHED_ENTRIES_MAX {
                let EventPosition { entry: LogIndex(entry), number } = self.next;
                SearchStep::Skip(RangeQuery { tenant: self.request.tenant.0, entry, number })
            } else {
                SearchStep::Read(self.next.entry, self.last)
            });
        }
        if let Some(next) = residence.next {
            return Ok(if is_empty { SearchStep::Moved(next) } else { self.page(false) });
        }
        // No write follows a fence, but a reader that waits must change to the new cluster.
        let is_final = || wait_until <= self.began && replica.is_fenced();
        let unreadiness = replica.unreadiness().filter(|_| !is_final());
        let Some(reason) = unreadiness.filter(|_| !mutant("cut-off node reports the end")) else {
            self.unready_since = None;
            return Ok(match is_empty && now < wait_until {
                true => SearchStep::Wait(wait_until.min(now + READY_CHECK_INTERVAL)),
                false => self.page(true),
            });
        };
        if !is_empty {
            Ok(self.page(false))
        } else if now < *self.unready_since.get_or_insert(now) + UNREADY_TIME_MAX {
            Ok(SearchStep::Wait(now + UNREADY_CHECK_INTERVAL))
        } else {
            let message =
                format!("this node may lack the newest events ({reason}); use another node");
            Err(Refusal::platform(Code::Unavailable, message))
        }
    }

    fn is_full(&self) -> bool {
        self.found > 0 && (self.found >= self.request.limit || self.bytes >= self.request.bytes)
    }

    fn page(&self, is_at_end: bool) -> SearchStep {
        SearchStep::Page(PageEnd { next: self.next, is_at_end, passed: self.passed })
    }

    /// Receives the events of all tenants in consecutive entries up to `last`. `take` adds an event
    /// of the tenant to the page and returns its size, unless the reader does not want its type.
    pub fn add<E>(
        &mut self,
        last: LogIndex,
        events: &[E],
        place: impl Fn(&E) -> (TenantId, EventPosition),
        mut take: impl FnMut(&E) -> Option<usize>,
    ) {
        let after = self.next;
        self.has_read = true;
        for event in &events[events.partition_point(|it| place(it).1.entry < after.entry)..] {
            let (tenant, position) = place(event);
            let is_next = tenant == self.request.tenant && position > after;
            let Some(bytes) = is_next.then(|| take(event)).flatten() else {
                self.passed += 1;
                continue;
            };
            (self.next, self.found, self.bytes) = (position, self.found + 1, self.bytes + bytes);
            if self.is_full() {
                // The entry may be later than the end of the search.
                self.last = self.last.max(position.entry);
                return;
            }
        }
        self.next = EventPosition::after(last);
    }

    /// Like [`PageSearch::add`], for entries that have only this number of events of other tenants.
    pub fn pass(&mut self, last: LogIndex, events: usize) {
        (self.next, self.has_read) = (EventPosition::after(last), true);
        self.passed += events as u64;
    }

    /// Receives the fact that the entries up to `last` are given up.
    ///
    /// # Errors
    /// The reader would miss events. Only the beginning stands for the oldest remaining event.
    pub fn add_given_up(&mut self, last: LogIndex) -> Outcome<()> {
        if self.request.after.entry > LogIndex(1) || std::mem::replace(&mut self.has_read, true) {
            let message = format!(
                "the events after this position are given up, at least up to log entry {last}; \
                 read again from the beginning, which is the oldest remaining event"
            );
            return Err(Refusal::platform(Code::OutOfRange, message));
        }
        self.next = EventPosition::after(last);
        Ok(())
    }
}
