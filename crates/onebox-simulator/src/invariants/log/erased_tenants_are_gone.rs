//! An erased tenant runs no request, has no rows, and is unreadable in all entries and archived
//! checkpoints. The keys of all other tenants stay.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use onebox_replica::archive::ArchiveConfig;
use onebox_replica::encryption::{decrypt_entry, decrypt_rows};
use onebox_replica::entry::{Entry, KIND_DATA, Record, RecordKind};
use onebox_replica::peer::SnapshotChunk;
use onebox_service::{Keyspace, TenantId, keyspace};
use onebox_store::keys::{Keys, owner_of, placeholder};
use onebox_store::log::LogEntry;
use onebox_store::{LogIndex, objects};
use prost::Message;

use crate::report::verdict::Violation;
use crate::world::machine::Machine;

/// A part of each idempotency key.
pub(crate) const SECRET: &str = "top secret";

/// The erasures in the committed log of a partition.
#[derive(Debug, Default)]
pub(crate) struct ErasedIds {
    pub(crate) names: BTreeSet<String>,
    /// All ids that these names have had, each with the entry in which its removal has ended.
    ids: BTreeMap<TenantId, Option<LogIndex>>,
    /// The last entry of each ended timeline, and the keys that were destroyed by then.
    pub(crate) restores: BTreeMap<LogIndex, Vec<TenantId>>,
}

/// See the replica's FORMAT.md.
#[derive(Message)]
struct RemovalChange {
    #[prost(bytes = "vec", optional, tag = "1")]
    name: Option<Vec<u8>>,
    #[prost(uint64, optional, tag = "3")]
    finished: Option<u64>,
}

impl ErasedIds {
    /// Reads a record of the kind `Removal`. Returns the name whose erasure it begins.
    pub(crate) fn add_removal(&mut self, index: LogIndex, request: &[u8]) -> Option<Vec<u8>> {
        let change = RemovalChange::decode(request).expect("a replica has applied the record");
        if let Some(end) = change.finished.and_then(|id| self.ids.get_mut(&TenantId(id))) {
            *end = Some(index);
        }
        change.name
    }

    pub(crate) fn begin(&mut self, name: &str, ids: impl Iterator<Item = TenantId>) {
        self.names.insert(name.to_owned());
        ids.for_each(|id| _ = self.ids.entry(id).or_default());
    }

    /// A new timeline erases the ids without a key again.
    pub(crate) fn begin_timeline(&mut self, index: LogIndex) {
        let destroyed = self.restores.range(..index).flat_map(|(_, ids)| ids);
        destroyed.for_each(|id| _ = self.ids.entry(*id).or_default());
    }

    /// Checks a record of a committed entry.
    pub(crate) fn check(&self, index: LogIndex, record: &Record<'_>) -> Result<(), Violation> {
        let Record { kind, tenant, .. } = *record;
        match self.ids.get(&tenant) {
            None => Ok(()),
            Some(None) if matches!(kind, RecordKind::RemoveRows | RecordKind::FillIndex) => Ok(()),
            Some(_) => Err(violation(format!("entry {index} has a record {kind:?} of {tenant}"))),
        }
    }

    /// Returns true if the state after an entry is before the end of the removal of an id.
    fn has(&self, index: LogIndex, id: &TenantId) -> bool {
        self.ids.get(id).is_none_or(|end| end.is_none_or(|end| end > index))
    }

    /// Returns true if some keyring can rebuild only a part of the state after an entry.
    pub(crate) fn ends_after(&self, index: LogIndex) -> bool {
        let ended = self.ids.iter().filter(|(_, end)| end.is_some()).map(|(id, _)| id);
        ended.chain(self.restores.values().flatten()).any(|id| self.has(index, id))
    }

    /// Returns true if these keys can rebuild only a part of the state after an entry.
    pub(crate) fn is_partial(&self, keys: &Keys, index: LogIndex) -> bool {
        keys.destroyed().any(|id| self.has(index, &id))
    }

    /// Checks that a machine lacks exactly the erased ids.
    pub(crate) fn check_keys(&self, machine: &Machine, partition: usize) -> Result<(), Violation> {
        let destroyed = Vec::from_iter(machine.keyring.keys(partition).destroyed());
        let (node, erased) = (machine.id(), Vec::from_iter(self.ids.keys().copied()));
        if destroyed != erased {
            return Err(violation(format!("node {node} lacks {destroyed:?}, not {erased:?}")));
        }
        erased.into_iter().try_for_each(|tenant| check_machine(machine, partition, tenant))
    }
}

/// Checks that exactly the records of the erased tenants are unreadable.
pub(crate) fn check_entry(keys: &Keys, entry: &LogEntry) -> Result<(), Violation> {
    let LogEntry { index, kind: KIND_DATA, data, .. } = entry else { return Ok(()) };
    if data.is_empty() {
        return Ok(());
    }
    check_encrypted(index, data)?;
    let data = decrypt_entry(keys, data).map_err(violation)?;
    for record in Entry::decode(&data).map_err(violation)?.records() {
        let record @ Record { kind, tenant, .. } = record.map_err(violation)?;
        // The batch of a tenant without rows has no private part.
        let is_empty = kind == RecordKind::ImportRows && record.request_bytes == 0;
        if kind != RecordKind::FillIndex
            && !is_empty
            && record.is_erased() != keys.is_destroyed(tenant)
        {
            let state = if record.is_erased() { "unreadable" } else { "readable" };
            return Err(violation(format!("{kind:?} of {tenant} is {state} in entry {index}")));
        }
    }
    Ok(())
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
    let secret = SECRET.as_bytes();
    match bytes.windows(secret.len()).any(|part| part[0] == secret[0] && part == secret) {
        true => Err(violation(format!("{place:?} has an idempotency key without encryption"))),
        false => Ok(()),
    }
}

fn violation(what: impl ToString) -> Violation {
    ("erased tenants are gone", what.to_string())
}
