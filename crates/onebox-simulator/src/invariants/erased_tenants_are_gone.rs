//! An erased tenant runs no request, has no rows, and is unreadable in all entries and archived
//! checkpoints. The keys of all other tenants stay.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use onebox_replica::archive::ArchiveConfig;
use onebox_replica::encryption::{decrypt_entry, decrypt_rows};
use onebox_replica::entry::{Entry, Private, Record, RecordKind};
use onebox_replica::peer::SnapshotChunk;
use onebox_service::{Keyspace, TenantId, keyspace};
use onebox_store::keys::{Keys, owner_of, placeholder};
use onebox_store::{LogIndex, objects};
use prost::Message;

use super::Violation;
use crate::machine::Machine;
use crate::workload::TENANTS;

/// A part of each idempotency key of the short-lived tenants.
pub(crate) const SECRET: &str = "top secret";
/// The id of the first short-lived tenant.
pub(crate) const FIRST_SHORT_LIVED: TenantId = TenantId(TenantId::DEFAULT.0 + TENANTS.len() as u64);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Serving,
    Erasing,
    /// The removal has ended in this entry.
    Erased(LogIndex),
}

/// The short-lived tenants of a partition in the committed log.
#[derive(Debug, Default)]
pub(crate) struct ShortLivedTenants {
    stages: BTreeMap<TenantId, Stage>,
    ids: BTreeMap<Vec<u8>, TenantId>,
    /// The encrypted entries with records of these tenants.
    entries: BTreeMap<LogIndex, Vec<u8>>,
}

/// See the replica's FORMAT.md.
#[derive(Message)]
struct RemovalChange {
    #[prost(bytes = "vec", tag = "1")]
    name: Vec<u8>,
    #[prost(uint64, optional, tag = "3")]
    finished: Option<u64>,
}

impl ShortLivedTenants {
    /// Checks a record of a committed entry.
    pub(crate) fn add(
        &mut self,
        (index, encrypted): (LogIndex, &[u8]),
        record: &Record<'_>,
        private: &Private<'_>,
    ) -> Result<(), Violation> {
        let Record { kind, tenant, .. } = *record;
        if kind == RecordKind::CreateTenant && private.response == self.next_id().0.to_be_bytes() {
            self.ids.insert(private.request.to_vec(), self.next_id());
            self.stages.insert(self.next_id(), Stage::Serving);
        }
        if kind == RecordKind::Removal {
            let change = RemovalChange::decode(private.request).map_err(violation)?;
            self.stages.extend(self.ids.remove(&change.name).map(|id| (id, Stage::Erasing)));
            self.stages.extend(change.finished.map(|id| (TenantId(id), Stage::Erased(index))));
        }
        let Some(stage) = self.stages.get(&tenant) else { return Ok(()) };
        self.entries.entry(index).or_insert_with(|| encrypted.to_vec());
        match stage {
            Stage::Serving => Ok(()),
            Stage::Erasing if matches!(kind, RecordKind::RemoveRows | RecordKind::FillIndex) => {
                Ok(())
            }
            Stage::Erasing | Stage::Erased(_) => {
                Err(violation(format!("entry {index} has a record {kind:?} of {tenant}")))
            }
        }
    }

    pub(crate) fn next_id(&self) -> TenantId {
        TenantId(FIRST_SHORT_LIVED.0 + self.stages.len() as u64)
    }

    pub(crate) fn select(&self, is_selected: impl Fn(Stage) -> bool) -> Vec<TenantId> {
        self.stages.iter().filter(|(_, stage)| is_selected(**stage)).map(|(id, _)| *id).collect()
    }

    /// Returns the tenants whose removal has ended after an entry.
    pub(crate) fn erased_after(&self, index: LogIndex) -> Vec<TenantId> {
        self.select(|stage| matches!(stage, Stage::Erased(at) if at > index))
    }

    /// Returns true if these keys can rebuild only a part of the state after an entry.
    pub(crate) fn is_partial(&self, keys: &Keys, index: LogIndex) -> bool {
        self.erased_after(index).into_iter().any(|tenant| keys.is_destroyed(tenant))
    }

