//! The code of replays and compaction rules, for a service whose rows have no Rust types.
//!
//! A schema outlives the bundles that share it, so its tables cannot refer to this code.

use crate::{Compactor, EventId, Rows};

/// Each function has the limits of a request, and fails as Rust code does: by unwinding.
pub trait TableScript {
    /// Returns the encoded primary key of a row, and then the encoded fields of each index.
    fn keys(&self, table: u32, row: &[u8]) -> Vec<Vec<u8>>;

    /// Applies an event to the tables that do not serve yet.
    fn apply(&self, event: EventId, bytes: &[u8], rows: &mut Rows<'_>);

    /// Like [`Compact::compact`](crate::Compact::compact). Returns false if the script lacks the rule.
    fn compact(&self, event: EventId, bytes: &[u8], stream: &mut Compactor<'_>) -> bool;
}
