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
pub(crate) mod file;
mod in_place;
mod recover;
mod replacement;
mod restore;
mod rows;
mod session;

pub use fetch::{Backup, BackupProgress, MissingEvents, PartitionProgress};
pub use in_place::InPlacePlan;
pub use onebox_copies::in_place::Recovery;
pub use onebox_copies::pipeline::{Damage, Error as RecoveryError, Inconsistency};
pub use recover::{PartitionPlan, RecoveryOptions, RecoveryPlan, RecoveryReason};
pub use replacement::ArchiveReplacement;
pub use restore::{BackupSummary, FileRestore, PartitionSummary, RestoreProgress, restore, verify};
pub use rows::copy_rows;

pub use crate::new_data::RestoredService;
