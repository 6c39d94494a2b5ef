//! Tests the service against the provider of its specs and of its workload.

mod simulation;
mod specs;
