//! Transfers the checkpoint of one replica to another, as rows in key order.
//!
//! ```text
//! SnapshotSource --rows--> SnapshotImport --finish--> snapshot.redb
//!                          --install_snapshot at the next start--> checkpoint.redb
//! ```
//!
//! Invariants: the old checkpoint and log stay unchanged until the snapshot is complete, durable
//! and verified against the digest of its source. Installing a snapshot never removes entries that
//! this replica has acknowledged and that are not in the snapshot. An interrupted installation
//! continues at the next start.

use std::sync::Arc;

use onebox_service::buggify::buggify;
use onebox_service::mutant::mutant;
use onebox_service::{Bytes, Fault, FaultKind, Format, TenantId};

use super::checkpoint::compaction;
use super::checkpoint::encoding::{CHECKPOINT_FILE, corruption, describe};
use super::checkpoint::{CheckpointReader, FOLDER};
use super::digest::{RowTotals, row_hash};
use super::row_buffer::{RowBuffer, decode_rows};
use super::{CheckpointMetadata, NodeId, StatePosition};
use crate::disk::{Disk, OpenMode};
use crate::format_file;
use crate::keys::{Keys, owner_of, placeholder};
use crate::log::{self, HardState, LogOptions, Reset, SegmentNumber};
use crate::names::{LogIndex, Term};

/// An incomplete snapshot.
const NEW_FILE: &str = "snapshot.new";
/// A complete snapshot.
pub const SNAPSHOT_FILE: &str = "snapshot.redb";
/// The reset record. This file exists while the log is being restarted after a snapshot.
const RESET_FILE: &str = "reset";
const RESET_NEW_FILE: &str = "reset.new";
const RESET_BYTES: usize = 28;
/// The received rows that an import collects for one transaction.
const IMPORT_BUFFER_BYTES_MAX: usize = 8 << 20;

/// A checkpoint to transfer to a peer. The space of its commit stays in use.
#[derive(Debug, Clone)]
pub struct SnapshotSource {
    checkpoint: Arc<CheckpointReader>,
}

/// A row: key and value.
pub(crate) type SnapshotRowBytes = (Bytes, Bytes);

impl SnapshotSource {
    pub(crate) fn new(checkpoint: Arc<CheckpointReader>) -> SnapshotSource {
        SnapshotSource { checkpoint }
    }

    /// Opens the checkpoint of a replica that does not run. Returns `None` if there is none.
    /// Converts a checkpoint in the layout of formats 3 and 4.
    ///
    /// # Errors
    /// Returns the disk's fault, or corruption.
    pub fn open(disk: &dyn Disk) -> Result<Option<SnapshotSource>, Fault> {
        if !disk.list(FOLDER)?.iter().any(|file| file == CHECKPOINT_FILE) {
            return Ok(None);
        }
        let checkpoint = CheckpointReader::open_snapshot(disk, CHECKPOINT_FILE)?;
        Ok(Some(SnapshotSource::new(Arc::new(checkpoint))))
    }

    /// Returns the description of the checkpoint.
    #[must_use]
    pub fn metadata(&self) -> CheckpointMetadata {
        self.checkpoint.metadata().clone()
    }

    /// Returns the keys of the checkpoint.
    #[must_use]
    pub fn keys(&self) -> &Keys {
        self.checkpoint.keys()
    }

