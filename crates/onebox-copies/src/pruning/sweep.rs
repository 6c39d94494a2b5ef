//! Deletes the objects that no reader uses. Each function can be repeated, and is also correct with
//! an outdated mark or an incomplete listing.

use std::collections::BTreeSet;

use onebox_replica::archive::deletion::{Deletion, older_than};
use onebox_replica::archive::stream::parts_folder;
use onebox_replica::archive::{Archive, CheckpointName};
use onebox_service::Fault;
use onebox_service::mutant::mutant;
use onebox_store::LogIndex;

use super::Tally;
use crate::StreamManifest;

/// Deletes the chunks that are joined, their samples, and the joined chunks of interrupted steps.
pub(super) fn chunks_and_samples(archive: &Archive, tally: &mut Tally<'_>) -> Result<(), Fault> {
    let progress = &mut |_| tally.add(|done| done.deleted_objects += 1);
    let (mut deletion, mark) = (Deletion::new(archive, progress), &archive.mark);
    let mut first_kept = archive.joined().next();
    if mutant("chunk deleted that is not joined") {
        first_kept = first_kept.next();
    }
    deletion.delete("entries", &older_than(first_kept), |_| true)?;
    // A sample of the last joined entry can be as new as the next entry.
    let samples_end = format!("{:020}", mark.joined);
    deletion.delete("samples", "", |name| name < samples_end.as_str())?;

    // No other mark has a chunk that ends among the entries of this mark.
    let Some(first) = mark.chunks.first() else { return Ok(()) };
    let [after, end] = [first.first, mark.joined + 1].map(|entry| format!("{entry:020}"));
    let used = BTreeSet::from_iter(mark.chunks.iter().map(|chunk| chunk.name()));
    deletion.delete_matching("joined", &after, |name| {
        name < end.as_str() && !used.contains(&format!("joined/{name}"))
    })
}

/// Deletes the hidden checkpoints, also those whose upload has never ended.
pub(super) fn checkpoints(archive: &Archive, tally: &mut Tally<'_>) -> Result<(), Fault> {
    let progress = &mut |_| tally.add(|done| done.deleted_objects += 1);
    let (mut deletion, mark) = (Deletion::new(archive, progress), &archive.mark);
    deletion.delete_matching("checkpoints", "", |name| {
        CheckpointName::parse(name).is_some_and(|name| !mark.keeps_checkpoint(name.index))
    })?;
    // A store lists either the subfolders, or the objects in them.
    let names = archive.store.list(&archive.descriptor.path("rows"), "", usize::MAX)?;
    let folders = names.iter().filter_map(|name| name.split('/').next()?.parse::<u64>().ok());
    for index in BTreeSet::from_iter(folders) {
        let mut is_hidden = !mark.keeps_checkpoint(LogIndex(index));
        if mutant("rows of an older kept checkpoint deleted") {
            is_hidden = index < mark.checkpoints_from;
        }
        if is_hidden {
            deletion.delete(&format!("rows/{index}"), "", |_| true)?;
        }
    }
    Ok(())
}

/// Deletes the parts of compactions whose number another compaction has published.
pub(super) fn unpublished_streams(
    archive: &Archive,
    published: &[StreamManifest],
    tally: &mut Tally<'_>,
) -> Result<(), Fault> {
    let progress = &mut |_| tally.add(|done| done.deleted_objects += 1);
    let mut deletion = Deletion::new(archive, progress);
    published.iter().try_for_each(|stream| {
        let own = stream.part_prefix();
        deletion.delete_matching(&parts_folder(stream.number), "", |name| !name.starts_with(&own))
    })
}
