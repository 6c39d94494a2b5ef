//! The number of partitions of a data directory, and the folder and the founders of each partition.

use std::fs;
use std::path::{Path, PathBuf};

use onebox_replica::{Bootstrap, PeerId};

use crate::directory::identity::{read_text, write_text};
use crate::directory::small_files;
use crate::settings::{PARTITIONS_MAX, Settings};

/// The file with the first voters of an added partition, on these nodes.
const FOUNDERS: &str = "founders";

/// The number of partitions of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionCount {
    /// The partitions with which the cluster was created. The hash of a tenant selects one of them.
    pub homes: u32,
    /// The homes and the added partitions.
    pub all: u32,
}

impl PartitionCount {
    /// Returns the count of a cluster without added partitions.
    pub fn of_homes(homes: u32) -> PartitionCount {
        PartitionCount { homes, all: homes }
    }

    pub fn added(self) -> u32 {
        self.all - self.homes
    }

    pub fn store(self, data: &Path) -> Result<(), String> {
        let added = if self.added() == 0 { String::new() } else { format!("+{}", self.added()) };
        write_text(data, "partitions", &format!("{}{added}\n", self.homes))
    }

    fn parse(text: &str) -> Option<PartitionCount> {
        let (homes, added) = text.split_once('+').unwrap_or((text, "0"));
        let homes: u32 = homes.parse().ok()?;
        let all = homes.checked_add(added.parse().ok()?)?;
        (homes > 0 && all <= PARTITIONS_MAX).then_some(PartitionCount { homes, all })
    }
}

/// Returns the number of partitions from [`read_or_set_count`], and checks that the other settings
/// allow this number.
///
/// # Errors
/// `disk_free_min` is too small, or the number contradicts the data directory.
pub(crate) fn check_count(
    settings: &Settings,
    cluster: Option<u32>,
) -> Result<PartitionCount, String> {
    let Settings { data, partitions, disk_free_min, segment_bytes, .. } = settings;
    let check = |count: u32| {
        if *disk_free_min < u64::from(count) * segment_bytes {
            return Err(format!(
                "disk_free_min ({disk_free_min}) must be at least segment_bytes ({segment_bytes}) \
                 for each of the {count} partitions"
            ));
        }
        Ok(count)
    };
    // Checked before the number is stored, because it cannot change afterwards.
    check(cluster.unwrap_or(*partitions).max(1))?;
    let count = read_or_set_count(data, *partitions, cluster)?;
    check(count.homes).map(|_| count)
}

/// Returns the number of partitions of a data directory. The first start stores the number. It is
/// `cluster`, the number of the cluster that this node joins, or otherwise `setting`. A `setting`
/// of 0 means that there is no setting. Neither counts added partitions.
///
/// # Errors
/// The file is unreadable or invalid, or it contradicts the setting or the cluster.
pub fn read_or_set_count(
    data: &Path,
    setting: u32,
    cluster: Option<u32>,
) -> Result<PartitionCount, String> {
    let path = data.join("partitions");
    let shown = path.display();
    let stored = match read_text(&path)? {
        Some(text) => Some(PartitionCount::parse(text.trim()).ok_or_else(|| {
            format!(
                "{shown} does not contain a number of partitions; restore the file and \
                     delete small-files.*, or start \
                     with an empty --data"
            )
        })?),
        None if (0..2).any(|partition| own_folder(data, partition).exists()) => {
            return Err(format!(
                "{shown} is missing, but there are several partitions; restore the file and \
                     delete small-files.*, or start \
                 with an empty --data"
            ));
        }
        None => data.join("log").exists().then_some(PartitionCount::of_homes(1)),
    };
    if let Some(cluster) = cluster
        && (cluster > PARTITIONS_MAX || stored.is_some_and(|stored| stored.homes != cluster))
    {
        let here = stored.map_or_else(
            || format!("this build supports at most {PARTITIONS_MAX}; install a newer build"),
            |stored| format!("this node has {}; start with an empty --data", stored.homes),
        );
        return Err(format!("the cluster has {cluster} partitions, but {here}"));
    }
    let count = stored.unwrap_or(PartitionCount::of_homes(cluster.unwrap_or(setting.max(1))));
    if setting != 0 && setting != count.homes {
        return Err(format!(
            "the setting partitions is {setting}, but this cluster has {} partitions from its \
             creation; remove the setting, and add others with `cluster add-partitions`",
            count.homes
        ));
    }
    if stored.is_none() {
        count.store(data)?;
    }
    Ok(count)
}

/// Returns true if a partition of the data directory has a log.
pub(crate) fn any_partition_has_log(data: &Path) -> bool {
    [data.to_owned(), folder_of(data, 0, 2)].into_iter().any(|folder| {
        fs::read_dir(folder.join("log")).is_ok_and(|mut entries| entries.next().is_some())
    })
}

/// Removes the stored number of partitions if the data directory has no log. An interrupted attempt
/// to create or to join a cluster may have stored the number.
///
/// # Errors
/// The file cannot be removed.
pub(crate) fn discard_partition_count(data: &Path) -> Result<(), String> {
    if any_partition_has_log(data) {
        return Ok(());
    }
    let path = data.join("partitions");
    match small_files::remove(data, "partitions") {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(format!("cannot remove {}: {error}", path.display()))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// The directory of a partition. The only home partition usually has no folder of its own.
pub fn folder_of(data: &Path, partition: u32, homes: u32) -> PathBuf {
    let own = own_folder(data, partition);
    if (partition, homes) == (0, 1) && !own.exists() { data.to_owned() } else { own }
}

pub fn own_folder(data: &Path, partition: u32) -> PathBuf {
    data.join(format!("partition-{partition}"))
}

/// Records that this node is among the first voters of the added partition in a folder.
pub(crate) fn store_founders(folder: &Path, nodes: &[u64]) -> Result<(), String> {
    write_text(folder, FOUNDERS, &String::from_iter(nodes.iter().map(|node| format!("{node:x}\n"))))
}

/// Returns the members with which a replica of an added partition begins, if its log has none.
pub(crate) fn bootstrap_of_added(folder: &Path) -> Result<Bootstrap, String> {
    let path = folder.join(FOUNDERS);
    let Some(text) = read_text(&path)? else { return Ok(Bootstrap::Join) };
    let nodes = text.lines().map(|node| u64::from_str_radix(node, 16).map(PeerId));
    let damaged = |_| format!("{} is damaged; replace this node", path.display());
    nodes.collect::<Result<_, _>>().map(Bootstrap::Voters).map_err(damaged)
}

pub fn remove_folder(folder: &Path) -> Result<(), String> {
    // The scrub would repair the files that are removed first.
    match small_files::lock(folder).and_then(|_lock| fs::remove_dir_all(folder)) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(|error| format!("cannot remove {}: {error}", folder.display())),
    }
}
