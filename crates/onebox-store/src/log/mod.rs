//! The log of one replica: a sequence of entries. An entry is durable before it is acknowledged.
//!
//! [`open`] recovers the log and returns a [`LogWriter`] and a [`LogReader`], which may be used on
//! different threads. The writer returns an [`Appended`] value for each append, which makes the new
//! entries visible to the reader. Each append writes and syncs one frame. After a crash the frame
//! is either complete or absent.
//!
//! Invariants: durable bytes are never truncated or skipped, and a reader never returns entries
//! that are not durable. The log does not interpret the data of entries. FORMAT.md documents its
//! bytes.

pub(crate) mod format;
mod history_copy;
mod index;
mod open;
mod reader;
mod replay;
mod reset;
mod scrub;
mod segment;
mod segment_reader;
mod writer;

use crate::disk::SECTOR_BYTES;
use crate::names::{LogIndex, NodeId, Term};

pub use format::{FORMAT_VERSION, MEMBERSHIP_BYTES_MAX, SegmentNumber};
pub(crate) use history_copy::copy_committed;
pub use history_copy::{Copied, HistoryCopy};
pub use open::{OfflineLog, Opened, Progress, TornWrite, open, open_offline, preceding_entry};
pub use reader::LogReader;
pub use reset::{Reset, reset};
pub use scrub::LogScrub;
pub use segment::{is_segment, preallocate_segment, remove_segments};
pub use writer::{Appended, LogWriter, WritePosition};

/// The default size of a segment.
pub const SEGMENT_BYTES: u64 = 64 << 20;

/// The minimum of [`LogOptions::segment_bytes`].
pub const SEGMENT_BYTES_MIN: u64 = 4 * SECTOR_BYTES;

/// The maximum of [`LogOptions::segment_bytes`]. Lengths and offsets within a segment fit 32 bits.
pub const SEGMENT_BYTES_MAX: u64 = 1 << 30;

/// Segments below 64 times this size have no small form.
const SMALL_SEGMENT_BYTES_MIN: u64 = 16 << 10;

/// Options of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogOptions {
    /// The size of new segments: a multiple of the sector size, from [`SEGMENT_BYTES_MIN`] to
    /// [`SEGMENT_BYTES_MAX`].
    pub segment_bytes: u64,
    /// The node that owns the log. Opening the log of another node fails.
    pub node: NodeId,
}

impl LogOptions {
    /// Returns the maximum of [`Batch::frame_bytes`]. A frame must fit one segment.
    pub fn frame_bytes_max(&self) -> u64 {
        self.segment_bytes - format::SEGMENT_HEADER_BYTES
    }

    /// Returns the size of the segments of a log that has hardly been written: 1 MiB by default.
    pub fn small_segment_bytes(&self) -> u64 {
        match self.segment_bytes / 64 / SECTOR_BYTES * SECTOR_BYTES {
            small @ SMALL_SEGMENT_BYTES_MIN.. => small,
            _ => self.segment_bytes,
        }
    }

    /// Returns the bytes of entries in a block of the history: 1 MiB by default. A block is the
    /// unit of reads and of transfers between nodes.
    pub fn history_block_bytes(&self) -> u64 {
        self.segment_bytes / 64
    }

    /// Returns the bytes of fetched blocks at which they are written to a file of the history: 16
    /// MiB by default. Until then they are in memory.
    pub fn fetched_file_bytes(&self) -> u64 {
        self.segment_bytes / 4
    }
}

/// The part of the Raft state that must survive a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct HardState {
    /// The latest term that this node has received.
    pub term: Term,
    /// The node that received this node's vote in that term; 0 for none.
    pub vote: u64,
    /// The highest index known to be committed.
    pub commit: LogIndex,
}

/// An entry of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogEntry {
    /// The entry's index.
    pub index: LogIndex,
    /// The term in which the entry was proposed.
    pub term: Term,
    /// The type of the data; opaque to the log.
    pub kind: u8,
    /// The content; opaque to the log.
    pub data: Vec<u8>,
}

/// Changes that become durable together. An empty batch writes a marker frame, which proves that
/// the frame before it was durable.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Batch {
    /// The hard state, if it changed.
    pub hard_state: Option<HardState>,
    /// The membership, if it changed: 1 to [`MEMBERSHIP_BYTES_MAX`] opaque bytes.
    pub membership: Option<Vec<u8>>,
    /// Entries with consecutive indexes. They replace all earlier entries at or above the first
    /// index.
    pub entries: Vec<LogEntry>,
}

impl Batch {
    /// Returns the number of bytes that the batch takes in a segment.
    pub fn frame_bytes(&self) -> u64 {
        format::frame_bytes(self)
    }
}
