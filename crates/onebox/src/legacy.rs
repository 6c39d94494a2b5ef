//! Keeps programs and data of the release 9932910 working.
//!
//! `lib.rs` exports the deprecated names, and `binary.rs` calls the entry points of `verbs`.
//! Nothing else uses this module.

pub(crate) mod api;
pub(crate) mod verbs;