    /// Returns true if a layer has rows or tombstones of a tenant whose key is destroyed.
    ///
    /// # Errors
    /// Returns the fault if a block cannot be read.
    pub fn has_unreadable_rows(&self, tenant: TenantId) -> Result<bool, Fault> {
        let (key, directory) = (placeholder(tenant), self.checkpoint.directory());
        let Some(region) = directory.regions.get(directory.position(&key)) else {
            return Ok(false);
        };
        for (layer, index) in region.layers.iter().zip(&*self.checkpoint.index(region)?) {
            if let Some(number) = layer.blocks_from(&index.list, &key).next()
                && decode_rows(&self.checkpoint.block((layer, &index.list), number, &key)?)
                    .any(|row| row.0 == key)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the description of the rows whose keys are not destroyed. Reads all rows.
    ///
    /// # Errors
    /// Returns the fault if a block cannot be read.
    pub fn readable_metadata(&self) -> Result<CheckpointMetadata, Fault> {
        let (mut totals, mut scratch) = (RowTotals::default(), Vec::new());
        let mut scan = self.checkpoint.scan(&[], None);
        while let Some(row) = scan.next()? {
            totals.add(row_hash(row.key(), row.value(), &mut scratch));
        }
        Ok(CheckpointMetadata { digest: totals.digest, rows: totals.rows, ..self.metadata() })
    }

    /// Returns true if a row has this key.
    ///
    /// # Errors
    /// Returns the fault if a row cannot be read.
    pub fn contains(&self, key: &[u8]) -> Result<bool, Fault> {
        Ok(self.get(key)?.is_some())
    }

    /// Returns the value of a row.
    ///
    /// # Errors
    /// Returns the fault if a row cannot be read.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        let mut scan = self.checkpoint.scan(key, None);
        Ok(scan.next()?.filter(|row| row.key() == key).map(|row| row.value().to_vec()))
    }

    /// Returns the rows after a key: at least one, then as many as fit about `bytes_max` bytes. The
    /// second value is true if these are the last rows.
    ///
    /// # Errors
    /// Returns the fault if a row cannot be read.
    pub fn rows_after(
        &self,
        after: &[u8],
        bytes_max: usize,
    ) -> Result<(Vec<SnapshotRowBytes>, bool), Fault> {
        let mut rows = Vec::new();
        let is_last = self
            .each_row_after(after, bytes_max, |key, value| rows.push((key.into(), value.into())))?;
        Ok((rows, is_last))
    }

    /// Like [`Self::rows_after`], without a copy of each row.
    ///
    /// # Errors
    /// Returns the fault if a row cannot be read.
    pub fn each_row_after(
        &self,
        after: &[u8],
        bytes_max: usize,
        mut each: impl FnMut(&[u8], &[u8]),
    ) -> Result<bool, Fault> {
        let mut from = after.to_vec();
        if !from.is_empty() {
            from.push(0);
        }
        let mut bytes = 0;
        let mut scan = self.checkpoint.scan(&from, None);
        while bytes < bytes_max {
            let Some(row) = scan.next()? else { return Ok(true) };
            bytes += row.key().len() + row.value().len();
            if mutant("request table missing in snapshots") && row.key().first() == Some(&0x14) {
                continue;
            }
            each(row.key(), row.value());
        }
        Ok(false)
    }
}

/// Returns the digest and the number of some rows of a tenant. In a snapshot, a row with this value
/// and a [`placeholder`] as its key can replace these rows.
pub fn summarize_rows<'r>(rows: impl Iterator<Item = (&'r [u8], &'r [u8])>) -> Vec<u8> {
    let (mut totals, mut scratch) = (RowTotals::default(), Vec::new());
    rows.for_each(|(key, value)| totals.add(row_hash(key, value, &mut scratch)));
    [&totals.digest.0.to_le_bytes()[..], &totals.rows.to_le_bytes()].concat()
}

/// Returns the digest and the number of the replaced rows, if a row is a summary.
fn decode_summary(key: &[u8], value: &[u8]) -> Option<(u128, u64)> {
    let (digest, rows) = value.split_first_chunk()?;
    let summary = (u128::from_le_bytes(*digest), u64::from_le_bytes(rows.try_into().ok()?));
    (key.ends_with(&[0xff]) && key == placeholder(owner_of(key))).then_some(summary)
}

/// Verifies the rows of a snapshot against its description: their order, number and digest.
#[derive(Debug)]
pub struct SnapshotCheck {
    metadata: CheckpointMetadata,
    totals: RowTotals,
    last: Vec<u8>,
    scratch: Vec<u8>,
}

impl SnapshotCheck {
    /// Starts with the description of the complete snapshot.
    pub fn new(metadata: CheckpointMetadata) -> SnapshotCheck {
        let totals = RowTotals::default();
        SnapshotCheck { metadata, totals, last: Vec::new(), scratch: Vec::new() }
    }

