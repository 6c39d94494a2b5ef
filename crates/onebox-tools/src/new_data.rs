//! The data directory that the [pipeline](onebox_copies::pipeline) writes.
//!
//! Invariant: no command uses an incomplete data directory. The file `restoring` exists from before
//! the first write until everything is durable, and [`DirectoryLock`] rejects the directory
//! meanwhile.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use onebox_client::home_partition;
use onebox_copies::consistent_cut::Cluster;
use onebox_copies::pipeline::{Copied, Error, Observer, Plan, Purpose, Target};
use onebox_node::directory::directory_lock::{DirectoryLock, Restoring};
use onebox_node::directory::folder::Folder;
use onebox_node::directory::identity;
use onebox_node::directory::keyring::Keyring;
use onebox_node::directory::partition_count::{
    PartitionCount, folder_of, own_folder, remove_folder,
};
use onebox_node::machine::clocks::Clocks;
use onebox_node::settings::{Settings, staging};
use onebox_node::startup::cluster;
use onebox_node::startup::opening::replica_config;
use onebox_replica::{Bootstrap, Clock, ReplicaConfig};
use onebox_service::{Fault, Service};
use onebox_store::Disk;
use onebox_store::names::NodeId;

/// The folder in an unfinished staging copy that has the ordinary restore.
pub(crate) const BEFORE_STAGING: &str = "restored-for-staging";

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

/// Describes the cluster of a service.
pub(crate) fn cluster_of(service: &dyn Service, count: PartitionCount) -> Cluster {
    let PartitionCount { homes, all: partitions } = count;
    let oldest_version = *service.versions().start();
    Cluster { service: service.schema().name, partitions, homes, oldest_version, home_partition }
}

/// The description of a new node.
#[derive(Clone, Copy)]
pub(crate) struct NewNode<'a> {
    pub(crate) service: &'a Arc<dyn Service>,
    pub(crate) settings: &'a Settings,
    pub(crate) data: &'a Path,
    pub(crate) count: PartitionCount,
    pub(crate) purpose: Purpose,
    /// See [`Target::is_copy`].
    pub(crate) is_copy: bool,
}

/// The folders of its partitions.
pub(crate) struct Folders<'a> {
    new: NewNode<'a>,
    pub(crate) keyring: Keyring,
    node: NodeId,
    clocks: Clocks,
    /// Takes the arguments of [`folder_of`].
    pub(crate) folder_of: fn(&Path, u32, u32) -> PathBuf,
}

/// A locked directory while it is being written.
pub(crate) struct NewData<'a> {
    pub(crate) folders: Folders<'a>,
    restoring: Restoring,
}

impl<'a> NewNode<'a> {
    /// Begins with an empty directory, or one with an interrupted attempt. Keeps the files of that
    /// attempt if it had the same `task`.
    pub(crate) fn create(self, task: Option<&str>) -> Result<NewData<'a>, Error> {
        let keyring = Keyring::open(self.service.schema(), self.settings)?;
        Folder::open(self.data)?;
        let restoring = DirectoryLock::begin_restore(self.data, task)?;
        let folders = self.folders(keyring)?;
        self.count.store(self.data)?;
        Ok(NewData { folders, restoring })
    }

    /// Opens a directory that the caller has locked.
    pub(crate) fn folders(self, keyring: Keyring) -> Result<Folders<'a>, Error> {
        let node = identity::node_id(self.data)?;
        Clocks::set_ahead(self.settings.clock_ahead_seconds);
        Ok(Folders { new: self, keyring, node, clocks: Clocks::start(), folder_of })
    }
}

