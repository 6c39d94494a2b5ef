//! The invariants about the rows of one tenant in the state of a replica.

pub(crate) mod bytes_are_counted;
pub(crate) mod index_entries_have_rows;
pub(crate) mod workload_accepts_rows;
