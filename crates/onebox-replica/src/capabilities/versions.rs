//! Activates versions of the service's `apply`, and formats of onebox.
//!
//! Invariant: an activation needs the support of all members, and is final. A build that lacks the
//! active version or format can no longer open the state.

use std::ops::RangeInclusive;
use std::sync::Arc;

use onebox_service::attempt::Reply;
use onebox_service::function::registry::Registry;
use onebox_service::migration::Migration;
use onebox_service::pushed::{active_schema, can_run_active};
use onebox_service::{
    Code, Fault, FaultKind, Format, Keyspace, Reason, Service, TenantId, added_index, format,
    version,
};

use super::seam::{
    AfterFault, Build, Command, CommandError, EntryContext, LeaderContext, Place, PlatformRecord,
    Policy, Response, Room, RunsOn, refuse, refuse_for,
};
use crate::log::entry::RecordKind;

/// Activates the newest version of `apply` that the leader's build supports. The response is the
/// version (4 bytes, big endian).
#[derive(Debug, Clone, Copy)]
pub struct ActivateVersion;

impl Command for ActivateVersion {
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
        let writer = leader.entry().writer;
        let (newest, active) = (*writer.service.versions().end(), version::active(&writer.state)?);
        // A push activates its own version.
        if active >= newest || writer.service.pushed().is_some() {
            let message = format!(
                "apply version {active} is already active, and this build supports no newer one"
            );
            return refuse_for(Reason::AlreadyActive, message);
        }
        super::migrations::deployments::check_none_runs(&writer.state)?;
        let migration = Migration::after(writer.service.schema(), active);
        let newest = migration.map_or(newest, |migration| newest.min(migration.version - 1));
        if newest == active {
            let message = format!(
                "version {} replaces tables, so `migrate finish` activates it (see \
                 docs/build/changes.md#migrations)",
                active + 1
            );
            return refuse(Code::FailedPrecondition, message);
        }
        leader
            .check_version_support(newest)
            .or_else(|why| refuse(Code::FailedPrecondition, why))?;
        let service = Arc::clone(&leader.entry().writer.service);
        super::persons::required_keyring::admit(leader, &*service)?;
        let mut entry = leader.begin_entry()?;
        // The first entry of a partition activates a version by itself, which can be a later one.
        let newest = newest.max(version::active(&entry.writer.state)?);
        entry.log(TenantId::PLATFORM, &Version(newest))?;
        Ok(Response::bytes(newest.to_be_bytes().to_vec()))
    }
}

/// The activation of a version of `apply`.
pub(crate) struct Version(pub(crate) u32);

impl PlatformRecord for Version {
    const KIND: RecordKind = RecordKind::ActivateVersion;
    type Output = ();
    type Error = Fault;

    fn to_request(&self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }

    fn from_request(request: &[u8], build: Build<'_>) -> Result<Self, String> {
        let version =
            u32::from_be_bytes(request.try_into().map_err(|_| "a version is not 4 bytes")?);
        check_unless_pushed(build.service, version).map(|()| Version(version))
    }

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        let service = &*entry.writer.service;
        if service.logs_rows() && self.0 > *supported(service, &entry.writer.state)?.end() {
            let detail = "no push has this version; start the node with the Rust build";
            return Err(Fault::new(
                FaultKind::Version,
                "activate",
                format!("version {} of apply", self.0),
                detail,
            ));
        }
        added_index::activate_version(
            entry.writer.active_schema()?,
            &mut entry.writer.state,
            self.0,
        )
    }
}

/// Returns the versions of `apply` with which this build can continue a state.
pub fn supported(
    service: &dyn Service,
    space: &dyn Keyspace,
) -> Result<RangeInclusive<u32>, Fault> {
    let pushed = if service.logs_rows() { Registry::read(space)?.pushed_version() } else { None };
    Ok(pushed.map_or_else(|| service.versions(), |newest| version::FIRST_VERSION..=newest))
}

/// The versions of a pushed service depend on its state, so their activation checks them.
pub(crate) fn check_unless_pushed(service: &dyn Service, version: u32) -> Result<(), String> {
    if service.logs_rows() { Ok(()) } else { check_is_supported(service, version) }
}

/// Checks that this build can apply the events of a version.
pub(crate) fn check_is_supported(service: &dyn Service, version: u32) -> Result<(), String> {
    let supported = service.versions();
    if supported.contains(&version) {
        return Ok(());
    }
    Err(format!(
        "it needs version {version} of apply, and this build supports {} to {}",
        supported.start(),
        supported.end()
    ))
}

/// Activates a format. Succeeds without an entry if the format is active already.
#[derive(Debug, Clone, Copy)]
pub struct ActivateFormat(pub Format);

impl Command for ActivateFormat {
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
        if leader.entry().writer.active_format()?.max(Format::OLDEST) >= self.0 {
            return Ok(Response::AfterCommit(Reply::Done { response: Vec::new(), repeated: true }));
        }
        check_code_can_follow(&leader.entry())?;
        leader.check_format_support(self.0).or_else(|why| refuse(Code::FailedPrecondition, why))?;
        let mut entry = leader.begin_entry()?;
        // The first entry of a partition activates a format by itself.
        if entry.writer.open.format < self.0 {
            entry.log(TenantId::PLATFORM, &self)?;
        }
        Ok(Response::done(&()))
    }
}

/// Keeps the way back to the release that can run the active code, unless the push that replaces
/// this code needs the activation.
fn check_code_can_follow(entry: &EntryContext<'_>) -> Result<(), CommandError> {
    let writer = &*entry.writer;
    if can_run_active(&*writer.service, &writer.state)?
        || Migration::pending(active_schema(&*writer.service, &writer.state)?, &writer.state)?
            .is_some()
        || has_waiting_push(&*writer.service, &writer.state)?
    {
        return Ok(());
    }
    refuse(
        Code::FailedPrecondition,
        "this release cannot run the pushed code, and the activation would end the way back to \
         the release that can; push the upgraded project first (see \
         docs/reference/old-data.md#code-of-an-older-release)",
    )
}

/// Returns true if a push has stored code that this release runs, but only in the next format.
fn has_waiting_push(service: &dyn Service, space: &dyn Keyspace) -> Result<bool, Fault> {
    let Some(pushed) = service.pushed() else { return Ok(false) };
    let modules = Registry::read(space)?.modules;
    for module in modules.iter().filter(|it| it.service.is_some() && it.activated_at.is_none()) {
        if pushed.stored_service(space, module.id())?.check_is_runnable().is_ok()
            && pushed.needs_format_7(space, module.id())?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

impl PlatformRecord for ActivateFormat {
    const KIND: RecordKind = RecordKind::ActivateFormat;
    type Output = ();
    type Error = Fault;

    fn to_request(&self) -> Vec<u8> {
        self.0.encode().to_vec()
    }

    fn from_request(request: &[u8], build: Build<'_>) -> Result<Self, String> {
        let format = Format::decode(request).filter(|format| *format <= build.format);
        Ok(ActivateFormat(format.ok_or("an activated format is invalid")?))
    }

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        let (format, before) = (self.0, std::mem::replace(&mut entry.writer.open.format, self.0));
        assert!(place.index.is_some() || format > before, "format {format} follows {before}");
        format::set_active(&mut entry.writer.state, format)
    }
}
