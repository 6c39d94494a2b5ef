//! Passes the requests of clients from the gateway to the partitions of their tenants.

pub(crate) mod backend;
mod calls;
pub mod clients;
pub(crate) mod event_reads;
mod events;
pub(crate) mod metrics;
mod personal_events;
pub(crate) mod prepared_call;
mod request_outcome;
mod running_calls;
pub(crate) mod sources;
mod tenant_creation;
pub(crate) mod usage;
pub(crate) mod waiting_backend;
pub(crate) mod write_batch;
