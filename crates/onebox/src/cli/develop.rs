//! The verbs for writing and testing a service.

pub(crate) mod call;
pub(crate) mod client;
pub(crate) mod demo;
#[cfg(feature = "sqlite")]
pub(crate) mod explore;
pub(crate) mod function;
pub(crate) mod replay;
pub(crate) mod schema;
pub(crate) mod simulate;
pub(crate) mod spec;
pub(crate) mod stress;
