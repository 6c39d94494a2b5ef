//! The tenants of a partition: their names and ids, their own rows, and their share of the work.

#![allow(missing_docs, reason = "some items are public only for onebox-copies")]

pub(crate) mod activity;
pub(crate) mod bounds;
pub mod directory;
pub(crate) mod event_index;
pub mod fair_queue;
pub(crate) mod ids;
pub mod quotas;
pub mod tenant_removal;
pub(crate) mod tenant_rows;
