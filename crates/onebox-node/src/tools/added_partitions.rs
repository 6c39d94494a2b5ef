//! Makes the added partitions of a restored data directory agree with the list in its first partition.
//!
//! The copies of the partitions end at different times, so an addition can be in only some of them.

use std::path::Path;

use onebox_replica::capabilities::growth::{FORMAT_MIN, Growth, GrowthCommand, last_destination};
use onebox_replica::capabilities::versions::ActivateFormat;
use onebox_replica::{Input, PartitionCommand};

use crate::directory::partition_count::{PartitionCount, own_folder};
use crate::tools::offline_replica::OfflineReplica;

/// The numbers of partitions that the restored rows imply.
#[derive(Clone, Copy, Default)]
pub(crate) struct Mentioned {
    /// By the list in the first partition; 0 without added partitions.
    pub(crate) listed: u32,
    /// By the placements and moves of tenants.
    pub(crate) used: u32,
}

impl Mentioned {
    pub(crate) fn with(self, replica: &OfflineReplica) -> Result<Mentioned, String> {
        let listed = Growth::read(replica.view()).map_err(|it| it.to_string())?.partitions();
        let used = last_destination(replica.view()).map_err(|it| it.to_string())? + 1;
        Ok(Mentioned { listed: self.listed.max(listed), used: self.used.max(used) })
    }
}

/// Creates the partitions that have no folder, lists those that the first partition lacks, and stores
/// the count. Returns warnings for the operator.
pub(crate) fn reconcile(
    data: &Path,
    copied: PartitionCount,
    Mentioned { listed, used }: Mentioned,
    open: impl Fn(u32) -> Result<OfflineReplica, String>,
) -> Result<String, String> {
    let has_copy =
        |partition: &u32| *partition < copied.all && own_folder(data, *partition).exists();
    let homes = copied.homes;
    let all =
        (homes..copied.all).rfind(has_copy).map_or(homes, |last| last + 1).max(listed).max(used);
    let mut warnings = String::new();
    for partition in (homes..all).filter(|it| !has_copy(it)) {
        open(partition)?.finish()?;
        warnings +=
            &format!("WARNING: the added partition {partition} has no copy, and begins empty\n");
    }
    if all > listed.max(homes) {
        let mut first = open(0)?;
        for command in [
            PartitionCommand::ActivateFormat(ActivateFormat(FORMAT_MIN)),
            PartitionCommand::Growth(GrowthCommand::add(homes, all)),
        ] {
            first.execute(|token| Input::command(token, command))?;
        }
        first.finish()?;
    }
    PartitionCount { homes, all }.store(data).map(|()| warnings)
}
