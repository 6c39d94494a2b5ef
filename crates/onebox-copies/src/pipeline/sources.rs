//! Writes a survivor, an archive or a second site to a new partition.

use onebox_replica::rebuild::archived_state::{ArchivedState, Moment, Progress, RebuildOptions};
use onebox_replica::{Membership, PeerId, TimelineId};
use onebox_service::{Fault, Time};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;
use onebox_store::state::StatePosition;

use super::{Error, Target};
use crate::consistent_cut::archive_copy::ArchivedCopy;
use crate::consistent_cut::{PartitionCopy, Ties};
use crate::second_site::Follower;
use crate::survivor::Survivor;

/// A copy of a partition from which a new one can be written.
pub trait Source: PartitionCopy {
    /// Writes the partition up to an entry, or up to the end of the copy.
    fn write(
        self: Box<Self>,
        last: Option<LogIndex>,
        target: &dyn Target,
        partition: u32,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Written, Error>;
}

/// A partition whose files are written.
#[derive(Debug, Clone, Default)]
pub struct Written {
    /// The last entry. Only an archive states its term and its time.
    pub last: StatePosition,
    /// The timeline of that entry, if it can be an earlier one.
    pub timeline: Option<TimelineId>,
    /// The ties as of that entry, if the written rows contain all entries.
    pub ties: Option<Ties>,
    /// The partition was added after the restored moment.
    pub is_absent: bool,
}

impl Written {
    /// Describes a partition whose first start applies the entries up to this one.
    pub fn until(index: LogIndex) -> Written {
        Written { last: StatePosition { index, ..StatePosition::default() }, ..Written::default() }
    }
}

impl Source for Survivor {
    fn write(
        mut self: Box<Self>,
        last: Option<LogIndex>,
        target: &dyn Target,
        partition: u32,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Written, Error> {
        if let Some(last) = last {
            self.give_up_after(last);
        }
        let progress = &mut |rows, total| progress(Progress::Rows(rows, total));
        Ok(Written::until(self.copy_to(target.begin(partition)?, progress)?))
    }
}

impl Source for ArchivedCopy {
    /// Continues with the state that an interrupted attempt has left.
    fn write(
        self: Box<Self>,
        last: Option<LogIndex>,
        target: &dyn Target,
        partition: u32,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Written, Error> {
        let ArchivedCopy { archive, until, events_only, .. } = *self;
        let is_added = partition >= archive.descriptor().partitions;
        let config = target.config()?;
        let members = Some(Membership::of_voters([PeerId::of(config.node)]));
        let options = RebuildOptions { members, events_only, ..(&config).into() };
        let disk = target.disk(partition)?;
        let moment = last.map_or(until, Moment::Entry);
        let failed = |fault: Fault| format!("{fault}; the same command continues the restore");
        let state =
            ArchivedState::open(archive, &disk, target.service(), options, moment, progress);
        let mut state = state.map_err(failed)?;
        state.advance(moment, progress).and_then(|()| state.flush()).map_err(failed)?;

        let last = state.position();
        if last.index.0 == 0 && !is_added {
            let name = target.service().schema().name;
            return Err(format!(
                "partition {partition} of {name} has no archived entry up to this moment"
            )
            .into());
        }
        let is_unused = last.index.0 == 0 || (last.time == Time(0) && until != Moment::End);
        Ok(Written {
            last,
            timeline: Some(state.archive.timeline_of(last.index)),
            ties: Some(Ties::read(&disk.keys(), state.executor.state(), last.index)?),
            is_absent: is_added && is_unused,
        })
    }
}

/// A partition of a second site. It keeps its files, unless it must give up entries.
pub struct SiteCopy {
    copy: Box<Survivor>,
    follower: Follower,
}

impl From<Follower> for SiteCopy {
    fn from(follower: Follower) -> SiteCopy {
        SiteCopy { copy: Box::new(follower.survivor()), follower }
    }
}

impl Source for SiteCopy {
    fn write(
        self: Box<Self>,
        last: Option<LogIndex>,
        target: &dyn Target,
        partition: u32,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Written, Error> {
        let SiteCopy { copy, follower } = *self;
        if last.is_some_and(|last| last < follower.position().index) {
            return copy.write(last, target, partition, progress);
        }
        drop(copy);
        Ok(Written::until(follower.close()?))
    }
}

impl PartitionCopy for SiteCopy {
    fn keys(&self) -> Keys {
        self.copy.keys()
    }

    fn states(&self) -> Vec<LogIndex> {
        self.copy.states()
    }

    fn ties(&mut self, state: LogIndex, progress: &mut dyn FnMut(Progress)) -> Result<Ties, Fault> {
        self.copy.ties(state, progress)
    }

    fn entries(&mut self, from: LogIndex) -> Result<Vec<LogEntry>, Fault> {
        self.copy.entries(from)
    }

    fn last_committed(&self) -> LogIndex {
        self.copy.last_committed()
    }
}

impl PartitionCopy for Box<dyn Source + '_> {
    fn keys(&self) -> Keys {
        (**self).keys()
    }

    fn states(&self) -> Vec<LogIndex> {
        (**self).states()
    }

    fn ties(&mut self, state: LogIndex, progress: &mut dyn FnMut(Progress)) -> Result<Ties, Fault> {
        (**self).ties(state, progress)
    }

    fn entries(&mut self, from: LogIndex) -> Result<Vec<LogEntry>, Fault> {
        (**self).entries(from)
    }

    fn last_committed(&self) -> LogIndex {
        (**self).last_committed()
    }
}
