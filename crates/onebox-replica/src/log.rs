//! The stored forms that all other modules share: entries, keys and values of rows, their hashes
//! and their encryption.

#![allow(missing_docs, reason = "some items are public only for onebox-copies")]

pub mod counters;
pub mod encryption;
pub mod entry;
pub mod record_kind;
pub mod refusal_message;
pub mod row_changes;
pub mod row_hashes;
pub mod rows;