    /// Checks that a machine lacks exactly the erased tenants.
    pub(crate) fn check_keys(&self, machine: &Machine, partition: usize) -> Result<(), Violation> {
        let destroyed: Vec<_> = machine.keyring.keys(partition).destroyed().collect();
        let (node, erased) = (machine.id(), self.erased_after(LogIndex(0)));
        if destroyed != erased {
            return Err(violation(format!("node {node} lacks {destroyed:?}, not {erased:?}")));
        }
        erased.into_iter().try_for_each(|tenant| check_machine(machine, partition, tenant))
    }

    /// Checks that exactly the records of the erased tenants are unreadable.
    pub(crate) fn check_entries(&self, keys: &Keys) -> Result<(), Violation> {
        for (index, encrypted) in &self.entries {
            check_encrypted(index, encrypted)?;
            let data = decrypt_entry(keys, encrypted).map_err(violation)?;
            for record in Entry::decode(&data).map_err(violation)?.records() {
                let record @ Record { kind, tenant, .. } = record.map_err(violation)?;
                if kind != RecordKind::FillIndex && record.is_erased() != keys.is_destroyed(tenant)
                {
                    let state = if record.is_erased() { "unreadable" } else { "readable" };
                    return Err(violation(format!("{tenant} is {state} in entry {index}")));
                }
            }
        }
        Ok(())
    }
}

/// Checks that a running machine has neither the key nor a row of a tenant.
pub(crate) fn check_machine(
    machine: &Machine,
    partition: usize,
    tenant: TenantId,
) -> Result<(), Violation> {
    let (node, mut row) = (machine.id(), None);
    if !machine.keyring.keys(partition).is_destroyed(tenant) {
        return Err(violation(format!("node {node} has the key of {tenant}")));
    }
    let view = machine.running(partition).expect("the machine is running").replica.view();
    // An injected fault of the disk can end the scan.
    let _ = view.scan(&keyspace::key(tenant, 0, 0, &()), &placeholder(tenant), &mut |key, _| {
        row = Some(key.to_vec());
        ControlFlow::Break(())
    });
    row.map_or(Ok(()), |key| Err(violation(format!("node {node} has row {key:?} of {tenant}"))))
}

/// Checks that a restored node has erased a tenant again, even if its moment precedes the tenant.
pub(crate) fn check_restored(
    machine: &Machine,
    partition: usize,
    tenant: TenantId,
) -> Result<(), Violation> {
    let view = machine.running(partition).expect("the machine is running").replica.view();
    match onebox_replica::is_removed(view, tenant).map_err(violation)? {
        true => check_machine(machine, partition, tenant),
        false => Err(violation(format!("the restored node has not erased {tenant}"))),
    }
}

/// Checks all parts of all archived checkpoints, including those of incomplete uploads.
pub(crate) fn check_archive(archive: &ArchiveConfig, keys: &Keys) -> Result<(), Violation> {
    let folder = archive.descriptor.path("rows");
    for name in archive.store.list(&folder, "", usize::MAX).map_err(violation)? {
        let name = format!("{folder}/{name}");
        let stored = archive.store.get(&name).map_err(violation)?.unwrap_or_default();
        let content = objects::decode(&name, &stored).map_err(violation)?;
        check_encrypted(&name, &content)?;
        let chunk = SnapshotChunk::decode(&content[..]).map_err(violation)?;
        let chunk = decrypt_rows(keys, chunk).map_err(violation)?;
        for key in chunk.rows.iter().map(|row| &row.key).chain([&chunk.after_key]) {
            let tenant = owner_of(key);
            if keys.is_destroyed(tenant) && *key != placeholder(tenant) {
                return Err(violation(format!("{name} has the row {key:?} of {tenant}")));
            }
        }
    }
    Ok(())
}

/// Checks the checkpoints of a machine, including their free pages.
pub(crate) fn check_files(machine: &Machine) -> Result<(), Violation> {
    let mut files = machine.disk.files().into_iter().filter(|file| file.ends_with(".redb"));
    files.try_for_each(|file| {
        check_encrypted(&file, &machine.disk.read_file(&file).unwrap_or_default())
    })
}

fn check_encrypted(place: &impl std::fmt::Debug, bytes: &[u8]) -> Result<(), Violation> {
    match String::from_utf8_lossy(bytes).contains(SECRET) {
        true => Err(violation(format!("{place:?} has an idempotency key without encryption"))),
        false => Ok(()),
    }
}

fn violation(what: impl ToString) -> Violation {
    ("erased tenants are gone", what.to_string())
}
