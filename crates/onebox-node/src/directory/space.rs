//! Measures the space that the files of a data directory take. Files can disappear meanwhile.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use rustix::fs::StatVfs;
use serde::{Deserialize, Serialize};

/// A volume that can create fewer files counts as full.
const FREE_INODES_MIN: u64 = 64;

/// The free space of a volume that reports no size, such as a tmpfs without a limit.
const UNLIMITED_BYTES: u64 = 1 << 50;

/// The bytes of a folder, by the kind of their files.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Space {
    pub(crate) log: u64,
    pub(crate) history: u64,
    pub(crate) checkpoint: u64,
    /// For example a snapshot that is being received.
    pub(crate) other: u64,
}

/// The bytes of the volume of a data directory.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Volume {
    pub(crate) data: Space,
    /// Used by files outside of the data directory.
    pub(crate) outside: u64,
    pub(crate) free: u64,
    pub(crate) lacks_inodes: bool,
}

impl Space {
    /// Measures the folder of one partition, which can contain the folders of others.
    pub(crate) fn of_partition(folder: &Path) -> Space {
        let mut space = Space::default();
        space.add(folder, false);
        space
    }

    fn add(&mut self, folder: &Path, with_partitions: bool) {
        for file in fs::read_dir(folder).into_iter().flatten().flatten() {
            let part = match &*file.file_name().to_string_lossy() {
                name if name.starts_with("partition-") && file.path().is_dir() => {
                    if with_partitions {
                        self.add(&file.path(), false);
                    }
                    continue;
                }
                "log" => &mut self.log,
                "history" => &mut self.history,
                "checkpoint.redb" => &mut self.checkpoint,
                _ => &mut self.other,
            };
            // The operator may have linked a part to another volume.
            *part += size_of(&file.path(), fs::metadata(file.path()));
        }
    }
}

impl Volume {
    pub(crate) fn of(data: &Path) -> Option<Volume> {
        let volume = rustix::fs::statvfs(data).ok()?;
        let mut space = Space::default();
        space.add(data, true);
        let used = volume.f_blocks.saturating_sub(volume.f_bfree) * volume.f_frsize;
        let own = space.log + space.history + space.checkpoint + space.other;
        let (outside, lacks_inodes) = (used.saturating_sub(own), lacks_inodes(&volume));
        Some(Volume { data: space, outside, free: free_bytes(&volume), lacks_inodes })
    }
}

/// Returns the bytes that new files can take.
pub(crate) fn free_bytes(volume: &StatVfs) -> u64 {
    match volume.f_blocks {
        _ if lacks_inodes(volume) => 0,
        0 => UNLIMITED_BYTES,
        _ => volume.f_bavail.saturating_mul(volume.f_frsize),
    }
}

/// File systems without a fixed number of inodes report none.
fn lacks_inodes(volume: &StatVfs) -> bool {
    volume.f_files > 0 && volume.f_favail < FREE_INODES_MIN
}

/// Follows no link inside of a folder, because links can form a circle.
fn size_of(path: &Path, metadata: io::Result<fs::Metadata>) -> u64 {
    match metadata {
        Ok(folder) if folder.is_dir() => {
            let files = fs::read_dir(path).into_iter().flatten().flatten();
            files.map(|file| size_of(&file.path(), file.metadata())).sum()
        }
        // A checkpoint can have holes.
        Ok(file) => file.len().min(file.blocks() * 512),
        Err(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_is_full_without_blocks_or_without_inodes() {
        let free = |f_blocks, f_bavail, f_files, f_favail| {
            let real = rustix::fs::statvfs(".").unwrap();
            free_bytes(&StatVfs { f_blocks, f_bavail, f_files, f_favail, f_frsize: 10, ..real })
        };
        assert_eq!([free(9, 5, 900, 100), free(9, 5, 0, 0)], [50, 50]);
        assert_eq!([free(9, 0, 900, 100), free(9, 5, 900, 3)], [0, 0]);
        assert_eq!(free(0, 0, 900, 100), UNLIMITED_BYTES);
    }

    #[test]
    fn each_file_counts_once() {
        let data = tempfile::tempdir().unwrap();
        for (file, bytes) in [
            ("log/1.seg", 1),
            ("checkpoint.redb", 20),
            ("snapshot.redb", 300),
            ("exports/old/a.json", 4_000),
            ("partition-1/log/1.seg", 5),
            ("partition-1/history/1", 60),
        ] {
            let path = data.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, vec![7; bytes]).unwrap();
        }
        let first = Space { log: 1, history: 0, checkpoint: 20, other: 4_300 };
        assert_eq!(Space::of_partition(data.path()), first);
        assert_eq!(Volume::of(data.path()).unwrap().data, Space { log: 6, history: 60, ..first });
    }
}
