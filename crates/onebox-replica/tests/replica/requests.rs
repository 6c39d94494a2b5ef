//! Tests of the execution of requests, and of their limits.

mod at_most_once;
mod budgets;
mod fairness;
mod limits;
mod output_rule;
mod prefetch;
mod request_limits;
mod request_statuses;
pub(crate) mod slow_requests;
mod speculation;
