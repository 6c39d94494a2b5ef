//! The programs that work on a copy of the data: backup, restore, second site, mirror, replay,
//! compaction and pruning. No replica depends on them.

pub(crate) mod archived_state;
pub mod backup;
pub(crate) mod compaction;
pub mod consistent_cut;
pub(crate) mod feeder;
mod follower;
pub mod in_place;
pub mod mirror;
pub mod pipeline;
pub mod pruning;
pub mod replay;
pub mod restore;
pub mod second_site;
pub(crate) mod staging;
pub mod staging_copy;
pub mod survivor;
pub(crate) mod verify;

pub use self::archived_state::{
    ArchivedState, Moment, Progress, RebuildOptions, fetch_missing_state,
};
pub use self::compaction::stream::{
    CompactedStream, EventTotals, StreamBatch, StreamManifest, StreamTenant,
};
pub use self::compaction::{
    Compacted, Compaction, CompactionError, CompactionOptions, CompactionProgress, WrongRule,
    event_replay, generator,
};
pub use self::consistent_cut::archive_copy::ArchivedCopy;
pub use self::feeder::{Added, CompactedEvents, Feeder};
pub use self::verify::{Verified, verify};
pub use crate::transfer::rows_check::RowsCheck;
