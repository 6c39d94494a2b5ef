//! The state of a node with `peer_listen` that belongs to no cluster. The node reports that it is
//! not ready, and probes its peers. When a peer belongs to a cluster, the node joins that cluster.
//! An operator can also create a cluster on the node. [`Discovery`] makes these decisions.
//!
//! Such a node never creates a cluster by itself. Its data directory may be empty because a disk
//! was lost or not mounted, while the other nodes still run the cluster. A second cluster would
//! acknowledge writes that the first cluster never receives.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use onebox_gateway::Backend;
use onebox_replica::PeerId;
use onebox_replica::formation::{Action, Discovery, Outcome, PeerState};
use onebox_service::attempt::Reply;
use onebox_service::{Code, Service};
use onebox_store::names::NodeId;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tonic::Status;

use crate::StartError;
use crate::directory::partition_count;
use crate::peers::tls::{HostProof, Security};
use crate::peers::wire::{Body, CreateClusterMessage, Hello, Packet, RequestBody};
use crate::peers::{self, Acceptor, Identity, Outbox, PeerRegistry, Responder, Sender};
use crate::routing::clients::{ClientPort, try_clone};
use crate::routing::waiting_backend::WaitingBackend;
use crate::settings::Settings;
use crate::startup::cluster::{self, Cluster};

/// The interval between two probes of the peers.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout for one probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// A node without a cluster.
pub(crate) struct AwaitingCluster<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) service: &'a Arc<dyn Service>,
    pub(crate) node: NodeId,
    /// The address of this node for other nodes.
    pub(crate) address: &'a str,
    pub(crate) security: &'a Security,
}

/// The address of a peer, and the hello that the peer sent, or the reason why there is none.
type Probe = (String, Result<Hello, String>);

