//! Records the last spare copy of the keyring, so that a node can report an outdated one.

use onebox_service::{Fault, Keyspace, TenantId, row_numbers};
use prost::Message;

use crate::capabilities::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, MessageRecord, Place, Policy,
    Response, Room, RunsOn,
};
use crate::log::entry::RecordKind;
use crate::log::rows;

/// Describes a file of a keyring without any secret. As a command, it records a spare copy.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct KeyringSummary {
    /// The id of the keyring.
    #[prost(fixed64, tag = "1")]
    pub id: u64,
    /// The number of destroyed keys, of tenants and of persons.
    #[prost(uint64, tag = "2")]
    pub destroyed: u64,
    /// A hash of the master key that opens the file.
    #[prost(fixed64, tag = "3")]
    pub master_key: u64,
}

impl KeyringSummary {
    /// Returns the last spare copy.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn of_spare(space: &dyn Keyspace) -> Result<Option<KeyringSummary>, Fault> {
        let row = space.get(&rows::key(TenantId::PLATFORM, row_numbers::SPARE_KEYRING, &()))?;
        Ok(row.map(|row| Self::decode(&row[..]).expect("rows of the platform are valid")))
    }
}

impl Command for KeyringSummary {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: false,
            needs_room: Room::None,
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        leader.begin_entry()?.log(TenantId::PLATFORM, &self)?;
        Ok(Response::done(&()))
    }
}

impl MessageRecord for KeyringSummary {
    const KIND: RecordKind = RecordKind::NoteSpareKeyring;
    const DESCRIPTION: &'static str = "the summary of a keyring";

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        let (space, row) = (&mut entry.writer.state, self.encode_to_vec());
        rows::put(space, TenantId::PLATFORM, row_numbers::SPARE_KEYRING, &(), &row)
    }
}
