//! The archive: the committed entries of a partition and some checkpoints, in an object store.
//!
//! ```text
//! log, checkpoint ──Archiver──► Archive ──ArchivedState──► restore, verify, replay, new nodes
//! ```
//!
//! Invariant: each entry is in exactly one chunk of its timeline. The name of a chunk depends only
//! on its first entry, and the store creates each name once. If two uploaders compete, one of them
//! creates the next chunk and the other one continues after that chunk. Uploaders therefore need
//! neither a lease nor a stored position.
//!
//! A restored cluster has a new timeline. Its older entries stay with the timeline that it
//! continues, its *parent*. A compaction adds a second, shorter stream of the events, and an
//! operator can then give up the entries before a [`Cut`].
//! Pruning replaces old chunks with larger, *joined* ones. FORMAT.md
//! specifies the objects.

#![allow(missing_docs, reason = "some items are public only for onebox-copies")]

pub(crate) mod archiver;
mod copying;
mod cut;
pub mod deletion;
mod give_up;
pub mod lineage;
mod log_end;
pub mod objects;
pub mod prune_mark;
pub(crate) mod reader;
pub mod samples;
pub mod stream;
pub mod upload;

use std::collections::BTreeMap;
use std::sync::Arc;

use onebox_service::{Fault, FaultKind, Time};
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;
use onebox_store::objects::{ObjectStore, corruption};
use onebox_store::{LogHash, LogIndex};
use prost::Message;

pub use self::archiver::{ArchiveConfig, ArchiveStatus};
pub use self::cut::Cut;
pub use self::log_end::LogEnd;
pub use self::objects::{CheckpointName, Descriptor};
use self::objects::{Chunk, Manifest, TIMELINES, newest_first, time_of};
use self::prune_mark::PruneMark;
pub use self::upload::{CheckpointUpload, EntriesUpload};
use crate::capabilities::growth::PARTITIONS_MAX;
use crate::log::encryption::decrypt_rows;
use crate::protocol::peer::SnapshotChunk;
use crate::{PeerId, TimelineId};

/// The names in the root of a store that [`check_timelines`] examines.
const ROOT_NAMES_MAX: usize = 256;

/// The archive of one partition on one timeline.
#[derive(Debug, Clone)]
pub struct Archive {
    pub store: Arc<dyn ObjectStore>,
    pub descriptor: Descriptor,
    /// Has the entries before [`Descriptor::first`].
    pub(crate) parent: Option<Box<Archive>>,
    /// The newest known cut of this timeline.
    pub cut: Option<Cut>,
    /// The newest known mark of this timeline.
    pub mark: Arc<PruneMark>,
    /// The mark of the joined chunk that was read last.
    cached_mark: Arc<PruneMark>,
    /// The chunk that was read last.
    pub(crate) cached: Option<Arc<Chunk>>,
}

/// The last entry of an archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ArchiveEnd {
    /// The index of the entry.
    pub index: LogIndex,
    /// The log hash as of the entry.
    pub hash: LogHash,
    /// The log time as of the entry.
    pub time: Time,
    /// The uncompressed bytes of all entries of this timeline.
    pub bytes: u64,
}

/// Returns the descriptors of all timelines of a partition.
///
/// # Errors
/// Returns the store's fault, or corruption.
pub fn timelines(store: &dyn ObjectStore, partition: u32) -> Result<Vec<Descriptor>, Fault> {
    let names = store.list(TIMELINES, "", usize::MAX)?;
    let names = names.iter().filter(|name| name.ends_with(&format!("-{partition}")));
    names.map(|name| objects::require(store, &format!("{TIMELINES}/{name}"))).collect()
}

/// Checks that each timeline with entries has the descriptor of its first partition. Otherwise an
/// older timeline could pass for the only one.
///
/// # Errors
/// Returns the store's fault, or corruption.
pub fn check_timelines(store: &Arc<dyn ObjectStore>) -> Result<(), Fault> {
    let mut after = String::new();
    for _ in 0..ROOT_NAMES_MAX {
        let name = store.list("", &after, 1)?.pop().unwrap_or_default();
        let folder = name.split('/').next().unwrap_or_default();
        // The name of a timeline has hexadecimal digits.
        if folder.is_empty() || folder >= "g" {
            break;
        }
        if let Ok(timeline) = u32::from_str_radix(folder, 16) {
            check_descriptor(store, TimelineId(timeline), 0)?;
        }
        // The character 0 follows the slash, so the next listing skips the objects of this folder.
        after = format!("{folder}0");
    }
    Ok(())
}

