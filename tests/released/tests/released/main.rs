//! Checks that the data of all releases, and the programs of edition 2027, work with this build.
//!
//! The folder `COMMIT/frozen` has the files that a release wrote or ran. These tests may change,
//! but each must keep checking its part of that folder. The modules `library`, `payments`, `club`
//! and `rental` test one service each.

mod activation;
mod answers;
mod clients;
mod club;
mod commands;
mod every_fixture;
mod http;
mod library;
mod machine;
mod metrics;
mod old_bundles;
mod outside_programs;
mod payments;
mod provider;
mod real_release;
mod release;
mod rental;
mod routes;
mod stored_bytes;
mod strict_reader;
mod way_back;
mod whole_log;
