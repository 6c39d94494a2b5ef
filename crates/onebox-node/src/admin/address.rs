//! The address of a node for the admin client: a URL, a peer address or a data directory.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use http::Uri;

use super::KnownNode;
use super::own_links::OwnLinks;
use crate::peers::{Peers, admin_socket};

/// The way to one node of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address(pub(super) Route);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Route {
    /// The protocol between nodes, at a peer address or an admin socket.
    Direct(String),
    /// The admin API at a URL, for `node`. Without a node, each request may reach
    /// another one, because the URL may belong to a load balancer.
    Url { url: Arc<str>, access: Arc<UrlAccess>, node: Option<u64> },
    /// A node, as this node or gateway node reaches it.
    Linked { links: OwnLinks, node: u64 },
}

/// The headers of the requests to a URL. Other addresses do not use them.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct UrlAccess {
    /// The API key or the JWT of an administrator.
    pub token: Option<String>,
    /// The name of the service, if several services share the port.
    pub service: Option<String>,
}

impl Address {
    /// Parses an address that a user named: the URL of a node or a gateway node for clients, the
    /// peer address of a node, or its data directory on this machine.
    ///
    /// # Errors
    /// The text is none of these.
    pub fn parse(at: &str, access: &UrlAccess) -> Result<Address, String> {
        if Address::is_url(at) {
            check_url(at)?;
            let (url, access) = (at.trim_end_matches('/').into(), Arc::new(access.clone()));
            Ok(Address(Route::Url { url, access, node: None }))
        } else if Path::new(at).is_dir() {
            Ok(Address::peer(admin_socket::address(Path::new(at))))
        } else if at.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()) {
            Ok(Address::peer(at))
        } else {
            Err(format!(
                "there is no directory {at}; with --at, name the URL of a node, like \
                 https://10.0.0.1:8080, its data directory on this machine, or its peer address, \
                 like 10.0.0.1:7400"
            ))
        }
    }

    /// Returns true if a text has a scheme, and is therefore no directory and no peer address.
    #[must_use]
    pub fn is_url(at: &str) -> bool {
        at.contains("://")
    }

    /// Returns the address of the node with this peer address.
    pub fn peer(address: impl Into<String>) -> Address {
        Address(Route::Direct(address.into()))
    }

    /// Returns the address of a node for an operation that this process executes as a node.
    pub(crate) fn linked(peers: &Arc<Peers>, node: u64) -> Address {
        Address(Route::Linked { links: OwnLinks::new(peers), node })
    }

    /// Returns the address of a node that the node at this address has reported.
    #[must_use]
    pub fn of_member(&self, member: &KnownNode) -> Address {
        match &self.0 {
            // A node that runs alone names its socket as seen from its own folder.
            Route::Direct(_) if !member.address.starts_with(admin_socket::SCHEME) => {
                Address::peer(&member.address)
            }
            Route::Direct(_) | Route::Url { .. } | Route::Linked { .. } => {
                self.pinned_to(member.node)
            }
        }
    }

    /// Returns an address that always reaches `node`, which has responded at this address.
    pub fn pinned_to(&self, node: u64) -> Address {
        let mut pinned = self.clone();
        match &mut pinned.0 {
            Route::Url { node: receiver, .. } => *receiver = Some(node),
            Route::Linked { node: receiver, .. } => *receiver = node,
            Route::Direct(_) => {}
        }
        pinned
    }

    /// Returns true for a URL, which is the only address that receives a token.
    pub fn has_url(&self) -> bool {
        matches!(self.0, Route::Url { .. })
    }
}

fn check_url(url: &str) -> Result<(), String> {
    // The errors do not repeat the URL, because it may contain a password.
    let uri =
        url.parse::<Uri>().ok().filter(|it| matches!(it.scheme_str(), Some("http" | "https")));
    let uri =
        uri.ok_or("the URL of the cluster is invalid; write it like https://10.0.0.1:8080")?;
    if uri.authority().is_some_and(|it| it.as_str().contains('@')) || url.contains(['?', '#']) {
        return Err("the URL of the cluster must have no user, query or fragment; pass the token \
                    in ONEBOX_TOKEN"
            .to_owned());
    }
    Ok(())
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Route::Direct(address) => f.write_str(address),
            Route::Url { url, node: None, .. } => f.write_str(url),
            Route::Url { url, node: Some(node), .. } => write!(f, "{url} (node {node:x})"),
            Route::Linked { node, .. } => write!(f, "node {node:x}"),
        }
    }
}

/// Omits the token.
impl fmt::Debug for UrlAccess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UrlAccess").field("service", &self.service).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(at: &str) -> Result<Address, String> {
        Address::parse(at, &UrlAccess { token: Some("secret".to_owned()), service: None })
    }

    #[test]
    fn members_are_reached_in_the_same_way_as_the_first_node() {
        let member = KnownNode { node: 10, address: "db-2:7400".to_owned(), is_connected: true };
        let of_member = |at| parse(at).unwrap().of_member(&member).to_string();
        assert_eq!(of_member("db-1:7400"), "db-2:7400");
        assert_eq!(of_member("/"), "db-2:7400");
        assert_eq!(of_member("https://shop.example/api/"), "https://shop.example/api (node a)");
    }

    #[test]
    fn invalid_addresses_are_refused_and_no_text_contains_a_secret() {
        for at in ["db-1", "s3://bucket", "http://", "http://me:secret@db-1", "http://db-1?secret"]
        {
            assert!(!parse(at).unwrap_err().contains("secret"), "{at}");
        }
        assert!(!format!("{:?}", parse("http://db-1").unwrap()).contains("secret"));
    }
}
