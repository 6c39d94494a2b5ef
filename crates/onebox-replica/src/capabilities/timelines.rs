//! Timelines, and the pause of outgoing work.
//!
//! A restored backup and a recovered cluster continue a log with other entries than the original
//! cluster. The same log index then stands for two entries. Each cluster therefore has a timeline
//! of its own, and every position names its timeline:
//!
//! ```text
//! timeline a   1 ── 2 ── 3 ── 4 ── 5
//! timeline b             └─ 4' ── 5' ── 6'     restored from a backup as of entry 3
//! ```
//!
//! Invariant: a position of an ended timeline is valid only up to the last entry that the current
//! timeline continues. Here, position 3 of timeline a is valid on timeline b, position 4 is not.
//!
//! A new timeline begins with outgoing work paused, because the original cluster may still be
//! running, or may have done the same work already. FORMAT.md has the layouts of the rows.

#![allow(missing_docs, reason = "some items are public only for onebox-copies")]

pub(crate) mod begun_archive;
pub(crate) mod commands;
mod copy_mark;
pub(crate) mod given_up;
pub(crate) mod restore_time;
pub(crate) mod time_reset;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;

use onebox_service::keyspace::{self, PLATFORM_TABLE};
use onebox_service::mutant::mutant;
use onebox_service::{Fault, FaultKind, Key, Keyspace, KeyspaceMut, TenantId, row_numbers};
use onebox_store::LogIndex;

pub use self::begun_archive::BegunArchive;
pub use self::commands::{PauseOutgoing, ResumeOutgoing};
pub use self::copy_mark::{CopyMark, is_copy};
pub use self::time_reset::{ResetTime, reset_time};
use crate::PeerId;

/// Ended timelines that a state keeps. At the limit, the oldest one is removed, and its positions
/// are invalid from then on.
const ENDED_TIMELINES_MAX: usize = 64;

/// Identifies a timeline: the first 8 hexadecimal digits of its cluster's name, which is random.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TimelineId(pub u32);

impl fmt::Display for TimelineId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.0)
    }
}

/// A timeline that another one continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EndedTimeline {
    /// The timeline.
    pub id: TimelineId,
    /// The last entry that both timelines have.
    pub last: LogIndex,
}

/// The length of an encoded [`EndedTimeline`].
const ENDED_BYTES: usize = 12;

impl EndedTimeline {
    /// Encodes the timeline as the request of a log record.
    pub(crate) fn encode(&self) -> [u8; ENDED_BYTES] {
        let mut bytes = [0; ENDED_BYTES];
        bytes[..4].copy_from_slice(&self.id.0.to_be_bytes());
        bytes[4..].copy_from_slice(&self.last.0.to_be_bytes());
        bytes
    }

    /// Decodes the request of a log record. Returns `None` if its length is wrong.
    pub(crate) fn decode(request: &[u8]) -> Option<EndedTimeline> {
        let (id, last) = request.split_first_chunk::<4>()?;
        let last = last.try_into().ok()?;
        Some(EndedTimeline {
            id: TimelineId(u32::from_be_bytes(*id)),
            last: LogIndex(u64::from_be_bytes(last)),
        })
    }
}

/// The ended timelines of a state.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EndedTimelines(BTreeMap<TimelineId, LogIndex>);

impl EndedTimelines {
    /// Reads the ended timelines of a state.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn read(space: &dyn Keyspace) -> Result<EndedTimelines, Fault> {
        let prefix = platform_key(row_numbers::ENDED, &());
        let mut ended = BTreeMap::new();
        let mut corrupt = false;
        space.scan(&prefix, &keyspace::end_of_prefix(prefix.clone()), &mut |key, last| {
            let id = foundationdb_tuple::unpack(&key[prefix.len()..]);
            match (id, last.try_into()) {
                (Ok(id), Ok(last)) => {
                    ended.insert(TimelineId(id), LogIndex(u64::from_be_bytes(last)));
                }
                (_, _) => corrupt = true,
            }
            ControlFlow::Continue(())
        })?;
        if corrupt {
            let detail = "the row of an ended timeline is invalid";
            return Err(Fault::new(FaultKind::Corruption, "read", "checkpoint.redb", detail));
        }
        Ok(EndedTimelines(ended))
    }

    /// Returns true if the current timeline has the entry that a position names. `current` is the
    /// current timeline.
    #[must_use]
    pub fn has_position(&self, current: TimelineId, timeline: TimelineId, entry: LogIndex) -> bool {
        timeline == current
            || self.0.get(&timeline).is_some_and(|last| {
                entry <= *last || mutant("position of a lost entry accepted after a restore")
            })
    }

    /// Returns true if the timeline is an ended one.
    #[must_use]
    pub fn has_timeline(&self, timeline: TimelineId) -> bool {
        self.0.contains_key(&timeline)
    }

    /// Iterates over the timelines.
    pub fn iter(&self) -> impl Iterator<Item = EndedTimeline> {
        self.0.iter().map(|(id, last)| EndedTimeline { id: *id, last: *last })
    }
}

impl FromIterator<EndedTimeline> for EndedTimelines {
    fn from_iter<I: IntoIterator<Item = EndedTimeline>>(timelines: I) -> EndedTimelines {
        EndedTimelines(timelines.into_iter().map(|ended| (ended.id, ended.last)).collect())
    }
}

