//! Tests of replicas on memory disks. They control time, syncs, jobs and messages.

mod archive;
mod at_most_once;
mod budgets;
mod deliveries;
mod failures;
mod fairness;
mod formats;
mod harness;
mod limits;
mod migration_failures;
mod mirror;
mod output_rule;
mod prefetch;
mod quotas;
mod replay;
mod replication;
mod request_limits;
mod request_statuses;
mod second_site;
mod service;
mod slow_requests;
mod speculation;
mod tenant_moves;
mod tenants;
mod time_reset;
mod timers;
