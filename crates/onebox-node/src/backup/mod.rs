//! Backups of a running cluster, and new clusters from them.
//!
//! ```text
//! node ──rows, log──► fetch ──► backup file ──► restore ──► data directory of a new cluster
//! ```
//!
//! `fetch` reads the rows and the log of each partition through one node, as an observer: writes
//! continue, and the members of the cluster do not change. `restore` verifies the whole file before
//! it writes anything.

mod content;
mod fetch;
mod file;
mod recover;
mod restore;

pub use fetch::{
    BackupProgress, MissingEvents, PartitionProgress, backup, backup_to_archive, copy_rows,
};
pub use recover::{PartitionPlan, RecoveryPlan, RecoveryReason};
pub(crate) use restore::NewData;
pub use restore::{BackupSummary, PartitionSummary, RestoreProgress, restore, verify};

pub use crate::consistent_cut::Inconsistency;
