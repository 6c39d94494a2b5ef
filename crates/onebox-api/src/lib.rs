//! The parts of the public API that join the other crates: JSON, rules, loads with their HTTP
//! client, and checks for tests.
//!
//! A service imports them from the crate `onebox`. The paths in this crate can change.

pub mod contract_rules;
pub mod field_mask;
pub mod functions;
pub mod http_client;
pub mod json;
pub mod json_values;
pub mod load;
pub mod outside_call;
pub mod personal;
pub mod rules;
pub mod run_specs;
pub mod saved_journals;
pub mod scenario;
pub mod spec_output;
pub mod spec_report;
pub mod terminal_text;
pub mod testing;
pub mod times;
pub mod web_file;