    /// Returns the description of the complete snapshot.
    pub fn metadata(&self) -> &CheckpointMetadata {
        &self.metadata
    }

    /// Returns the number of rows so far.
    pub fn rows(&self) -> u64 {
        self.totals.rows
    }

    /// Returns the last key so far; empty if there is none.
    pub fn last_key(&self) -> &[u8] {
        &self.last
    }

    /// Adds the next row.
    ///
    /// # Errors
    /// Returns corruption if the row is out of order.
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        let summary = decode_summary(key, value);
        if self.totals.rows > 0 && key <= &self.last[..] && summary.is_none() {
            return Err(corruption(
                "install",
                format!(
                    "the snapshot row at {} is out of order after {}",
                    describe(key),
                    describe(&self.last)
                ),
            ));
        }
        let (digest, rows) =
            summary.unwrap_or_else(|| (row_hash(key, value, &mut self.scratch), 1));
        self.totals.digest.0 = self.totals.digest.0.wrapping_add(digest);
        self.totals.rows = self.totals.rows.wrapping_add(rows);
        self.last.clear();
        self.last.extend_from_slice(key);
        Ok(())
    }

    /// Verifies the complete snapshot.
    ///
    /// # Errors
    /// Returns corruption if the rows do not match the description.
    pub fn finish(&self) -> Result<(), Fault> {
        let CheckpointMetadata { applied, digest, rows, .. } = self.metadata;
        if self.totals == (RowTotals { digest, rows }) {
            return Ok(());
        }
        let detail = format!(
            "the snapshot of entry {} has {} rows with digest {}, \
             but its source reported {rows} rows with digest {digest}",
            applied.index, self.totals.rows, self.totals.digest
        );
        Err(corruption("install", detail))
    }
}

/// A checkpoint that is being created from a peer's rows.
pub struct SnapshotImport {
    checkpoint: CheckpointReader,
    unwritten: RowBuffer,
    /// The description without the rows whose keys are destroyed.
    stored: CheckpointMetadata,
    check: SnapshotCheck,
}

impl std::fmt::Debug for SnapshotImport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SnapshotImport")
            .field("metadata", self.metadata())
            .field("rows", &self.rows())
            .finish_non_exhaustive()
    }
}

impl SnapshotImport {
    /// Starts an import and discards an earlier incomplete one.
    ///
    /// # Errors
    /// Returns the disk's fault.
    pub fn begin(disk: &dyn Disk, metadata: CheckpointMetadata) -> Result<SnapshotImport, Fault> {
        let checkpoint = CheckpointReader::create_snapshot(disk, NEW_FILE)?;
        Ok(SnapshotImport {
            checkpoint,
            unwritten: RowBuffer::default(),
            stored: metadata.clone(),
            check: SnapshotCheck::new(metadata),
        })
    }

    /// Continues an interrupted import of the same snapshot, or starts a new import.
    ///
    /// # Errors
    /// Returns the disk's fault.
    pub fn resume(disk: &dyn Disk, metadata: CheckpointMetadata) -> Result<SnapshotImport, Fault> {
        let earlier = || {
            let checkpoint = CheckpointReader::resume_snapshot(disk, NEW_FILE).ok()?;
            let checkpoint = checkpoint.filter(|checkpoint| *checkpoint.metadata() == metadata)?;
            let mut check = SnapshotCheck::new(metadata.clone());
            let mut scan = checkpoint.scan(&[], None);
            while let Some(row) = scan.next().ok()? {
                check.add(row.key(), row.value()).ok()?;
            }
            drop(scan);
            Some(SnapshotImport {
                checkpoint,
                unwritten: RowBuffer::default(),
                stored: metadata.clone(),
                check,
            })
        };
        earlier().map_or_else(|| SnapshotImport::begin(disk, metadata.clone()), Ok)
    }

    /// Returns the description of the complete snapshot.
    pub fn metadata(&self) -> &CheckpointMetadata {
        self.check.metadata()
    }

    /// Returns the number of rows received so far.
    pub fn rows(&self) -> u64 {
        self.check.rows()
    }

    /// Returns the last key received; empty if there is none.
    pub fn last_key(&self) -> &[u8] {
        self.check.last_key()
    }

