//! Records in the log that a timeline has an archive.
//!
//! A folder that is not mounted, or a wrong prefix, looks like an empty store. Without this record,
//! a leader would begin a second archive there, and the real one would end unnoticed.

use onebox_service::{Fault, Keyspace, KeyspaceMut, TenantId, Time, row_numbers};
use prost::Message;

use super::platform_key;
use crate::capabilities::seam::{EntryContext, LeaderContext, MessageRecord, Place};
use crate::log::entry::RecordKind;

#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct BegunArchive {
    /// A restored state has the row of an earlier timeline.
    #[prost(fixed32, tag = "1")]
    pub timeline: u32,
}

impl BegunArchive {
    /// Returns true if a state names this archive.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn is_recorded(self, space: &dyn Keyspace) -> Result<bool, Fault> {
        Ok(space.get(&Self::key())?.is_some_and(|row| Self::decode(&row[..]) == Ok(self)))
    }

    #[must_use]
    pub fn key() -> Vec<u8> {
        platform_key(row_numbers::BEGUN_ARCHIVE, &())
    }
}

impl MessageRecord for BegunArchive {
    const KIND: RecordKind = RecordKind::BeginArchive;
    const DESCRIPTION: &'static str = "the beginning of an archive";

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        entry.writer.state.put(&Self::key(), &self.encode_to_vec())
    }
}

/// Logs the archive to which this leader has uploaded.
pub(crate) fn step(leader: &mut impl LeaderContext) -> Result<(), Fault> {
    let Some(archive) = leader.unrecorded_archive() else { return Ok(()) };
    // Log time begins with the first write.
    if leader.published().position().time == Time(0) || !leader.can_take_background_step() {
        return Ok(());
    }
    let EntryContext { writer, memory } = leader.entry();
    if archive.is_recorded(&writer.state)? || memory.timelines.is_fenced(&writer.state)? {
        return Ok(());
    }
    leader.begin_entry()?.log(TenantId::PLATFORM, &archive)
}
