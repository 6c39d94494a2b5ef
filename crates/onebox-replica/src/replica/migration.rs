//! Admits the commands of [migrations](crate::capabilities::migrations), and runs their background steps.

use onebox_service::attempt::Reply;
use onebox_service::execute::Context;
use onebox_service::{ANONYMOUS, Code, Fault};
use prost::Message;

use super::Replica;
use super::reads::HeldResponse;
use crate::capabilities::deliveries::CommandError;
use crate::capabilities::migrations::{Listing, MigrationCommand, Verb, commands};
use crate::protocol::caller::{Read, Token};
use crate::protocol::clock::Clock;
use crate::protocol::notice::Notice;
use crate::tenants::directory;

impl Replica {
    pub(super) fn command_migration(
        &mut self,
        clock: Clock,
        token: Token,
        command: MigrationCommand,
    ) {
        if !self.accepts_writes() {
            return self.reply(token, self.redirect());
        }
        let (verb, bytes) = (command.verb(), self.executor.open_bytes());
        if verb == Verb::Replay && self.is_disk_low() {
            let message = "the disk is nearly full; free some space, and repeat the command";
            return self.reply(token, Reply::refused(Code::ResourceExhausted, message));
        }
        if self.must_pause_execution()
            || (verb != Verb::List && bytes >= self.limits.entry_bytes_max)
        {
            return self.reply(token, Reply::Retry("the open entry cannot take the command"));
        }
        if verb == Verb::Replay && self.executor.is_migration_held() {
            return self.reply(token, Reply::Retry("a step of the migration runs too long"));
        }
        let reply = match self.execute_migration(clock, command) {
            Ok(response) => Reply::Done { response, repeated: false },
            Err(CommandError::Refused(refusal)) => Reply::Refused(refusal),
            Err(CommandError::Fault(fault)) => return self.stop_at_request(token, fault),
        };
        if self.executor.open_bytes() > bytes {
            self.reply_with_entry(token, reply);
        } else {
            self.hold(HeldResponse::Reply(token, reply));
        }
    }

    fn execute_migration(
        &mut self,
        clock: Clock,
        command: MigrationCommand,
    ) -> Result<Vec<u8>, CommandError> {
        match command.verb() {
            Verb::List => {
                let listing = commands::list(&mut self.executor, command.tenant)?;
                return Ok(Listing { is_disk_low: self.is_disk_low(), ..listing }.encode_to_vec());
            }
            Verb::Replay => {}
            Verb::Start | Verb::Switch | Verb::Back | Verb::Cancel | Verb::Finish => {
                self.migration.restart();
            }
        }
        self.begin_entry(clock)?;
        let (members, own) = (self.consensus.membership(), self.consensus.id());
        let (peers, ticks) = (&self.peers.versions, self.ticks);
        let newest = *self.executor.service.versions().end();
        let check_support = |version| match version <= newest {
            true => peers.check_support(version, members, own, ticks),
            false => Err(format!("the leader's build lacks version {version}; upgrade it")),
        };
        commands::execute(&mut self.executor, command, check_support).map(|()| Vec::new())
    }

    /// Executes the next steps, if this turn can seal an entry.
    pub(super) fn continue_migration(&mut self, clock: Clock) -> Result<(), Fault> {
        if !self.migration.is_due(self.ticks, clock.uptime)
            || !self.can_take_background_step()
            || self.executor.is_migration_held()
        {
            return Ok(());
        }
        let Some(current) = self.migration.current(&mut self.executor, self.ticks)? else {
            return Ok(());
        };
        if self.log_time(clock) < current.begins_at() {
            self.migration.wait(self.ticks);
            return Ok(());
        }
        self.begin_entry(clock)?;
        if self.migration.run(&mut self.executor, &current, (self.ticks, clock.uptime))? {
            self.effects.notices.push(Notice::MigrationEnded);
        }
        Ok(())
    }

    /// Sometimes runs a query with both versions of a rebuild. The query has the budget of a write,
    /// because writes wait meanwhile.
    pub(super) fn compare_read(&mut self, read: &Read) -> Result<(), Fault> {
        if self.is_leader()
            && self.executor.service.schema().info(read.method).read_only
            && self.executor.comparison.selects(true)
            && let Some(tenant) = directory::tenant(&self.executor.state, &read.tenant)?
        {
            let (now, budget) = (self.clock.last(), self.limits.budget);
            let context = Context { tenant, now, seed: 0, budget, caller: &ANONYMOUS };
            self.executor.compare_versions((&read.tenant, read.method, &read.body), &context)?;
        }
        Ok(())
    }
}
