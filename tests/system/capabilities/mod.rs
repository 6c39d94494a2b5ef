//! The capabilities of the platform, one file for each.

pub(crate) mod erasure;
pub(crate) mod functions;
pub(crate) mod messages;
pub(crate) mod migrations;
mod person_keys;
mod repairs;
pub(crate) mod subscriptions;
pub(crate) mod tenant_moves;
pub(crate) mod tenants;
