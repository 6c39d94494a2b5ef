//! The sender of a request: a client, or a tenant of a service.

use std::fmt;

use prost::Message;

use crate::{Code, Refusal};

/// The sender of a request, as its token states.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Caller {
    /// The name: that of an API key, or the subject of a JWT. Empty without a token.
    pub name: String,
    /// The roles.
    pub roles: Vec<String>,
    /// Whether the caller has every role. True without authentication.
    pub has_all_roles: bool,
}

/// The caller of a node without authentication.
pub static ANONYMOUS: Caller =
    Caller { name: String::new(), roles: Vec::new(), has_all_roles: true };

/// No token has all roles, so a user with this name is still another caller.
const WITHHELD: &str = "(withheld)";

/// Returns the result of a query that has read a [withheld](Caller::withheld) caller.
#[must_use]
pub fn needs_caller() -> Refusal {
    let message = "the query needs its caller, which nodes of release 0.1.0 do not pass on; send the \
                   request to an upgraded node";
    Refusal::platform(Code::Unavailable, message)
}

impl Caller {
    /// Returns a user with these roles.
    #[must_use]
    pub fn user(name: &str, roles: &[&str]) -> Caller {
        let roles = roles.iter().map(|role| (*role).to_owned()).collect();
        Caller { name: name.to_owned(), roles, has_all_roles: false }
    }

    /// Stands in for the caller of a read whose result must not depend on it: several callers share
    /// the result, or the caller is unknown. `Reader::caller` then ends the query.
    #[doc(hidden)]
    #[must_use]
    pub fn withheld() -> Caller {
        Caller { name: WITHHELD.to_owned(), ..ANONYMOUS.clone() }
    }

    /// Returns true for [`Caller::withheld`].
    #[doc(hidden)]
    #[must_use]
    pub fn is_withheld(&self) -> bool {
        self.has_all_roles && self.name == WITHHELD
    }

    /// Returns the service and the tenant from which a message or a followed event comes. `None`
    /// for the request of a client.
    #[must_use]
    pub fn service(&self) -> Option<Address> {
        Address::of_caller(&self.name).filter(|address| self.has_role(&address.role()))
    }

    /// Returns true for the caller of a public method who has sent no token. The gateway may have
    /// added roles that only carry data to the leader.
    #[doc(hidden)]
    #[must_use]
    pub fn is_stranger(&self) -> bool {
        self.name.is_empty() && !self.has_all_roles && self.roles.iter().all(|it| is_own_role(it))
    }

    /// Returns true if the caller has a role.
    #[must_use]
    pub fn has_role(&self, role: &str) -> bool {
        self.has_all_roles || self.roles.iter().any(|own| own == role)
    }
}

/// Returns true for a role that only carries data from the gateway to the leader.
pub fn is_own_role(role: &str) -> bool {
    role.starts_with("onebox-login")
}

/// The beginning of the name and the role of a caller that is a service.
const SERVICE_PREFIX: &str = "service:";

const PARKED_TENANT: &str = ".parked";
const REFUSED_TENANT: &str = ".refused";

/// A tenant of a service.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct Address {
    /// The short name of the service.
    #[prost(string, tag = "1")]
    pub service: String,
    /// The name of the tenant. In a destination, an empty name means `To::SameTenant`.
    #[prost(string, tag = "2")]
    pub tenant: String,
}

impl Address {
    /// Creates an address.
    #[must_use]
    pub fn new(service: &str, tenant: &str) -> Address {
        Address { service: service.to_owned(), tenant: tenant.to_owned() }
    }

    /// Returns the destination of the steps and results that a tenant has set aside, because their
    /// code has failed. It is the sender itself, under a name that no tenant can have.
    pub fn parked(service: &str) -> Address {
        Address::new(service, PARKED_TENANT)
    }

    /// Returns the name of the outbox in which a tenant keeps the refused messages that have no reply.
    /// Nothing delivers them.
    pub fn refused(service: &str) -> Address {
        Address::new(service, REFUSED_TENANT)
    }

    /// Returns true for the result of [`Address::refused`].
    pub fn is_of_refused(&self) -> bool {
        self.tenant == REFUSED_TENANT
    }

    /// Returns the tenant that receives the messages of `sender` to this destination.
    pub fn receiver<'a>(&'a self, sender: &'a str) -> &'a str {
        match &self.tenant[..] {
            "" | PARKED_TENANT | REFUSED_TENANT => sender,
            name => name,
        }
    }

    /// Parses `SERVICE` or `SERVICE/TENANT`.
    #[must_use]
    pub fn parse(text: &str) -> Address {
        let (service, tenant) = text.split_once('/').unwrap_or((text, ""));
        Address::new(service, tenant)
    }

    /// Returns the role of this service, for example `service:orders`.
    #[must_use]
    pub fn role(&self) -> String {
        format!("{SERVICE_PREFIX}{}", self.service)
    }

    /// Returns the caller of the messages and events that come from this address.
    #[must_use]
    pub fn caller(&self) -> Caller {
        let name = format!("{SERVICE_PREFIX}{self}");
        Caller { name, roles: vec![self.role()], has_all_roles: false }
    }

    /// Returns the address in the name of a caller, if the name is that of a service.
    pub(crate) fn of_caller(name: &str) -> Option<Address> {
        name.strip_prefix(SERVICE_PREFIX).map(Address::parse)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.tenant.is_empty() { "" } else { "/" };
        write!(f, "{}{separator}{}", self.service, self.tenant)
    }
}
