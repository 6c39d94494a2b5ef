//! Reads the state in a data directory while no node uses it.

use std::path::Path;
use std::sync::Arc;

use onebox_client::home_partition;
use onebox_replica::{Bootstrap, Replica, absent_tenant};
use onebox_service::{Fault, Service, TenantId};
use onebox_store::LogIndex;
use onebox_store::state::View;

use crate::directory_lock::DirectoryLock;
use crate::folder::Folder;
use crate::keyring::Keyring;
use crate::opening::replica_config;
use crate::settings::Settings;
use crate::{StartError, identity, partitions};

/// Calls `read` with the state of a tenant's partition. Returns the number of the partition and the
/// result of `read`. The state contains everything up to the last flush. A node flushes everything
/// when it shuts down normally.
///
/// # Errors
/// Another process uses the directory, its content is invalid, or the tenant does not exist.
pub fn read_offline<T>(
    service: &Arc<dyn Service>,
    data: &Path,
    settings: &Settings,
    tenant: &str,
    read: impl FnOnce(&View, TenantId) -> Result<T, Fault>,
) -> Result<(u32, T), StartError> {
    Folder::open(data)?;
    let _lock = DirectoryLock::acquire(data, "reading the state")?;
    let count = partitions::read_or_set_count(data, 0, None)?;
    // With `Join`, an empty directory does not become the first member of a new cluster. The seed
    // is 0, because reads do not use it.
    let config = replica_config(settings, identity::node_id(data)?, Bootstrap::Join, 0, count)?;
    let keyring = Keyring::open(service.schema(), settings)?;
    let open = |partition| {
        let folder = partitions::folder_of(data, partition, count);
        let disk = Folder::of_partition(&folder, &keyring, partition)?;
        let opened = Replica::open(&disk, Arc::clone(service), config.clone())?;
        if opened.replica.view().position().index == LogIndex(0) {
            return Err(StartError::Other(format!(
                "the checkpoint in {} is empty or missing",
                partitions::folder_of(data, partition, count).display()
            )));
        }
        Ok(opened)
    };
    let mut partition = home_partition(tenant, count);
    let mut opened = open(partition)?;
    let mut id = onebox_replica::tenant(opened.replica.view(), tenant)?;
    // Placements lead from the home partition to the tenant.
    for _ in 0..count {
        if id.is_some() {
            break;
        }
        let refusal = absent_tenant(opened.replica.view(), tenant)?;
        let placed = refusal.tenant_partition().filter(|partition| *partition < count);
        partition = placed.ok_or(StartError::Other(refusal.message))?;
        opened = open(partition)?;
        id = onebox_replica::tenant(opened.replica.view(), tenant)?;
    }
    let id =
        id.ok_or_else(|| StartError::Other(format!("the tenant {tenant:?} was moving; retry")))?;
    Ok((partition, read(opened.replica.view(), id)?))
}
