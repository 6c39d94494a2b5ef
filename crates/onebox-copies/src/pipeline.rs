//! The one way from copies of a cluster to a new data directory: for restores, recoveries, promotions
//! and exports, in the commands and in the simulator.
//!
//! ```text
//! Candidates ──choose──► Source ──cut──► Plan ──copy──► Copied ──complete──► Completed
//!            verifies                    dry run ends          begins the timeline
//! ```
//!
//! Invariants: nothing is written before [`Plan::copy`]. A loss that the operator has not accepted is
//! an [`Error`]. The host keeps nodes out of the directory until the last step has succeeded.

mod candidates;
mod completion;
mod error;
mod fills;
mod offline_replica;
mod sources;

use std::sync::Arc;

use onebox_replica::rebuild::archived_state::Progress;
use onebox_replica::{AppliedEntry, Clock, ReplicaConfig, TimelineId};
use onebox_service::{Fault, Service};
use onebox_store::log::{LogEntry, LogOptions};
use onebox_store::{Disk, LogIndex};

pub use self::candidates::{Candidates, Chosen, Damage};
pub use self::completion::{Completed, Copied};
pub use self::error::Error;
pub use self::sources::{SiteCopy, Source, Written};
use super::consistent_cut::{self, Cluster, ConsistentCut};
use super::restore::RestoredPartition;

/// Decides whether the partitions of a copy may end at moments that do not fit together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Inconsistency {
    /// Each partition ends before its first entry whose cause the copy lacks. A misfit
    /// that remains is an error.
    Avoided,
    /// The same cut, whose remaining misfits are only reported.
    Reduced,
    /// Each partition keeps all its entries.
    Allowed,
}

/// The use of a new data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A cluster that continues this timeline.
    Continue(TimelineId),
    /// The same, with log time set back to the clock.
    ResetTime(TimelineId),
    /// A command reads the rows. No timeline begins.
    Export,
}

/// The new data directory of one service.
pub trait Target {
    /// Returns the service.
    fn service(&self) -> &Arc<dyn Service>;
    /// Returns the use of the directory.
    fn purpose(&self) -> Purpose;
    /// Returns true if the original may go on, so that the new cluster must leave the archive and the
    /// keyring alone until `resume`.
    fn is_copy(&self) -> bool;
    /// Returns the configuration of the only voter, with a new seed.
    fn config(&self) -> Result<ReplicaConfig, Error>;
    /// Returns the folder of a partition, and creates it if necessary.
    fn disk(&self, partition: u32) -> Result<Arc<dyn Disk>, Fault>;
    /// Removes the folder of an added partition.
    fn remove(&self, partition: u32) -> Result<(), Error>;
    /// Reads the clocks.
    fn clock(&self) -> Clock;
    /// Observes the entries that one turn of a new replica has logged and applied.
    fn observe(&self, _partition: u32, _logged: &[LogEntry], _applied: &[AppliedEntry]) {}

    /// Returns the options of the new logs.
    fn log_options(&self) -> Result<LogOptions, Error> {
        let ReplicaConfig { segment_bytes, node, .. } = self.config()?;
        Ok(LogOptions { segment_bytes, node })
    }

    /// Begins to write a partition whose folder is empty.
    fn begin(&self, partition: u32) -> Result<RestoredPartition, Error> {
        Ok(RestoredPartition::new(self.disk(partition)?, self.log_options()?))
    }
}

/// Receives the position of a service, a partition, and its progress.
pub type Observer<'o> = &'o mut dyn FnMut(usize, u32, Progress);

/// The source and the last entry of each partition of some services, in order.
pub struct Plan<'s> {
    clusters: Vec<Cluster>,
    sources: Vec<Box<dyn Source + 's>>,
    /// Without a cut, each partition keeps all its entries.
    cut: Option<ConsistentCut>,
    inconsistency: Inconsistency,
}

impl<'s> Plan<'s> {
    /// Returns the plan that keeps all entries. A single partition needs no other one, unless its
    /// tenants have moved to a partition without a copy.
    pub fn new(
        clusters: Vec<Cluster>,
        sources: Vec<Box<dyn Source + 's>>,
        inconsistency: Inconsistency,
    ) -> Plan<'s> {
        Plan { clusters, sources, cut: None, inconsistency }
    }

    /// Ends the partitions at their consistent cut, unless the operator allows an inconsistency.
    ///
    /// # Errors
    /// A source cannot be read, or misfits remain that are not accepted.
    pub fn cut(mut self, progress: Observer<'_>) -> Result<Plan<'s>, Error> {
        if self.inconsistency != Inconsistency::Allowed {
            let cut = consistent_cut::find(&self.clusters, &mut self.sources, progress)?;
            self.inconsistency.accept(&cut.misfits)?;
            self.cut = Some(cut);
        }
        Ok(self)
    }

    /// Like [`Plan::cut`], but spares a single partition the search.
    ///
    /// # Errors
    /// See there.
    pub fn cut_if_several(self, progress: Observer<'_>) -> Result<Plan<'s>, Error> {
        if self.sources.len() > 1 { self.cut(progress) } else { Ok(self) }
    }

    /// Returns the result of the search.
    pub fn found(&self) -> Option<&ConsistentCut> {
        self.cut.as_ref()
    }

    /// Returns the last entry of the partition at a position, or `None` for the end of its source.
    pub fn last(&self, position: usize) -> Option<LogIndex> {
        Some(self.cut.as_ref()?.ends[position].last)
    }

    /// Describes the writes that the cut gives up, and its misfits.
    pub fn report(&self) -> String {
        self.cut.as_ref().map(ToString::to_string).unwrap_or_default()
    }

    /// Writes all partitions. There is one target for each service.
    ///
    /// # Errors
    /// A source cannot be read, or a target cannot be written.
    pub fn copy(
        mut self,
        targets: &[&dyn Target],
        progress: Observer<'_>,
    ) -> Result<Copied, Error> {
        let mut sources = std::mem::take(&mut self.sources).into_iter();
        let mut written = Vec::new();
        for (number, cluster) in self.clusters.iter().enumerate() {
            for (partition, source) in (0..cluster.partitions).zip(&mut sources) {
                let last = self.last(written.len());
                let progress = &mut |step| progress(number, partition, step);
                written.push(source.write(last, targets[number], partition, progress)?);
            }
        }
        let Plan { clusters, cut, inconsistency, .. } = self;
        Ok(Copied { clusters, cut, inconsistency, written })
    }
}

impl Inconsistency {
    fn accept(self, misfits: &[String]) -> Result<(), Error> {
        match self {
            Inconsistency::Avoided if !misfits.is_empty() => Err(Error::Misfits(misfits.to_vec())),
            Inconsistency::Avoided | Inconsistency::Reduced | Inconsistency::Allowed => Ok(()),
        }
    }
}
