//! Tests of replicas on memory disks. They control time, syncs, jobs and messages.

mod capabilities;
mod copies;
mod failures;
mod harness;
mod properties;
mod property_checks;
mod replication;
mod requests;
mod service;
mod watches;
