//! Prunes the old part of an archive: joins its chunks, thins out its checkpoints, and deletes its
//! samples and the remains of interrupted uploads. Every entry stays.
//!
//! ```text
//! each step:  upload and read back what stays ──► create the next mark ──► delete what it hides
//! ```
//!
//! Invariant: a chunk or a checkpoint is deleted only after a [`PruneMark`] hides it. The store
//! creates each mark once, so only one of two competing commands completes a step. An interruption
//! leaves only unused objects, which the next command deletes.

mod joining;
mod retention;
mod sweep;

use std::num::NonZeroU64;

use onebox_replica::TimelineId;
use onebox_replica::archive::objects::{self, Manifest};
use onebox_replica::archive::prune_mark::PruneMark;
use onebox_replica::archive::{self, Archive, CheckpointName};
use onebox_replica::protocol::peer::SnapshotChunk;
use onebox_service::{Fault, FaultKind, Format, Time};
use onebox_store::LogIndex;
use prost::Message;

use self::retention::Selection;
use super::StreamManifest;

/// The choices of the operator, and the sizes of the work.
#[derive(Debug, Clone, Copy)]
pub struct PruneOptions {
    /// The part of the archive after this log time stays as it is.
    pub before: Time,
    /// The first checkpoint in each period of this length stays.
    pub checkpoint_period_micros: NonZeroU64,
    /// The uncompressed size of a joined chunk.
    pub chunk_bytes: usize,
    /// The chunks that one step joins. An interruption loses the work of one step.
    pub step_chunks_max: usize,
}

/// The work that pruning has done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Pruned {
    /// The chunks that were joined.
    pub read_chunks: u64,
    /// The joined chunks that replace them.
    pub joined_chunks: u64,
    /// The deleted objects of all kinds.
    pub deleted_objects: u64,
}

/// The plan to prune the archive of one partition on one timeline.
#[derive(Debug)]
pub struct Pruning {
    archive: Archive,
    options: PruneOptions,
    streams: Vec<StreamManifest>,
    checkpoints: Selection,
}

/// Counts the work, and reports each change.
struct Tally<'t> {
    done: Pruned,
    progress: &'t mut dyn FnMut(Pruned),
}

impl Tally<'_> {
    fn add(&mut self, change: impl FnOnce(&mut Pruned)) {
        change(&mut self.done);
        (self.progress)(self.done);
    }
}

impl Pruning {
    /// Selects the checkpoints. Changes nothing.
    ///
    /// # Errors
    /// The store failed. The fault has the kind `Version` if builds that cannot read joined chunks
    /// may still use the archive.
    pub fn plan(archive: Archive, options: PruneOptions) -> Result<Pruning, Fault> {
        check_format(&archive)?;
        let streams = archive.own_streams()?;
        let mut needed = Vec::from_iter(streams.iter().map(|stream| stream.checkpoint().index));
        for other in archive::timelines(&*archive.store, archive.descriptor.partition)? {
            let other = Archive::with_parent(&archive.store, other)?;
            if other.parent() == Some(TimelineId(archive.descriptor.timeline)) {
                check_format(&other)?;
                needed.push(other.descriptor.start().0);
            }
        }
        let listed = archive.own_checkpoints(usize::MAX)?;
        // Its rows would count as an interrupted upload, and no entries can rebuild them.
        if let Some(oldest) = archive.cut.as_ref().map(|cut| cut.oldest_state())
            && listed.iter().all(|name| name.index != oldest)
        {
            let detail =
                "the checkpoint that replaces the dropped originals is missing; put it back";
            return Err(archive.fault("prune", detail));
        }
        needed.extend(first_of_layouts(&archive, listed.clone(), options.before)?);
        let checkpoints = Selection::of(listed, &needed, options);
        Ok(Pruning { archive, options, streams, checkpoints })
    }

    /// Returns the checkpoints that stay, the oldest first.
    pub fn kept_checkpoints(&self) -> &[CheckpointName] {
        &self.checkpoints.kept
    }

    /// Returns the checkpoints that [`Pruning::run`] deletes, the oldest first.
    pub fn deleted_checkpoints(&self) -> &[CheckpointName] {
        &self.checkpoints.deleted
    }

