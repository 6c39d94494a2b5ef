//! Records in the log that an operator has given up the oldest entries.
//!
//! The cut that states this is in the archive. A cluster that is restored from a backup has no such
//! archive. Without this record, its readers would wait forever for the deleted events.

use onebox_service::{Fault, Keyspace, KeyspaceMut, TenantId, row_numbers};
use onebox_store::LogIndex;
use prost::Message;

use super::platform_key;
use crate::capabilities::seam::{EntryContext, LeaderContext, MessageRecord, Place};
use crate::log::entry::RecordKind;
use crate::log::rows;

#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct GivenUp {
    /// The last entry that is given up.
    #[prost(uint64, tag = "1")]
    last: u64,
}

impl MessageRecord for GivenUp {
    const KIND: RecordKind = RecordKind::GiveUpEntries;
    const DESCRIPTION: &'static str = "the end of the entries that are given up";

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        entry.writer.state.put(&platform_key(row_numbers::GIVEN_UP, &()), &self.last.to_be_bytes())
    }
}

/// Returns the last entry that a state names as given up, or 0.
pub(crate) fn read(space: &dyn Keyspace) -> Result<LogIndex, Fault> {
    Ok(LogIndex(rows::read_number(space, row_numbers::GIVEN_UP, &())?.unwrap_or(0)))
}

/// Logs the cut that this leader has met in its archive.
pub(crate) fn step(leader: &mut impl LeaderContext) -> Result<(), Fault> {
    let last = leader.given_up_entries();
    if last.0 == 0 || !leader.can_take_background_step() {
        return Ok(());
    }
    let EntryContext { writer, memory } = leader.entry();
    if last <= read(&writer.state)? || memory.timelines.is_fenced(&writer.state)? {
        return Ok(());
    }
    leader.begin_entry()?.log(TenantId::PLATFORM, &GivenUp { last: last.0 })
}
