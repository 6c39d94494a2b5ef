//! Finds a bundle of a pushed service in the rows or the entries of a partition, without a schema.
//!
//! Any bundle suffices to open a copy, because its replicas then load the version that their rows name.

use std::collections::BTreeMap;

use onebox_replica::log::encryption::decrypt_entry;
use onebox_replica::log::entry::{Entry, KIND_DATA};
use onebox_replica::log::record_kind::RecordKind;
use onebox_replica::protocol::peer::SnapshotChunk;
use onebox_service::function::registry::{self, FunctionCommand, Verb};
use onebox_service::function::services::Serving;
use onebox_service::keyspace::{self, EachRow, PLATFORM_TABLE};
use onebox_service::row_numbers::{MODULE_CODE, SERVING_MODULE};
use onebox_service::{Bytes, Fault, FaultKind, Keyspace, TenantId};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;
use onebox_store::state::SnapshotSource;
use prost::Message;

/// Returns the serving bundle of a checkpoint.
///
/// # Errors
/// A row cannot be read.
pub fn in_checkpoint(rows: &SnapshotSource) -> Result<Option<Vec<u8>>, Fault> {
    serving(&Lookups(|key: &[u8]| rows.get(key)))
}

/// Returns the serving bundle among decrypted rows. `next` returns their chunks in order, and is called
/// only until the rows of the modules have passed.
///
/// # Errors
/// The error of `next`.
pub fn in_chunks<E: From<Fault>>(
    mut next: impl FnMut() -> Result<Option<SnapshotChunk>, E>,
) -> Result<Option<Vec<u8>>, E> {
    let head = |index| keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, index, &());
    let (code, last, mut kept) = (head(MODULE_CODE), head(SERVING_MODULE), BTreeMap::new());
    while let Some(chunk) = next()? {
        let rows = chunk.rows.iter().filter(|row| row.key.starts_with(&code) || row.key == last);
        kept.extend(rows.map(|row| (row.key.to_vec(), row.value.to_vec())));
        if chunk.is_last || chunk.rows.last().is_some_and(|row| row.key[..] >= last[..]) {
            break;
        }
    }
    Ok(serving(&Lookups(|key: &[u8]| Ok(kept.get(key).cloned())))?)
}

/// Returns the first bundle that entries store. `read` returns the entries from an index on, and none
/// after the last.
///
/// # Errors
/// An entry cannot be read or decrypted.
pub fn in_entries(
    keys: &Keys,
    mut next: LogIndex,
    mut read: impl FnMut(LogIndex) -> Result<Vec<LogEntry>, Fault>,
) -> Result<Option<Vec<u8>>, Fault> {
    let mut code = Vec::new();
    loop {
        let entries = read(next)?;
        let Some(last) = entries.last() else { return Ok(None) };
        next = last.index.next();
        for entry in entries.iter().filter(|it| it.kind == KIND_DATA && !it.data.is_empty()) {
            for command in stores(keys, entry)? {
                code.resize(command.offset as usize, 0);
                code.extend_from_slice(&command.code);
                if command.verb() == Verb::Store {
                    return Ok(Some(code));
                }
            }
        }
    }
}

/// Returns the commands of an entry that store a bundle, or a part of one.
fn stores(keys: &Keys, entry: &LogEntry) -> Result<Vec<FunctionCommand>, Fault> {
    let invalid = |what: String| {
        Fault::new(FaultKind::Corruption, "read", format!("entry {}", entry.index), what)
    };
    let data = decrypt_entry(keys, &entry.data).map_err(invalid)?;
    let decoded = Entry::decode(&data).map_err(invalid)?;
    let mut commands = Vec::new();
    for record in decoded.records().map_while(Result::ok) {
        if record.kind == RecordKind::Function
            && let Ok(private) = record.private()
            && let Ok(command) = FunctionCommand::decode(private.request.into_stored())
            && command.module.service.is_some()
            && matches!(command.verb(), Verb::Store | Verb::StorePart)
        {
            commands.push(command);
        }
    }
    Ok(commands)
}

fn serving(rows: &dyn Keyspace) -> Result<Option<Vec<u8>>, Fault> {
    let code = Serving::read(rows)?.map(|it| registry::code(rows, it.module().0)).transpose()?;
    Ok(code.map(|code| code.to_vec()))
}

/// Rows that are only read by their keys, as those of the modules are.
struct Lookups<F>(F);

impl<F: Fn(&[u8]) -> Result<Option<Vec<u8>>, Fault>> Keyspace for Lookups<F> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok((self.0)(key)?.map(Bytes::from))
    }

    fn scan(&self, _: &[u8], _: &[u8], _: &mut EachRow<'_>) -> Result<(), Fault> {
        unreachable!("a module is read without a scan")
    }
}