    /// Adds the next rows. Omits the rows of tenants whose keys are destroyed.
    ///
    /// # Errors
    /// Returns corruption if the rows are out of order, or the disk's fault.
    pub fn add(&mut self, rows: &[SnapshotRowBytes]) -> Result<(), Fault> {
        self.extend(rows.iter().map(|(key, value)| (&key[..], &value[..])))
    }

    /// Like [`Self::add`], for borrowed rows.
    ///
    /// # Errors
    /// Returns corruption if the rows are out of order, or the disk's fault.
    pub fn extend<'r>(
        &mut self,
        rows: impl Iterator<Item = (&'r [u8], &'r [u8])>,
    ) -> Result<(), Fault> {
        for (key, value) in rows {
            self.check.add(key, value)?;
            if !self.checkpoint.keys().is_destroyed(owner_of(key)) {
                self.unwritten.push((key, Some(value)));
                continue;
            }
            let (digest, rows) = decode_summary(key, value)
                .unwrap_or_else(|| (row_hash(key, value, &mut Vec::new()), 1));
            self.stored.digest.0 = self.stored.digest.0.wrapping_sub(digest);
            self.stored.rows = self.stored.rows.wrapping_sub(rows);
        }
        if self.unwritten.memory() >= IMPORT_BUFFER_BYTES_MAX
            || buggify("an import writes early", 4)
        {
            self.flush()?;
        }
        Ok(())
    }

    /// Writes the rows received so far. [`SnapshotImport::resume`] continues after them.
    ///
    /// # Errors
    /// Returns the disk's fault.
    pub fn flush(&mut self) -> Result<(), Fault> {
        self.write(self.checkpoint.node())
    }

    fn write(&mut self, node: NodeId) -> Result<(), Fault> {
        let rows = std::mem::take(&mut self.unwritten);
        let rows = Vec::from_iter(rows.iter_from(0));
        let plan = compaction::plan(&self.checkpoint, &rows, &|_| false, u64::MAX)?;
        self.checkpoint = self.checkpoint.write(&plan, node, &self.stored)?;
        Ok(())
    }

    /// Verifies the snapshot and makes it durable. The next start installs it.
    ///
    /// # Errors
    /// Returns corruption if the rows do not match the description of the source, or the disk's
    /// fault.
    pub fn finish(mut self, disk: &dyn Disk, node: NodeId) -> Result<(), Fault> {
        self.check.finish()?;
        format_file::raise(disk, self.stored.format.max(Format::OLDEST))?;
        self.write(node)?;
        drop(self.checkpoint);
        disk.rename(NEW_FILE, SNAPSHOT_FILE)?;
        disk.sync_folder(FOLDER)
    }
}

/// Replaces the checkpoint by the complete snapshot, if there is one. If the log does not contain
/// the snapshot's last entry, restarts the log after that entry. Must run before checkpoint and log
/// are opened. Returns the position of the installed snapshot.
///
/// ```text
/// log contains the last entry:  snapshot.redb --> checkpoint.redb
/// log ends before it:           copy committed entries --> write 'reset' --> restart the log
///                               --> snapshot.redb --> checkpoint.redb --> remove 'reset'
/// ```
///
/// # Errors
/// Returns the fault. The next start continues the installation.
pub fn install_snapshot(
    disk: &Arc<dyn Disk>,
    options: LogOptions,
) -> Result<Option<StatePosition>, Fault> {
    let files = disk.list(FOLDER)?;
    let exists = |name: &str| files.iter().any(|file| file == name);
    if !exists(SNAPSHOT_FILE) {
        if exists(RESET_FILE) {
            disk.remove(RESET_FILE)?;
            disk.sync_folder(FOLDER)?;
        }
        return Ok(None);
    }
    let metadata = CheckpointReader::open_snapshot(&**disk, SNAPSHOT_FILE)?.metadata().clone();
    let StatePosition { index, term, .. } = metadata.applied;
    let reset_record = if exists(RESET_FILE) {
        read_reset_record(&**disk)?
    } else {
        required_reset(disk, options, index, term)?
    };
    if let Some((segment, hard_state)) = reset_record {
        write_reset_record(&**disk, segment, hard_state)?;
        let index = if mutant("a gap between snapshot and log") { index.next() } else { index };
        let vote = if mutant("vote forgotten after a snapshot") { 0 } else { hard_state.vote };
        // A snapshot from an archive can have a later term than this replica has seen.
        let hard_state = match hard_state.term < term {
            true => HardState { term, vote: 0, ..hard_state },
            false => HardState { vote, ..hard_state },
        };
        let reset = Reset {
            segment,
            snapshot_index: index,
            snapshot_term: term,
            hard_state,
            membership: metadata.membership,
        };
        log::reset(disk, options, &reset)?;
        if mutant("history deleted by a snapshot") {
            mutant_delete_history(&**disk)?;
        }
    }
    disk.rename(SNAPSHOT_FILE, CHECKPOINT_FILE)?;
    disk.sync_folder(FOLDER)?;
    if reset_record.is_some() {
        disk.remove(RESET_FILE)?;
        disk.sync_folder(FOLDER)?;
    }
    Ok(Some(metadata.applied))
}

