//! The tenants of a partition: their names and ids, their own rows, and their share of the work.

pub(crate) mod activity;
pub(crate) mod bounds;
pub(crate) mod directory;
pub mod fair_queue;
pub(crate) mod ids;
pub mod quotas;
pub(crate) mod tenant_removal;
pub(crate) mod tenant_rows;
