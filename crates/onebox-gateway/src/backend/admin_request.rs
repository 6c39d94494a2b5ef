//! A request to the admin API, as the node receives it.

use std::collections::BTreeMap;

/// A request of an administrator of all tenants.
#[derive(Debug, Clone)]
pub struct AdminRequest {
    /// The last segment of the path.
    pub name: String,
    /// True for POST. Other requests must change nothing.
    pub is_command: bool,
    /// True if another node has checked the caller.
    pub is_forwarded: bool,
    /// The name of the caller.
    pub caller: String,
    /// The tenant from the header `Onebox-Tenant`.
    pub tenant: String,
    /// The fields of a command's body, or the query parameters.
    pub parameters: BTreeMap<String, String>,
}

impl AdminRequest {
    /// Returns a parameter. A missing parameter is empty.
    #[must_use]
    pub fn get(&self, name: &str) -> &str {
        self.parameters.get(name).map_or("", String::as_str)
    }
}
