//! The number of partitions of a data directory, and the folder of each partition.

use std::fs;
use std::path::{Path, PathBuf};

use crate::directory::identity::write_durably;
use crate::settings::{PARTITIONS_MAX, Settings};

/// Returns the number of partitions from [`read_or_set_count`], and checks that the other settings
/// allow this number.
///
/// # Errors
/// `disk_free_min` is too small, or the number contradicts the data directory.
pub(crate) fn check_count(settings: &Settings, cluster: Option<u32>) -> Result<u32, String> {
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
    check(read_or_set_count(data, *partitions, cluster)?)
}

/// Returns the number of partitions of a data directory. The first start stores the number. It is
/// `cluster`, the number of the cluster that this node joins, or otherwise `setting`. A `setting`
/// of 0 means that there is no setting.
///
/// # Errors
/// The file is unreadable or invalid, or it contradicts the setting or the cluster.
pub(crate) fn read_or_set_count(
    data: &Path,
    setting: u32,
    cluster: Option<u32>,
) -> Result<u32, String> {
    let path = data.join("partitions");
    let shown = path.display();
    let stored = match fs::read_to_string(&path) {
        Ok(text) => {
            let count =
                text.trim().parse().ok().filter(|count| (1..=PARTITIONS_MAX).contains(count));
            Some(count.ok_or_else(|| {
                format!(
                    "{shown} does not contain a number of partitions; restore the file, or start \
                     with an empty --data"
                )
            })?)
        }
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            return Err(format!("cannot read {shown}: {error}"));
        }
        Err(_) if folder_of(data, 0, 2).exists() => {
            return Err(format!(
                "{shown} is missing, but there are several partitions; restore the file, or start \
                 with an empty --data"
            ));
        }
        Err(_) => data.join("log").exists().then_some(1),
    };
    if let Some(cluster) = cluster
        && (cluster > PARTITIONS_MAX || stored.is_some_and(|stored| stored != cluster))
    {
        let here = stored.map_or_else(
            || format!("this build supports at most {PARTITIONS_MAX}; install a newer build"),
            |stored| format!("this node has {stored}; start with an empty --data"),
        );
        return Err(format!("the cluster has {cluster} partitions, but {here}"));
    }
    let count = stored.or(cluster).unwrap_or(setting.max(1));
    if setting != 0 && setting != count {
        return Err(format!(
            "the setting partitions is {setting}, but this cluster has {count} partitions, which \
             cannot change; remove the setting"
        ));
    }
    if stored.is_none() {
        write_durably(data, "partitions", &format!("{count}\n"))
            .map_err(|error| format!("cannot write {shown}: {error}"))?;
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
    match fs::remove_file(&path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(format!("cannot remove {}: {error}", path.display()))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// The directory of a partition.
pub(crate) fn folder_of(data: &Path, partition: u32, partitions: u32) -> PathBuf {
    if partitions == 1 { data.to_owned() } else { data.join(format!("partition-{partition}")) }
}
