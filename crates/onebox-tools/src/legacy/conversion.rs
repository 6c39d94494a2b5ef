//! Creates the data directory of a new cluster from the directories of stopped nodes in format 1.
//!
//! Invariant: the old directories are only read, apart from their files `lock`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use onebox_copies::legacy::{self, BASE_FILE, OldPartition, OldReplica};
use onebox_copies::pipeline::{Purpose, Target};
use onebox_node::directory::directory_lock::DirectoryLock;
use onebox_node::directory::folder::Folder;
use onebox_node::directory::identity;
use onebox_node::directory::partition_count::{PartitionCount, folder_of};
use onebox_node::settings::{PARTITIONS_MAX, Settings};
use onebox_replica::PeerId;
use onebox_service::{FaultKind, Service};
use onebox_store::format_file::FORMAT_FILE;
use onebox_store::names::NodeId;

use crate::new_data::NewNode;

/// The progress of a conversion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The present step: `verifying segments` or `converting entries`.
    pub step: &'static str,
    /// The partition.
    pub partition: u32,
    /// The segments or entries of the partition so far.
    pub done: u64,
    /// Their total.
    pub total: u64,
}

/// The verified logs of the old nodes. It holds the locks of their directories.
pub struct Conversion {
    nodes: Vec<OldNode>,
    pub(super) partitions: Vec<OldPartition>,
}

struct OldNode {
    data: PathBuf,
    id: NodeId,
    /// The name of its cluster, or its own identity.
    cluster: String,
    partitions: u32,
    _lock: DirectoryLock,
}

/// Returns true if the release 9932910 has written a directory.
pub(super) fn has_format_1(data: &Path) -> bool {
    let first = [data.to_owned(), folder_of(data, 0, 2)];
    // `cluster init` wrote no log.
    let is_initialized = || cluster_words(data).get(1).is_some_and(|word| word == "begun");
    let is_initialized = || is_initialized() && !data.join("initialized").exists();
    !first.iter().any(|folder| folder.join(FORMAT_FILE).exists())
        && (first.iter().any(|folder| folder.join(BASE_FILE).exists())
            || data.join("begun").exists()
            || is_initialized())
}

/// Returns the name of the cluster, and `begun` or `joined`.
pub(super) fn cluster_words(data: &Path) -> Vec<String> {
    let text = fs::read_to_string(data.join("cluster")).unwrap_or_default();
    text.split_whitespace().map(str::to_owned).collect()
}

impl OldNode {
    fn open(data: &Path) -> Result<OldNode, String> {
        let shown = data.display();
        if !data.join("node").exists() {
            return Err(format!("{shown} is not the data directory of a node; check the path"));
        }
        if !has_format_1(data) {
            return Err(format!("{shown} has a later format than 1; start `serve` on it as it is"));
        }
        let lock = DirectoryLock::acquire_in_any_format(data, "converting")?;
        let id = identity::node_id(data)?;
        let cluster = cluster_words(data).into_iter().next().unwrap_or_else(|| id.to_string());
        let partitions = match fs::read_to_string(data.join("partitions")) {
            Ok(text) => text.trim().parse().ok().filter(|it| (1..=PARTITIONS_MAX).contains(it)),
            Err(_) => (!folder_of(data, 0, 2).exists()).then_some(1),
        };
        let partitions = partitions
            .ok_or_else(|| format!("{shown}/partitions is missing or invalid; restore the file"))?;
        Ok(OldNode { data: data.to_owned(), id, cluster, partitions, _lock: lock })
    }