/// An uploader creates the descriptor before the first chunk, so a chunk proves its loss.
fn check_descriptor(
    store: &Arc<dyn ObjectStore>,
    timeline: TimelineId,
    partition: u32,
) -> Result<(), Fault> {
    let archive = Archive::alone(store, Descriptor::new("", timeline, partition, 1));
    if archive.newest_chunk(LogIndex(u64::MAX))?.is_some() {
        objects::require::<Descriptor>(&**store, &Descriptor::name(timeline, partition))?;
    }
    Ok(())
}

impl Archive {
    /// Opens the archives of the partitions that a timeline has added after the descriptor of its
    /// first partition. One that has not uploaded anything is empty, or absent if no later one has.
    ///
    /// # Errors
    /// Returns the store's fault, or corruption.
    pub fn open_added(
        store: &Arc<dyn ObjectStore>,
        first: &Descriptor,
    ) -> Result<Vec<Archive>, Fault> {
        let (timeline, names) =
            (TimelineId(first.timeline), store.list(TIMELINES, "", usize::MAX)?);
        let exists = |partition: &u32| names.contains(&format!("{timeline}-{partition}"));
        let last = (0..PARTITIONS_MAX).rfind(exists).unwrap_or(0);
        for partition in (first.partitions..=last + 1).filter(|partition| !exists(partition)) {
            check_descriptor(store, timeline, partition)?;
        }
        let open = |partition| {
            let empty = Descriptor::new(&first.service, timeline, partition, first.partitions);
            Ok(Archive::open(store, timeline, partition)?.unwrap_or(Archive::alone(store, empty)))
        };
        (first.partitions + first.added..=last).map(open).collect()
    }

    /// Opens the partitions of a timeline that have uploaded anything.
    ///
    /// # Errors
    /// Returns the store's fault, or corruption.
    pub fn open_begun(
        store: &Arc<dyn ObjectStore>,
        timeline: TimelineId,
    ) -> Result<BTreeMap<u32, Archive>, Fault> {
        let mut archives = BTreeMap::new();
        for partition in 0..PARTITIONS_MAX {
            match Archive::open(store, timeline, partition)? {
                Some(archive) => drop(archives.insert(partition, archive)),
                None => check_descriptor(store, timeline, partition)?,
            }
        }
        Ok(archives)
    }

    /// Opens an archive. Returns `None` if the timeline has not uploaded anything.
    ///
    /// # Errors
    /// Returns the store's fault, or corruption.
    pub fn open(
        store: &Arc<dyn ObjectStore>,
        timeline: TimelineId,
        partition: u32,
    ) -> Result<Option<Archive>, Fault> {
        let descriptor = objects::read(&**store, &Descriptor::name(timeline, partition))?;
        descriptor.map(|descriptor| Archive::with_parent(store, descriptor)).transpose()
    }

    /// The parent is a timeline with the same log hash before the first entry of the descriptor.
    /// If the parent has given up that entry, the log hashes are equal at its cut.
    pub fn with_parent(
        store: &Arc<dyn ObjectStore>,
        descriptor: Descriptor,
    ) -> Result<Archive, Fault> {
        let mut own = Archive::alone(store, descriptor.clone());
        own.read_cut()?;
        own.read_mark()?;
        let (before, hash) = descriptor.start();
        if before.0 == 0 || own.cut.is_some() {
            return Ok(own);
        }
        let mut others = timelines(&**store, descriptor.partition)?;
        others.retain(|other| other.service == descriptor.service);
        others.sort_by_key(|other| other.first);
        for other in others.iter().filter(|other| other.first <= before.0) {
            if Archive::alone(store, other.clone()).hash_at(before)? == Some(hash) {
                let parent = Some(Box::new(Archive::with_parent(store, other.clone())?));
                return Ok(Archive { parent, ..own });
            }
        }
        for other in others {
            let mut other = Archive::alone(store, other);
            other.read_cut()?;
            // A replacement of an archive begins at its cut, so a parent can begin after its child.
            let Some((last, cut_hash)) = other.cut.as_ref().map(Cut::start) else { continue };
            if last >= before && own.hash_at(last)? == Some(cut_hash) {
                other.read_mark()?;
                return Ok(Archive { parent: Some(Box::new(other)), ..own });
            }
        }
        Ok(own)
    }

