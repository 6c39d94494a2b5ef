//! Generates the typed clients and the OpenAPI document of a service from its schema.

mod identifiers;
mod model;
mod names;
pub(crate) mod openapi;
pub mod python;
mod routes;
pub mod typescript;
