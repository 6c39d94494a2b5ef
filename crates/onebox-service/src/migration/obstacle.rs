//! The reasons why a tenant cannot continue a migration, or cannot return to its old tables.
//!
//! Invariant: every replica computes the same bytes. An obstacle therefore contains ids, and neither
//! names nor sentences, which can differ between builds.

use prost::{Enumeration, Message};

use crate::storage::keyspace;
use crate::{EventId, Schema};

/// A reason, as a row stores it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Obstacle {
    #[prost(enumeration = "Cause", tag = "1")]
    cause: i32,
    /// The id of an event or a table.
    #[prost(uint32, tag = "2")]
    id: u32,
    /// The fields of a key, or a message from the log.
    #[prost(bytes = "vec", tag = "3")]
    detail: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
enum Cause {
    StepFailed = 0,
    StandbyFailed = 1,
    NewEvent = 2,
    RowsDiffer = 3,
}

impl Obstacle {
    pub(super) fn step_failed(message: &str) -> Obstacle {
        Obstacle { cause: Cause::StepFailed as i32, id: 0, detail: message.into() }
    }

    pub(super) fn standby_failed(event: EventId) -> Obstacle {
        Obstacle { cause: Cause::StandbyFailed as i32, id: event.0, detail: Vec::new() }
    }

    pub(super) fn new_event(event: EventId) -> Obstacle {
        Obstacle { cause: Cause::NewEvent as i32, id: event.0, detail: Vec::new() }
    }

    pub(super) fn rows_differ(table: u32, fields: &[u8]) -> Obstacle {
        Obstacle { cause: Cause::RowsDiffer as i32, id: table, detail: fields.to_vec() }
    }

    /// The message of a script can quote any value. A primary key is never personal.
    pub(super) fn without_message(self) -> Obstacle {
        if self.cause() == Cause::StepFailed {
            Obstacle::step_failed("a step failed in the original of this copy")
        } else {
            self
        }
    }

    /// Describes the obstacle for an operator.
    pub fn describe(&self, schema: &Schema) -> String {
        let event = schema.event_name(EventId(self.id));
        let table = schema.tables.iter().find(|table| table.id == self.id);
        match self.cause() {
            Cause::StepFailed => String::from_utf8_lossy(&self.detail).into_owned(),
            Cause::StandbyFailed => format!("the standby version of apply has panicked on {event}"),
            Cause::NewEvent => format!("it has recorded {event}, which the old version lacks"),
            Cause::RowsDiffer => format!(
                "the new version writes other rows to table {}, first at the key {}; correct \
                 apply, or replace that table, too",
                table.map_or("unknown", |table| table.name),
                keyspace::describe_fields(&self.detail),
            ),
        }
    }
}
