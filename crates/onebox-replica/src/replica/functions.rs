//! The admin commands about the modules of functions.

use onebox_service::Fault;
use onebox_service::attempt::Reply;
use onebox_service::function::registry::{FunctionCommand, Registry};

use super::Replica;
use super::reads::HeldResponse;
use super::tenants::done;
use crate::protocol::caller::Token;
use crate::protocol::clock::Clock;

impl Replica {
    pub(super) fn command_function(
        &mut self,
        clock: Clock,
        token: Token,
        command: &FunctionCommand,
    ) {
        let Some(leader) = self.leader().filter(|_| self.accepts_writes()) else {
            return self.reply(token, self.redirect());
        };
        if leader.reads.held() >= self.limits.held_replies_max {
            return self.reply(token, Reply::Overloaded);
        }
        match self.change_functions(clock, command) {
            Ok((reply, true)) => self.reply_with_entry(token, reply),
            Ok((reply, false)) => self.hold(HeldResponse::Reply(token, reply)),
            Err(fault) => self.stop_at_request(token, fault),
        }
    }

    /// Returns the reply, and whether the registry has changed.
    fn change_functions(
        &mut self,
        clock: Clock,
        command: &FunctionCommand,
    ) -> Result<(Reply, bool), Fault> {
        let registry = Registry::read(&self.executor.state)?;
        // This call only checks the command, so it does not need the log time.
        match registry.after(command, clock.wall) {
            Err(refusal) => return Ok((Reply::Refused(refusal), false)),
            Ok(None) => return Ok((done(&registry), false)),
            Ok(Some(_)) => {}
        }
        self.begin_entry(clock)?;
        self.executor.change_functions(command)?;
        Ok((done(&Registry::read(&self.executor.state)?), true))
    }
}
