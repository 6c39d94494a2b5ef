//! Creates a staging copy: an ordinary restore writes into a folder of the new data directory, and
//! [`Original`] rewrites its partitions.
//!
//! Invariant: no node starts with the directory before that folder is gone.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use onebox_copies::pipeline::{Copied, Error, Purpose};
pub use onebox_copies::staging_copy::Omissions;
use onebox_copies::staging_copy::Original;
use onebox_node::access::client_ids::timeline_of;
use onebox_node::directory::directory_lock::{DirectoryLock, Restoring};
use onebox_node::directory::folder::Folder;
use onebox_node::directory::identity;
use onebox_node::directory::keyring::Keyring;
use onebox_node::directory::partition_count::{folder_of, read_or_set_count, remove_folder};
use onebox_node::settings::{Settings, staging};
use onebox_service::Service;
use onebox_store::log::LogOptions;

use crate::archive::ClusterArchive;
use crate::new_data::{BEFORE_STAGING, NewNode, cluster_of};

/// A locked directory that becomes a staging copy.
pub struct StagingCopy {
    data: PathBuf,
    original: Temporary,
    restoring: Restoring,
}

/// A folder with the data of production. It is also removed after a failure.
struct Temporary(PathBuf);

impl StagingCopy {
    /// Locks an empty directory, or one with an interrupted restore.
    ///
    /// # Errors
    /// The directory has other content, or cannot be written.
    pub fn begin(data: &Path) -> Result<StagingCopy, Error> {
        Folder::open(data)?;
        let restoring = DirectoryLock::begin_restore(data, None)?;
        Ok(StagingCopy {
            data: data.to_owned(),
            original: Temporary(data.join(BEFORE_STAGING)),
            restoring,
        })
    }

    /// Returns the directory into which the caller must restore the service.
    #[must_use]
    pub fn original(&self) -> &Path {
        &self.original.0
    }

    /// Writes the copy. `settings` and `archive` are those of the restore. `progress` receives the
    /// next partition and their number.
    ///
    /// # Errors
    /// A disk or the archive has failed.
    pub fn finish(
        self,
        service: &Arc<dyn Service>,
        settings: &Settings,
        archive: Option<&ClusterArchive>,
        progress: &mut dyn FnMut(u32, u32),
    ) -> Result<Omissions, Error> {
        let from = self.original();
        let node = identity::node_id(from)?;
        let count = read_or_set_count(from, 0, None)?;
        let keyring = Keyring::open(service.schema(), settings)?;
        let no_keyring = Keyring::open(service.schema(), &Settings::default())?;
        let purpose = Purpose::Continue(timeline_of(node));
        let new = NewNode { service, settings, data: &self.data, count, purpose };
        let folders = new.folders(no_keyring)?;
        count.store(&self.data)?;
        let secret = identity::entropy()?;
        let mut omissions = Omissions::default();
        let mut ends = Vec::new();
        for partition in 0..count.all {
            progress(partition, count.all);
            let scratch = Temporary(from.join(format!("scratch-{partition}")));
            let original = Original {
                disk: Folder::of_partition(
                    &folder_of(from, partition, count.homes),
                    &keyring,
                    partition,
                )?,
                options: LogOptions { segment_bytes: settings.segment_bytes, node },
                archive: archive.and_then(|it| it.partitions.get(partition as usize).cloned()),
                scratch: Folder::of_partition(&scratch.0, &folders.keyring, partition)?,
            };
            ends.push(original.copy_to(&folders, partition, secret, &mut omissions)?);
        }
        remove_folder(from)?;
        Copied::earlier(cluster_of(&**service, count), ends.into_iter()).complete(&[&folders])?;
        // Operators edit this file, so it is none of the small files, which a node repairs.
        let file = self.data.join(staging::FILE);
        fs::write(&file, staging::NEW_FILE)
            .and_then(|()| fs::File::open(&file)?.sync_all())
            .map_err(|error| format!("cannot write {}: {error}", file.display()))?;
        folders.initialize(count.all)?;
        self.restoring.finish()?;
        Ok(omissions)
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // A folder that remains is removed by the next restore.
        let _ = fs::remove_dir_all(&self.0);
    }
}
