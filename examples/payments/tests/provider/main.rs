//! Tests the service against the provider of its specs and of its workload.

mod journals;
mod simulation;
mod specs;
mod webhooks;