    /// Prunes the archive.
    ///
    /// # Errors
    /// The store failed, an object that must stay is damaged, or another command has changed the
    /// archive since the plan. A new plan continues the work.
    pub fn run(mut self, progress: &mut dyn FnMut(Pruned)) -> Result<Pruned, Fault> {
        let tally = &mut Tally { done: Pruned::default(), progress };
        sweep::chunks_and_samples(&self.archive, tally)?;
        while let Some(mark) = joining::join(&self.archive, &self.checkpoints, self.options, tally)?
        {
            self.publish(mark)?;
            sweep::chunks_and_samples(&self.archive, tally)?;
        }
        if let Some(mark) = self.checkpoints.mark_after(&self.archive.mark) {
            self.check_replacements()?;
            self.publish(mark)?;
        }
        sweep::checkpoints(&self.archive, tally)?;
        // An operator may have replaced a damaged stream since the plan.
        sweep::unpublished_streams(&self.archive, &self.archive.own_streams()?, tally)?;
        Ok(tally.done)
    }

    /// Reads the objects that restores need instead of the deleted checkpoints.
    fn check_replacements(&self) -> Result<(), Fault> {
        let replacements = self.checkpoints.replacements();
        for name in replacements {
            let manifest = own_manifest(&self.archive, *name)?;
            for part in 0..manifest.parts.len() {
                let part = self.archive.descriptor.part_name(&manifest, part);
                self.archive.read_of_checkpoint::<SnapshotChunk>(name.index, &part)?;
            }
        }
        let [first, .., last] = replacements else { return Ok(()) };
        self.archive.clone().check_chunks(first.index.next(), last.index)
    }

    /// Creates a mark, unless the plan is outdated.
    fn publish(&mut self, mark: PruneMark) -> Result<(), Fault> {
        let mut current = self.archive.clone();
        current.read_cut()?;
        let last_stream = self.streams.last().map_or(0, |stream| stream.number);
        if current.cut != self.archive.cut || current.last_stream_number()? != last_stream {
            return Err(overtaken(&current));
        }
        let (store, name) = (&*current.store, current.mark_name(mark.number));
        // The client of a store repeats an upload whose response was lost.
        if !objects::create_for_pruning(store, &name, &mark.encode_to_vec())?
            && objects::require::<PruneMark>(store, &name)? != mark
        {
            return Err(overtaken(&current));
        }
        self.archive.adopt_mark(mark);
        Ok(())
    }
}

/// Lists the first checkpoint of each deployment. Its Rust build cannot start at an earlier one, and the
/// previous build cannot pass the end of that deployment.
fn first_of_layouts(
    archive: &Archive,
    mut listed: Vec<CheckpointName>,
    before: Time,
) -> Result<Vec<LogIndex>, Fault> {
    listed.sort_by_key(|name| name.index);
    let (mut firsts, mut since) = (Vec::new(), 0);
    for name in listed.into_iter().filter(|name| name.time <= before) {
        match own_manifest(archive, name) {
            Ok(manifest) if manifest.layout_since != since => {
                since = manifest.layout_since;
                firsts.push(name.index);
            }
            Err(fault) if fault.kind != FaultKind::Corruption => return Err(fault),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(firsts)
}

fn overtaken(archive: &Archive) -> Fault {
    archive.fault("prune", "another command has pruned or compacted the archive meanwhile")
}

fn own_manifest(archive: &Archive, name: CheckpointName) -> Result<Manifest, Fault> {
    archive.read_of_checkpoint(name.index, &archive.descriptor.manifest_name(name))
}

/// A checkpoint of format 4 proves that all nodes of a timeline read marks.
fn check_format(archive: &Archive) -> Result<(), Fault> {
    if let Some(newest) = archive.own_checkpoints(1)?.pop()
        && Format::from_field(own_manifest(archive, newest)?.head.format) >= Format::V4
    {
        return Ok(());
    }
    let detail = format!(
        "timeline {} has no checkpoint of format 4, and older releases cannot read a pruned \
         archive; run `cluster format activate` and `backup --to URL` for its cluster",
        TimelineId(archive.descriptor.timeline)
    );
    Err(Fault::new(FaultKind::Version, "prune", archive.descriptor.path(""), detail))
}
