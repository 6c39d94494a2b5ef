//! Turns written partitions into a cluster: applies their logs, begins the timeline, cancels fills,
//! makes the added partitions agree with their list, and checks that the rows fit together.

use onebox_replica::capabilities::api_keys;
use onebox_replica::capabilities::growth::{Growth, GrowthCommand, last_destination};
use onebox_replica::capabilities::timelines::{self, CopyMark, PauseOutgoing, ResetTime};
use onebox_replica::capabilities::versions::ActivateFormat;
use onebox_replica::{EndedTimeline, PartitionCommand};
use onebox_service::person::Sealing;
use onebox_service::{Format, format};
use onebox_store::LogIndex;

use super::fills::Fills;
use super::offline_replica::OfflineReplica;
use super::{Error, Inconsistency, Purpose, Target, Written};
use crate::consistent_cut::{self, Cluster, ConsistentCut, Ties};
use crate::second_site::convert_to_replica;

/// The result of [`Plan::copy`](super::Plan::copy).
#[derive(Debug)]
pub struct Copied {
    pub(super) clusters: Vec<Cluster>,
    pub(super) cut: Option<ConsistentCut>,
    pub(super) inconsistency: Inconsistency,
    /// The partitions of all services, in order.
    pub written: Vec<Written>,
}

/// The result of [`Copied::complete`].
#[derive(Debug, Default)]
pub struct Completed {
    /// The number of partitions of each service.
    pub partitions: Vec<u32>,
    /// Names the misfits, the unfinished changes of tables, and the partitions that begin empty.
    pub warnings: String,
    /// Names the API keys that are valid.
    pub api_keys: String,
    /// The positions of the services whose source is a staging copy.
    pub staging_copies: Vec<usize>,
}

/// The numbers of partitions that the restored rows imply.
#[derive(Default)]
struct Mentioned {
    /// By the list in the first partition; 0 without added partitions.
    listed: u32,
    /// By the placements and moves of tenants.
    used: u32,
}

impl Copied {
    /// Describes the partitions that an earlier process has written up to these entries. Their misfits
    /// are accepted.
    pub fn earlier(cluster: Cluster, ends: impl Iterator<Item = LogIndex>) -> Copied {
        let written = ends.map(Written::until).collect();
        Copied {
            clusters: vec![cluster],
            cut: None,
            inconsistency: Inconsistency::Allowed,
            written,
        }
    }

    /// Describes the writes that the cut has given up.
    pub fn losses(&self) -> String {
        let ends = self.cut.as_ref().map(|cut| cut.ends.clone()).unwrap_or_default();
        ConsistentCut { ends, misfits: Vec::new() }.to_string()
    }

    /// Returns true if the plan had no cut, and the rows show that it needs one.
    pub fn needs_cut(&self) -> bool {
        let ties: Option<Vec<Ties>> = self.written.iter().map(|it| it.ties.clone()).collect();
        self.cut.is_none()
            && self.inconsistency != Inconsistency::Allowed
            && ties.is_some_and(|ties| !consistent_cut::misfits(&self.clusters, &ties).is_empty())
    }

    /// Completes the directories. After a crash, the call can be repeated, but not the copy.
    ///
    /// # Errors
    /// An entry cannot be applied, a disk has failed, or the rows have misfits that are not accepted.
    pub fn complete(&self, targets: &[&dyn Target]) -> Result<Completed, Error> {
        let mut completed = Completed::default();
        let mut ties = Vec::new();
        for (cluster, &target) in self.clusters.iter().zip(targets) {
            let written = &self.written[ties.len()..][..cluster.partitions as usize];
            let mut directory = Directory {
                cluster,
                target,
                mentioned: Mentioned::default(),
                format: Format::OLDEST,
                fills: Fills::default(),
                completed: &mut completed,
            };
            for (partition, written) in (0..).zip(written) {
                ties.push(directory.complete_partition(partition, written)?);
            }
            let warnings = directory.fills.settle(|partition| directory.open(partition))?;
            directory.completed.warnings += &warnings;
            directory.reconcile(written)?;
        }
        let misfits = consistent_cut::misfits(&self.clusters, &ties);
        if self.cut.as_ref().is_some_and(|cut| cut.misfits.is_empty()) && !misfits.is_empty() {
            return Err(Error::Unpredicted(misfits));
        }
        self.inconsistency.accept(&misfits)?;
        completed.warnings += &ConsistentCut { ends: Vec::new(), misfits }.to_string();
        completed.warnings += &consistent_cut::unfinished_pushes(&self.clusters, &ties);
        Ok(completed)
    }
}

