//! The interface through which several services provide their common `demo`: a load, a page, and
//! checks that compare the data of the services.

use std::sync::atomic::AtomicBool;

use onebox_service::Service;
use serde::Serialize;

use crate::load::ServiceClient;

/// The content of a demo. See `Services::demo`.
///
/// Each method returns an error if a service refuses a request or does not respond. The demo then
/// fails.
pub trait Scenario: Send + Sync + 'static {
    /// Returns the HTML of the live page. The page can read the nodes and the checks with
    /// `GET /status`, and kill the first node with `DELETE /nodes/0`.
    fn page(&self) -> &'static str;

    /// Starts the systems that the services call, before the nodes start. Returns environment
    /// variables for the nodes, such as `ONEBOX_ENDPOINTS`.
    fn start_endpoints(&self) -> Result<Vec<(&'static str, String)>, String> {
        Ok(Vec::new())
    }

    /// Creates the initial data, and sends requests until `is_stopped` is true.
    fn run(&self, services: &ServiceClients, is_stopped: &AtomicBool) -> Result<(), String>;

    /// Returns a line for the terminal while the load runs.
    fn progress(&self, services: &ServiceClients) -> Result<String, String>;

    /// Compares the data of the services after the load. Messages may still be in flight, so the
    /// demo repeats this call for up to a minute, until all checks pass.
    fn check(&self, services: &ServiceClients) -> Result<Vec<Check>, String>;
}

/// The result of one comparison at the end of a demo.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Check {
    /// The condition, as a sentence.
    pub name: &'static str,
    /// True if the condition holds.
    pub has_passed: bool,
    /// The compared values, or the difference.
    pub detail: String,
}

/// The clients of all services of a demo.
#[derive(Debug)]
pub struct ServiceClients(#[doc(hidden)] pub Vec<(&'static str, ServiceClient)>);

impl ServiceClients {
    /// Returns the client of a service.
    ///
    /// # Panics
    /// Panics if the binary does not contain the service.
    pub fn of(&self, service: impl Service) -> &ServiceClient {
        let wanted = service.schema().name;
        let found = self.0.iter().find(|(name, _)| *name == wanted);
        &found.unwrap_or_else(|| panic!("the binary does not contain the service {wanted}")).1
    }
}
