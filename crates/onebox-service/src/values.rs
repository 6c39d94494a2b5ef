//! The plain values that all other layers pass around: identifiers, times, callers, budgets, and
//! the three ways in which a request fails.
//!
//! This layer imports no other layer.

pub(crate) mod backoff;
pub mod budget;
pub mod caller;
pub(crate) mod cause;
pub mod decimal;
pub mod delimited;
pub(crate) mod encoding;
pub(crate) mod failure;
pub mod fault;
pub mod identifiers;
pub(crate) mod interrupt;
pub mod money;
pub mod prost_with_text;
pub(crate) mod reason;
pub mod refusal;
pub(crate) mod sealed;
pub(crate) mod structure;
pub(crate) mod text;
pub mod timestamp;
mod timestamp_text;
pub mod wire;
