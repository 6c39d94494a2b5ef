//! Turns a restored partition into a staging copy, without personal values, keys and outgoing work.
//!
//! ```text
//! restored rows    ──rows.rs─────► scratch state, which sorts them ──► checkpoint
//! restored entries ──history.rs──────────────────────────────────────► history
//! ```
//!
//! Invariant: each byte of the copy is written anew, from a list of the data that may stay. An
//! unknown kind of row or record is therefore left out.

mod history;
mod rows;
mod stand_ins;
mod unmarked_tables;

use std::sync::Arc;

use bytes::Bytes;
use onebox_replica::archive::Archive;
use onebox_replica::archive::objects::hash_after;
use onebox_replica::protocol::peer::SnapshotChunk;
use onebox_replica::transfer::snapshot_transfer::read_chunk;
use onebox_service::Fault;
use onebox_store::log::LogOptions;
use onebox_store::state::{CheckpointMetadata, SnapshotSource, State, StateOptions};
use onebox_store::{Disk, LogHash, LogIndex};

use self::history::History;
pub use self::rows::Omissions;
use self::stand_ins::StandIns;
use super::RebuildOptions;
use super::pipeline::{Error, Target};
use super::restore::RestoredPartition;
use super::survivor::Survivor;

/// Bytes of rows or entries that are copied at once.
const COPY_BYTES: usize = 4 << 20;

/// A partition that an ordinary restore has just written.
pub struct Original {
    /// Its files, with the keys of production.
    pub disk: Arc<dyn Disk>,
    /// The options of its log.
    pub options: LogOptions,
    /// The source of the restore, if that has left the old entries in an archive.
    pub archive: Option<Archive>,
    /// An empty disk without encryption.
    pub scratch: Arc<dyn Disk>,
}

impl Original {
    /// Writes the copy of the partition, and returns its last entry. `secret` must be random, equal
    /// for all partitions, and stored nowhere.
    ///
    /// # Errors
    /// A disk or the archive has failed, or a table can have personal values without a mark.
    pub fn copy_to(
        self,
        target: &dyn Target,
        partition: u32,
        secret: [u8; 32],
        omissions: &mut Omissions,
    ) -> Result<LogIndex, Error> {
        let options = RebuildOptions::from(&target.config()?).state;
        let own_options = StateOptions { node: self.options.node, ..options };
        let (original, metadata) = State::open(Arc::clone(&self.disk), own_options)?;
        let stand_ins = StandIns::new(&**target.service(), &original, secret)?;
        let (mut scratch, _) = State::open(self.scratch, options)?;
        let erased = rows::erased_tenants(&original)?;
        let doubt = rows::copy(&original, &mut scratch, &stand_ins, &erased, omissions)?;
        let has_arrivals = rows::has_arrivals(&original)?;
        // A checkpoint can be open only once.
        drop(original);

        let local = Survivor::open(&self.disk, self.options)?;
        let last = metadata.applied.index;
        let mut history = History { local, archive: self.archive, last, stand_ins, erased };
        // The rows come first, and contain the hash of all entries.
        let mut log_hash = LogHash::default();
        history.read(&mut |entries| {
            log_hash = entries.iter().fold(log_hash, hash_after);
            Ok(())
        })?;
        let has_all_events = history.last_missing().0 == 0 && !has_arrivals;
        let was_always_sealed = has_all_events && !history.stand_ins.has_met_clear_event();
        if let Some(error) = doubt.filter(|_| !was_always_sealed) {
            return Err(error.into());
        }
        let mut copy = target.begin(partition)?;
        add_rows(&scratch.snapshot(), &CheckpointMetadata { log_hash, ..metadata }, &mut copy)?;
        if history.last_missing().0 > 0 {
            omissions.lacks_old_events = true;
            copy.skip_lost_entries(history.last_missing(), LogHash::default())?;
        }
        history.read(&mut |entries| copy.add_entries(entries))?;
        Ok(copy.finish()?)
    }
}

/// Writes rows as the state at another position.
fn add_rows(
    rows: &SnapshotSource,
    CheckpointMetadata { applied, log_hash, .. }: &CheckpointMetadata,
    copy: &mut RestoredPartition,
) -> Result<(), Fault> {
    let mut next = Some(Bytes::new());
    while let Some(after) = next {
        let chunk = SnapshotChunk {
            snapshot_index: applied.index.0,
            term: applied.term.0,
            time: applied.time.0,
            log_hash: Bytes::copy_from_slice(&log_hash.0.to_le_bytes()),
            ..read_chunk(rows, after, COPY_BYTES)?
        };
        next = chunk.rows.last().filter(|_| !chunk.is_last).map(|row| row.key.clone());
        copy.add_rows(chunk)?;
    }
    Ok(())
}
