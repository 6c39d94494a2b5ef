//! Reads all entries and checkpoints of an archive, applies the entries, and compares the resulting
//! state with each checkpoint. Also reads the newest compacted stream.

use std::sync::Arc;

use onebox_replica::archive::stream::CompactedStream;
use onebox_replica::archive::{Archive, CheckpointName};
use onebox_replica::rebuild::archived_state::{ArchivedState, Moment, Progress, RebuildOptions};
use onebox_replica::transfer::rows_check::RowsCheck;
use onebox_replica::transfer::snapshot_transfer::metadata_of;
use onebox_service::{Fault, Keyspace, Service, Time, usage};
use onebox_store::keys::owner_of;
use onebox_store::objects::corruption;
use onebox_store::state::{StateDigest, StatePosition};
use onebox_store::{Disk, LogIndex};

use crate::archived_layout::layout_since;

/// The content of a correct archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Verified {
    /// The first entry.
    pub first: LogIndex,
    /// The last entry.
    pub last: StatePosition,
    /// The number of checkpoints.
    pub checkpoints: usize,
    /// The digest of the rows after the last entry.
    pub digest: StateDigest,
}

/// Verifies an archive up to its current end. The state is built on the empty disk `scratch`.
/// With `since`, begins with the last checkpoint up to that time. A Rust build skips the
/// checkpoints from before its layout.
///
/// # Errors
/// An object is damaged or missing, the results differ, or the store or the disk failed.
pub fn verify(
    mut archive: Archive,
    scratch: &Arc<dyn Disk>,
    service: &Arc<dyn Service>,
    options: RebuildOptions,
    since: Option<Time>,
    progress: &mut dyn FnMut(Progress),
) -> Result<Verified, Fault> {
    let (mut checkpoints, end) = (archive.checkpoints()?, archive.end()?.index);
    let (mut skipped, _) = archive.start();
    if let Some(oldest) = checkpoints.iter().position(|name| Some(name.time) <= since) {
        checkpoints.truncate(oldest + 1);
        skipped = checkpoints[oldest].index;
    }
    let fits_since =
        checkpoints.first().map(|it| layout_since(&archive, *it, &**service, &**scratch));
    if let Some(since @ Time(1..)) = fits_since.transpose()?.flatten() {
        checkpoints.retain(|name| name.time >= since);
        skipped = checkpoints.last().map_or(skipped, |name| name.index);
    }
    let oldest = checkpoints.last().filter(|_| skipped.0 > 0).map_or(skipped, |name| name.index);
    // The entries before the oldest state can only be read.
    archive.check_chunks(skipped.next(), oldest)?;
    let start = Moment::Entry(oldest);
    let mut state = ArchivedState::open(archive, scratch, service, options, start, progress)?;
    for name in checkpoints.iter().rev() {
        state.advance(Moment::Entry(name.index), progress)?;
        if state.position().index < name.index {
            return Err(state.archive.missing_chunk(state.position().index.next()));
        }
        compare(&state, *name, progress)?;
    }
    state.advance(Moment::Entry(end), progress)?;
    let (last, digest) = (state.position(), state.executor.writer.state.digest());
    if last.index < end {
        return Err(state.archive.missing_chunk(last.index.next()));
    }
    if let Some(cut) = &state.archive.cut
        && state.archive.last_stream_number()? < cut.stream
    {
        let what = format!("stream {}, which replaces the originals, is missing", cut.stream);
        return Err(corruption(&state.archive.descriptor.path("streams"), &what));
    }
    if let Some(mut stream) = CompactedStream::open(&state.archive, &scratch.keys())? {
        while stream.next_batch()?.is_some() {}
    }
    Ok(Verified { first: skipped.next(), last, checkpoints: checkpoints.len(), digest })
}

fn compare(
    state: &ArchivedState,
    name: CheckpointName,
    progress: &mut dyn FnMut(Progress),
) -> Result<(), Fault> {
    let manifest = state.archive.manifest(name)?;
    let mut check = RowsCheck::default();
    let (stored, rows) = (metadata_of(&manifest.head)?, &state.executor.writer.state);
    let is_partial = state.executor.is_partial();
    let is_compared =
        |key: &[u8]| !rows.keys().is_destroyed(owner_of(key)) && usage::is_counted(key);
    let mut are_rows_equal = is_partial || stored.digest == rows.digest();
    for part in 0..manifest.parts.len() {
        let chunk = state.archive.rows(rows.keys(), &manifest, part)?;
        check.add(&chunk)?;
        // The digest of a partial state differs, so the readable rows are compared one by one.
        for row in chunk.rows.iter().filter(|row| is_partial && is_compared(&row.key)) {
            are_rows_equal &= rows.get(&row.key)?.as_deref() == Some(&row.value[..]);
        }
        progress(Progress::Rows(check.rows(), manifest.head.rows_total));
    }

    let difference = if !check.is_complete() {
        "lacks rows"
    } else if stored.log_hash != state.log_hash() {
        "contains other entries than the archive"
    } else if stored.chain != rows.chain() || !are_rows_equal {
        "has other rows than its entries write"
    } else {
        return Ok(());
    };
    let detail = format!(
        "the checkpoint of entry {} {difference} (see docs/reference/disasters.md#a-damaged-archive)",
        name.index
    );
    Err(state.archive.fault("verify", detail))
}
