//! The data directory of a second site: its file `following`, and the copies of the partitions.

use std::fs;
use std::io::ErrorKind;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use onebox_copies::second_site::{Follower, locate};
use onebox_node::directory::directory_lock::FOLLOWING;
use onebox_node::directory::folder::Folder;
use onebox_node::directory::keyring::Keyring;
use onebox_node::directory::partition_count::PartitionCount;
use onebox_node::directory::{identity, partition_count};
use onebox_node::startup::opening::{PROGRESS_INTERVAL, replica_config};
use onebox_node::{Settings, StartError, archive_store};
use onebox_replica::archive::Descriptor;
use onebox_replica::{Bootstrap, ReplicaConfig, TimelineId};
use onebox_service::Service;
use onebox_store::Disk;
use serde::{Deserialize, Serialize};

use crate::archive::Progress;

/// The content of the file `following`.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Site {
    pub(crate) archive: String,
    pub(crate) primary: Vec<String>,
    pub(crate) timeline: u32,
    /// The number of home partitions.
    pub(crate) partitions: u32,
    /// The number of added partitions that the site follows.
    #[serde(default)]
    pub(crate) added: u32,
    /// The last entry of each partition, once a promotion cannot be abandoned anymore.
    pub(crate) promoted_after: Vec<u64>,
    /// The report of that promotion.
    pub(crate) report: String,
    /// That promotion may have lost writes.
    #[serde(default)]
    pub(crate) has_loss: bool,
}

impl Site {
    pub(crate) fn require_following(&self, data: &Path) -> Result<(), String> {
        match self.promoted_after.is_empty() {
            true => Ok(()),
            false => Err(format!(
                "the promotion of {} was interrupted; run `promote` again",
                data.display()
            )),
        }
    }

    pub(crate) fn read(data: &Path) -> Result<Option<Site>, String> {
        let path = data.join(FOLLOWING);
        match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => read.map_err(|error| format!("cannot read {}: {error}", path.display())),
        }
    }

    pub(crate) fn write(&self, data: &Path) -> Result<(), String> {
        let text = serde_json::to_string(self).expect("strings and numbers can be encoded");
        identity::write_durably(data, FOLLOWING, &text)
            .map_err(|error| format!("cannot write to {}: {error}", data.display()))
    }

    pub(crate) fn count(&self) -> PartitionCount {
        PartitionCount { homes: self.partitions, all: self.partitions + self.added }
    }

    pub(crate) fn open(
        &self,
        service: &Arc<dyn Service>,
        settings: &Settings,
    ) -> Result<Vec<Follower>, StartError> {
        identity::check_schema(&settings.data, service.schema())?;
        partition_count::read_or_set_count(&settings.data, self.partitions, None)?;
        self.open_range(service, settings, 0..self.count().all)
    }

    /// Opens the partitions that the cluster has added, by the entries of the first one. Each must have
    /// begun its archive.
    pub(crate) fn follow_added(
        &mut self,
        service: &Arc<dyn Service>,
        settings: &Settings,
        followers: &mut Vec<Follower>,
    ) -> Result<(), StartError> {
        for next in followers.len() as u32..followers[0].growth()?.partitions() {
            followers.extend(self.open_range(service, settings, next..next + 1)?);
            self.added += 1;
            self.write(&settings.data)?;
        }
        Ok(())
    }

    fn open_range(
        &self,
        service: &Arc<dyn Service>,
        settings: &Settings,
        partitions: Range<u32>,
    ) -> Result<Vec<Follower>, StartError> {
        let (store, name) = (archive_store::open_store(&self.archive)?, service.schema().service);
        let keyring = Keyring::open(service.schema(), settings)?;
        let mut logged_at = Instant::now();
        let open = |partition| {
            let descriptor =
                Descriptor::new(name, TimelineId(self.timeline), partition, self.partitions);
            let archive = archive_store::config(settings, &store, descriptor);
            let (disk, config) = self.partition(settings, &keyring, partition)?;
            let progress = &mut |progress| {
                if let Progress::Rows(rows, total) = progress
                    && logged_at.elapsed() >= PROGRESS_INTERVAL
                {
                    logged_at = Instant::now();
                    tracing::info!(partition, rows, total, "reading archived rows");
                }
            };
            Ok(Follower::open(archive, disk, service, &config, progress)
                .map_err(|fault| locate(partition, fault))?)
        };
        partitions.map(open).collect()
    }

    fn partition(
        &self,
        settings: &Settings,
        keyring: &Keyring,
        partition: u32,
    ) -> Result<(Arc<dyn Disk>, ReplicaConfig), StartError> {
        let (node, count) = (identity::node_id(&settings.data)?, self.count().all);
        let folder = partition_count::folder_of(&settings.data, partition, self.partitions);
        let disk = Folder::of_partition(&folder, keyring, partition)?;
        let seed = u64::from_le_bytes(identity::entropy()?);
        Ok((disk, replica_config(settings, node, Bootstrap::Single, seed, count)?))
    }
}
