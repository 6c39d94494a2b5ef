//! Activates the first format and the first version of `apply` of a new partition, and follows
//! later activations of formats.
//!
//! Invariants: a leader writes no entry below [`Format::OLDEST`]. Only an operator activates a later
//! format in a partition that an older build has created. No build that lacks the active format is
//! part of a quorum.

use std::sync::Arc;

use onebox_service::mutant::mutant;
use onebox_service::version::FIRST_VERSION;
use onebox_service::{Fault, FaultKind, Format, format};
use onebox_store::state::{CHECKPOINT_FILE, SNAPSHOT_FILE};
use onebox_store::{Disk, format_file};

use super::{Bootstrap, Origin, Replica};
use crate::protocol::notice::Notice;
use crate::protocol::stop_reason::StopReason;

/// The formats of a replica.
pub(super) struct Formats {
    /// The format of the published state, or the one that its next entry will activate.
    pub(super) active: Format,
    /// [`Format::OLDEST`], unless a test runs the replica as a build without it.
    oldest: Format,
    /// The format of the folder at the start. A partition without entries begins with it.
    first: Format,
    /// This replica has written the first entry, which activates `first`.
    has_begun: bool,
}

impl Formats {
    /// Checks that this build supports the data on a disk, before anything is written. Gives a new
    /// partition the newest format, unless it inherits the format of its cluster.
    pub(super) fn open(
        disk: &Arc<dyn Disk>,
        bootstrap: &Bootstrap,
        origin: Origin,
        format_max: Format,
    ) -> Result<Formats, Fault> {
        let oldest = Format::OLDEST.min(format_max);
        let mut first = format_file::check(&**disk, format_max)?.max(oldest);
        let is_state = |name: &String| name == CHECKPOINT_FILE || name == SNAPSHOT_FILE;
        let is_new = !disk.list("")?.iter().any(is_state) && disk.list("log")?.is_empty();
        // The previous release must open an added partition until the cluster activates more.
        if is_new && *bootstrap != Bootstrap::Join && origin == Origin::WithCluster {
            first = format_max;
        }
        format_file::raise(&**disk, first)?;
        Ok(Formats { active: oldest, oldest, first, has_begun: false })
    }

    /// Continues with the format of the checkpoint.
    pub(super) fn with_checkpoint(self, active: Format, max: Format) -> Result<Formats, Fault> {
        if active > max {
            let detail = format!("it has format {active}, and this build supports {max}");
            return Err(Fault::new(FaultKind::Version, "open", CHECKPOINT_FILE, detail));
        }
        Ok(Formats { active: active.max(self.active), ..self })
    }

    /// Returns the format for the status. A new partition is ready before its first entry is
    /// committed, but has never had an older format.
    pub(super) fn reported(&self) -> Format {
        if self.has_begun { self.active.max(self.first) } else { self.active }
    }
}

impl Replica {
    pub(super) fn check_format_support(&self, format: Format) -> Result<(), String> {
        let (members, own) = (self.consensus.membership(), self.consensus.id());
        let own = (own, self.executor.format_max);
        self.peers.versions.check_format_support(format, members, own, self.ticks)
    }

    /// Returns the format with which a new partition begins, once all members support it.
    fn first_format(&self) -> Option<Format> {
        let first = match mutant("format activated without an operator") {
            true => self.executor.format_max,
            false => self.formats.first,
        };
        let can_select = self.executor.is_new() && !self.executor.memory.growth.is_added;
        (can_select && self.check_format_support(first).is_ok()).then_some(first)
    }

    /// Activates the first version and format of a new partition, or [`Format::OLDEST`] in older
    /// data. The entry has just begun.
    ///
    /// That format needs no support of the members, because the votes of other builds do not count.
    pub(super) fn activate_beginnings(&mut self) -> Result<(), Fault> {
        let first = self.first_format();
        if self.executor.is_new() {
            self.activate_first_version()?;
        }
        self.formats.has_begun |= first.is_some();
        let format = first.unwrap_or(self.formats.oldest);
        match self.executor.writer.open.format < format {
            true => self.executor.activate_format(format),
            false => Ok(()),
        }
    }

    /// Writes the entry of [`Replica::activate_beginnings`] without waiting for a request.
    ///
    /// The entry keeps log time, which is 0 in a new partition. The first request then sets it, when
    /// other voters have joined and can correct a wrong clock.
    pub(super) fn log_beginnings(&mut self) -> Result<(), StopReason> {
        if !self.is_activation_due().map_err(StopReason::Fault)? {
            return Ok(());
        }
        self.begin_entry_at(self.clock.last()).map_err(StopReason::Fault)?;
        self.seal().map(drop)
    }

    fn is_activation_due(&mut self) -> Result<bool, Fault> {
        if self.executor.is_new() {
            return Ok(self.first_format().is_some() && self.can_take_background_step());
        }
        // The format of the last entry spares each turn the lookup.
        Ok(self.executor.writer.open.format < self.formats.oldest
            && self.executor.writer.active_format()? < self.formats.oldest
            && self.can_take_background_step()
            && !self.is_fenced_leader()?)
    }

    /// Notices an activation in the published state. The flush marks the disk, so that older builds refuse it.
    pub(super) fn follow_format(&mut self) -> Result<(), Fault> {
        if self.executor.writer.open.format <= self.formats.active {
            return Ok(());
        }
        let active = format::active(&self.view)?;
        if active > self.formats.active {
            self.formats.active = active;
            if active > self.formats.first {
                self.executor.writer.state.request_flush();
            }
            self.effects.notices.push(Notice::FormatActivated(active));
        }
        Ok(())
    }

    pub(super) fn newest_version(&self) -> u32 {
        *self.executor.writer.service.versions().end()
    }

    pub(super) fn check_version_support(&self, version: u32) -> Result<(), String> {
        let (members, own) = (self.consensus.membership(), self.consensus.id());
        self.peers.versions.check_support(version, members, own, self.ticks)
    }

    /// Activates the version with which an empty state begins: the newest one if all members
    /// support it, otherwise the oldest one of this build. An added partition inherits its version.
    fn activate_first_version(&mut self) -> Result<(), Fault> {
        if self.executor.writer.service.pushed().is_some() {
            // The activation of the first module activates its version.
            return Ok(());
        }
        let (newest, growth) = (self.newest_version(), self.executor.memory.growth);
        let first = if !growth.is_added && self.check_version_support(newest).is_ok() {
            newest
        } else {
            growth.first_version.unwrap_or(*self.executor.writer.service.versions().start())
        };
        if first > FIRST_VERSION { self.executor.activate_version(first) } else { Ok(()) }
    }
}
