//! The timelines that continue another one, and the fences that leave only one of them running.
//!
//! Invariant: a successor is recorded before it fences its original, and before its first upload. A
//! later fence therefore finds each cluster that could accept writes in place of the original.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use onebox_service::{Fault, FaultKind};
use onebox_store::LogIndex;
use onebox_store::objects::ObjectStore;

use super::objects::{self, TIMELINES, time_of};
use super::{Archive, ArchiveEnd, Descriptor};
use crate::{PeerId, TimelineId};

/// The folder, in the first partition, with an empty object for each successor.
const SUCCESSORS: &str = "successors";

/// The record of an archive about one timeline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchivedTimeline {
    pub id: TimelineId,
    pub is_fenced: bool,
    /// The first entry of the newest chunk, for each partition that has begun its archive.
    pub newest_chunks: BTreeMap<u32, Option<LogIndex>>,
    /// The ends of the partitions whose newest chunk is intact.
    pub ends: BTreeMap<u32, ArchiveEnd>,
    /// The longest time that one of the newest chunks covers, in microseconds.
    pub chunk_micros: u64,
}

impl ArchivedTimeline {
    /// Returns a timeline that has uploaded nothing.
    #[must_use]
    pub fn new(id: TimelineId) -> ArchivedTimeline {
        let (newest_chunks, ends) = Default::default();
        ArchivedTimeline { id, is_fenced: false, newest_chunks, ends, chunk_micros: 0 }
    }

    /// Reads a timeline.
    ///
    /// # Errors
    /// The store has failed.
    pub fn read(store: &Arc<dyn ObjectStore>, id: TimelineId) -> Result<ArchivedTimeline, Fault> {
        let mut timeline = ArchivedTimeline::new(id);
        timeline.is_fenced = unopened(store, id, 0).is_fenced()?;
        let prefix = format!("{id}-");
        for name in store.list(TIMELINES, &prefix, usize::MAX)? {
            let Some(Ok(partition)) = name.strip_prefix(&prefix).map(str::parse) else { continue };
            let newest = unopened(store, id, partition).newest_chunk(LogIndex(u64::MAX))?;
            timeline.newest_chunks.insert(partition, newest);
            // A restore of an earlier moment must not fail because the end is damaged.
            let archive = Archive::open(store, id, partition).ok().flatten();
            if let Some(Ok(Some(chunk))) = archive.map(|mut it| it.seek(LogIndex(u64::MAX))) {
                let first = chunk.entries.iter().find_map(time_of).unwrap_or(chunk.end.time);
                let micros = chunk.end.time.0.saturating_sub(first.0);
                timeline.chunk_micros = timeline.chunk_micros.max(micros);
                timeline.ends.insert(partition, chunk.end);
            }
        }
        Ok(timeline)
    }

    /// Returns true if a cluster of this timeline has run with the archive.
    #[must_use]
    pub fn has_begun(&self) -> bool {
        !self.newest_chunks.is_empty()
    }
}

/// Returns the timelines that continue one, directly or through others.
///
/// # Errors
/// The store has failed.
pub fn successors(
    store: &Arc<dyn ObjectStore>,
    original: TimelineId,
) -> Result<Vec<ArchivedTimeline>, Fault> {
    let unrecorded = unrecorded_successors(store)?;
    let mut found = BTreeSet::from([original]);
    let mut unread = vec![original];
    while let Some(next) = unread.pop() {
        let children = unrecorded.iter().filter(|it| it.0 == next).map(|it| it.1);
        let all = recorded_successors(store, next)?.into_iter().chain(children);
        unread.extend(all.filter(|it| found.insert(*it)));
    }
    found.remove(&original);
    found.into_iter().map(|id| ArchivedTimeline::read(store, id)).collect()
}

fn recorded_successors(
    store: &Arc<dyn ObjectStore>,
    original: TimelineId,
) -> Result<Vec<TimelineId>, Fault> {
    let folder = unopened(store, original, 0).descriptor.path(SUCCESSORS);
    Ok(store.list(&folder, "", usize::MAX)?.iter().filter_map(|name| parse_id(name)).collect())
}

/// Returns pairs of an original and its successor. Release 0.3.0 records no successors, but those
/// that it has restored from the archive have a parent.
///
/// A parent is any timeline with the earlier entries, so it can be a later one that has uploaded
/// them from a backup. A record therefore takes precedence.
fn unrecorded_successors(
    store: &Arc<dyn ObjectStore>,
) -> Result<Vec<(TimelineId, TimelineId)>, Fault> {
    let mut recorded = BTreeMap::new();
    for name in store.list(TIMELINES, "", usize::MAX)? {
        if let Some(id) = name.strip_suffix("-0").and_then(parse_id) {
            recorded.insert(id, recorded_successors(store, id)?);
        }
    }
    let mut pairs = Vec::new();
    for (&id, own) in recorded.iter().filter(|it| !recorded.values().flatten().any(|id| id == it.0))
    {
        let descriptor = objects::require::<Descriptor>(&**store, &Descriptor::name(id, 0));
        match descriptor.and_then(|it| Archive::with_parent(store, it)) {
            Ok(it) => pairs.extend(it.parent().filter(|it| !own.contains(it)).zip(Some(id))),
            // A damaged timeline must not prevent the restore of another one.
            Err(Fault { kind: FaultKind::Corruption | FaultKind::Version, .. }) => {}
            Err(fault) => return Err(fault),
        }
    }
    Ok(pairs)
}

fn parse_id(name: &str) -> Option<TimelineId> {
    u32::from_str_radix(name, 16).ok().map(TimelineId)
}

/// Returns an unfenced timeline, other than `own`, that has taken the place of a fenced one.
///
/// # Errors
/// The store has failed.
pub fn rival(
    store: &Arc<dyn ObjectStore>,
    original: TimelineId,
    own: TimelineId,
) -> Result<Option<TimelineId>, Fault> {
    if !unopened(store, original, 0).is_fenced()? {
        return Ok(None);
    }
    let live = successors(store, original)?.into_iter().filter(|it| !it.is_fenced);
    Ok(live.map(|it| it.id).find(|it| *it != own))
}

/// Records that one timeline continues another one, if the archive has that other one.
///
/// # Errors
/// The store has failed.
pub fn record_successor(
    store: &Arc<dyn ObjectStore>,
    original: TimelineId,
    successor: TimelineId,
) -> Result<(), Fault> {
    if store.get(&Descriptor::name(original, 0))?.is_none() {
        return Ok(());
    }
    let name = unopened(store, original, 0).descriptor.path(&format!("{SUCCESSORS}/{successor}"));
    objects::create(&**store, &name, &[]).map(drop)
}

/// Fences the first partitions of a timeline, which need not have uploaded anything.
///
/// # Errors
/// The store has failed.
pub fn fence(
    store: &Arc<dyn ObjectStore>,
    timeline: TimelineId,
    partitions: u32,
    successor: PeerId,
) -> Result<(), Fault> {
    (0..partitions).try_for_each(|it| unopened(store, timeline, it).fence(successor))
}

/// Returns an archive that is good only for the names of its objects.
fn unopened(store: &Arc<dyn ObjectStore>, timeline: TimelineId, partition: u32) -> Archive {
    Archive::alone(store, Descriptor::new("", timeline, partition, 1))
}
