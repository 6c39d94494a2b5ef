//! Interprets the standard options of protobuf contracts: [`routes`] for `google.api.http`, and
//! [`rules`] for `buf.validate` and `google.api.field_behavior`. [`dialect`] and [`logins`] read the
//! options of onebox that concern the gateway. Not a public API.
//!
//! The build of a schema and the running service use the same code, so the build reports exactly
//! the parts that the service ignores. The crate reads only descriptors, and performs no I/O.

pub mod dialect;
pub mod logins;
mod options;
pub mod routes;
pub mod rules;
