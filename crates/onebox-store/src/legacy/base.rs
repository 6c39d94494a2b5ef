//! The checkpoint of format 1: a redb file with one entry for each row.
//!
//! redb writes to each file that it opens, so this module opens a copy.

use std::panic::{AssertUnwindSafe, catch_unwind};

use onebox_service::{Fault, FaultKind};
use redb::{Builder, Database, ReadableDatabase, ReadableTable, TableDefinition};

use super::checkpoint::backend;
use crate::{Disk, LogIndex, OpenMode};

/// The name of the file.
pub const BASE_FILE: &str = "base.redb";
const COPY_FILE: &str = "base.copy";
/// The bytes that are copied at once, and the size of the cache.
const BUFFER_BYTES: usize = 8 << 20;

const ROWS: TableDefinition<'static, &[u8], &[u8]> = TableDefinition::new("rows");
const META: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("meta");

/// A copy of a checkpoint.
pub struct Base {
    database: Database,
    /// The last entry that the rows contain.
    pub index: LogIndex,
    /// True if no entry up to that one has requests.
    pub is_new: bool,
}

impl Base {
    /// Copies the checkpoint from one disk to another, and opens the copy. Returns `None` if there
    /// is no checkpoint.
    ///
    /// # Errors
    /// The checkpoint is corrupt, or a disk failed.
    pub fn copy(from: &dyn Disk, to: &dyn Disk) -> Result<Option<Base>, Fault> {
        if !from.list("")?.iter().any(|name| name == BASE_FILE) {
            return Ok(None);
        }
        let original = from.open(BASE_FILE, OpenMode::Read)?;
        let (copy, length) = (to.open(COPY_FILE, OpenMode::Create)?, original.len()?);
        for offset in (0..length).step_by(BUFFER_BYTES) {
            let mut bytes = vec![0; (length - offset).min(BUFFER_BYTES as u64) as usize];
            original.read_at(offset, &mut bytes)?;
            copy.write_at(offset, &bytes)?;
        }
        let backend = backend(copy).map_err(|fault| corrupt(&fault.detail))?;
        let (database, record) = run_redb(|| {
            let database =
                Builder::new().set_cache_size(BUFFER_BYTES).create_with_backend(backend)?;
            let record = database.begin_read()?.open_table(META)?.get("base")?;
            let record = record.map(|record| record.value().to_vec()).unwrap_or_default();
            Ok((database, record))
        })?;
        if record.len() < 64 || record[..4] != crc_fast::crc32_iscsi(&record[4..]).to_le_bytes() {
            return Err(corrupt("checksum mismatch in the record"));
        }
        let index = LogIndex(u64::from_le_bytes(record[24..32].try_into().expect("8 bytes")));
        Ok(Some(Base { database, index, is_new: record[48..64] == [0; 16] }))
    }

    /// Passes all rows to `each`, in the order of their keys.
    ///
    /// # Errors
    /// The fault of `each`, or a row is corrupt.
    pub fn scan(
        &self,
        each: &mut impl FnMut(&[u8], &[u8]) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        run_redb(|| {
            for row in self.database.begin_read()?.open_table(ROWS)?.iter()? {
                let (key, stored) = row?;
                let value = verified(key.value(), stored.value());
                let value = value.ok_or_else(|| corrupt("checksum mismatch in a row"));
                if let Err(fault) = value.and_then(|value| each(key.value(), value)) {
                    return Ok(Err(fault));
                }
            }
            Ok(Ok(()))
        })?
    }

    /// Deletes the copy from the disk `to`.
    ///
    /// # Errors
    /// Returns the disk's fault.
    pub fn remove(self, to: &dyn Disk) -> Result<(), Fault> {
        drop(self);
        to.remove(COPY_FILE)
    }
}

/// A stored value ends with a checksum of the length of the key, the key and the value.
fn verified<'v>(key: &[u8], stored: &'v [u8]) -> Option<&'v [u8]> {
    let (value, checksum) = stored.split_last_chunk()?;
    let image = [&(key.len() as u32).to_le_bytes()[..], key, value].concat();
    (crc_fast::crc32_iscsi(&image) == u32::from_le_bytes(*checksum)).then_some(value)
}

/// redb panics on some corrupt pages.
fn run_redb<T>(work: impl FnOnce() -> Result<T, redb::Error>) -> Result<T, Fault> {
    let result = catch_unwind(AssertUnwindSafe(work)).map_err(|_| corrupt("corrupt pages"))?;
    result.map_err(|error| corrupt(&error.to_string()))
}

fn corrupt(what: &str) -> Fault {
    let detail = format!("{what}; move the file away, because the log has all its rows");
    Fault::new(FaultKind::Corruption, "read", BASE_FILE, detail)
}
