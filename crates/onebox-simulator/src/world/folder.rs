//! The disk of a partition, with its keys. Partitions that share a machine have one folder each.

use std::sync::Arc;

use onebox_service::person::KeyAddress;
use onebox_service::{Fault, TenantId};
use onebox_store::keys::Keys;
use onebox_store::{Disk, DiskFile, OpenMode};

use crate::world::keyring::Keyring;

#[derive(Debug)]
pub(crate) struct FolderDisk {
    disk: Arc<dyn Disk>,
    /// Empty, or ends in `/`.
    folder: String,
    keyring: Keyring,
    partition: usize,
}

impl FolderDisk {
    /// Opens a folder of a disk, and creates it if it does not exist.
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        folder: String,
        keyring: Keyring,
        partition: usize,
    ) -> Result<FolderDisk, Fault> {
        if !folder.is_empty() {
            disk.make_folder(folder.trim_end_matches('/'))?;
        }
        Ok(FolderDisk { disk, folder, keyring, partition })
    }

    fn path(&self, path: &str) -> String {
        format!("{}{path}", self.folder).trim_end_matches('/').to_owned()
    }
}

impl Disk for FolderDisk {
    fn open(&self, path: &str, mode: OpenMode) -> Result<Arc<dyn DiskFile>, Fault> {
        self.disk.open(&self.path(path), mode)
    }

    fn make_folder(&self, folder: &str) -> Result<(), Fault> {
        self.disk.make_folder(&self.path(folder))
    }

    fn list(&self, folder: &str) -> Result<Vec<String>, Fault> {
        self.disk.list(&self.path(folder))
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Fault> {
        self.disk.rename(&self.path(from), &self.path(to))
    }

    fn remove(&self, path: &str) -> Result<(), Fault> {
        self.disk.remove(&self.path(path))
    }

    fn sync_folder(&self, folder: &str) -> Result<(), Fault> {
        self.disk.sync_folder(&self.path(folder))
    }

    fn free_bytes(&self) -> Result<u64, Fault> {
        self.disk.free_bytes()
    }

    fn keys(&self) -> Keys {
        self.keyring.keys(self.partition)
    }

    fn destroy_person_keys(&self, addresses: &[KeyAddress]) -> Result<(), Fault> {
        self.keyring.destroy_persons(addresses)
    }

    fn destroy_keys(&self, tenants: &[TenantId]) -> Result<(), Fault> {
        self.keyring.destroy(self.partition, tenants)
    }
}
