//! Runs the steps of [erasures](crate::capabilities::erasure) and of other removals of tenants.

use onebox_service::attempt::Reply;
use onebox_service::{Code, Fault, FaultKind, Keyspace, TenantId, added_index};
use prost::Message;

use super::Replica;
use super::job::Job;
use crate::capabilities::erasure::{self, ErasureCommand, ErasureStatus};
use crate::protocol::caller::Token;
use crate::protocol::clock::Clock;
use crate::protocol::notice::Notice;
use crate::tenants::tenant_removal;

/// Ticks until the next attempt to write the keyring: five seconds by default.
const KEYRING_RETRY_TICKS: u64 = 100;

/// The ticks from which the next steps may run.
#[derive(Debug, Default)]
pub(super) struct RemovalSchedule {
    rows_at: u64,
    keys_at: u64,
}

impl Replica {
    pub(super) fn command_erasure(&mut self, clock: Clock, token: Token, command: &ErasureCommand) {
        let name = &command.tenant[..];
        if name == "default" {
            let message = "the tenant \"default\" cannot be erased";
            return self.reply(token, Reply::refused(Code::FailedPrecondition, message));
        }
        if command.begins {
            return self.execute_command(clock, token, |executor| executor.erase_tenant(name));
        }
        match self.erasure_status(name).map(|status| status.encode_to_vec()) {
            Ok(response) => self.reply(token, Reply::Done { response, repeated: false }),
            Err(fault) => self.stop_at_request(token, fault),
        }
    }

    fn erasure_status(&self, name: &str) -> Result<ErasureStatus, Fault> {
        let status = erasure::status(&self.view, name)?;
        let mut is_complete = status.began_at > 0;
        for tenant in status.ids.iter().copied().map(TenantId) {
            is_complete &= self.view.get(&erasure::erased_key(tenant))?.is_some()
                && !self.executor.erasures.has_obsolete_key(tenant);
        }
        Ok(ErasureStatus { is_complete, keyring: self.executor.state.keys().id(), ..status })
    }

    /// Executes one step of a removal. The fill of an index comes first, because it visits the rows
    /// of all tenants.
    pub(super) fn continue_removal(&mut self, clock: Clock) -> Result<(), Fault> {
        if self.ticks < self.removals.rows_at || !self.can_take_background_step() {
            return Ok(());
        }
        let (schema, state) = (self.executor.service.schema(), &self.executor.state);
        match tenant_removal::next_tenant(state)? {
            Some(tenant) if added_index::next_fill(schema, state)?.is_none() => {
                self.begin_entry(clock)?;
                self.executor.continue_removal(tenant)?;
            }
            Some(_) | None => self.removals.rows_at = self.ticks + 1,
        }
        Ok(())
    }

    /// Begins to destroy the keys that the checkpoint no longer needs.
    pub(super) fn destroy_keys(&mut self) -> Result<(), Fault> {
        // A snapshot that is on its way replaces the checkpoint, and may be older than the erasure.
        if self.ticks < self.removals.keys_at || self.snapshot_receiver.progress().is_some() {
            return Ok(());
        }
        let tenants = self.executor.erasures.destroyable(&mut self.executor.state)?;
        if !tenants.is_empty() {
            self.removals.keys_at = u64::MAX;
            self.effects.jobs.push(Job::DestroyKeys(tenants));
        }
        Ok(())
    }

    pub(super) fn keys_destroyed(&mut self, result: Result<Vec<TenantId>, Fault>) {
        self.removals.keys_at = self.ticks;
        match result {
            Ok(tenants) => self.executor.erasures.destroyed(&tenants),
            Err(fault) => {
                self.removals.keys_at += KEYRING_RETRY_TICKS;
                self.effects.notices.push(Notice::KeyringNotWritten(fault));
            }
        }
    }

    /// Stops a leader with a partial state. Its log lacks an erasure that its keyring has. Only the
    /// idle node of a restore may be in this condition, until it begins its timeline.
    pub(super) fn check_keyring(&self) -> Result<(), Fault> {
        let Some(tenant) = self.executor.erasures.unreadable().first() else { return Ok(()) };
        let has_requests =
            self.leader().is_some_and(|it| !it.queue.is_empty() || !it.reads.is_empty());
        if !has_requests && self.executor.is_empty() && self.consensus.is_sole_voter() {
            return Ok(());
        }
        let detail = format!(
            "the key of {tenant} is destroyed, but this cluster has not erased that tenant; use a \
             keyring of this cluster, and rebuild checkpoint.redb (see docs/encryption.md)"
        );
        Err(Fault::new(FaultKind::Keyring, "use", "the keyring", detail))
    }
}
