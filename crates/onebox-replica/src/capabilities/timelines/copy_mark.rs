//! Marks a cluster as a copy, because its original may still run with the same archive and keyring.
//!
//! Invariant: while the committed rows have the mark, no replica writes to the archive or destroys
//! a key. Outgoing work is paused meanwhile, because `resume` ends the pause and the mark together.

use onebox_service::{Fault, Keyspace, KeyspaceMut, TenantId, row_numbers};
use prost::Message;

use super::platform_key;
use crate::capabilities::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, MessageRecord, Place, Policy,
    Response, Room, RunsOn,
};
use crate::log::entry::RecordKind;

/// Sets or removes the mark. Only the commands that begin a timeline send it.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct CopyMark {
    #[prost(bool, tag = "1")]
    pub is_copy: bool,
}

impl Command for CopyMark {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: false,
            needs_room: Room::None,
            after_fault: AfterFault::Report,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        leader.begin_entry()?.log(TenantId::PLATFORM, &self)?;
        Ok(Response::done(&()))
    }
}

impl MessageRecord for CopyMark {
    const KIND: RecordKind = RecordKind::MarkCopy;
    const DESCRIPTION: &'static str = "the mark of a copy";

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        let space = &mut entry.writer.state;
        if self.is_copy { space.put(&key(), &[]) } else { remove(space) }
    }
}

/// Returns true if a state has the mark.
///
/// # Errors
/// The fault of reading a row.
pub fn is_copy(space: &dyn Keyspace) -> Result<bool, Fault> {
    Ok(space.get(&key())?.is_some())
}

/// Writes no row in the formats without the mark.
pub(super) fn remove(space: &mut dyn KeyspaceMut) -> Result<(), Fault> {
    if is_copy(space)? { space.delete(&key()) } else { Ok(()) }
}

fn key() -> Vec<u8> {
    platform_key(row_numbers::COPY, &())
}
