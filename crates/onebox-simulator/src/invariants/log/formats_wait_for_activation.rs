//! The log stays readable for the previous release until the operator activates the next format,
//! and an activation succeeds only if all machines run a release with that format.
//!
//! The checker has its own list of the records of format 3.

use onebox_replica::entry::{Entry, RecordKind};
use onebox_service::Format;
use onebox_store::LogIndex;

use crate::report::verdict::Violation;

const NAME: &str = "formats wait for their activation";
/// The highest kind of record that the builds of format 3 apply.
const LAST_KIND_OF_V3: u8 = 23;
/// The highest id of an event that they apply.
const LAST_EVENT_OF_V3: u32 = (1 << 27) + 14;

#[derive(Default)]
pub(crate) struct Formats {
    active: Format,
    is_activation_allowed: bool,
}

impl Formats {
    pub(crate) fn allow_activation(&mut self, is_allowed: bool) {
        self.is_activation_allowed = is_allowed;
    }

    /// Adds a committed entry.
    pub(crate) fn add(&mut self, index: LogIndex, entry: &Entry<'_>) -> Result<(), Violation> {
        let violated = |what: String| Err((NAME, format!("entry {index} {what}")));
        for record in entry.records().map_while(Result::ok) {
            if record.kind == RecordKind::ActivateFormat {
                if !self.is_activation_allowed {
                    return violated("activates a format during the upgrade".to_owned());
                }
                self.active = Format::NEWEST;
            } else if self.active == Format::V3 && record.kind as u8 > LAST_KIND_OF_V3 {
                return violated(format!("has a record {:?} in format 3", record.kind));
            } else if self.active == Format::V3
                && let Ok(private) = record.private()
                && let Some(event) = private.events().find(|it| it.id.0 > LAST_EVENT_OF_V3)
            {
                return violated(format!("has the event {} in format 3", event.id.0));
            }
        }
        let (format, active) = (entry.header.format, self.active);
        if format != active {
            return violated(format!("has format {format}, and format {active} is active"));
        }
        Ok(())
    }
}
