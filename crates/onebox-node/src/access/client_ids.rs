//! Position tokens and request ids as clients see them.

use std::fmt::Write;

use onebox_replica::TimelineId;
use onebox_replica::capabilities::events::{EventCursor, EventPosition};
use onebox_replica::request_ids::RequestIds;
use onebox_service::{Signer, TenantId};
use onebox_store::LogIndex;
use onebox_store::names::NodeId;

use crate::directory::cluster_key::ClusterKey;

/// Formats and parses the position tokens and request ids of one cluster.
#[derive(Debug, Clone, Copy)]
pub struct ClientIds {
    /// The timeline of the cluster.
    pub(crate) timeline: TimelineId,
    key: ClusterKey,
}

/// A position that a client sent. The current timeline may not have its entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    pub timeline: TimelineId,
    pub partition: u32,
    pub index: LogIndex,
}

impl ClientIds {
    /// The ids of the cluster that the node `creator` created.
    pub(crate) fn new(creator: NodeId, key: ClusterKey) -> ClientIds {
        ClientIds { timeline: timeline_of(creator), key }
    }

    pub(crate) fn signer(self, tenant: &str) -> Signer {
        self.key.signer(tenant)
    }

    pub(crate) fn write(self, partition: u32, index: LogIndex) -> String {
        write_position(Position { timeline: self.timeline, partition, index })
    }

    /// Parses a position token. Returns `None` if the token is invalid.
    pub fn read(token: &str) -> Option<Position> {
        let mut parts = token.split('-');
        let timeline = TimelineId(u32::from_str_radix(parts.next()?, 16).ok()?);
        let partition = u32::from_str_radix(parts.next()?, 16).ok()?;
        let index = LogIndex(u64::from_str_radix(parts.next()?, 16).ok()?);
        let position = Position { timeline, partition, index };
        // The comparison rejects other spellings of the same numbers.
        (parts.next().is_none() && write_position(position) == token).then_some(position)
    }

    /// Formats the id of an event: its entry as a position token, its tenant, and its number.
    pub(crate) fn write_event(
        self,
        partition: u32,
        tenant: TenantId,
        position: EventPosition,
    ) -> String {
        EventCursor { timeline: self.timeline, partition, tenant, position }.to_string()
    }

    /// Parses the id of an event. Returns `None` if the id is invalid.
    pub fn read_event(id: &str) -> Option<(Position, TenantId, EventPosition)> {
        let EventCursor { timeline, partition, tenant, position } = EventCursor::parse(id)?;
        Some((Position { timeline, partition, index: position.entry }, tenant, position))
    }

    /// Returns the beginning of a request's id, without its deadline and its MAC.
    pub(crate) fn request_prefix(partition: u32, session: u64, sequence: u64) -> String {
        format!("{partition:x}-{session:x}-{sequence:x}")
    }

    pub(crate) fn requests(self) -> RequestIds {
        self.key.request_ids()
    }
}

pub fn write_position(Position { timeline, partition, index }: Position) -> String {
    // `format!` would enlarge its text twice.
    let mut token = String::with_capacity(32);
    write!(token, "{timeline}-{partition:x}-{:x}", index.0).expect("a string takes any text");
    token
}

/// Returns the timeline of the cluster that the node `creator` created.
pub fn timeline_of(creator: NodeId) -> TimelineId {
    TimelineId((creator.0 >> 96) as u32)
}

/// Returns the partition in a request id. Does not verify the id.
pub(crate) fn partition_of_request_id(text: &str) -> Option<u32> {
    u32::from_str_radix(text.split('-').next()?, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::property_checks::{changed_text, changes, check, number};

    fn client_ids(key: u8) -> ClientIds {
        let key = ClusterKey::from_bytes(&[key; 32]).expect("a key has 32 bytes");
        ClientIds::new(NodeId(0x1234 << 96), key)
    }

    #[test]
    fn only_the_exact_token_is_accepted() {
        let client_ids = client_ids(1);
        let token = client_ids.write(10, LogIndex(77));
        assert_eq!(token, "00001234-a-4d");
        let position = ClientIds::read(&token).expect("the token is valid");
        assert_eq!((position.partition, position.index), (10, LogIndex(77)));
        assert_eq!(position.timeline, client_ids.timeline);
        for other in [
            "",
            "4d",
            "00001234-0-4D",
            "00001234-0-04d",
            "00001234-01-4d",
            "1234-0-4d",
            "00001234-0-4d-",
            "00001234-0-+4d",
        ] {
            assert_eq!(ClientIds::read(other), None, "{other}");
        }
    }

    #[test]
    fn only_the_exact_id_of_an_event_is_accepted() {
        let event = EventPosition { entry: LogIndex(77), number: 300 };
        let id = client_ids(1).write_event(10, TenantId(2), event);
        assert_eq!(id, "00001234-a-4d-2-12c");
        let position = ClientIds::read("00001234-a-4d").expect("the token is valid");
        assert_eq!(ClientIds::read_event(&id), Some((position, TenantId(2), event)));
        for other in ["", "12c", "00001234-a-4d-12c", "00001234-a-4d-2-12C", "00001234-a-4d-02-12c"]
        {
            assert_eq!(ClientIds::read_event(other), None, "{other}");
        }
    }

    #[test]
    fn any_position_has_one_spelling() {
        let inputs = (proptest::prelude::any::<[u32; 2]>(), number(), changes());
        check(1_024, inputs, |([timeline, partition], index, changes)| {
            let (timeline, index) = (TimelineId(timeline), LogIndex(index));
            let position = Position { timeline, partition, index };
            let token = write_position(position);
            assert_eq!(ClientIds::read(&token), Some(position));
            let other = changed_text(&token, &changes);
            assert_eq!(ClientIds::read(&other) == Some(position), other == token, "{other}");
        });
    }
}
