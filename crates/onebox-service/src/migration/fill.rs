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
