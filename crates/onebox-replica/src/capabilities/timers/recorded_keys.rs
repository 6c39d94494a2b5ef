//! Logs the keys of the timers of a Rust build, so that a restored directory and a new node can
//! compare their build with them. Only the node interprets the text.
//!
//! Invariant: from format 7 on, the keys of a leader precede the first timer that it sets.

use onebox_service::row_numbers::TIMER_KEYS;
use onebox_service::{Fault, Format, Keyspace, TenantId};
use prost::Message;

use crate::capabilities::seam::{EntryContext, MessageRecord, Place};
use crate::log::entry::RecordKind;
use crate::log::rows;

/// The keys of the timers of a build.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RecordedKeys {
    /// The lines of the node's file `timer-keys`.
    #[prost(string, tag = "1")]
    pub text: String,
}

impl RecordedKeys {
    /// Returns the keys in a state. The text is empty if no leader has logged any.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn read(space: &dyn Keyspace) -> Result<RecordedKeys, Fault> {
        let row = space.get(&rows::key(TenantId::PLATFORM, TIMER_KEYS, &()))?;
        Ok(row.and_then(|row| RecordedKeys::decode(&row[..]).ok()).unwrap_or_default())
    }

    /// Logs these keys in an entry that has just begun, unless the partition has them.
    pub(crate) fn log_if_changed(&self, entry: &mut EntryContext<'_>) -> Result<(), Fault> {
        if entry.writer.open.format < Format::V7
            || RecordedKeys::read(&entry.writer.state)? == *self
            || entry.memory.timelines.is_fenced(&entry.writer.state)?
        {
            return Ok(());
        }
        entry.log(TenantId::PLATFORM, self)
    }
}

impl MessageRecord for RecordedKeys {
    const KIND: RecordKind = RecordKind::SetTimerKeys;
    const DESCRIPTION: &'static str = "a list of the keys of timers";

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        let row = self.encode_to_vec();
        rows::put(&mut entry.writer.state, TenantId::PLATFORM, TIMER_KEYS, &(), &row)
    }
}
