//! Work with other systems: outside calls, webhooks, workflows, parallel subscriptions and Kafka.
pub(crate) mod calls;
mod kafka;
mod parallel_subscriptions;
mod structs;
mod webhooks;
mod workflows;