    pub fn alone(store: &Arc<dyn ObjectStore>, descriptor: Descriptor) -> Archive {
        Archive {
            store: Arc::clone(store),
            descriptor,
            parent: None,
            cut: None,
            mark: Arc::default(),
            cached_mark: Arc::default(),
            cached: None,
        }
    }

    /// Creates the object that makes a leader of this timeline log a fence. The first object stays.
    ///
    /// # Errors
    /// Returns the store's fault.
    pub fn fence(&self, successor: PeerId) -> Result<(), Fault> {
        objects::create(&*self.store, &self.descriptor.fence_name(), &successor.0.encode_to_vec())
            .map(drop)
    }

    /// Returns true if the timeline has such an object.
    ///
    /// # Errors
    /// Returns the store's fault.
    pub fn is_fenced(&self) -> Result<bool, Fault> {
        Ok(self.store.get(&self.descriptor.fence_name())?.is_some())
    }

    /// Returns the description of the timeline.
    pub fn descriptor(&self) -> &Descriptor {
        &self.descriptor
    }

    /// Returns the entry before the oldest archived one, and the log hash as of that entry. The
    /// entry is 0 unless a parent is missing, or entries are given up.
    pub fn start(&self) -> (LogIndex, LogHash) {
        self.owner(LogIndex(0)).own_start()
    }

    pub(crate) fn own_start(&self) -> (LogIndex, LogHash) {
        self.cut.as_ref().map_or_else(|| self.descriptor.start(), Cut::start)
    }

    /// Returns the first entry of this timeline that is neither joined nor given up.
    pub fn first_unjoined(&self) -> LogIndex {
        self.joined().max(self.own_start().0).next()
    }

    /// Like [`Archive::start`], but 0 if entries are given up. No node needs to keep such entries.
    pub(crate) fn lost_until(&self) -> LogIndex {
        Some(self.start().0).filter(|start| *start > self.given_up()).unwrap_or_default()
    }

    /// Returns the timeline that has the entries before the first one of this timeline.
    pub fn parent(&self) -> Option<TimelineId> {
        self.parent.as_ref().map(|parent| TimelineId(parent.descriptor.timeline))
    }

    pub(crate) fn lacks_parent(&self) -> bool {
        self.lost_until().0 > 0
    }

    /// Returns the timeline that has uploaded an entry.
    pub fn timeline_of(&self, index: LogIndex) -> TimelineId {
        TimelineId(self.owner(index).descriptor.timeline)
    }

    pub(crate) fn owner(&self, index: LogIndex) -> &Archive {
        match &self.parent {
            Some(parent) if index.0 < self.descriptor.first => parent.owner(index),
            Some(_) | None => self,
        }
    }

    /// Returns the last archived entry.
    ///
    /// # Errors
    /// Returns the store's fault, or corruption.
    pub fn end(&mut self) -> Result<ArchiveEnd, Fault> {
        let (index, hash) = self.descriptor.start();
        let empty = ArchiveEnd { index, hash, ..ArchiveEnd::default() };
        Ok(self.seek(LogIndex(u64::MAX))?.map_or(empty, |chunk| chunk.end))
    }

    /// Returns the entries from `from` on: at least one, then as many of the same chunk as fit
    /// `bytes_max` bytes. Returns no entries if `from` is before the start or after the end.
    ///
    /// # Errors
    /// Returns the store's fault, or corruption. A missing chunk is corruption. A read of an entry
    /// that is given up fails too, so that no reader mistakes a new cut for the end.
    pub fn entries(&mut self, from: LogIndex, bytes_max: usize) -> Result<Vec<LogEntry>, Fault> {
        let Some((chunk, last)) = self.chunk(from)? else {
            let is_given_up = (LogIndex(1)..=self.given_up()).contains(&from);
            return if is_given_up { Err(self.missing_chunk(from)) } else { Ok(Vec::new()) };
        };
        let mut bytes = 0;
        let fits = |entry: &&LogEntry| {
            bytes += entry.data.len();
            entry.index <= last && (entry.index == from || bytes <= bytes_max)
        };
        let entries = chunk.entries.iter().skip((from.0 - chunk.first().0) as usize);
        Ok(entries.take_while(fits).cloned().collect())
    }

