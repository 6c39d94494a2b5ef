//! The stored forms that all other modules share: entries, keys and values of rows, their hashes
//! and their encryption.

pub(crate) mod counters;
pub mod encryption;
pub mod entry;
pub(crate) mod record_kind;
pub mod refusal_message;
pub(crate) mod row_changes;
pub(crate) mod row_hashes;
pub(crate) mod rows;
