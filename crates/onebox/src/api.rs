//! The parts of the public API that join the other crates: JSON, rules, loads with their HTTP
//! client, and checks for tests.

pub(crate) mod contract_rules;
pub(crate) mod field_mask;
pub(crate) mod functions;
pub(crate) mod http_client;
pub(crate) mod json;
pub(crate) mod json_values;
pub(crate) mod load;
pub(crate) mod outside_call;
pub(crate) mod rules;
pub(crate) mod run_specs;
pub(crate) mod saved_journals;
pub(crate) mod scenario;
pub(crate) mod spec_output;
pub(crate) mod spec_report;
pub(crate) mod terminal_text;
pub(crate) mod testing;
pub(crate) mod times;
pub(crate) mod web_file;
