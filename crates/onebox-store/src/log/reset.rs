//! Restarts a log after a snapshot was received, if the replica's old log ends before the last
//! entry of the snapshot.
//!
//! The new log keeps the term and the vote of the old one. The caller first stores the values of
//! [`Reset`] durably. If a crash interrupts [`reset`], the caller repeats it with the same values.

use std::sync::Arc;

use onebox_service::Fault;

use super::format::{SegmentHeader, SegmentNumber, Sequence, WRITER};
use super::segment;
use super::{HardState, LogOptions};
use crate::disk::Disk;
use crate::names::{LogIndex, Term};

/// The content of the header of a restarted log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reset {
    /// The number of the log's first segment.
    pub segment: SegmentNumber,
    /// The snapshot's last entry. The log starts after it.
    pub snapshot_index: LogIndex,
    /// The term of that entry.
    pub snapshot_term: Term,
    /// Term and vote of the old log.
    pub hard_state: HardState,
    /// The membership as of that entry.
    pub membership: Option<Vec<u8>>,
}

/// Removes all segments and creates the first segment of the new log. The call can be repeated. The
/// history stays. The caller has copied the committed entries.
///
/// # Errors
/// Returns the disk's fault. The caller must repeat the reset before it opens the log.
pub fn reset(disk: &Arc<dyn Disk>, options: LogOptions, reset: &Reset) -> Result<(), Fault> {
    disk.make_folder(segment::FOLDER)?;
    let segments: Vec<_> = segment::find_all(&**disk)?.into_iter().collect();
    segment::remove_segments(&**disk, &segments)?;
    let header = SegmentHeader {
        writer: WRITER.to_owned(),
        node: options.node,
        number: reset.segment,
        first_sequence: Sequence(1),
        first_index: reset.snapshot_index.next(),
        term_below: reset.snapshot_term,
        hard_state: HardState { commit: reset.snapshot_index, ..reset.hard_state },
        restarted_after: reset.snapshot_index,
        membership: reset.membership.clone(),
    };
    segment::create(&**disk, &options, &header, options.small_segment_bytes())?;
    Ok(())
}
