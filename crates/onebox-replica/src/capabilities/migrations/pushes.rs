//! The part of a push or a rollback that concerns migrations, on the leader.

use onebox_service::function::registry::{self, Module, Registry};
use onebox_service::migration::progress::{PartitionProgress, Stage};
use onebox_service::migration::pushes;
use onebox_service::mutant::mutant;
use onebox_service::{Code, Fault, Format, TenantId, version};

use super::steps::last_event;
use crate::capabilities::seam::{CommandError, EntryContext, refuse};
use crate::tenants::directory;

/// Checks a change of the registry. Returns the newest version of `apply` that it may activate, or
/// `None` if the same module keeps serving.
pub(crate) fn admit(
    entry: &mut EntryContext<'_>,
    before: &Registry,
    after: &Registry,
) -> Result<Option<u32>, CommandError> {
    let [old, new] = [before, after].map(|it| it.serving_module().map(Module::id));
    let (Some(pushed), Some(id)) = (entry.writer.service.pushed(), new.filter(|_| old != new))
    else {
        return Ok(None);
    };
    let refused = |why| format!("cannot activate version {id}: {why}");
    let next = pushed.service_of(&registry::code(&entry.writer.state, id)?);
    let next = next.or_else(|why| refuse(Code::FailedPrecondition, refused(why)))?;
    if pushes::has_migrated_tables(next.schema()) {
        let required = entry.writer.active_format()?.require(Format::V5, "a pushed migration");
        required.or_else(|why| refuse(Code::FailedPrecondition, why))?;
    }
    let progress = PartitionProgress::read(&entry.writer.state)?;
    if old.is_none() && progress.stage() == Stage::Idle && !has_events(entry)? {
        return Ok(Some(*next.versions().end()));
    }
    let active = version::active(&entry.writer.state)?;
    if !mutant("push ignores the migration") {
        pushes::check(entry.writer.active_schema()?, &*next, active, &progress)
            .or_else(|why| refuse(Code::FailedPrecondition, refused(why)))?;
    }
    Ok(Some(pushes::last_version_before_migration(&*next, active)))
}

pub(crate) fn has_events(entry: &mut EntryContext<'_>) -> Result<bool, Fault> {
    for tenant in directory::ids(&entry.writer.state)?.after(TenantId::PLATFORM) {
        if last_event(entry, tenant)? > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}
