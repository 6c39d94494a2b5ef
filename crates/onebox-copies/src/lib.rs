//! The programs that work on a copy of the data: backup, restore, second site, mirror, replay,
//! compaction and pruning. No replica depends on them.
//!
//! Like the replica, this crate uses no clock, thread, socket, file or async runtime. The simulator
//! and `onebox-tools` run it. Every restore, recovery and promotion begins in [`pipeline`]. The tests
//! that need running replicas are in `onebox-replica`.

mod archived_layout;
pub mod backup;
pub(crate) mod compaction;
pub mod consistent_cut;
pub mod encrypted_copy;
pub(crate) mod feeder;
pub mod in_place;
pub mod legacy;
pub mod mirror;
pub mod pipeline;
pub mod pruning;
pub mod replacement;
pub mod replay;
pub mod restore;
pub mod rewriting;
pub mod second_site;
pub mod staging_copy;
pub mod stored_code;
pub mod survivor;
pub(crate) mod verify;

pub use onebox_replica::archive::stream::{
    CompactedStream, EventTotals, StreamBatch, StreamManifest, StreamTenant,
};
pub use onebox_replica::rebuild::archived_state::{
    ArchivedState, Moment, Progress, RebuildOptions,
};
pub use onebox_replica::transfer::rows_check::RowsCheck;

pub use self::compaction::{
    Compacted, Compaction, CompactionError, CompactionOptions, CompactionProgress, WrongRule,
    event_replay, generator,
};
pub use self::consistent_cut::archive_copy::ArchivedCopy;
pub use self::feeder::{Added, CompactedEvents, Feeder};
pub use self::verify::{Verified, verify};
