//! A *fill* writes the tables and indexes that the next module of a pushed service needs, while the
//! running module serves.
//!
//! ```text
//! Start ──► replay events ──► pass over the rows ──► Ready ──► Switch ──► activation ──► wipe
//!                             each write is followed ─────────────────────►
//! ```
//!
//! A rollback is a fill for the previous module, which ends with a deactivation.
//!
//! A Rust service has no modules. Its fill leads to the [layout](super::layout) of the next build.
//!
//! Invariant: the running module reads nothing that a fill writes, so a cancelled fill changes no
//! answer. Each row before a tenant's position has its filled rows and entries.

mod derived;
mod follower;
mod steps;

pub(crate) use self::follower::Follower;
pub use self::steps::check_complete;
pub(super) use self::steps::{discard_next, fill_next, wipe_next};
pub use crate::author::fill::{
    Deployment, DroppedTable, EXPORTABLE_FOR, Fill, FilledTable, RowConverter, SwitchOrder,
};

impl DroppedTable {
    /// Returns true if a schema has the id, or if a replay needs it.
    pub fn is_in_the_way(&self, schema: &crate::Schema, replays: bool) -> bool {
        (replays && self.id == super::SCRATCH_TABLES)
            || schema.tables.iter().any(|it| it.id == self.id)
    }
}

impl FilledTable {
    /// Describes the failure of a conversion or a check, on the row with this primary key.
    pub fn failure(&self, name: &str, key: &[u8], why: &str) -> String {
        let row = crate::keyspace::describe_fields(key);
        match self.is_converted {
            true => format!("the conversion to table {name} fails on the row {row}: {why}"),
            false => format!("the row {row} of table {name} does not fit: {why}"),
        }
    }

    /// Converts or checks a stored row, and discards the result.
    ///
    /// # Errors
    /// The reason why the fill would fail on this row.
    pub fn try_row(&self, convert: &RowConverter, row: &[u8]) -> Result<(), crate::Failure> {
        crate::values::failure::guarded(|| Ok(convert(self, row))).map(drop)
    }
}