/// The completion of one service.
struct Directory<'d> {
    cluster: &'d Cluster,
    target: &'d dyn Target,
    mentioned: Mentioned,
    /// The format of the first partition.
    format: Format,
    fills: Fills,
    completed: &'d mut Completed,
}

impl<'d> Directory<'d> {
    fn open(&self, partition: u32) -> Result<OfflineReplica<'d>, Error> {
        OfflineReplica::start(self.target, partition, self.cluster.homes)
    }

    fn complete_partition(&mut self, partition: u32, written: &Written) -> Result<Ties, Error> {
        if written.is_absent {
            self.target.remove(partition)?;
            return Ok(Ties::default());
        }
        convert_to_replica(&self.target.disk(partition)?, self.target.log_options()?)?;
        let purpose = self.target.purpose();
        if let (Purpose::Export, Some(ties)) = (purpose, &written.ties) {
            return Ok(ties.clone());
        }
        let mut replica = self.open(partition)?;
        if let Purpose::Continue(ended) | Purpose::ResetTime(ended) = purpose {
            let ended =
                EndedTimeline { id: written.timeline.unwrap_or(ended), last: written.last.index };
            replica.execute(PartitionCommand::BeginTimeline(ended))?;
            self.mark(&mut replica)?;
            self.fills.add(partition, replica.view())?;
            if partition == 0 {
                self.format = format::active(replica.view())?;
                if Sealing::read(replica.view())?.generation > 0 {
                    self.completed.staging_copies.push(self.completed.partitions.len());
                }
            }
            let Mentioned { listed, used } = &mut self.mentioned;
            *listed = Growth::read(replica.view())?.partitions().max(*listed);
            *used = (last_destination(replica.view())? + 1).max(*used);
        }
        match purpose {
            Purpose::Continue(_) if partition == 0 => {
                self.completed.api_keys += &api_keys::describe_valid(replica.view())?;
            }
            Purpose::ResetTime(_) => timelines::reset_time(|tenant| {
                Ok(replica.execute(PartitionCommand::ResetTime(ResetTime(tenant)))?)
            })?,
            Purpose::Continue(_) | Purpose::Export => {}
        }
        let ties = written.ties.clone().map_or_else(|| replica.ties(), Ok)?;
        replica.finish().map(|()| ties)
    }

    /// Sets the mark of a copy, or removes the one that the source has.
    fn mark(&self, replica: &mut OfflineReplica<'_>) -> Result<(), Error> {
        let is_copy = self.target.is_copy();
        if timelines::is_copy(replica.view())? != is_copy {
            replica.execute(PartitionCommand::MarkCopy(CopyMark { is_copy }))?;
        }
        Ok(())
    }

    fn create_empty(&self, partition: u32) -> Result<(), Error> {
        let mut replica = self.open(partition)?;
        if self.target.is_copy() {
            replica.execute(PartitionCommand::ActivateFormat(ActivateFormat(self.format)))?;
            replica.execute(PartitionCommand::PauseOutgoing(PauseOutgoing))?;
            self.mark(&mut replica)?;
        }
        replica.finish()
    }

    /// Creates the partitions that have no copy, and lists those that the first partition lacks. The
    /// copies end at different times, so an addition can be in only some of them.
    fn reconcile(mut self, written: &[Written]) -> Result<(), Error> {
        let Cluster { homes, partitions, .. } = *self.cluster;
        if self.target.purpose() == Purpose::Export {
            self.mentioned.listed = partitions;
        }
        let Mentioned { listed, used } = self.mentioned;
        let has_copy =
            |partition: &u32| written.get(*partition as usize).is_some_and(|it| !it.is_absent);
        let copied = (homes..partitions).rfind(has_copy).map_or(homes, |last| last + 1);
        let all = copied.max(listed).max(used);
        for partition in (homes..all).filter(|it| !has_copy(it)) {
            self.create_empty(partition)?;
            self.completed.warnings += &format!(
                "WARNING: the added partition {partition} has no copy, and begins empty\n"
            );
        }
        if all > listed.max(homes) {
            let mut first = self.open(0)?;
            first.execute(PartitionCommand::Growth(GrowthCommand::add(homes, all)))?;
            first.finish()?;
        }
        self.completed.partitions.push(all);
        Ok(())
    }
}
