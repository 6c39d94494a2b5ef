//! Positions among the events of a tenant, and their text, which is the id of an event.

use std::fmt;

use onebox_service::TenantId;
use onebox_store::LogIndex;

use crate::TimelineId;

/// The position of an event in the log of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventPosition {
    /// The entry of the event.
    pub entry: LogIndex,
    /// The number of the event among all events of its tenant. 0 for the position before the first
    /// event of the entry.
    pub number: u64,
}

/// A position in the events that a tenant has under one id in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EventCursor {
    /// The timeline of the node that returned the position.
    pub timeline: TimelineId,
    /// The partition.
    pub partition: u32,
    /// The id of the tenant in that partition.
    pub tenant: TenantId,
    /// The position in its log.
    pub position: EventPosition,
}

impl EventPosition {
    /// Returns the position between an entry and the next one.
    #[must_use]
    pub fn after(entry: LogIndex) -> EventPosition {
        EventPosition { entry: entry.next(), number: 0 }
    }

    /// Returns the last entry that a log needs to contain this position.
    #[must_use]
    pub fn last_entry(self) -> LogIndex {
        LogIndex(self.entry.0.saturating_sub(u64::from(self.number == 0)))
    }
}

impl EventCursor {
    /// Parses the id of an event. Returns `None` if the id is invalid.
    #[must_use]
    pub fn parse(id: &str) -> Option<EventCursor> {
        let mut parts = id.split('-').map(|part| u64::from_str_radix(part, 16).ok());
        let mut next = || parts.next().flatten();
        let cursor = EventCursor {
            timeline: TimelineId(next()?.try_into().ok()?),
            partition: next()?.try_into().ok()?,
            position: EventPosition { entry: LogIndex(next()?), number: 0 },
            tenant: TenantId(next()?),
        };
        let position = EventPosition { number: next()?, ..cursor.position };
        // The comparison rejects other spellings of the same numbers.
        Some(EventCursor { position, ..cursor }).filter(|cursor| cursor.to_string() == id)
    }
}

impl fmt::Display for EventCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let EventCursor { timeline, partition, tenant: TenantId(tenant), position } = self;
        write!(
            f,
            "{timeline}-{partition:x}-{:x}-{tenant:x}-{:x}",
            position.entry.0, position.number
        )
    }
}
