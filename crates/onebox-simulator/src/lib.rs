//! The simulator runs a cluster with the real service on one thread, in virtual time, and injects
//! faults. A seed determines everything that happens, so every run can be repeated.
//!
//! The simulated machines run the production code of the replica, log, state and client. The
//! simulator replaces only their environment: network, disks, clocks, processes and callers.
//! [`run`] executes a seed and returns a [`Report`].
//!
//! Reading order: [`workload`], [`faults`], [`capabilities`], `plan`, `simulation`, `checker` and
//! `invariants`.

mod archive;
mod backups;
pub mod capabilities;
mod checker;
mod compaction;
mod connections;
mod cuts;
mod degraded;
mod deliveries;
mod disaster;
pub mod endless;
mod erasures;
mod event_feed;
pub mod faults;
mod folder;
pub mod formation;
mod functions;
mod gateway;
mod history;
mod inject;
mod invariants;
mod keyring;
mod leaders;
#[doc(hidden)]
pub mod legacy;
pub mod linearizability;
mod lone_replica;
mod machine;
mod memory_quorum;
mod migrations;
mod mirror;
mod moves;
mod network;
mod object_store;
mod operations;
mod operator;
pub mod panics;
mod partition;
mod phases;
mod plan;
mod prepared_calls;
mod processes;
pub mod random;
mod rebuild;
mod recovery;
mod reference;
pub mod register;
mod releases;
mod restore;
mod second_service;
mod second_site;
pub mod shrink;
mod simulation;
pub mod specs;
mod subscriber;
mod tally;
mod tenants;
pub mod timeline_view;
pub mod trace;
pub mod trace_page;
mod traffic;
mod turn_effects;
pub mod workload;

pub use archive::{ArchiveCounts, ArchivePath};
pub use capabilities::{Capability, Mix};
pub use faults::{FAULTS, Fault, Injection};
pub use invariants::{FailedInvariant, Verdict};
pub use migrations::MigrationCounts;
pub use plan::{Options, PARTITIONS_MAX};
pub use random::Random;
pub use simulation::{Report, run};
pub use tally::Counts;
pub use workload::{Call, CallResult, Operation, SentMessage, Workload};
