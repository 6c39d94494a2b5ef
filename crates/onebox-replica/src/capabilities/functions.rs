//! Stores, activates and deactivates the modules of functions and of pushed services.
//! `onebox-service` has their rows.

use onebox_service::function::parts;
use onebox_service::function::registry::{self, FunctionCommand, Module, Registry, Verb};
use onebox_service::migration::progress::PartitionProgress;
use onebox_service::{Code, Fault, TenantId, version};

use super::migrations::fills;
use super::persons::required_keyring;
use super::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, MessageRecord, Place, Policy,
    Response, Room, RunsOn, refuse,
};
use super::versions::Version;
use crate::log::entry::RecordKind;

impl Command for FunctionCommand {
    fn policy(&self) -> Policy {
        let is_large = self.is_part();
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: !matches!(self.verb(), Verb::List | Verb::Fetch),
            needs_disk_space: is_large,
            needs_room: if is_large { Room::InEntry } else { Room::ForResponse },
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(mut self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        leader.overtake_costly_work();
        let mut registry = Registry::read(&leader.entry().writer.state)?;
        if self.verb() == Verb::Fetch {
            let (part, has_more) =
                parts::read(&leader.entry().writer.state, self.module.id(), self.offset)?;
            (registry.fetched, registry.has_more) = (part.to_vec(), has_more);
        }
        if self.verb() == Verb::List {
            let migration = PartitionProgress::read(&leader.entry().writer.state)?;
            registry.filling.extend(migration.running_fill().iter().flat_map(|it| &it.module));
        }
        // This call only checks the command, so it does not need the log time.
        let after = registry.after(&self, leader.clock().wall).map_err(CommandError::Refused)?;
        let Some(after) = after else { return Ok(Response::done(&registry)) };
        let writer = leader.entry().writer;
        registry.admit(&self, &*writer.service, &writer.state)?.map_err(CommandError::Refused)?;
        let is_activation = self.verb() == Verb::Activate;
        let filled = fills::admit(&mut leader.entry(), [&registry, &after], is_activation)?;
        let newest = newest_version(&leader.entry(), [&registry, &after])?;
        if is_activation && registry.serving_module().is_some() {
            admit_personal_fields(leader, &self)?;
        }
        if let (Some(_), false, Some(change), Some((_, undone))) =
            (&filled, is_activation, &mut self.module.service, registry.stack().last())
        {
            change.abandoned_fields.clone_from(&undone.event_fields);
        }
        let mut entry = leader.begin_entry()?;
        entry.log(TenantId::PLATFORM, &self)?;
        filled.map_or(Ok(()), |row| fills::finish(&mut entry, row, &registry))?;
        if let (Verb::Activate, Some(newest)) = (self.verb(), newest)
            && newest > version::active(&entry.writer.state)?
        {
            entry.log(TenantId::PLATFORM, &Version(newest))?;
        }
        // The first module of a partition can need the keyring, too.
        let is_alone = leader.stable_members().is_some_and(|(_, members)| members.is_single());
        required_keyring::activate_if_needed(&mut leader.entry(), is_alone)?;
        Ok(Response::done(&Registry::read(&leader.entry().writer.state)?))
    }
}

/// Returns the newest version of `apply` in the module that begins to serve, if one does.
fn newest_version(
    entry: &EntryContext<'_>,
    registries: [&Registry; 2],
) -> Result<Option<u32>, CommandError> {
    let [old, new] = registries.map(|it| it.serving_module().map(Module::id));
    let (Some(pushed), Some(id)) = (entry.writer.service.pushed(), new.filter(|_| old != new))
    else {
        return Ok(None);
    };
    match pushed.service_of(&registry::code(&entry.writer.state, id)?) {
        Ok(next) => Ok(Some(*next.versions().end())),
        Err(why) => {
            refuse(Code::FailedPrecondition, format!("cannot activate version {id}: {why}"))
        }
    }
}

fn admit_personal_fields(
    leader: &mut impl LeaderContext,
    push: &FunctionCommand,
) -> Result<(), CommandError> {
    let writer = leader.entry().writer;
    let Some(pushed) = writer.service.pushed().filter(|_| push.module.service.is_some()) else {
        return Ok(());
    };
    let code = pushed.service_of(&registry::code(&writer.state, push.module.id())?);
    required_keyring::admit(leader, &*code.or_else(|why| refuse(Code::FailedPrecondition, why))?)
}

impl MessageRecord for FunctionCommand {
    const KIND: RecordKind = RecordKind::Function;
    const DESCRIPTION: &'static str = "a command for functions";

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        registry::apply(&mut entry.writer.state, self, place.time)?;
        // The next record may need the methods of an activated service.
        entry.writer.active_schema().map(drop)
    }
}
