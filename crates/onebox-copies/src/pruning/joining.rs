//! Copies consecutive chunks into larger ones. It deletes nothing.
//!
//! Invariant: a joined chunk consists of whole chunks, and the last chunk of the archive is never
//! joined. Uploaders therefore continue as before.

use std::sync::Arc;

use onebox_replica::archive::Archive;
use onebox_replica::archive::objects::{self, Chunk};
use onebox_replica::archive::prune_mark::{JoinedChunk, PruneMark};
use onebox_service::Fault;
use onebox_store::LogIndex;
use onebox_store::objects::corruption;

use super::retention::Selection;
use super::{PruneOptions, Tally, overtaken};

/// Uploads the joined chunks of one step. Returns their mark, or `None` if no old chunk is left.
pub(super) fn join(
    archive: &Archive,
    checkpoints: &Selection,
    options: PruneOptions,
    tally: &mut Tally<'_>,
) -> Result<Option<PruneMark>, Fault> {
    let (mut mark, mut group) = (archive.mark.successor(), Vec::<Arc<Chunk>>::new());
    let reader = &mut archive.clone();
    let Some(mut chunk) = chunk_from(reader, archive.first_unjoined())? else { return Ok(None) };
    for _ in 0..options.step_chunks_max {
        // An entry can have a time in the future, if an operator has set log time back since.
        if chunk.end.time > options.before && chunk.end.index >= checkpoints.all_from {
            break;
        }
        let Some(next) = chunk_from(reader, chunk.end.index.next())? else { break };
        // `drop-originals` deletes the whole chunks before a checkpoint.
        let entries = chunk.first()..=chunk.end.index;
        let has_checkpoint = checkpoints.kept.iter().any(|name| entries.contains(&name.index));
        let bytes = group.first().map_or(0, |first| chunk.end.bytes - first.before.bytes);
        if has_checkpoint || bytes > options.chunk_bytes as u64 {
            mark.chunks.extend(upload(archive, &std::mem::take(&mut group), tally)?);
        }
        group.push(std::mem::replace(&mut chunk, next));
        tally.add(|done| done.read_chunks += 1);
    }
    mark.chunks.extend(upload(archive, &group, tally)?);
    let joined = mark.chunks.last().map(|chunk| chunk.last);
    Ok(joined.map(|joined| PruneMark { joined, ..mark }))
}

/// Returns the chunk that begins with an entry, or `None` after the end of the archive.
fn chunk_from(reader: &mut Archive, first: LogIndex) -> Result<Option<Arc<Chunk>>, Fault> {
    let chunk = reader.chunk(first)?.map(|(chunk, _)| chunk);
    if first < reader.first_unjoined() {
        return Err(overtaken(reader));
    }
    if let Some(other) = chunk.as_ref().filter(|chunk| chunk.first() != first) {
        let name = reader.descriptor.chunk_name(other.first());
        return Err(corruption(&name, "the chunk overlaps the previous one"));
    }
    Ok(chunk)
}

/// Uploads chunks as one object, and compares the stored object with them.
fn upload(
    archive: &Archive,
    group: &[Arc<Chunk>],
    tally: &mut Tally<'_>,
) -> Result<Option<JoinedChunk>, Fault> {
    let Some((first, last)) = group.first().zip(group.last()) else { return Ok(None) };
    let joined = JoinedChunk { first: first.first().0, last: last.end.index.0 };
    let name = archive.descriptor.path(&joined.name());
    let entries = || group.iter().flat_map(|chunk| &chunk.entries);
    let content = Chunk::encode(first.before, entries().cloned().collect());
    objects::create_for_pruning(&*archive.store, &name, &content)?;
    match Chunk::read(&*archive.store, &name, first.first())? {
        Some(stored) if stored.end == last.end && stored.entries.iter().eq(entries()) => {
            tally.add(|done| done.joined_chunks += 1);
            Ok(Some(joined))
        }
        None if archive.clone().read_mark()? => Err(overtaken(archive)),
        Some(_) | None => Err(corruption(&name, "the object differs from the chunks it joins")),
    }
}
