//! Stores, activates and deactivates the modules of functions. `onebox-service` has their rows.

use onebox_service::function::registry::{self, FunctionCommand, Registry};
use onebox_service::{Fault, TenantId};
use prost::Message;

use super::seam::{
    AfterFault, Build, Command, CommandError, EntryContext, LeaderContext, Place, PlatformRecord,
    Policy, Response, Room, RunsOn, decode_message,
};
use crate::log::entry::RecordKind;

impl Command for FunctionCommand {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_format: None,
            needs_disk_space: false,
            needs_room: Room::ForResponse,
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let registry = Registry::read(&leader.entry().writer.state)?;
        // This call only checks the command, so it does not need the log time.
        if registry.after(&self, leader.clock().wall).map_err(CommandError::Refused)?.is_none() {
            return Ok(Response::done(&registry));
        }
        let mut entry = leader.begin_entry()?;
        entry.log(TenantId::PLATFORM, &self)?;
        Ok(Response::done(&Registry::read(&entry.writer.state)?))
    }
}

impl PlatformRecord for FunctionCommand {
    const KIND: RecordKind = RecordKind::Function;
    type Output = ();
    type Error = Fault;

    fn to_request(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    fn from_request(request: &[u8], _: Build<'_>) -> Result<Self, String> {
        decode_message(request, "a command for functions")
    }

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        registry::apply(&mut entry.writer.state, self, place.time)?;
        Ok(())
    }
}