fn mutant_delete_history(disk: &dyn Disk) -> Result<(), Fault> {
    disk.list("history")?.iter().try_for_each(|name| disk.remove(&format!("history/{name}")))
}

/// How to restart the log: the number of its first segment, and the hard state to keep.
type ResetRecord = (SegmentNumber, HardState);

/// Returns how to restart the log, or `None` if it contains the snapshot's last entry and stays as
/// it is. Copies the committed entries of a log that must restart.
fn required_reset(
    disk: &Arc<dyn Disk>,
    options: LogOptions,
    index: LogIndex,
    term: Term,
) -> Result<Option<ResetRecord>, Fault> {
    let Some(mut log) = log::open_offline(disk, options)? else {
        return Ok(Some((SegmentNumber(1), HardState::default())));
    };
    if log.term_of(index)? == Some(term) {
        return Ok(None);
    }
    // The log may not state yet that its last entries are committed. The checkpoint contains only
    // committed entries.
    let flushed = CheckpointReader::read_metadata(&**disk)
        .map_or(LogIndex(0), |metadata| metadata.applied.index);
    let committed = log.hard_state.commit.max(flushed);
    log::copy_committed(disk, &mut log, committed)?;
    Ok(Some((log.next_segment, log.hard_state)))
}

/// Writes the reset record; FORMAT.md specifies its bytes.
fn write_reset_record(
    disk: &dyn Disk,
    segment: SegmentNumber,
    hard_state: HardState,
) -> Result<(), Fault> {
    let rest = [segment.0, hard_state.term.0, hard_state.vote].map(u64::to_le_bytes).concat();
    let bytes = [&crc_fast::crc32_iscsi(&rest).to_le_bytes()[..], &rest].concat();
    let file = disk.open(RESET_NEW_FILE, OpenMode::Create)?;
    file.write_at(0, &bytes)?;
    file.sync()?;
    disk.rename(RESET_NEW_FILE, RESET_FILE)?;
    disk.sync_folder(FOLDER)
}

fn read_reset_record(disk: &dyn Disk) -> Result<Option<ResetRecord>, Fault> {
    let mut bytes = [0; RESET_BYTES];
    let file = disk.open(RESET_FILE, OpenMode::Read)?;
    let is_complete = file.len()? == RESET_BYTES as u64;
    if is_complete {
        file.read_at(0, &mut bytes)?;
    }
    let (checksum, rest) = bytes.split_first_chunk::<4>().expect("the record has 28 bytes");
    if !is_complete || *checksum != crc_fast::crc32_iscsi(rest).to_le_bytes() {
        let detail = "checksum mismatch; replace this node (see docs/operate/cluster.md)";
        return Err(Fault::new(FaultKind::Corruption, "read", RESET_FILE, detail));
    }
    let number = |at: usize| u64::from_le_bytes(rest[at..at + 8].try_into().expect("8 bytes"));
    let hard_state = HardState { term: Term(number(8)), vote: number(16), commit: LogIndex(0) };
    Ok(Some((SegmentNumber(number(0)), hard_state)))
}
