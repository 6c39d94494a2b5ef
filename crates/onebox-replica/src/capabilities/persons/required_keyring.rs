//! Keeps a service from storing personal values with public keys.
//!
//! Invariant: no request fails for the lack of a keyring. The leader refuses the code instead: its
//! push, or the activation of its version. Code that is active already, such as a bundle of an
//! earlier release, stays active without a keyring.

use onebox_service::person::Sealing;
use onebox_service::{Code, Fault, Keyspace, Service, TenantId};

use crate::capabilities::growth;
use crate::capabilities::migrations::steps::has_events;
use crate::capabilities::seam::{CommandError, EntryContext, LeaderContext, refuse};

/// Returns true if a service must have a keyring outside of development.
#[must_use]
pub fn needs_keyring(service: &dyn Service) -> bool {
    service.personal_fields().is_some() && service.check_is_runnable().is_ok()
}

/// Returns the beginning of the error for such a service without a keyring.
#[must_use]
pub fn advice(service: &dyn Service) -> String {
    let program = if service.logs_rows() { "onebox" } else { service.schema().name };
    format!(
        "the schema has personal fields, and without a keyring no erasure could remove their \
         values from files and backups; run `{program} keyring setup`"
    )
}

/// Activates the keyring of this node in an entry that has just begun, if the service needs one.
pub(crate) fn activate_if_needed(
    entry: &mut EntryContext<'_>,
    is_alone: bool,
) -> Result<(), Fault> {
    if !entry.writer.limits.requires_keyring || entry.writer.state.person_keys().is_none() {
        return Ok(());
    }
    let service = &*entry.writer.service;
    let is_needed = has_public_keys(&entry.writer.state)?
        && match service.pushed() {
            Some(pushed) => needs_keyring(&*pushed.active(&entry.writer.state)?),
            None => needs_keyring(service),
        };
    if is_needed { activate(entry, is_alone) } else { Ok(()) }
}

/// Refuses code that needs a keyring, unless one is active or this node can activate its own.
pub(crate) fn admit(
    leader: &mut impl LeaderContext,
    code: &dyn Service,
) -> Result<(), CommandError> {
    let writer = leader.entry().writer;
    if !writer.limits.requires_keyring || !has_public_keys(&writer.state)? || !needs_keyring(code) {
        return Ok(());
    }
    if writer.state.person_keys().is_none() {
        let message = format!(
            "{} on the node, restart the node, and repeat this command (see \
             docs/operate/persons.md)",
            advice(&*writer.service)
        );
        return refuse(Code::FailedPrecondition, message);
    }
    let is_alone = leader.stable_members().is_some_and(|(_, it)| it.is_single());
    let entry = &mut leader.begin_entry()?;
    if has_public_keys(&entry.writer.state)? {
        activate(entry, is_alone)?;
    }
    if !has_public_keys(&entry.writer.state)? {
        return Ok(());
    }
    let message = "the schema has personal fields, and the keyring is not active; restart each \
                   node with a copy of it, run `keyring activate`, and repeat this command";
    refuse(Code::FailedPrecondition, message)
}

/// Other nodes may lack the keyring, and would stop serving. Only an operator can exclude that,
/// unless the partition has never served a write.
fn activate(entry: &mut EntryContext<'_>, is_alone: bool) -> Result<(), Fault> {
    let Some(keyring) = entry.writer.state.person_keys().map(|keys| keys.id()) else {
        return Ok(());
    };
    if entry.memory.timelines.is_fenced(&entry.writer.state)? || growth::awaits_defaults(entry)? {
        return Ok(());
    }
    if is_alone || (!entry.memory.growth.is_added && !has_events(entry)?) {
        let sealing = Sealing { keyring, activated_at: entry.writer.open.time.0, generation: 0 };
        entry.log(TenantId::PLATFORM, &sealing)?;
    }
    Ok(())
}

/// Returns false for a staging copy, whose values are not real.
fn has_public_keys(space: &dyn Keyspace) -> Result<bool, Fault> {
    let sealing = Sealing::read(space)?;
    Ok(sealing.generation == 0 && !sealing.is_protected(space.person_keys()))
}
