//! Tests of single capabilities.

mod api_keys;
mod calls;
mod consumers;
pub(crate) mod deliveries;
pub(crate) mod dispatcher;
mod erased_tenants;
mod event_search;
mod formats;
mod idle_consumers;
mod imports;
mod incoming_webhooks;
mod migration_failures;
mod parallel_subscriptions;
pub(crate) mod quotas;
mod tenant_moves;
pub(crate) mod tenants;
pub(crate) mod time_reset;
pub(crate) mod timers;
