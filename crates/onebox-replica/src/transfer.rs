//! Sends snapshots, history and entries to peers and observers, and receives them.

#![allow(missing_docs, reason = "some items are public only for onebox-copies")]

pub(crate) mod entries_transfer;
pub(crate) mod history_transfer;
pub mod rows_check;
pub mod snapshot_transfer;
