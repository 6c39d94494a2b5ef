//! Copies the state that operators set for all partitions from partition 0 to an added partition.
//!
//! Invariant: a late copy changes neither a partition with tenants nor a newer copy.

use onebox_service::function::ModuleId;
use onebox_service::function::registry::{self, FunctionCommand, Module, Registry, Verb};
use onebox_service::migration::progress::{PartitionProgress, Stage};
use onebox_service::person::Sealing;
use onebox_service::usage::Quota;
use onebox_service::{Code, Fault, Format, Keyspace, TenantId, format, version};
use prost::Message;

use crate::capabilities::erasure::{lost_ids, removal};
use crate::capabilities::seam::{CommandError, EntryContext, LeaderContext, refuse};
use crate::capabilities::timelines::{self, PauseOutgoing, ResumeOutgoing};
use crate::capabilities::versions::{self, ActivateFormat, Version};
use crate::tenants::ids::SkippedIds;
use crate::tenants::{directory, quotas};

const PLATFORM: TenantId = TenantId::PLATFORM;

/// The state that all partitions of a cluster should have in common.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct Defaults {
    #[prost(uint32, tag = "1")]
    format: u32,
    #[prost(uint32, tag = "2")]
    version: u32,
    #[prost(message, required, tag = "3")]
    quota: Quota,
    #[prost(bool, tag = "4")]
    is_paused: bool,
    #[prost(message, repeated, tag = "5")]
    modules: Vec<Module>,
    /// Lost entries may have added a partition with the same number, and used its ids.
    #[prost(bool, tag = "6")]
    has_skipped_ids: bool,
    #[prost(message, optional, tag = "7")]
    sealing: Option<Sealing>,
}

/// One part of a copy.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct Inheritance {
    #[prost(message, required, tag = "1")]
    defaults: Defaults,
    /// The entry of partition 0 at which the defaults were read.
    #[prost(uint64, tag = "2")]
    as_of: u64,
    /// The code of one module. The last part has none.
    #[prost(bytes = "vec", tag = "3")]
    code: Vec<u8>,
    /// Replaces `code` for a large bundle.
    #[prost(message, optional, boxed, tag = "4")]
    bundle_part: Option<Box<FunctionCommand>>,
}

impl Defaults {
    pub(super) fn read(space: &dyn Keyspace) -> Result<Defaults, Fault> {
        Ok(Defaults {
            format: format::active(space)?.0,
            version: version::active(space)?,
            quota: quotas::own(space, PLATFORM)?,
            is_paused: timelines::is_paused(space)?,
            modules: Registry::read(space)?.modules,
            has_skipped_ids: SkippedIds::read(space)?.count() > 0,
            sealing: Some(Sealing::read(space)?).filter(|it| *it != Sealing::default()),
        })
    }

    /// Returns the parts of a copy, because all modules together would not fit into an entry.
    pub(super) fn copy(&self, first: &dyn Keyspace, as_of: u64) -> Result<Vec<Inheritance>, Fault> {
        let last = Inheritance { defaults: self.clone(), as_of, ..Inheritance::default() };
        let mut parts = Vec::new();
        for module in self.modules.iter().cloned() {
            let (verb, code) = (Verb::Store as i32, registry::code(first, module.id())?.to_vec());
            let store = FunctionCommand { verb, module, code, ..FunctionCommand::default() };
            parts.extend(store.into_parts().into_iter().map(|it| match it.is_part() {
                true => Inheritance { bundle_part: Some(Box::new(it)), ..last.clone() },
                false => Inheritance { code: it.code, ..last.clone() },
            }));
        }
        parts.push(last);
        Ok(parts)
    }

    /// Raises the format and the version. The founders support both, because they vote in partition 0.
    fn activate(&self, entry: &mut EntryContext<'_>) -> Result<(), Fault> {
        if entry.writer.active_format()? < Format(self.format) {
            entry.log(PLATFORM, &ActivateFormat(Format(self.format)))?;
        }
        // The version of a pushed service needs the schema of its module.
        if entry.writer.service.pushed().is_some() { Ok(()) } else { self.activate_version(entry) }
    }