    fn replica(
        &self,
        partition: u32,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<OldReplica, String> {
        let folder = folder_of(&self.data, partition, self.partitions);
        let (shown, step) = (folder.display(), "verifying segments");
        let mut progress = |done, total| progress(Progress { step, partition, done, total });
        let replica = OldReplica::open(Arc::new(Folder::existing(&folder)), self.id, &mut progress)
            .map_err(|fault| format!("{shown}: {fault}; in a cluster, omit this directory"))?;
        if replica.is_missing() && self.data.join("begun").exists() {
            return Err(format!("the log in {shown} is missing; put it back, or omit this node"));
        }
        Ok(replica)
    }
}

impl Conversion {
    /// Locks the directories of the stopped nodes of one cluster, and verifies their logs.
    ///
    /// # Errors
    /// A directory is in use, is corrupt, or belongs to another cluster.
    pub fn open(
        from: &[PathBuf],
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Conversion, String> {
        let mut paths = BTreeSet::new();
        if let Some(twice) =
            from.iter().find(|it| it.canonicalize().is_ok_and(|it| !paths.insert(it)))
        {
            return Err(format!("{} is given twice; name each node once", twice.display()));
        }
        let nodes: Vec<OldNode> =
            from.iter().map(|it| OldNode::open(it)).collect::<Result<_, _>>()?;
        let first = nodes.first().ok_or("a conversion needs a data directory")?;
        let belongs = |node: &OldNode| (node.cluster.clone(), node.partitions);
        if let Some(other) = nodes.iter().find(|node| belongs(node) != belongs(first)) {
            let (first, other) = (first.data.display(), other.data.display());
            return Err(format!("{first} and {other} belong to different clusters"));
        }
        let mut partitions = Vec::new();
        for partition in 0..first.partitions {
            let replicas = nodes.iter().map(|node| node.replica(partition, progress));
            partitions.push(OldPartition::new(replicas.collect::<Result<_, _>>()?));
        }
        Ok(Conversion { nodes, partitions })
    }

    /// Checks that the directories have every acknowledged write. Returns the voters without a
    /// directory, which are a minority.
    ///
    /// # Errors
    /// Names the missing nodes or entries.
    pub fn check(&self) -> Result<Vec<PeerId>, String> {
        let mut all = Vec::new();
        for (number, partition) in self.partitions.iter().enumerate() {
            let failed = |what: &dyn std::fmt::Display| format!("partition {number}: {what}");
            let (absent, has_majority) = partition.absent_voters().map_err(|it| failed(&it))?;
            if !has_majority {
                let absent: Vec<String> = absent.iter().map(PeerId::to_string).collect();
                return Err(failed(&format!(
                    "the directories are not a majority of the voters, and may lack acknowledged \
                     writes; add those of the nodes {}",
                    absent.join(", ")
                )));
            }
            partition.check_complete().map_err(|fault| failed(&fault.detail))?;
            all.extend(absent);
        }
        all.sort_unstable();
        all.dedup();
        Ok(all)
    }

    /// Writes the directory of a new cluster with one node. Continues an interrupted conversion of
    /// the same logs. Call [`Conversion::check`] first.
    ///
    /// # Errors
    /// The directory has other content or cannot be written, or this build writes other rows for the
    /// old events.
    pub fn run(
        &self,
        service: &Arc<dyn Service>,
        settings: &Settings,
        to: &Path,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<(), String> {
        if to.join("node").exists() && !to.join("restoring").exists() {
            return Err(format!(
                "{} belongs to a node; name an empty folder in --to",
                to.display()
            ));
        }
        let ends: Vec<_> = self.partitions.iter().map(OldPartition::last).collect();
        let purpose = format!("conversion of {} up to {ends:?}", self.nodes[0].cluster);
        let count = self.partitions.len() as u32;
        if ![0, count].contains(&settings.partitions) {
            let setting = settings.partitions;
            return Err(format!(
                "the data has {count} partitions; remove the setting of {setting}"
            ));
        }
        let new = NewNode {
            service,
            settings,
            data: to,
            count: PartitionCount::of_homes(count),
            purpose: Purpose::Export,
            is_copy: false,
        }
        .create(Some(&purpose))?;
        for (partition, old) in (0..).zip(&self.partitions) {
            let disk = new.folders.disk(partition).map_err(|fault| fault.to_string())?;
            let config = new.folders.config()?;
            let (step, total) = ("converting entries", old.last().0.0);
            let converted = legacy::convert(old, service, (&disk, &config), &mut |entry| {
                progress(Progress { step, partition, done: entry.0, total });
            });
            if let Err(fault) = converted {
                if !matches!(fault.kind, FaultKind::Io | FaultKind::DiskFull) {
                    new.forbid_resuming()?;
                }
                return Err(format!("partition {partition}: {fault}"));
            }
        }
        Ok(new.finish(count)?)
    }
}
