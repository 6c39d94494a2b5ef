//! The state that all requests share. `Gateway` has the backend, the routes, the counters and the
//! metrics, and every handler receives it.

pub(crate) mod admission;
pub(crate) mod call_traces;
pub(crate) mod certificates;
pub(crate) mod gateway;
pub(crate) mod index;
pub(crate) mod live_queries;
pub(crate) mod logins;
pub(crate) mod metrics;
pub(crate) mod publications;
pub(crate) mod retries;
pub(crate) mod webhook_certificates;
pub(crate) mod webhook_senders;