    /// Returns the log hash as of an entry, or `None` if the archive does not reach the entry.
    ///
    /// # Errors
    /// Returns the store's fault, or corruption.
    pub fn hash_at(&mut self, index: LogIndex) -> Result<Option<LogHash>, Fault> {
        let at_start = |archive: &Archive| {
            let (before, hash) = archive.owner(index.next()).own_start();
            (index == before).then_some(hash)
        };
        if let Some(hash) = at_start(self) {
            return Ok(Some(hash));
        }
        // The search may find a new cut.
        Ok(self.chunk(index)?.map(|(chunk, _)| chunk.hash_at(index)).or_else(|| at_start(self)))
    }

    /// Returns the log time as of an archived entry, or 0 if no entry up to it has a time.
    ///
    /// # Errors
    /// Returns the store's fault, or corruption.
    pub fn time_at(&mut self, index: LogIndex) -> Result<Time, Fault> {
        for index in (self.start().0.next().0..=index.0).rev() {
            if let Some(time) = self.entries(LogIndex(index), 0)?.first().and_then(time_of) {
                return Ok(time);
            }
        }
        Ok(Time(0))
    }

    /// Downloads and verifies the chunks with these entries, unless they are given up.
    pub fn check_chunks(&mut self, first: LogIndex, last: LogIndex) -> Result<(), Fault> {
        let mut next = first.max(self.given_up().next());
        while next <= last {
            let chunk = self.chunk(next)?;
            next = chunk.ok_or_else(|| self.missing_chunk(next))?.1.next();
        }
        Ok(())
    }

    pub fn missing_chunk(&self, index: LogIndex) -> Fault {
        let last = self.given_up();
        if index <= last {
            let detail = format!(
                "entry {index} is needed, and the entries up to {last} are given up; begin with a \
                 later checkpoint (see docs/operate/compaction.md#give-up-the-originals)"
            );
            return self.fault("read", detail);
        }
        let mut what = format!("the chunk with entry {index} is missing");
        let has_object = |folder: &str, after: &str| {
            self.store.list(&self.descriptor.path(folder), after, 1).is_ok_and(|it| !it.is_empty())
        };
        if index > self.joined() && has_object("joined", &format!("{:020}", index.0)) {
            what += &format!(", or the mark {}", self.mark_name(self.mark.number + 1));
        }
        if index == self.own_start().0.next() && has_object("streams", "") {
            what += &format!(", or the newest object below {}", self.descriptor.path("cuts"));
        }
        let folder = if index <= self.joined() { "joined" } else { "entries" };
        corruption(&self.descriptor.path(folder), &what)
    }

    /// Returns the chunk with an entry, and the last entry of the chunk that this timeline shares.
    pub fn chunk(&mut self, index: LogIndex) -> Result<Option<(Arc<Chunk>, LogIndex)>, Fault> {
        let (before, _) = self.own_start();
        if index <= before {
            let Some(parent) = &mut self.parent else { return Ok(None) };
            return Ok(parent.chunk(index)?.map(|(chunk, last)| (chunk, last.min(before))));
        }
        let contains = |chunk: &Arc<Chunk>| index <= chunk.end.index;
        let mut found = self.seek(index)?.filter(contains);
        if found.is_none()
            && (index <= self.joined() || self.newest_chunk(LogIndex(u64::MAX))? > Some(index))
        {
            self.read_cut()?;
            if index <= self.own_start().0 {
                return Ok(None);
            }
            // An uploader may have created both chunks since the first search.
            found = self.seek(index)?.filter(contains);
            if found.is_none() {
                return Err(self.missing_chunk(index));
            }
        }
        Ok(found.map(|chunk| (Arc::clone(&chunk), chunk.end.index)))
    }

