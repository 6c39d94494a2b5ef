//! Plans a restore or a recovery as one [consistent cut](onebox_replica::copies::consistent_cut) of
//! all partitions, and checks its result.

use std::path::PathBuf;
use std::sync::Arc;

use onebox_client::home_partition;
use onebox_replica::copies::Progress;
use onebox_replica::copies::consistent_cut::{self, Cluster, ConsistentCut, PartitionCopy, Ties};
use onebox_service::Service;
use onebox_store::LogIndex;

use crate::directory::partition_count::PartitionCount;
use crate::settings::Settings;

/// Decides whether the partitions of a copy may end at moments that do not fit together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Inconsistency {
    /// Each partition ends before its first entry whose cause the copy lacks.
    Avoided,
    /// Each partition keeps all its entries.
    Allowed,
}

/// One service of a restore.
pub struct RestoredService<'a, S> {
    /// The service.
    pub service: &'a Arc<dyn Service>,
    /// Its settings.
    pub settings: Settings,
    /// Its backup.
    pub from: S,
    /// Its new data directory.
    pub data: PathBuf,
}

/// The ends of the partitions of some services, in order.
pub(crate) struct CutPlan {
    clusters: Vec<Cluster>,
    /// Without a cut, each partition keeps all its entries.
    cut: Option<ConsistentCut>,
}

/// Describes the cluster of a service.
pub(crate) fn cluster_of(service: &dyn Service, count: PartitionCount) -> Cluster {
    let (PartitionCount { homes, all: partitions }, oldest_version) =
        (count, *service.versions().start());
    Cluster { service: service.schema().name, partitions, homes, oldest_version, home_partition }
}

impl CutPlan {
    /// Returns the plan that keeps all entries.
    pub(crate) fn uncut(clusters: Vec<Cluster>) -> CutPlan {
        CutPlan { clusters, cut: None }
    }

    /// Searches the cut, unless there is only one partition or `inconsistency` needs none.
    pub(crate) fn find(
        clusters: Vec<Cluster>,
        inconsistency: Inconsistency,
        copies: &mut [impl PartitionCopy],
        progress: &mut dyn FnMut(usize, u32, Progress),
    ) -> Result<CutPlan, String> {
        if copies.len() < 2 || inconsistency == Inconsistency::Allowed {
            return Ok(CutPlan::uncut(clusters));
        }
        let cut = consistent_cut::find(&clusters, copies, progress);
        Ok(CutPlan { cut: Some(cut.map_err(|fault| fault.to_string())?), clusters })
    }

    /// Returns the last entry of the partition at a position, or `None` for the end of its copy.
    pub(crate) fn last(&self, position: usize) -> Option<LogIndex> {
        Some(self.cut.as_ref()?.ends[position].last)
    }

    /// Describes the writes that the cut gives up, and its misfits.
    pub(crate) fn report(&self) -> String {
        self.cut.as_ref().map(ToString::to_string).unwrap_or_default()
    }

    /// Describes only the writes that the cut gives up.
    pub(crate) fn losses(&self) -> String {
        let ends = self.cut.as_ref().map(|cut| cut.ends.clone()).unwrap_or_default();
        ConsistentCut { ends, misfits: Vec::new() }.to_string()
    }

    /// Checks the rows of the new partitions. Returns the report with their misfits.
    ///
    /// # Errors
    /// The rows have a misfit that the search did not predict.
    pub(crate) fn check(self, ties: &[Ties]) -> Result<String, String> {
        let misfits = consistent_cut::misfits(&self.clusters, ties);
        if self.cut.as_ref().is_some_and(|cut| cut.misfits.is_empty()) && !misfits.is_empty() {
            return Err(format!(
                "the new partitions do not fit together, although their logs do:\n  {}\nthis is a \
                 bug of onebox; --allow-inconsistent omits the check",
                misfits.join("\n  ")
            ));
        }
        Ok(format!("{}{}", self.losses(), ConsistentCut { ends: Vec::new(), misfits }))
    }
}
