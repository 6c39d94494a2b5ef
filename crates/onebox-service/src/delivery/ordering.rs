//! The rows and commands of parallel subscriptions, which keep the order of events only for each
//! value of an [`OrderingField`].
//!
//! An event is *finished* if it is acknowledged or parked. All events up to [`Parallel::read`] are
//! finished, except those that follow the mark of their [`OpenValue`].

mod field;

use prost::Message;

pub use self::field::{FieldPlace, OrderingField};
use crate::delivery::EventsPage;

/// Requests that a parallel webhook has in progress.
pub const PARALLEL_REQUESTS_MAX: u32 = 128;
/// A longer value is stored as its beginning and its hash.
const VALUE_BYTES_MAX: usize = 64;

/// A position that can be compared with events, also after a move or a restore.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Mark {
    /// The position.
    #[prost(string, tag = "1")]
    pub position: String,
    /// The sequence of the subscription's last event before the position. 0 if there is none since
    /// the creation or the last seek.
    #[prost(uint64, tag = "2")]
    pub sequence: u64,
}

/// The part of a subscription's row that only a parallel subscription has.
#[derive(Clone, PartialEq, Message)]
pub struct Parallel {
    /// The largest number of requests in progress. 0 if workers pull the events.
    #[prost(uint32, tag = "1")]
    pub requests_max: u32,
    /// The end of the events that the subscription has read.
    #[prost(message, required, tag = "2")]
    pub read: Mark,
    /// The number of open values.
    #[prost(uint32, tag = "3")]
    pub open_values: u32,
    /// The number of open values with an error.
    #[prost(uint32, tag = "4")]
    pub failing_values: u32,
    /// The id of the last pull that changed a row. It grows with log time, like an epoch.
    #[prost(uint64, tag = "5")]
    pub last_pull: u64,
}

/// The row of a value with events that are read, but not finished.
#[derive(Clone, PartialEq, Message)]
pub struct OpenValue {
    /// See [`EventSummary::value`].
    #[prost(string, tag = "1")]
    pub value: String,
    /// The events of the value are finished up to this mark.
    #[prost(message, required, tag = "2")]
    pub finished: Mark,
    /// The sequence of the value's last event that the subscription has read.
    #[prost(uint64, tag = "3")]
    pub last: u64,
    /// How often the receiver has rejected the next event, or its lease has expired.
    #[prost(uint32, tag = "4")]
    pub rejections: u32,
    /// The reason why the last delivery failed. Empty if it succeeded.
    #[prost(string, tag = "5")]
    pub error: String,
    /// The pull of the next events, until a worker acknowledges it.
    #[prost(message, optional, tag = "6")]
    pub lease: Option<ValueLease>,
}

/// The lease of a worker on one value.
#[derive(Clone, PartialEq, Message)]
pub struct ValueLease {
    /// The id of the pull.
    #[prost(uint64, tag = "1")]
    pub pull: u64,
    /// The log time of the pull.
    #[prost(uint64, tag = "2")]
    pub since: u64,
    /// The log time before which no other worker gets the value.
    #[prost(uint64, tag = "3")]
    pub until: u64,
    /// The end of the pulled events.
    #[prost(message, required, tag = "4")]
    pub pulled: Mark,
}

/// The whole progress of a parallel webhook.
#[derive(Clone, PartialEq, Message)]
pub struct ValueProgress {
    /// See [`Parallel::read`].
    #[prost(message, required, tag = "1")]
    pub read: Mark,
    /// All open values.
    #[prost(message, repeated, tag = "2")]
    pub values: Vec<OpenValue>,
}

/// A worker's request for some events of a page. The leader selects them.
#[derive(Clone, PartialEq, Message)]
pub struct PullValues {
    /// The epoch of the subscription in the response that named the beginning of the page.
    #[prost(uint64, tag = "1")]
    pub epoch: u64,
    /// Without a page, the command only returns [`PulledValues::read_after`].
    #[prost(message, optional, tag = "2")]
    pub page: Option<PageSummary>,
    /// The largest number of events.
    #[prost(uint32, tag = "3")]
    pub limit: u32,
    /// The duration of the lease.
    #[prost(uint64, tag = "4")]
    pub micros: u64,
}

/// The result of [`PullValues`].
#[derive(Clone, PartialEq, Message)]
pub struct PulledValues {
    /// The sequences of the leased events, ascending.
    #[prost(uint64, repeated, tag = "1")]
    pub sequences: Vec<u64>,
    /// The id that acknowledges these events.
    #[prost(uint64, tag = "2")]
    pub pull: u64,
    /// The beginning of the page for the next pull. `None` if no page can have events to lease.
    #[prost(message, optional, tag = "3")]
    pub read_after: Option<Mark>,
}

/// A page of events without their data.
#[derive(Clone, PartialEq, Message)]
pub struct PageSummary {
    /// The beginning of the page.
    #[prost(message, required, tag = "1")]
    pub after: Mark,
    /// The events.
    #[prost(message, repeated, tag = "2")]
    pub events: Vec<EventSummary>,
    /// See [`EventsPage::next`].
    #[prost(string, tag = "3")]
    pub next: String,
}

/// An event in a [`PageSummary`].
#[derive(Clone, PartialEq, Message)]
pub struct EventSummary {
    /// The id and the sequence of the event.
    #[prost(message, required, tag = "1")]
    pub mark: Mark,
    /// The value of the ordering field. A long value is shortened, and ends with its hash.
    #[prost(string, tag = "2")]
    pub value: String,
}

impl PageSummary {
    /// Summarizes the page that follows the mark `after`.
    #[must_use]
    pub fn new(field: &OrderingField, after: Mark, page: &EventsPage) -> PageSummary {
        let events = page.events.iter().map(|event| EventSummary {
            mark: Mark { position: event.position(), sequence: event.sequence },
            value: short_value(field.value_of(event)),
        });
        PageSummary { after, events: events.collect(), next: page.next.clone() }
    }

    /// Returns the mark after the first `count` events.
    #[must_use]
    pub fn mark(&self, count: usize) -> Mark {
        let mut mark = self.events[..count].last().map_or(&self.after, |it| &it.mark).clone();
        if count == self.events.len() {
            mark.position.clone_from(&self.next);
        }
        mark
    }

    /// Returns true if no event lies between `mark` and the beginning of the page.
    #[must_use]
    pub fn reaches_back_to(&self, mark: &Mark) -> bool {
        self.after.sequence <= mark.sequence
    }

    /// Moves `mark` behind the first `count` events, unless it may be further already.
    pub fn advance(&self, mark: &mut Mark, count: usize) {
        let end = self.mark(count);
        if mark.sequence < end.sequence || *mark == self.after {
            *mark = end;
        }
    }
}

/// Returns the form in which a value is stored. Two values with the same hash only share an order.
#[must_use]
pub fn short_value(value: String) -> String {
    if value.len() <= VALUE_BYTES_MAX {
        return value;
    }
    let hash = format!("…{:016x}", xxhash_rust::xxh3::xxh3_64(value.as_bytes()));
    format!("{}{hash}", &value[..value.floor_char_boundary(VALUE_BYTES_MAX - hash.len())])
}
