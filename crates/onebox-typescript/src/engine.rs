//! Runs the script of a service.
//!
//! The folder `runtime` has the JavaScript that precedes each script, and implements its API with
//! the `operation`s of the host. A `program` keeps idle engines, and a `session` is one use of an
//! engine. `objects` decodes messages for the script, and `values` encodes them.
//! `host` passes each operation to `tables`, `effects` or `flow`.
//! `specs` reads the specs of a script, and `stack` maps an error to the TypeScript source.
//! `globals` has the parts of the web platform.
//! `prepare` runs the steps around a feature, and `secrets` hashes and signs for them.
//! `catches` handles the refusals that a feature catches, and `amounts` calculates with decimals.

mod amounts;
mod catches;
mod effects;
mod flow;
mod globals;
mod handles;
mod hooks;
pub(crate) mod host;
mod logins;
mod objects;
pub(crate) mod one_off;
pub(crate) mod operation;
mod prepare;
pub(crate) mod program;
mod row_writes;
pub(crate) mod rules;
mod secrets;
pub(crate) mod session;
mod specs;
mod stack;
mod tables;
mod values;