    fn activate_version(&self, entry: &mut EntryContext<'_>) -> Result<(), Fault> {
        let state = &entry.writer.state;
        if version::active(state)? < self.version
            && PartitionProgress::read(state)?.stage() == Stage::Idle
        {
            entry.log(PLATFORM, &Version(self.version))?;
        }
        Ok(())
    }

    fn write(&self, entry: &mut EntryContext<'_>) -> Result<(), Fault> {
        let own = Defaults::read(&entry.writer.state)?;
        if self.has_skipped_ids && !own.has_skipped_ids {
            lost_ids::skip_lost_ids(entry)?;
        }
        if let (None, Some(sealing)) = (own.sealing, self.sealing) {
            entry.log(PLATFORM, &sealing)?;
        }
        if own.quota != self.quota {
            entry.log(PLATFORM, &self.quota)?;
        }
        match (own.is_paused, self.is_paused) {
            (false, true) => entry.log(PLATFORM, &PauseOutgoing)?,
            (true, false) => entry.log(PLATFORM, &ResumeOutgoing)?,
            (false, false) | (true, true) => {}
        }
        for (verb, modules) in [(Verb::Deactivate, &own.modules), (Verb::Activate, &self.modules)] {
            let mut active = modules.iter().filter(|it| it.activated_at.is_some());
            active.try_for_each(|module| change_module(entry, verb, module, Vec::new()))?;
        }
        self.activate_version(entry)
    }
}

impl Inheritance {
    /// Logs this part. The last part becomes `last`.
    pub(super) fn adopt(
        self,
        leader: &mut impl LeaderContext,
        last: &mut Option<Inheritance>,
    ) -> Result<(), CommandError> {
        let (EntryContext { writer, memory }, defaults) = (leader.entry(), &self.defaults);
        if last.as_ref().is_some_and(|it| it.as_of >= self.as_of || it.defaults == *defaults)
            || directory::last_tenant(&writer.state)? > TenantId::DEFAULT
        {
            return Ok(());
        }
        if versions::check_unless_pushed(&*writer.service, defaults.version).is_err()
            || Format(defaults.format) > Format::NEWEST
        {
            let message = "the leader's build cannot read partition 0; upgrade that node";
            return refuse(Code::FailedPrecondition, message);
        }
        if let Some(part) = &self.bundle_part {
            let after = Registry::read(&writer.state)?.after(part, writer.open.time);
            if after.map_err(CommandError::Refused)?.is_none() {
                return Ok(());
            }
        }
        memory.growth.first_version = Some(defaults.version);
        let entry = &mut leader.begin_entry()?;
        defaults.activate(entry)?;
        // The keyring may come from a timeline that had a partition with this number.
        removal::erase_unreadable_tenants(entry)?;
        if let Some(part) = &self.bundle_part {
            return Ok(entry.log(PLATFORM, &**part)?);
        }
        let id = ModuleId::of(&self.code);
        if let Some(module) = defaults.modules.iter().find(|it| it.id() == id) {
            return Ok(change_module(entry, Verb::Store, module, self.code)?);
        }
        defaults.write(entry)?;
        *last = Some(self);
        Ok(())
    }
}

fn change_module(
    entry: &mut EntryContext<'_>,
    verb: Verb,
    module: &Module,
    code: Vec<u8>,
) -> Result<(), Fault> {
    let registry = Registry::read(&entry.writer.state)?;
    let (verb, revision) = (verb as i32, registry.revision);
    let command = FunctionCommand {
        verb,
        module: module.clone(),
        code,
        revision,
        ..FunctionCommand::default()
    };
    match registry.after(&command, entry.writer.open.time) {
        Ok(Some(_)) => entry.log(PLATFORM, &command),
        Ok(None) | Err(_) => Ok(()),
    }
}