impl AwaitingCluster<'_> {
    /// Waits until the node belongs to a cluster. Meanwhile, serves the health of the node on the
    /// port for clients, and accepts the command to create a cluster on the port for nodes. The
    /// caller can use both listeners afterwards.
    ///
    /// # Errors
    /// The cluster does not match the settings or the data directory, or a port failed.
    pub(crate) async fn wait(
        &self,
        registry: &mut PeerRegistry,
        clients: &ClientPort,
        peer_listener: &TcpListener,
    ) -> Result<Cluster, StartError> {
        let (sender, commands) = mpsc::channel(1);
        let waiting = Arc::new(WaitingNodeHandler {
            backend: WaitingBackend::new(self.service),
            node: PeerId::of(self.node).0,
            address: self.address.to_owned(),
            is_creating: AtomicBool::new(false),
            has_data: partition_count::any_partition_has_log(&self.settings.data),
            commands: sender,
        });
        let clone_error = |error| format!("cannot duplicate a listening socket: {error}");
        let mut gateway = self.settings.gateway.clone();
        onebox_gateway::load_webhooks(&mut gateway, &**self.service)?;
        let close = waiting.backend.serve(clients, gateway)?;
        let peer_listener = try_clone(peer_listener).map_err(clone_error)?;
        let serving = peers::serve(
            peer_listener,
            self.security.clone(),
            self.settings.peers().map(str::to_owned).collect(),
            Arc::clone(&waiting) as Arc<dyn Acceptor>,
        );
        let mut serving = std::pin::pin!(serving);
        let cluster = tokio::select! {
            cluster = self.discover(registry, &waiting, commands) => cluster,
            ended = &mut serving => {
                let error = ended.err().unwrap_or_default();
                Err(format!("the port for other nodes failed: {error}").into())
            }
        };
        drop(close);
        cluster
    }

    /// Performs the actions of a [`Discovery`] until the node has joined or created a cluster.
    async fn discover(
        &self,
        registry: &mut PeerRegistry,
        waiting: &WaitingNodeHandler,
        mut commands: mpsc::Receiver<(CreateClusterMessage, Responder)>,
    ) -> Result<Cluster, StartError> {
        let (mut discovery, mut action) = (Discovery::default(), Action::Probe);
        let (mut probes, mut init) = (Vec::new(), None);
        loop {
            let outcome = match action {
                Action::Probe => {
                    waiting.is_creating.store(discovery.is_creating(), Ordering::SeqCst);
                    probes = self.probe_peers().await;
                    Outcome::Probed(probes.iter().map(peer_state).collect())
                }
                Action::AwaitCommand => {
                    waiting.backend.set_reason("init", self.reason(&probes));
                    let received = tokio::time::timeout(PROBE_INTERVAL, commands.recv()).await;
                    init = received.ok().flatten();
                    match &init {
                        Some((command, _)) => Outcome::Init { force: command.force },
                        None => Outcome::NoCommand,
                    }
                }
                Action::Join(peer) => return Ok(self.join(registry, &probes[peer])?),
                Action::Reject(peer) => {
                    let (_, responder) = init.take().expect("a command has arrived");
                    reject_init(&responder, obstacle(&probes[peer]))
                }
                Action::Create => {
                    let (command, responder) = init.take().expect("a command has arrived");
                    match self.create(command.partitions) {
                        Ok(cluster) => {
                            let done = Reply::Done { response: Vec::new(), repeated: false };
                            responder.reply(done);
                            return Ok(cluster);
                        }
                        Err(reason) => reject_init(&responder, reason),
                    }
                }
            };
            action = discovery.step(outcome);
        }
    }

    /// Requests the hello of each peer.
    async fn probe_peers(&self) -> Vec<Probe> {
        let mut probes = JoinSet::new();
        for peer in self.settings.peers().filter(|peer| *peer != self.address) {
            let (security, peer) = (self.security.clone(), peer.to_owned());
            let hello = Hello::without_cluster(self.service.schema().service);
            probes.spawn(async move {
                let probe = peers::fetch_hello(&security, &peer, hello);
                let hello = tokio::time::timeout(PROBE_TIMEOUT, probe).await;
                (peer, hello.unwrap_or_else(|_| Err("no response".to_owned())))
            });
        }
        let mut probes = probes.join_all().await;
        // The peers may contain this node under another address.
        let local_node = PeerId::of(self.node).0;
        probes.retain(|(_, hello)| hello.as_ref().map_or(0, |hello| hello.node) != local_node);
        probes.sort_by(|(one, _), (other, _)| one.cmp(other));
        probes
    }

    /// Joins the cluster of a peer.
    fn join(
        &self,
        registry: &mut PeerRegistry,
        (address, hello): &Probe,
    ) -> Result<Cluster, String> {
        let Settings { data, partitions, .. } = self.settings;
        cluster::join(data, self.node, registry, *partitions, (address, hello.as_ref()?))
    }

    /// Creates a cluster. With 0 `partitions`, the settings select the number.
    fn create(&self, partitions: u32) -> Result<Cluster, String> {
        crate::Keyring::install_first(self.service.schema(), self.settings)?;
        partition_count::discard_partition_count(&self.settings.data)?;
        let count = Some(partitions).filter(|partitions| *partitions > 0);
        partition_count::check_count(self.settings, count)?;
        cluster::create(&self.settings.data, self.node)
    }

    /// Explains why the node is not ready, and what to do.
    fn reason(&self, probes: &[Probe]) -> String {
        let name = crate::program::name_of(&**self.service);
        let with_data = probes.iter().find(|probe| peer_state(probe) == PeerState::HasData);
        let at = with_data.map_or(self.address, |(peer, _)| peer);
        let create = format!("run '{name} cluster init --at {at}'");
        let failed: Vec<String> = probes
            .iter()
            .filter_map(|(peer, hello)| Some(format!("{peer}: {}", hello.as_ref().err()?)))
            .collect();
        if !failed.is_empty() {
            return format!(
                "this node belongs to no cluster and cannot reach all of its peers ({}); start \
                 them; if the cluster is new, {create} once, when all nodes run",
                failed.join("; ")
            );
        }
        if probes.is_empty() {
            return format!(
                "this node belongs to no cluster and has no peers; to join a cluster, set peers; \
                 to create one, {create}"
            );
        }
        format!("no node belongs to a cluster yet; to create one, {create} once")
    }
}

fn peer_state((_, hello): &Probe) -> PeerState {
    match hello {
        Ok(hello) if !hello.cluster.is_empty() => PeerState::Member,
        Ok(hello) if hello.is_creating => PeerState::Creating,
        Ok(hello) if hello.has_data => PeerState::HasData,
        Ok(_) => PeerState::Waiting,
        Err(_) => PeerState::Unreachable,
    }
}

