//! The settings of TLS between nodes.

use onebox_gateway::declare_settings;

declare_settings! {
    /// The certificate files of a node. Without them, connections between nodes use clear text.
    pub struct PeerTls in "peer_tls." {
        /// PEM file with the certificate of the authority that signs the certificates of all nodes
        authority: String = String::new(),
        /// PEM file with this node's certificate; it must name the host of its peer address
        certificate: String = String::new(),
        /// PEM file with the private key of this node's certificate
        key: String = String::new(),
        /// hosts whose certificates may connect to this node, separated by commas; empty for the
        /// hosts in peers and the hosts of the known nodes
        names: String = String::new(),
    }
}

impl PeerTls {
    /// Returns true if any file is set.
    pub(crate) fn is_set(&self) -> bool {
        *self != PeerTls::default()
    }
}
