//! Sends snapshots, history and entries to peers and observers, and receives them.

pub(crate) mod entries_transfer;
pub(crate) mod history_transfer;
pub(crate) mod rows_check;
pub(crate) mod snapshot_transfer;