impl Target for Folders<'_> {
    fn service(&self) -> &Arc<dyn Service> {
        self.new.service
    }

    fn purpose(&self) -> Purpose {
        self.new.purpose
    }

    fn is_copy(&self) -> bool {
        self.new.is_copy
    }

    fn config(&self) -> Result<ReplicaConfig, Error> {
        let seed = u64::from_le_bytes(identity::entropy()?);
        Ok(replica_config(
            self.new.settings,
            self.node,
            Bootstrap::Single,
            seed,
            self.new.count.all,
        )?)
    }

    fn disk(&self, partition: u32) -> Result<Arc<dyn Disk>, Fault> {
        let folder = (self.folder_of)(self.new.data, partition, self.new.count.homes);
        Folder::of_partition(&folder, &self.keyring, partition)
    }

    fn remove(&self, partition: u32) -> Result<(), Error> {
        Ok(remove_folder(&own_folder(self.new.data, partition))?)
    }

    fn clock(&self) -> Clock {
        self.clocks.read()
    }
}

impl Folders<'_> {
    /// Writes the file that keeps a staging copy from the settings of production.
    pub(crate) fn isolate(&self) -> Result<(), Error> {
        // Operators edit this file, so it is none of the small files, which a node repairs.
        let file = self.new.data.join(staging::FILE);
        let written =
            fs::write(&file, staging::NEW_FILE).and_then(|()| fs::File::open(&file)?.sync_all());
        Ok(written.map_err(|error| format!("cannot write {}: {error}", file.display()))?)
    }

    /// Writes the files of a node with so many partitions.
    pub(crate) fn initialize(&self, partitions: u32) -> Result<(), Error> {
        PartitionCount { all: partitions, ..self.new.count }.store(self.new.data)?;
        cluster::create_restored(self.new.data, self.node)?;
        Ok(identity::set_initialized(self.new.data)?)
    }
}

impl NewData<'_> {
    /// Makes the next attempt start over.
    pub(crate) fn forbid_resuming(&self) -> Result<(), Error> {
        Ok(self.restoring.set_purpose(None)?)
    }

    /// Completes the directory. Nodes can use it from now on.
    pub(crate) fn finish(self, partitions: u32) -> Result<(), Error> {
        self.folders.initialize(partitions)?;
        Ok(self.restoring.finish()?)
    }
}

/// Fails for a directory that [`NewNode::create`] would refuse, before a long plan.
pub(crate) fn require_empty(data: &Path) -> Result<(), Error> {
    DirectoryLock::obstacle_to_restore(data).map_or(Ok(()), |text| Err(Error::Other(text)))
}

/// Writes the partitions of a plan. There is one directory for each service.
pub(crate) fn copy(
    plan: Plan<'_>,
    directories: &[NewData<'_>],
    progress: Observer<'_>,
) -> Result<Copied, Error> {
    plan.copy(&targets(directories), progress)
}

/// Completes the directories, and returns the warnings and the valid API keys.
///
/// `fence` receives the position and the new node of each service. It runs after all checks and before
/// any directory is usable, so a failure leaves neither two clusters nor none.
pub(crate) fn complete(
    copied: &Copied,
    directories: Vec<NewData<'_>>,
    fence: &mut dyn FnMut(usize, NodeId) -> Result<(), Error>,
) -> Result<String, Error> {
    directories.iter().try_for_each(NewData::forbid_resuming)?;
    let completed = copied.complete(&targets(&directories))?;
    for (number, new) in directories.iter().enumerate() {
        fence(number, new.folders.node)?;
    }
    let mut warnings = completed.warnings;
    for number in completed.staging_copies {
        directories[number].folders.isolate()?;
        warnings += "The source is a staging copy, and so is the new directory.\n";
    }
    // A staging copy omits the keys.
    let lists_keys = !directories.iter().any(|it| it.folders.new.data.ends_with(BEFORE_STAGING));
    directories.into_iter().zip(completed.partitions).try_for_each(|(new, all)| new.finish(all))?;
    Ok(warnings + if lists_keys { &completed.api_keys } else { "" })
}

fn targets<'d>(directories: &'d [NewData<'_>]) -> Vec<&'d dyn Target> {
    directories.iter().map(|it| &it.folders as &dyn Target).collect()
}
