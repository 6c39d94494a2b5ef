//! Plans a restore or a recovery as one [consistent cut](onebox_replica::consistent_cut) of all
//! partitions, and checks its result.

use onebox_client::home_partition;
use onebox_replica::archive::Progress;
use onebox_replica::consistent_cut::{self, Cluster, ConsistentCut, PartitionCopy, Ties};
use onebox_service::Service;
use onebox_store::LogIndex;

/// Decides whether the partitions of a copy may end at moments that do not fit together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Inconsistency {
    /// Each partition ends before its first entry whose cause the copy lacks.
    Avoided,
    /// Each partition keeps all its entries.
    Allowed,
}

/// The ends of the partitions. Without a cut, each partition keeps all its entries.
#[derive(Default)]
pub(crate) struct CutPlan {
    cut: Option<ConsistentCut>,
}

impl CutPlan {
    /// Searches the cut, unless there is only one partition or `inconsistency` needs none.
    pub(crate) fn find(
        service: &dyn Service,
        inconsistency: Inconsistency,
        copies: &mut [impl PartitionCopy],
        progress: &mut dyn FnMut(u32, Progress),
    ) -> Result<CutPlan, String> {
        if copies.len() < 2 || inconsistency == Inconsistency::Allowed {
            return Ok(CutPlan::default());
        }
        let count = copies.len();
        let cut = with_cluster(service, count, |it| consistent_cut::find(it, copies, progress));
        Ok(CutPlan { cut: Some(cut.map_err(|fault| fault.to_string())?) })
    }

    /// Returns the last entry of a partition, or `None` for the end of its copy.
    pub(crate) fn last(&self, partition: u32) -> Option<LogIndex> {
        Some(self.cut.as_ref()?.ends[partition as usize].last)
    }

    /// Describes the writes that the cut gives up, and its misfits.
    pub(crate) fn report(&self) -> String {
        self.cut.as_ref().map(ToString::to_string).unwrap_or_default()
    }

    /// Checks the rows of the new partitions. Returns the report with their misfits.
    ///
    /// # Errors
    /// The rows have a misfit that the search did not predict.
    pub(crate) fn check(self, service: &dyn Service, ties: &[Ties]) -> Result<String, String> {
        let misfits = with_cluster(service, ties.len(), |cluster| cluster.misfits(ties));
        let ends = match self.cut {
            Some(cut) if cut.misfits.is_empty() && !misfits.is_empty() => {
                return Err(format!(
                    "the new partitions do not fit together, although their logs do:\n  {}\nthis \
                     is a bug of onebox; --allow-inconsistent omits the check",
                    misfits.join("\n  ")
                ));
            }
            Some(cut) => cut.ends,
            None => Vec::new(),
        };
        Ok(ConsistentCut { ends, misfits }.to_string())
    }
}

fn with_cluster<T>(
    service: &dyn Service,
    partitions: usize,
    work: impl FnOnce(Cluster<'_>) -> T,
) -> T {
    let home_partition = &|tenant: &str| home_partition(tenant, partitions as u32);
    let oldest_version = *service.versions().start();
    work(Cluster { service: service.schema().name, oldest_version, home_partition })
}
