//! Runs specs and compares the results, prints and parses specs as text, generates documentation
//! pages, and sends specs to other implementations of a service.
//!
//! The result of every function depends only on its arguments. This crate uses no clocks, threads,
//! sockets or files. Callers that run many specs create their own threads.
//!
//! Reading order: [`run`] (runs one spec in all modes), [`modes`] (the modes), [`sandbox`] (the
//! in-memory execution that runs a spec), [`catalogue`] (the messages of a schema by name),
//! [`text`] (the text format), [`difference`], [`page`], [`wire`] (the protocol for other
//! implementations), [`fingerprint`] and [`older_version`] (checks for upgrades), [`export`] (specs
//! from recorded requests).

pub mod catalogue;
pub mod compaction;
pub mod coverage;
mod dialogue;
pub mod difference;
pub mod export;
pub mod fingerprint;
mod lock_formats;
pub mod migrated;
mod modes;
mod older_event;
pub mod older_version;
pub mod page;
mod personal;
mod rows;
pub mod run;
pub mod sandbox;
pub mod text;
pub mod wire;

pub use catalogue::Catalogue;
pub use difference::Difference;
pub use run::{Mode, Modes, Runner, SpecFailure, SpecResult};
pub use sandbox::{InvalidSpec, Sandbox};
