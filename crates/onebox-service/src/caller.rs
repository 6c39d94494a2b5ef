//! The sender of a request.

use crate::Address;

/// The sender of a request, as its token states.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Caller {
    /// The name: that of an API key, or the subject of a JWT. Empty without authentication.
    pub name: String,
    /// The roles.
    pub roles: Vec<String>,
    /// Whether the caller has every role. True without authentication.
    pub has_all_roles: bool,
}

/// The caller of a node without authentication.
pub static ANONYMOUS: Caller =
    Caller { name: String::new(), roles: Vec::new(), has_all_roles: true };

impl Caller {
    /// Returns the service and the tenant from which a message or a followed event comes. `None` for
    /// the request of a client.
    #[must_use]
    pub fn service(&self) -> Option<Address> {
        Address::of_caller(&self.name).filter(|address| self.has_role(&address.role()))
    }

    /// Returns true if the caller has a role.
    #[must_use]
    pub fn has_role(&self, role: &str) -> bool {
        self.has_all_roles || self.roles.iter().any(|own| own == role)
    }
}
