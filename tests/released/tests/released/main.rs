//! Checks that the data and the programs of the releases work with this build.
//!
//! The folder `COMMIT/frozen` has everything that a release wrote or ran. These tests may change,
//! but each must keep checking its part of that folder. The modules `inventory`, `library`,
//! `payments` and `club` test one frozen service each.

mod activation;
mod answers;
mod clients;
mod club;
mod commands;
mod http;
mod inventory;
mod library;
mod machine;
mod metrics;
mod outside_programs;
mod payments;
mod provider;
mod real_release;
mod release;
mod routes;
mod stored_bytes;
mod strict_reader;
