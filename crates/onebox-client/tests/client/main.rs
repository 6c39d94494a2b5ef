//! Tests of the client's rules: when it sends and resends attempts, and which results callers get.

mod admission;
mod deadlines;
mod harness;
mod network;
mod node_stopped;
mod retries;
mod sessions;
