//! Replaces the notes of an import, if the import is as its caller has inspected it.
//!
//! Two runs with different options give one row two identities. The later run therefore looks up
//! the marks of the earlier one, and then begins an epoch. Invariant: each row of the earlier run
//! either had its mark before that lookup, or is refused.

use onebox_service::{Code, Fault};
use prost::Message;

use super::Import;
use super::lookup::check_part;
use crate::capabilities::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, MessageRecord, Place, Policy,
    Response, Room, RunsOn, find_tenant, refuse,
};
use crate::log::entry::RecordKind;
use crate::requests::import_notes::{self, Epoch};

/// The size of the notes of one import.
const NOTES_BYTES_MAX: usize = 32 * 1024;

/// Stores the notes and the epoch of an import. It is `ABORTED` if the import has changed.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct NoteImport {
    /// The name of the tenant. Empty in the log.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// The name of the import.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The new notes.
    #[prost(string, tag = "3")]
    pub notes: String,
    /// The epoch whose rows the import accepts from now on.
    #[prost(uint32, tag = "4")]
    pub epoch: u32,
    /// The inspected version of the notes.
    #[prost(uint64, tag = "5")]
    pub version: u64,
    /// The inspected number of marks. It matters only if the epoch changes.
    #[prost(uint64, tag = "6")]
    pub marks: u64,
}

impl Command for NoteImport {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: true,
            needs_room: Room::InEntry,
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let name = &self.name;
        check_part("the name of an import", name)?;
        if self.notes.len() > NOTES_BYTES_MAX {
            let message = format!(
                "the options of all runs of the import {name:?} exceed {NOTES_BYTES_MAX} bytes; use \
                 those of an earlier run, or fewer"
            );
            return refuse(Code::InvalidArgument, message);
        }
        let state = &leader.entry().writer.state;
        let tenant = find_tenant(state, &self.tenant)?;
        let stored = Epoch::read(state, tenant, name)?.unwrap_or_default();
        let keeps_epoch = stored.number == self.epoch;
        if keeps_epoch && import_notes::read(state, tenant, name)? == self.notes {
            return Ok(Response::done(&()));
        }
        let marks = Import::read(state, tenant, name)?.map_or(0, |import| import.rows);
        if stored.version != self.version || (!keeps_epoch && marks != self.marks) {
            return refuse(Code::Aborted, format!("another run has changed the import {name:?}"));
        }
        leader.begin_entry()?.log(tenant, &NoteImport { tenant: String::new(), ..self })?;
        Ok(Response::done(&()))
    }
}

impl MessageRecord for NoteImport {
    const KIND: RecordKind = RecordKind::NoteImport;
    const DESCRIPTION: &'static str = "the notes of an import";

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        let epoch = Epoch { number: self.epoch, version: self.version.saturating_add(1) };
        import_notes::write(&mut entry.writer.state, place.tenant, &self.name, epoch, &self.notes)
    }
}