/// Explains why a peer prevents the creation of a cluster.
fn obstacle((peer, hello): &Probe) -> String {
    match hello {
        Ok(hello) if !hello.cluster.is_empty() => format!(
            "the node at {peer} belongs to the cluster {} already; this node joins it automatically",
            hello.cluster
        ),
        Ok(hello) if hello.is_creating => {
            format!("the node at {peer} is creating a cluster; check its status")
        }
        Ok(_) => format!(
            "the node at {peer} has data, which a cluster created here would lack; use --at {peer} \
             to keep that data, or --force to create the cluster without it"
        ),
        Err(error) => format!(
            "cannot reach the node at {peer}, which may belong to a cluster: {error}; start it, or \
             use --force if none of the nodes ever belonged to a cluster"
        ),
    }
}

fn reject_init(responder: &Responder, reason: String) -> Outcome {
    responder.reply(Reply::refused(Code::FailedPrecondition, reason));
    Outcome::InitFailed
}

/// Handles the requests of clients and of other nodes while this node waits for a cluster.
struct WaitingNodeHandler {
    backend: Arc<WaitingBackend>,
    node: u64,
    address: String,
    is_creating: AtomicBool,
    has_data: bool,
    commands: mpsc::Sender<(CreateClusterMessage, Responder)>,
}

impl Acceptor for WaitingNodeHandler {
    fn addresses(&self) -> Vec<String> {
        vec![self.address.clone()]
    }

    fn handshake(self: Arc<Self>, hello: &Hello, _: &HostProof) -> Result<(Hello, bool), Status> {
        let service = self.backend.service().schema().service;
        let local = Identity { service, cluster: String::new(), node: self.node, partitions: 1 };
        if !hello.cluster.is_empty() {
            let message =
                format!("node {:x}, which belongs to no cluster yet, runs here", self.node);
            return Err(Status::failed_precondition(message));
        }
        peers::check(&local, hello).map_err(Status::failed_precondition)?;
        let is_creating = self.is_creating.load(Ordering::SeqCst);
        Ok((
            Hello {
                node: self.node,
                is_creating,
                has_data: self.has_data,
                ..Hello::without_cluster(service)
            },
            false,
        ))
    }

    fn handle(self: Arc<Self>, _: &Sender, outbox: &Outbox, packet: Packet) {
        let request = match packet.body {
            Some(Body::Request(request)) => request,
            Some(
                Body::Hello(_)
                | Body::Replica(_)
                | Body::Response(_)
                | Body::Ping(())
                | Body::Pong(()),
            )
            | None => return,
        };
        let responder = Responder::new(outbox, request.number);
        let reason = match request.body {
            Some(RequestBody::CreateCluster(command)) => {
                match self.commands.try_send((command, responder.clone())) {
                    Ok(()) => return,
                    Err(_) => "this node is creating a cluster already".to_owned(),
                }
            }
            Some(
                RequestBody::Attempt(_)
                | RequestBody::Read(_)
                | RequestBody::EndRead(_)
                | RequestBody::RequestStatus(_)
                | RequestBody::AdminCommand(_)
                | RequestBody::SlowRequest(_)
                | RequestBody::SetApiKey(_)
                | RequestBody::ApiKeys(())
                | RequestBody::Move(_)
                | RequestBody::Timers(_)
                | RequestBody::Usage(_)
                | RequestBody::ChangeQuota(_)
                | RequestBody::Erasure(_)
                | RequestBody::Migrate(_)
                | RequestBody::Command(_)
                | RequestBody::Function(_)
                | RequestBody::Report(())
                | RequestBody::LeaderStatus(_)
                | RequestBody::AdminOperation(_)
                | RequestBody::Events(_)
                | RequestBody::Holder(_)
                | RequestBody::Plan(())
                | RequestBody::SetLeaving(_)
                | RequestBody::Keyring(())
                | RequestBody::Status(()),
            )
            | None => self.backend.health().reason,
        };
        responder.reply(Reply::refused(Code::FailedPrecondition, reason));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_yields_the_state_of_the_peer_and_an_explanation() {
        let check = |hello, state, words: &str| {
            let probe = ("two:1".to_owned(), hello);
            assert_eq!(peer_state(&probe), state);
            assert!(obstacle(&probe).contains(words), "{}", obstacle(&probe));
        };
        let member = Hello { cluster: "c1".to_owned(), ..Hello::default() };
        let creating = Hello { is_creating: true, ..Hello::default() };
        check(Ok(member), PeerState::Member, "at two:1 belongs to the cluster c1 already");
        check(Ok(creating), PeerState::Creating, "at two:1 is creating a cluster");
        check(Err("refused".to_owned()), PeerState::Unreachable, "cannot reach the node at two:1");
    }
}
