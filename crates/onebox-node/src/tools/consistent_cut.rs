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
    /// Each partition ends before its first entry whose cause the copy lacks. A misfit
    /// that remains is an error.
    Avoided,
    /// The same cut, whose remaining misfits are only reported.
    Reduced,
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
    allows_misfits: bool,
}

/// Describes the cluster of a service.
pub(crate) fn cluster_of(service: &dyn Service, count: PartitionCount) -> Cluster {
    let (PartitionCount { homes, all: partitions }, oldest_version) =
        (count, *service.versions().start());
    Cluster { service: service.schema().name, partitions, homes, oldest_version, home_partition }
}

/// Returns the copies that need a cut, in a backup that has all partitions.
pub(crate) fn if_several<C>(copies: &mut [C]) -> &mut [C] {
    if copies.len() > 1 { copies } else { &mut [] }
}

impl CutPlan {
    /// Returns the plan that keeps all entries.
    pub(crate) fn uncut(clusters: Vec<Cluster>) -> CutPlan {
        CutPlan { clusters, cut: None, allows_misfits: true }
    }

    /// Searches the cut, unless `copies` is empty or `inconsistency` needs none. A single copy needs a cut
    /// if its tenants have moved to a partition without a copy.
    pub(crate) fn find(
        clusters: Vec<Cluster>,
        inconsistency: Inconsistency,
        copies: &mut [impl PartitionCopy],
        progress: &mut dyn FnMut(usize, u32, Progress),
    ) -> Result<CutPlan, String> {
        let allows_misfits = inconsistency != Inconsistency::Avoided;
        let plan = CutPlan { clusters, cut: None, allows_misfits };
        if copies.is_empty() || inconsistency == Inconsistency::Allowed {
            return Ok(plan);
        }
        let cut =
            consistent_cut::find(&plan.clusters, copies, progress).map_err(|it| it.to_string())?;
        plan.accept(&cut.misfits)?;
        Ok(CutPlan { cut: Some(cut), ..plan })
    }

    fn accept(&self, misfits: &[String]) -> Result<(), String> {
        if misfits.is_empty() || self.allows_misfits {
            return Ok(());
        }
        Err(format!(
            "the partitions do not fit together, and their copies go back no further:\n  {}\nMake the \
             archive available, or use another copy or an earlier moment. To accept lost tenants \
             and messages, add --allow-misfits",
            misfits.join("\n  ")
        ))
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

    pub(crate) fn has_misfits(&self, ties: &[Ties]) -> bool {
        !consistent_cut::misfits(&self.clusters, ties).is_empty()
    }

    /// Checks the rows of the new partitions. Returns the report with their misfits.
    ///
    /// # Errors
    /// The rows have a misfit that the search did not predict, or that is not allowed.
    pub(crate) fn check(self, ties: &[Ties]) -> Result<String, String> {
        let misfits = consistent_cut::misfits(&self.clusters, ties);
        if self.cut.as_ref().is_some_and(|cut| cut.misfits.is_empty()) && !misfits.is_empty() {
            return Err(format!(
                "the new partitions do not fit together, although their logs do:\n  {}\nthis is a \
                 bug of onebox; --allow-inconsistent omits the check",
                misfits.join("\n  ")
            ));
        }
        self.accept(&misfits)?;
        Ok(format!("{}{}", self.losses(), ConsistentCut { ends: Vec::new(), misfits }))
    }
}
