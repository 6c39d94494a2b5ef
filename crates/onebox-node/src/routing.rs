//! Passes the requests of clients from the gateway to the partitions of their tenants.

pub(crate) mod backend;
pub(crate) mod clients;
pub(crate) mod metrics;
pub(crate) mod waiting_backend;
