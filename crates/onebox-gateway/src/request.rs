//! Parses and checks the parts of a request: its route, its headers, its body, its origin and the
//! roles of its caller. A `Problem` is the error of all these steps.
//!
//! This layer has no state that requests share, and does not call the node.

pub(crate) mod body;
pub(crate) mod caching;
pub(crate) mod call_response;
pub(crate) mod caller_names;
pub(crate) mod compression;
pub(crate) mod conventions;
pub(crate) mod cookie;
pub(crate) mod dialect;
pub(crate) mod foreign_fields;
pub(crate) mod foreign_json;
pub(crate) mod foreign_records;
pub(crate) mod headers;
pub(crate) mod local;
pub(crate) mod longest_text;
pub(crate) mod permissions;
pub(crate) mod problem;
pub(crate) mod routes;
pub(crate) mod targets;
pub(crate) mod transcoding;
pub(crate) mod webhook;
