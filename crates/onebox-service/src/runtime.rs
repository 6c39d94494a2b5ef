//! Runs the code of a service for the replica.
//!
//! From the bottom up: `migration` selects the tables of a tenant, `read_access` opens them for
//! reading, and `function` runs a pushed module instead of a feature. `execute` runs one request
//! with these parts, and `prefetch` runs a request only to load its rows. `expected_keys`
//! announces the rows that a request will use. `workflow` replays a function over its journal, in a
//! `nested` transaction. `dialogue` adds calls and workflows to specs. `untyped` is the
//! transaction for a schema that is loaded at run time. `personal` seals and opens personal values.

pub mod dialogue;
pub mod execute;
pub mod expected_keys;
pub mod function;
pub mod migration;
mod nested;
pub mod personal;
pub mod prefetch;
pub(crate) mod read_access;
pub mod repair;
mod steps;
mod unguessable;
#[doc(hidden)]
pub mod untyped;
pub mod workflow;