/// Writes the rows of a new timeline: the timeline that ended, and the pause of outgoing work.
pub(crate) fn begin(space: &mut dyn KeyspaceMut, ended: EndedTimeline) -> Result<(), Fault> {
    let EndedTimelines(known) = EndedTimelines::read(space)?;
    if known.len() >= ENDED_TIMELINES_MAX
        && let Some((oldest, _)) = known.iter().min_by_key(|(id, last)| (**last, **id))
    {
        space.delete(&platform_key(row_numbers::ENDED, &oldest.0))?;
    }
    if fenced(space)?.is_some() {
        space.delete(&fence_key())?;
    }
    space.put(&platform_key(row_numbers::ENDED, &ended.id.0), &ended.last.0.to_be_bytes())?;
    pause(space)
}

/// The reason for which a fenced cluster rejects a request.
pub const FENCED: &str = "this cluster is fenced, because `promote`, a recovery or `restore \
                          --fence` has replaced it; use the new cluster (see \
                          docs/reference/second-site.md#the-old-primary)";

/// Ends the writes of a timeline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fence {
    /// The timeline.
    pub timeline: TimelineId,
    /// The second site that replaces the cluster.
    pub site: PeerId,
}

impl Fence {
    pub(crate) fn encode(self) -> Vec<u8> {
        [&self.timeline.0.to_be_bytes()[..], &self.site.0.to_be_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Fence> {
        let (timeline, site) = bytes.split_first_chunk()?;
        let site = PeerId(u64::from_be_bytes(site.try_into().ok()?));
        Some(Fence { timeline: TimelineId(u32::from_be_bytes(*timeline)), site })
    }
}

/// Fences a timeline, and pauses outgoing work. The first fence stays until a new timeline begins.
pub(crate) fn fence(space: &mut dyn KeyspaceMut, encoded: &[u8]) -> Result<(), Fault> {
    if fenced(space)?.is_some() {
        return Ok(());
    }
    space.put(&fence_key(), encoded)?;
    pause(space)
}

/// Returns the fence of a state.
///
/// # Errors
/// The fault of reading a row.
pub fn fenced(space: &dyn Keyspace) -> Result<Option<Fence>, Fault> {
    Ok(space.get(&fence_key())?.and_then(|row| Fence::decode(&row)))
}

pub fn fence_key() -> Vec<u8> {
    platform_key(row_numbers::FENCED, &())
}

/// Pauses outgoing work.
pub(crate) fn pause(space: &mut dyn KeyspaceMut) -> Result<(), Fault> {
    space.put(&platform_key(row_numbers::PAUSED, &()), &[])
}

/// Ends the pause of outgoing work, and removes the mark of a copy.
pub(crate) fn resume(space: &mut dyn KeyspaceMut) -> Result<(), Fault> {
    copy_mark::remove(space)?;
    space.delete(&platform_key(row_numbers::PAUSED, &()))
}

/// Returns true if outgoing work is paused.
///
/// # Errors
/// The fault of reading a row.
pub fn is_paused(space: &dyn Keyspace) -> Result<bool, Fault> {
    Ok(space.get(&platform_key(row_numbers::PAUSED, &()))?.is_some())
}

fn platform_key(index: u32, fields: &impl Key) -> Vec<u8> {
    keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, index, fields)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use onebox_store::NodeId;
    use onebox_store::memory::MemoryDisk;
    use onebox_store::state::{State, StateOptions};

    use super::*;

    fn state() -> State {
        let options = StateOptions {
            cache_bytes: 1 << 20,
            hash_seed: 1,
            flush_bytes_target: 1 << 20,
            node: NodeId(1),
        };
        State::open(Arc::new(MemoryDisk::new()), options).expect("the disk works").0
    }

    #[test]
    fn a_position_is_valid_up_to_the_end_of_its_timeline() {
        let (mut state, current) = (state(), TimelineId(3));
        for (id, last) in [(1, 100), (2, 200)] {
            let ended = EndedTimeline { id: TimelineId(id), last: LogIndex(last) };
            assert_eq!(EndedTimeline::decode(&ended.encode()), Some(ended));
            begin(&mut state, ended).expect("the disk works");
        }
        let ended = EndedTimelines::read(&state).expect("the disk works");
        let is_valid = |id, entry| ended.has_position(current, TimelineId(id), LogIndex(entry));
        assert!(is_valid(1, 100) && !is_valid(1, 101));
        assert!(is_valid(2, 200) && !is_valid(2, 201));
        assert!(is_valid(3, 1_000), "the current timeline has not ended");
        assert!(!is_valid(4, 1), "the timeline is unknown");
    }

    #[test]
    fn outgoing_work_is_paused_until_it_is_resumed() {
        let mut state = state();
        assert_eq!(is_paused(&state), Ok(false));
        begin(&mut state, EndedTimeline { id: TimelineId(1), last: LogIndex(1) })
            .expect("the disk works");
        assert_eq!(is_paused(&state), Ok(true));
        resume(&mut state).expect("the disk works");
        assert_eq!(is_paused(&state), Ok(false));
    }

    #[test]
    fn the_oldest_timeline_is_removed_at_the_limit() {
        let mut state = state();
        for number in 0..=ENDED_TIMELINES_MAX as u32 {
            let last = LogIndex(u64::from(number));
            begin(&mut state, EndedTimeline { id: TimelineId(number), last })
                .expect("the disk works");
        }
        let EndedTimelines(ended) = EndedTimelines::read(&state).expect("the disk works");
        assert_eq!(ended.len(), ENDED_TIMELINES_MAX);
        assert!(!ended.contains_key(&TimelineId(0)));
    }
}
