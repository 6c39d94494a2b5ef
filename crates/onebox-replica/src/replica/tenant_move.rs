//! Admits the commands of [a move](crate::capabilities::moves), and selects the time of their responses.

use onebox_service::Time;
use onebox_service::attempt::Reply;
use prost::Message;

use super::Replica;
use super::reads::HeldResponse;
use crate::capabilities::deliveries::CommandError;
use crate::capabilities::moves::{MoveCommand, Step};
use crate::protocol::caller::Token;
use crate::protocol::clock::Clock;

impl Replica {
    pub(super) fn command_move(&mut self, clock: Clock, token: Token, command: MoveCommand) {
        if !self.accepts_writes() {
            return self.reply(token, self.redirect());
        }
        let step = command.step();
        // The tenant's `now()` must not go back in its new partition.
        let not_before = Time(if step == Step::Activate { command.state.time } else { 0 });
        self.clock.seen(not_before);
        if let Err(fault) = self.begin_entry(clock) {
            return self.stop_at_request(token, fault);
        }
        let bytes = self.executor.open_bytes();
        if self.must_pause_execution()
            || (step == Step::Import && bytes >= self.limits.entry_bytes_max)
            || self.executor.entry_time() < not_before
        {
            return self.reply(token, Reply::Retry("the open entry cannot take the command"));
        }
        let is_disk_low = self.is_disk_low();
        let next = match self.executor.execute_move(command, clock.uptime, is_disk_low) {
            Ok(next) => next,
            Err(CommandError::Fault(fault)) => return self.stop_at_request(token, fault),
            Err(CommandError::Refused(refusal)) => {
                return self.hold(HeldResponse::Reply(token, Reply::Refused(refusal)));
            }
        };
        let reply = Reply::Done { response: next.encode_to_vec(), repeated: false };
        if self.executor.open_bytes() > bytes {
            self.reply_with_entry(token, reply);
        } else if step == Step::Export {
            // A batch need not wait for the commit of its rows, because the switch follows them.
            self.reply(token, reply);
        } else {
            self.hold(HeldResponse::Reply(token, reply));
        }
    }
}