    /// Returns the last chunk of this timeline that begins at or before an entry.
    pub(crate) fn seek(&mut self, index: LogIndex) -> Result<Option<Arc<Chunk>>, Fault> {
        let contains = |chunk: &Arc<Chunk>| (chunk.first()..=chunk.end.index).contains(&index);
        while !self.cached.as_ref().is_some_and(contains) {
            if index <= self.joined() {
                self.cached = self.read_joined(index)?;
                break;
            }
            self.seek_unjoined(index)?;
            // A mark precedes each deletion. Without a new mark, the search has missed no chunk.
            if !self.cached.as_ref().is_some_and(contains) && !self.read_mark()? {
                break;
            }
        }
        Ok(self.cached.clone())
    }

    fn seek_unjoined(&mut self, index: LogIndex) -> Result<(), Fault> {
        let is_near =
            |chunk: &Arc<Chunk>| (chunk.first()..=chunk.end.index.next()).contains(&index);
        if !self.cached.as_ref().is_some_and(is_near) {
            // A stalled uploader may have created an older chunk again, with another end.
            let first = self.newest_chunk(index)?.unwrap_or_default().max(self.first_unjoined());
            self.cached = self.read_chunk(first)?;
            // The repair of a damaged archive can remove all later chunks.
            if self.cached.is_none() && self.joined() > self.own_start().0 {
                self.cached = self.read_joined(self.joined())?;
            }
        }
        // A listing may lack new objects, so the names of the following chunks decide.
        while let Some(end) = self.cached.as_ref().map(|chunk| chunk.end)
            && end.index < index
            && let Some(next) = self.read_chunk(end.index.next())?
        {
            next.check_continues(end, &self.descriptor.chunk_name(next.first()))?;
            self.cached = Some(next);
        }
        Ok(())
    }

    /// Returns the first entry of the last listed chunk that begins at or before an entry.
    pub(crate) fn newest_chunk(&self, index: LogIndex) -> Result<Option<LogIndex>, Fault> {
        let names = self.store.list(&self.descriptor.path("entries"), &newest_first(index), 1)?;
        Ok(names.first().and_then(|name| name.split_once('-')?.1.parse().ok()).map(LogIndex))
    }

    pub(crate) fn read_chunk(&self, first: LogIndex) -> Result<Option<Arc<Chunk>>, Fault> {
        Ok(Chunk::read(&*self.store, &self.descriptor.chunk_name(first), first)?.map(Arc::new))
    }

    /// Returns the complete checkpoints, including those of the parents, the newest first.
    ///
    /// # Errors
    /// Returns the store's fault.
    pub fn checkpoints(&self) -> Result<Vec<CheckpointName>, Fault> {
        let mut checkpoints = self.own_checkpoints(usize::MAX)?;
        if let Some(parent) = &self.parent {
            let older = parent.checkpoints()?.into_iter();
            checkpoints.extend(older.filter(|name| name.index.0 < self.descriptor.first));
        }
        Ok(checkpoints)
    }

    pub fn own_checkpoints(&self, count: usize) -> Result<Vec<CheckpointName>, Fault> {
        let names = self.store.list(&self.descriptor.path("checkpoints"), "", count)?;
        let oldest = self.cut.as_ref().map_or(LogIndex(0), Cut::oldest_state);
        let names = names.iter().filter_map(|name| CheckpointName::parse(name));
        Ok(names.filter(|it| it.index >= oldest && self.mark.keeps_checkpoint(it.index)).collect())
    }

    pub fn manifest(&self, name: CheckpointName) -> Result<Manifest, Fault> {
        let owner = self.owner(name.index);
        owner.read_of_checkpoint(name.index, &owner.descriptor.manifest_name(name))
    }

    pub fn rows(
        &self,
        keys: &Keys,
        manifest: &Manifest,
        part: usize,
    ) -> Result<SnapshotChunk, Fault> {
        let index = manifest.name().index;
        let owner = self.owner(index);
        let name = owner.descriptor.part_name(manifest, part);
        decrypt_rows(keys, owner.read_of_checkpoint(index, &name)?)
    }

    pub fn fault(&self, operation: &'static str, detail: impl Into<String>) -> Fault {
        Fault::new(FaultKind::Archive, operation, self.descriptor.path(""), detail)
    }
}
