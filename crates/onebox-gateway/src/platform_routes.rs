//! The handlers of the routes that every node has, whatever its service. Each file handles one
//! group of routes. `tenant_request` has the steps that subscriptions and messages share.
//!
//! The crate `onebox-admin` declares the routes for operators. Another new route needs a handler
//! here, a line in `request/targets.rs`, and an arm in `dispatch/json_request.rs`.

pub(crate) mod admin;
pub(crate) mod basic;
pub(crate) mod consumers;
pub(crate) mod events;
pub(crate) mod health_and_reflection;
pub(crate) mod messages;
pub(crate) mod metrics_page;
pub(crate) mod pages;
mod parked_calls;
pub(crate) mod specs;
pub(crate) mod subscriptions;
pub(crate) mod tenant_request;
pub(crate) mod traces;
pub(crate) mod usage;
