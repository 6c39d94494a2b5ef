//! Checks that the data and the programs of the release e124071 work with this build.
//!
//! The folder `frozen` has everything that the release wrote or ran. These tests may change, but
//! each must keep checking its part of that folder.

mod answers;
mod commands;
mod http;
mod inventory;
mod library;
mod machine;
mod metrics;
mod real_release;
mod routes;
mod stored_bytes;
mod strict_reader;
