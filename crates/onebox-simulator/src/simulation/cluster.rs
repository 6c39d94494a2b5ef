//! Runs the cluster: starts processes, takes the turns of replicas, delivers their messages, and
//! sends the requests of clients. It calls the invariants on everything that it observes.

pub(crate) mod archive;
pub(crate) mod connections;
pub(crate) mod notices;
pub(crate) mod operations;
pub(crate) mod processes;
pub(crate) mod state_check;
pub(crate) mod subscriber;
pub(crate) mod surge;
pub(crate) mod traffic;
pub(crate) mod turns;
pub(crate) mod watchdog;
