//! The settings of TLS between nodes.

use serde::{Deserialize, Serialize};

/// The certificate files of a node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PeerTls {
    /// The path of the certificate of the authority that signs the certificates of all nodes. Empty
    /// for clear text.
    pub authority: String,
    /// The path of this node's certificate, for the host in its peer address.
    pub certificate: String,
    /// The path of the private key of this node's certificate.
    pub key: String,
    /// Names of hosts, separated by commas. Only nodes and admin clients with a certificate for one
    /// of them may connect. Empty for the hosts in `peers` and the hosts of the known nodes.
    pub names: String,
}

impl PeerTls {
    /// Returns true if any file is set.
    pub(crate) fn is_set(&self) -> bool {
        *self != PeerTls::default()
    }
}
