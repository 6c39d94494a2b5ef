//! The generic server: runs a service whose schema and TypeScript code are pushed to it.
//! `docs/internals/typescript.md` explains the design. No Rust service depends on this crate.
//!
//! The modules are layers. A module imports only the modules before it:
//!
//! 1. `limits`, and `bundle`: the file with the sources of one version. `legacy` reads the traces of
//!    older releases in it.
//! 2. `message`: protobuf and JSON for types that are known only at run time.
//! 3. `schema`: the methods, events and tables of a loaded schema.
//! 4. `engine`: runs a script, and executes its calls on the transaction of a request.
//! 5. `version`: one bundle as a service. `pushed`: the service whose version follows its log.
//!    `workload`: the requests of a script for the simulator.
//! 6. `project`: builds a bundle from a folder, and generates the types for it.
//! 7. `cli`: the verbs.

mod bundle;
mod cli;
mod engine;
mod legacy;
mod limits;
mod message;
mod project;
mod pushed;
mod schema;
mod version;
mod workload;

#[doc(hidden)]
pub use {
    bundle::{Bundle, SchemaSource},
    cli::{main, own_verbs},
    pushed::PushedService,
    version::Version,
};
