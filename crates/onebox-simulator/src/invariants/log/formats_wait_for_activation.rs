//! The log stays readable for the previous release until the operator activates the next format,
//! and an activation succeeds only if all machines run a release with that format.
//!
//! The checker has its own list of the records of each released format.

use onebox_replica::entry::{Entry, RecordKind};
use onebox_service::Format;
use onebox_store::LogIndex;

use crate::report::verdict::Violation;

const NAME: &str = "formats wait for their activation";

/// The records and events that the builds of a released format apply.
struct Released {
    format: Format,
    kind_max: u8,
    event_max: u32,
}

const RELEASED: [Released; (Format::NEWEST.0 - Format::OLDEST.0) as usize] =
    [Released { format: Format::V6, kind_max: 50, event_max: (1 << 27) + 20 }];

#[derive(Default)]
pub(crate) struct Formats {
    active: Format,
    /// The newest format that an entry may activate.
    allowed: Format,
}

impl Formats {
    pub(crate) fn allow(&mut self, format: Format) {
        self.allowed = format;
    }

    pub(crate) fn allowed(&self) -> Format {
        self.allowed
    }

    /// Adds a committed entry.
    pub(crate) fn add(&mut self, index: LogIndex, entry: &Entry<'_>) -> Result<(), Violation> {
        let violated = |what: String| Err((NAME, format!("entry {index} {what}")));
        for record in entry.records().map_while(Result::ok) {
            if record.kind == RecordKind::ActivateFormat {
                match record.private().ok().and_then(|it| Format::decode(it.request.into_stored()))
                {
                    Some(format) if format <= self.allowed => self.active = format,
                    format => return violated(format!("activates {format:?} during the upgrade")),
                }
            } else if let Some(released) = RELEASED.iter().find(|it| it.format == self.active) {
                let Released { format, kind_max, event_max } = released;
                if record.kind as u8 > *kind_max {
                    return violated(format!("has a record {:?} in format {format}", record.kind));
                }
                if let Ok(private) = record.private()
                    && let Some(event) = private.events().find(|it| it.id.0 > *event_max)
                {
                    return violated(format!("has the event {} in format {format}", event.id.0));
                }
            }
        }
        let (format, active) = (entry.header.format, self.active);
        if format != active || format < Format::OLDEST {
            return violated(format!("has format {format}, and format {active} is active"));
        }
        Ok(())
    }
}
