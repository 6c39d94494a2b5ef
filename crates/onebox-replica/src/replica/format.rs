//! Activates a format, and rejects the commands of a format that is not active.
//!
//! Invariants: only an operator activates a format in a partition that an older build has created.
//! After the activation, no build that lacks the format is part of a quorum.

use std::sync::Arc;

use onebox_service::attempt::Reply;
use onebox_service::mutant::mutant;
use onebox_service::{Code, Fault, FaultKind, Format, Time, format};
use onebox_store::state::{CHECKPOINT_FILE, SNAPSHOT_FILE};
use onebox_store::{Disk, format_file};

use super::reads::HeldResponse;
use super::{Bootstrap, Replica, STOPPED};
use crate::protocol::caller::Token;
use crate::protocol::clock::Clock;
use crate::protocol::notice::Notice;
use crate::protocol::stop_reason::StopReason;

/// The formats of a replica.
pub(super) struct Formats {
    /// The format of the published state.
    pub(super) active: Format,
    /// The format of the folder at the start. A partition without entries begins with it.
    first: Format,
    /// This replica has written the first entry, which activates `first`.
    has_begun: bool,
}

impl Formats {
    /// Checks that this build supports the data on a disk, before anything is written. Gives a new
    /// partition the newest format.
    pub(super) fn open(
        disk: &Arc<dyn Disk>,
        bootstrap: &Bootstrap,
        format_max: Format,
    ) -> Result<Formats, Fault> {
        let mut first = format_file::check(&**disk, format_max)?;
        let is_state = |name: &String| name == CHECKPOINT_FILE || name == SNAPSHOT_FILE;
        let is_new = !disk.list("")?.iter().any(is_state) && disk.list("log")?.is_empty();
        if is_new && *bootstrap != Bootstrap::Join {
            format_file::raise(&**disk, format_max)?;
            first = format_max;
        }
        Ok(Formats { active: Format::V3, first, has_begun: false })
    }

    /// Continues with the format of the checkpoint.
    pub(super) fn with_checkpoint(self, active: Format, max: Format) -> Result<Formats, Fault> {
        if active > max {
            let detail = format!("it has format {active}, and this build supports {max}");
            return Err(Fault::new(FaultKind::Version, "open", CHECKPOINT_FILE, detail));
        }
        Ok(Formats { active, ..self })
    }

    /// Returns the format for the status. A new partition is ready before its first entry is
    /// committed, but has never had an older format.
    pub(super) fn reported(&self) -> Format {
        if self.has_begun { self.active.max(self.first) } else { self.active }
    }
}

impl Replica {
    /// Activates a format. Succeeds without an entry if the format is active already.
    pub(super) fn activate_format(&mut self, clock: Clock, token: Token, format: Format) {
        let Some(active) = self.format_for_command(token) else { return };
        if active >= format {
            let done = Reply::Done { response: Vec::new(), repeated: true };
            return self.hold(HeldResponse::Reply(token, done));
        }
        match self.check_format_support(format) {
            Ok(()) => self.execute_command(clock, token, |it| it.activate_format(format)),
            Err(reason) => self.refuse_command(token, reason),
        }
    }

    /// Returns true if a command that needs a format can be executed. Otherwise replies to it.
    pub(super) fn admit_in_format(&mut self, token: Token, needed: Format, feature: &str) -> bool {
        let Some(active) = self.format_for_command(token) else { return false };
        if mutant("record written before its format is active") {
            return true;
        }
        active.require(needed, feature).map_err(|why| self.refuse_command(token, why)).is_ok()
    }

    /// Returns the format in which a command would be executed. Otherwise replies to the command.
    fn format_for_command(&mut self, token: Token) -> Option<Format> {
        if !self.accepts_writes() {
            self.reply(token, self.redirect());
            return None;
        }
        let active = self.executor.active_format();
        let stop = |fault| {
            self.reply(token, Reply::Retry(STOPPED));
            self.stop(StopReason::Fault(fault));
        };
        active.map_err(stop).ok()
    }

    fn refuse_command(&mut self, token: Token, reason: String) {
        self.hold(HeldResponse::Reply(token, Reply::refused(Code::FailedPrecondition, reason)));
    }

    fn check_format_support(&self, format: Format) -> Result<(), String> {
        let (members, own) = (self.consensus.membership(), self.consensus.id());
        let own = (own, self.executor.format_max);
        self.peers.versions.check_format_support(format, members, own, self.ticks)
    }

    /// Activates the format of a new partition in its first entry.
    ///
    /// The entry has the log time 0. The first request then sets log time, when other voters have
    /// joined and can correct a wrong clock.
    pub(super) fn activate_first_format(&mut self) -> Result<(), StopReason> {
        let first = match mutant("format activated without an operator") {
            true => self.executor.format_max,
            false => self.formats.first,
        };
        if first == Format::V3
            || !self.executor.is_new()
            || !self.can_take_background_step()
            || self.check_format_support(first).is_err()
        {
            return Ok(());
        }
        self.begin_entry_at(Time(0))
            .and_then(|()| self.executor.activate_format(first))
            .map_err(StopReason::Fault)?;
        self.formats.has_begun = true;
        self.seal().map(drop)
    }

    /// Notices an activation in the published state. The flush marks the disk, so that older builds refuse it.
    pub(super) fn follow_format(&mut self) -> Result<(), Fault> {
        if self.executor.format_of_last_entry() <= self.formats.active {
            return Ok(());
        }
        let active = format::active(&self.view)?;
        if active > self.formats.active {
            self.formats.active = active;
            if active > self.formats.first {
                self.executor.state.request_flush();
            }
            self.effects.notices.push(Notice::FormatActivated(active));
        }
        Ok(())
    }
}
