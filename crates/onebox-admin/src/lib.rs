//! The contract of the admin API. The files in `proto` declare each operation once. Its route, its
//! way between nodes, its JSON, OpenAPI, the reference and the console's client follow from that.
//!
//! Each `rpc` becomes a type that implements [`Operation`], each message a struct, and each service
//! an enum of its operations. This crate executes nothing.

mod declaration;
mod ignored_input;
mod openapi;
mod text_fields;

#[allow(missing_docs, clippy::empty_docs, reason = "many fields need no comment")]
mod contract {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Serialize};
    use serde_json::Value;

    use crate::declaration::{Declaration, Field, Kind, Operation, Presence, Shape};

    include!(concat!(env!("OUT_DIR"), "/contract.rs"));
}

pub use contract::*;
pub use declaration::{Declaration, Field, Kind, Operation, Presence, Shape, shapes};
pub use ignored_input::IgnoredInput;
pub use openapi::openapi;
pub use text_fields::{TextFields, from_text, to_text};
