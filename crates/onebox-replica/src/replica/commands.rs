//! The commands of operators.

use onebox_service::attempt::Reply;
use onebox_service::migration::Migration;
use onebox_service::version::{self, FIRST_VERSION};
use onebox_service::{Code, Fault, TenantId};

use super::Replica;
use super::reads::HeldResponse;
use crate::capabilities::timers::{TimerAction, TimerCommand};
use crate::executor::Executor;
use crate::health::log_clock::LogClock;
use crate::protocol::caller::Token;
use crate::protocol::clock::Clock;
use crate::protocol::stop_reason::StopReason;

impl Replica {
    // ---- commands that need no check ----

    /// Executes a command into the open entry. The caller receives a response once the entry is
    /// committed.
    pub(super) fn execute_command(
        &mut self,
        clock: Clock,
        token: Token,
        command: impl FnOnce(&mut Executor) -> Result<(), Fault>,
    ) {
        if !self.accepts_writes() {
            return self.reply(token, self.redirect());
        }
        match self.begin_entry(clock).and_then(|()| command(&mut self.executor)) {
            Ok(()) => {
                let reply = Reply::Done { response: Vec::new(), repeated: false };
                self.reply_with_entry(token, reply);
            }
            Err(fault) => {
                self.reply(token, Reply::Unknown(fault.to_string()));
                self.stop(StopReason::Fault(fault));
            }
        }
    }

    /// Executes a step that sets log time back. The response is the tenant of the next step, and
    /// empty after the last step.
    pub(super) fn reset_time(&mut self, clock: Clock, token: Token, tenant: TenantId) {
        let is_idle =
            self.executor.is_empty() && self.leader().is_some_and(|leader| leader.is_idle());
        if !self.accepts_writes() || !self.consensus.is_sole_voter() || !is_idle {
            let reason =
                "cannot set log time back while the partition has other voters or requests";
            return self.reply(token, Reply::refused(Code::FailedPrecondition, reason));
        }
        if tenant == TenantId::PLATFORM {
            self.clock = LogClock::after(clock.wall.min(self.clock.last()));
        }
        match self.begin_entry(clock).and_then(|()| self.executor.reset_time(tenant)) {
            Ok(next) => {
                let response = next.map_or_else(Vec::new, |next| next.0.to_be_bytes().to_vec());
                self.reply_with_entry(token, Reply::Done { response, repeated: false });
            }
            Err(fault) => {
                self.reply(token, Reply::Unknown(fault.to_string()));
                self.stop(StopReason::Fault(fault));
            }
        }
    }

    /// Lists, retries or cancels timers.
    pub(super) fn command_timer(&mut self, clock: Clock, token: Token, command: &TimerCommand) {
        if !self.accepts_writes() {
            return self.reply(token, self.redirect());
        }
        let found = self.begin_entry(clock).and_then(|()| {
            let tenant = match command.find_tenant(&self.executor)? {
                Ok(tenant) => tenant,
                Err(reply) => return Ok(Err(reply)),
            };
            if command.action == TimerAction::List as i32 {
                let response = command.list(&self.executor, tenant)?;
                return Ok(Err(Reply::Done { response, repeated: false }));
            }
            let event = command.event(&self.executor, tenant)?;
            Ok(event.map(|event| (tenant, event)))
        });
        match found {
            Ok(Ok((tenant, (id, event)))) => self.execute_command(clock, token, |executor| {
                executor.record_timer_event(tenant, id, &event)
            }),
            Ok(Err(reply)) => self.hold(HeldResponse::Reply(token, reply)),
            Err(fault) => {
                self.reply(token, Reply::Unknown(fault.to_string()));
                self.stop(StopReason::Fault(fault));
            }
        }
    }

    // ---- versions of apply ----

    pub(super) fn newest_version(&self) -> u32 {
        *self.executor.service.versions().end()
    }

    /// Activates the newest version that this build supports, if all members support it.
    ///
    /// The activation is final: a build that does not support the version can no longer open the
    /// state.
    pub(super) fn activate_version(&mut self, clock: Clock, token: Token) {
        if !self.accepts_writes() {
            return self.reply(token, self.redirect());
        }
        match self.activate_newest_version(clock) {
            Ok(Ok(version)) => {
                let response = version.to_be_bytes().to_vec();
                self.reply_with_entry(token, Reply::Done { response, repeated: false });
            }
            Ok(Err(reason)) => {
                let reply = Reply::refused(Code::FailedPrecondition, reason);
                self.hold(HeldResponse::Reply(token, reply));
            }
            Err(fault) => {
                self.reply(token, Reply::Unknown(fault.to_string()));
                self.stop(StopReason::Fault(fault));
            }
        }
    }

    /// Returns the activated version, or the reason for which none was activated.
    pub(super) fn activate_newest_version(
        &mut self,
        clock: Clock,
    ) -> Result<Result<u32, String>, Fault> {
        let newest = self.newest_version();
        let active = version::active(&self.executor.state)?;
        if active >= newest {
            return Ok(Err(format!(
                "apply version {active} is already active, and this build supports no newer one"
            )));
        }
        let migration = Migration::after(self.executor.service.schema(), active);
        let newest = migration.map_or(newest, |migration| newest.min(migration.version - 1));
        if newest == active {
            return Ok(Err(format!(
                "version {} replaces tables, so `migrate finish` activates it (see \
                 docs/migrations.md)",
                active + 1
            )));
        }
        if let Err(reason) = self.check_version_support(newest) {
            return Ok(Err(reason));
        }
        self.begin_entry(clock)?;
        self.executor.activate_version(newest)?;
        Ok(Ok(newest))
    }

    pub(super) fn check_version_support(&self, version: u32) -> Result<(), String> {
        let (members, own) = (self.consensus.membership(), self.consensus.id());
        self.peers.versions.check_support(version, members, own, self.ticks)
    }

    /// Activates the version with which an empty state begins: the newest one if all members
    /// support it, otherwise the oldest one of this build.
    pub(super) fn activate_first_version(&mut self) -> Result<(), Fault> {
        let newest = self.newest_version();
        let first = if self.check_version_support(newest).is_ok() {
            newest
        } else {
            *self.executor.service.versions().start()
        };
        if first > FIRST_VERSION { self.executor.activate_version(first) } else { Ok(()) }
    }
}
