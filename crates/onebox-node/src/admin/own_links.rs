//! Lets a node execute an operation over its own links. Its port for peers may refuse its certificate,
//! and its certificate files may have a renewal that it has rejected.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use tokio::runtime::Handle;

use super::OperationError::{self, Unconfirmed};
use crate::peers::wire::{Hello, PeerRequest};
use crate::peers::{AdminResponse, Peers};

/// The links of this process. All values are equal, because an operation uses only one.
#[derive(Clone)]
pub(crate) struct OwnLinks {
    peers: Arc<Peers>,
    /// The connections outlast the runtime of an operation.
    runtime: Handle,
}

impl OwnLinks {
    /// Must run within the runtime of the node.
    pub(crate) fn new(peers: &Arc<Peers>) -> OwnLinks {
        OwnLinks { peers: Arc::clone(peers), runtime: Handle::current() }
    }

    pub(super) async fn request(
        &self,
        node: u64,
        hello: Hello,
        request: PeerRequest,
    ) -> Result<AdminResponse, OperationError> {
        let peers = Arc::clone(&self.peers);
        let exchange = {
            let _context = self.runtime.enter();
            onebox_gateway::erased::spawn(
                async move { peers.relay_request(node, hello, request).await },
            )
        };
        exchange.await.map_err(|error| Unconfirmed(error.to_string()))?
    }
}

impl fmt::Debug for OwnLinks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OwnLinks")
    }
}

impl Ord for OwnLinks {
    fn cmp(&self, _: &OwnLinks) -> Ordering {
        Ordering::Equal
    }
}

impl PartialOrd for OwnLinks {
    fn partial_cmp(&self, other: &OwnLinks) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for OwnLinks {
    fn eq(&self, _: &OwnLinks) -> bool {
        true
    }
}

impl Eq for OwnLinks {}
