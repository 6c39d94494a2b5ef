//! The ports of a node for other nodes and for admin clients.

use std::path::Path;
use std::sync::Arc;

use onebox_gateway::erased;
use onebox_replica::PeerId;
use onebox_service::{Schema, Service};
use onebox_store::names::NodeId;
use tokio::net::TcpListener;

use crate::directory::cluster_key::ClusterKey;
use crate::directory::keyring::Keyring;
use crate::exit::StartError;
use crate::partitions::Partitions;
use crate::peers::tls::Security;
use crate::peers::{self, Identity, PeerHandler, PeerRegistry, Peers, admin_socket};
use crate::routing::clients::ClientPort;
use crate::settings::Settings;
use crate::startup::awaiting_cluster::AwaitingCluster;
use crate::startup::cluster::{self, Cluster};

/// The cluster of a node, the registry of its peers, and the port for them.
pub(crate) struct ClusterEndpoint {
    pub(crate) cluster: Cluster,
    pub(super) key: ClusterKey,
    registry: PeerRegistry,
    security: Security,
    /// The addresses of the setting `peers`.
    configured: Vec<String>,
    listener: TcpListener,
    address: String,
}

/// Opens the port for other nodes. Waits until this node belongs to a cluster. Returns `None` for a
/// node without `peer_listen`. `clients` is the port for clients.
pub(super) async fn open_endpoint(
    settings: &Settings,
    node: NodeId,
    service: &Arc<dyn Service>,
    (clients, security): (&ClientPort, Security),
) -> Result<Option<ClusterEndpoint>, StartError> {
    let known = cluster::read(&settings.data)?;
    let Some(listen) = settings.peer_listen_address()? else {
        if known.is_some_and(|known| !known.may_run_alone) {
            let message = format!(
                "the data directory {} belongs to a node of a cluster; set peer_listen to the \
                 address on which this node listens for the other nodes",
                settings.data.display()
            );
            return Err(StartError::Other(message));
        }
        return Ok(None);
    };
    let listener = TcpListener::bind(listen).await.map_err(|error| {
        format!("cannot listen for other nodes on {listen}: {error}; use another peer_listen")
    })?;
    let local_address = listener.local_addr().unwrap_or(listen).to_string();
    let address = if settings.peer_address.is_empty() {
        local_address
    } else {
        settings.peer_address.clone()
    };
    let mut registry =
        peers::open_registry(&settings.data, PeerId::of(node).0, &address, &settings.host)?;
    let name = known.as_ref().map(Cluster::name);
    tracing::info!(%address, node = %PeerId::of(node), cluster = name, "listening for other nodes");
    let cluster = match known {
        Some(cluster) => cluster::open_to_others(&settings.data, cluster)?,
        None => {
            let (address, security) = (&address[..], &security);
            AwaitingCluster { settings, service, node, address, security }
                .wait(&mut registry, clients, &listener)
                .await?
        }
    };
    let key = ClusterKey::read(&settings.data)?;
    let configured = settings.peers().map(str::to_owned).collect();
    Ok(Some(ClusterEndpoint { cluster, key, registry, security, configured, listener, address }))
}

impl ClusterEndpoint {
    /// Returns the keyring of a node that had none at its start.
    pub(super) async fn keyring(
        &self,
        schema: &Schema,
        settings: &Settings,
    ) -> Result<Keyring, StartError> {
        let own = (&self.cluster.name()[..], &self.address[..]);
        super::keyring_fetch::obtain(schema, settings, own, &self.security).await
    }

    /// Connects to the other nodes.
    pub(super) fn start(
        self,
        runtime: &tokio::runtime::Runtime,
        partitions: &Arc<Partitions>,
        node: PeerId,
        service: &'static str,
    ) -> Arc<Peers> {
        let ClusterEndpoint { cluster, key, registry, security, configured, listener, .. } = self;
        let identity = Identity {
            service,
            cluster: cluster.name(),
            node: node.0,
            partitions: partitions.first().homes,
        };
        let handler: Arc<dyn PeerHandler> = Arc::clone(partitions) as Arc<dyn PeerHandler>;
        let runtime_handle = runtime.handle().clone();
        let peers =
            Peers::start(identity, key, security.clone(), registry, handler, runtime_handle);
        partitions.set_peers(&peers);
        runtime
            .spawn(erased::task(peers::search_moved_nodes(Arc::clone(&peers), configured.clone())));
        let acceptor = Arc::clone(&peers);
        runtime.spawn(erased::task(async move {
            // A listener belongs to the threads of the runtime that has created it.
            let served = match listener.into_std().and_then(tokio::net::TcpListener::from_std) {
                Ok(listener) => peers::serve(listener, security, configured, acceptor).await,
                Err(error) => Err(error.to_string()),
            };
            if let Err(error) = served {
                tracing::error!(error, "the port for other nodes failed");
            }
        }));
        peers
    }
}

/// Creates the [`Peers`] of a node without a cluster, whose registry contains only this node. Admin
/// clients find the node through its admin socket.
pub(super) fn start_alone(
    data: &Path,
    runtime: &tokio::runtime::Runtime,
    partitions: &Arc<Partitions>,
    node: NodeId,
    service: &'static str,
) -> Result<Arc<Peers>, String> {
    let local_node = PeerId::of(node).0;
    let cluster = cluster::read(data)?.map_or_else(|| node.to_string(), |cluster| cluster.name());
    let identity =
        Identity { service, cluster, node: local_node, partitions: partitions.first().homes };
    let registry = PeerRegistry::of_single_node(local_node, admin_socket::address(data));
    let handler: Arc<dyn PeerHandler> = Arc::clone(partitions) as Arc<dyn PeerHandler>;
    let key = ClusterKey::read(data)?;
    let runtime = runtime.handle().clone();
    let peers = Peers::start(identity, key, Security::ClearText, registry, handler, runtime);
    partitions.set_peers(&peers);
    Ok(peers)
}

/// Accepts commands on the admin socket. The node also works without it.
pub(super) fn start_admin_socket(
    data: &Path,
    runtime: &tokio::runtime::Runtime,
    peers: Arc<Peers>,
) {
    let _context = runtime.enter();
    let listener = match admin_socket::listen(data) {
        Ok(listener) => listener,
        Err(error) => {
            let socket = admin_socket::address(data);
            return tracing::warn!(
                %error,
                socket,
                "cannot listen on the admin socket: commands with --at DIR do not work; use a \
                 shorter --data, or --at with the peer address"
            );
        }
    };
    runtime.spawn(erased::task(async move {
        if let Err(error) = peers::serve_admin_socket(listener, peers).await {
            tracing::error!(error, "the admin socket failed");
        }
    }));
}
