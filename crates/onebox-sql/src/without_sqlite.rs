//! Takes the place of the engine in a build without the feature `sqlite`.

use onebox_service::untyped::RequestAccess;
use onebox_service::{Code, Outcome, Refusal, TableInfo};

use crate::Query;

/// Refuses all queries.
pub struct Engine;

impl Engine {
    /// Ignores the schema.
    pub fn new(_tables: &'static [TableInfo], _descriptors: &'static [u8]) -> Engine {
        Engine
    }

    /// Returns an error that names the feature.
    pub fn describe(&self) -> Outcome<serde_json::Value> {
        Err(missing())
    }

    /// Returns an error that names the feature.
    pub fn run(&self, _query: &Query<'_>) -> Outcome<Vec<u8>> {
        Err(missing())
    }
}

/// Refuses all methods with the option `sql`.
pub struct DeclaredQueries;

impl DeclaredQueries {
    /// Ignores the schema.
    pub fn new(_: &'static [TableInfo], _descriptors: &[u8], _service: &str) -> DeclaredQueries {
        DeclaredQueries
    }

    /// Returns an error that names the feature.
    pub fn check(&self, _method: &str) -> Outcome<Vec<String>> {
        Err(missing())
    }

    /// Returns an error that names the feature.
    pub fn run(&self, _method: &str, _: &dyn RequestAccess, _request: &[u8]) -> Outcome<Vec<u8>> {
        Err(missing())
    }
}

fn missing() -> Refusal {
    let message = "this node was built without SQLite; build it with `--features onebox/sqlite`, \
                   or add the feature to Cargo.toml: onebox = { ..., features = [\"sqlite\"] }";
    Refusal::platform(Code::Unimplemented, message)
}
