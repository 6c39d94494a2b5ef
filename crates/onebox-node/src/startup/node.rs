//! Runs a node from start to stop: locks the data directory, opens the partitions, serves, and
//! stops in order.

use std::fmt;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::{Backend, GatewaySettings, Page, SharedPort, SpecRunner, Tls};
use onebox_replica::{Input, PeerId, StopReason};
use onebox_service::{Fault, Service};
use onebox_store::Disk;
use onebox_store::names::NodeId;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tracing::Instrument;

use crate::access::authentication::Authentication;
use crate::access::client_ids::ClientIds;
use crate::admin_api::{AdminApi, Formats};
use crate::directory::cluster_key::ClusterKey;
use crate::directory::directory_lock::DirectoryLock;
use crate::directory::folder::Folder;
use crate::directory::identity;
use crate::machine::clocks::Clocks;
use crate::outgoing_http::OutgoingHttp;
use crate::partition::handle::PartitionHandle;
use crate::partition::partitions::{Partitions, span_of};
use crate::partition::threads::{self, PartitionReport, Reports};
use crate::partition::turn_scheduler::TurnScheduler;
use crate::peers::admin_socket;
use crate::peers::tls::Security;
use crate::peers::{self, Identity, PeerHandler, PeerRegistry, Peers};
use crate::routing::backend::prepared_call::PrepareThreads;
use crate::routing::backend::{NodeBackend, Replicas};
use crate::routing::clients::{ClientPort, listen};
use crate::settings::Settings;
use crate::startup::awaiting_cluster::AwaitingCluster;
use crate::startup::cluster::{self, Cluster};
use crate::startup::opening::{PartitionOpener, recover_checkpoint};
use crate::tasks::dispatcher_host::{self, Destinations};
use crate::telemetry::traces::Tracer;

/// A restart installs the fetched snapshots of all partitions. A partition with a complete snapshot
/// waits for at most this many heartbeat intervals until the other partitions have theirs. The
/// leader keeps the log entries after a snapshot for an even longer time, so the complete snapshot
/// stays usable.
const SNAPSHOT_WAIT_HEARTBEATS: u32 = 400;
/// The interval between two checks of partitions that fetch a snapshot.
const SNAPSHOT_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// How a node ended.
#[derive(Debug)]
pub enum Exit {
    /// The node was asked to stop. It finished its requests and flushed.
    Stopped,
    /// The node was asked to stop, and did not flush in time or has a snapshot to install. Nothing
    /// is lost, but the next start takes longer.
    StoppedUnflushed,
    /// The process should start the node again immediately, to install a snapshot, to rebuild a
    /// corrupt checkpoint, or to read the state again because the memory was wrong.
    Restart,
    /// A request did not end. The process should start the node again immediately, because only a
    /// restart ends the thread of the request. The request changed nothing.
    EndlessRequest,
    /// The node stopped because of a fault. No acknowledged request is lost.
    Failed(StopReason),
    /// A thread panicked, which is a bug. No acknowledged request is lost.
    Panicked {
        /// The name of the thread, or `turn` for a turn of a replica.
        thread: &'static str,
    },
}

/// Why a node could not start.
#[derive(Debug)]
pub enum StartError {
    /// The disk failed, or its content is corrupt.
    Fault(Fault),
    /// Any other reason.
    Other(String),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StartError::Fault(fault) => write!(f, "{fault}"),
            StartError::Other(message) => f.write_str(message),
        }
    }
}

impl From<Fault> for StartError {
    fn from(fault: Fault) -> StartError {
        StartError::Fault(fault)
    }
}

impl From<String> for StartError {
    fn from(message: String) -> StartError {
        StartError::Other(message)
    }
}

/// Serves until `stop` completes or the node fails. `specs` runs the specs that clients send. If it
/// is `None`, the node rejects specs. `pages` are served besides the routes of the service.
/// `formats` converts events and rows to JSON. With `port`, the node does not listen for
/// clients itself.
///
/// # Errors
/// The node could not start.
pub fn serve(
    service: Arc<dyn Service>,
    settings: &Settings,
    specs: Option<Arc<dyn SpecRunner>>,
    pages: Vec<Page>,
    formats: Formats,
    port: Option<Arc<SharedPort>>,
    stop: Pin<Box<dyn Future<Output = ()> + Send>>,
) -> Result<Exit, StartError> {
    settings.check()?;
    let http = OutgoingHttp::new(settings)?;
    let url = Some(&settings.archive).filter(|url| !url.is_empty());
    let store = url.map(|url| crate::tools::archive::open_store(url)).transpose()?;
    let keyring = crate::Keyring::open(service.schema(), settings)?;
    Folder::open(&settings.data)?;
    let mut lock = DirectoryLock::acquire(&settings.data, &format!("serving {}", settings.listen))?;
    crate::machine::held_abort::install();
    let runtime = network_runtime(settings)?;
    // The task starts now, so that it receives signals that arrive during the start.
    let stop = runtime.spawn(stop);
    let mut stop = Box::pin(async move {
        // The task fails only if it panicked. The node stops in this case, too.
        let _ = stop.await;
    });
    let tls = Tls::read(&settings.gateway)?;
    let (gateway, authentication) = client_access(settings)?;
    let schema = service.schema();
    let (clients, address) = match port.clone() {
        Some(port) => {
            let address = format!("{}.localhost:{}", schema.name, settings.listen.port());
            (ClientPort::Shared(port, schema), address)
        }
        None => {
            let (listener, address) = runtime.block_on(listen(settings.listen))?;
            (ClientPort::Own(listener), address)
        }
    };
    lock.set_purpose(&format!("serving {address}")).map_err(|error| {
        format!("cannot write {}: {error}", settings.data.join("lock").display())
    })?;

    identity::check_schema(&settings.data, service.schema())?;
    let node = identity::node_id(&settings.data)?;
    let peer_id = PeerId::of(node);
    let endpoint = runtime.block_on(async {
        tokio::select! {
            endpoint = open_endpoint(settings, node, &service, &clients) => Some(endpoint),
            () = &mut stop => None,
        }
    });
    // The node was asked to stop while it waited for a cluster.
    let Some(endpoint) = endpoint.transpose()? else { return Ok(Exit::Stopped) };
    let opener = PartitionOpener {
        settings,
        service: &service,
        node,
        keyring,
        endpoint: endpoint.as_ref(),
        store,
    };
    let clocks = Clocks::start();
    let client_ids = match &endpoint {
        Some(endpoint) => ClientIds::new(endpoint.cluster.creator, endpoint.key),
        None => ClientIds::new(node, ClusterKey::read_or_create(&settings.data)?),
    };
    let opened = opener.open_all(clocks, client_ids)?;
    let partitions =
        Partitions::new(opened.iter().map(|partition| Arc::clone(&partition.handle)).collect());
    Tracer::start(settings, &partitions, runtime.handle())?;
    let disks: Vec<(PathBuf, Arc<dyn Disk>)> = opened
        .iter()
        .map(|partition| (partition.data.clone(), Arc::clone(&partition.disk)))
        .collect();
    let schedulers: Vec<Arc<TurnScheduler>> =
        opened.iter().map(|partition| Arc::clone(&partition.scheduler)).collect();
    for handle in partitions.all() {
        runtime.spawn(Arc::clone(handle).run_request_ticks());
    }
    let in_cluster = endpoint.is_some();
    let peers = match endpoint {
        Some(endpoint) => {
            runtime.spawn(Arc::clone(&partitions).balance_leaders(peer_id.0));
            endpoint.start(&runtime, &partitions, peer_id, (schema.service, settings.vote))
        }
        None => start_alone(&settings.data, &runtime, &partitions, node, schema.service)?,
    };
    let admin = AdminApi::new(&partitions, &peers, settings, formats.clone());
    start_admin_socket(&settings.data, &runtime, peers);
    let (events_sender, mut events) = mpsc::unbounded_channel();
    for partition in opened {
        partition.start(settings, &service, clocks, &events_sender);
    }

    let stop = stop_signal_or_command(stop, Arc::clone(partitions.first()));
    let drain_timeout = Duration::from_millis(settings.gateway.drain_ms_max);
    let snapshot_timeout = SNAPSHOT_WAIT_HEARTBEATS * Duration::from_millis(settings.heartbeat_ms);
    let data = settings.data.clone();
    let backend: Arc<dyn Backend> = Arc::new(NodeBackend {
        partitions: Arc::clone(&partitions),
        specs,
        pages,
        prepare_threads: PrepareThreads::new(settings.prepare_threads),
        replicas: Replicas::Local { event_format: formats.event, data, admin },
        authentication,
    });
    partitions.event_requests.set_backend(&backend);
    let destinations = Destinations { own: Arc::clone(&backend), port, http };
    start_dispatchers(destinations, &partitions, &runtime, &events_sender);
    runtime.spawn(crate::tasks::compiler::run(Arc::clone(&partitions)));
    for source in partitions.all().filter(|handle| handle.partitions > 1) {
        runtime.spawn(crate::tasks::mover::run(Arc::clone(&partitions), Arc::clone(source)));
    }
    tracing::info!(%address, data = %settings.data.display(), "serving {}", schema.name);
    let serving = runtime.block_on(async { clients.serve_backend(backend, gateway, tls) })?;
    drop(clients);
    let (partition, exit) = runtime.block_on(run(
        serving,
        stop,
        &partitions,
        schedulers,
        &mut events,
        (drain_timeout, snapshot_timeout),
    ));
    runtime.shutdown_timeout(Duration::from_secs(1));
    if !matches!(exit, Exit::Stopped) {
        // Some threads may still write, so the directory stays locked until the process ends.
        Box::leak(Box::new(lock));
    }
    let (data, disk) = &disks[partition as usize];
    if in_cluster { recover_checkpoint(exit, data, &**disk) } else { Ok(exit) }
}

/// Starts the thread of each partition that delivers messages and events.
fn start_dispatchers(
    destinations: Destinations,
    partitions: &Partitions,
    runtime: &tokio::runtime::Runtime,
    events: &mpsc::UnboundedSender<(u32, PartitionReport)>,
) {
    if let Some(port) = &destinations.port {
        port.set_backend(&destinations.own);
    }
    let destinations = Arc::new(destinations);
    for handle in partitions.all().cloned() {
        let (events, number) = (events.clone(), handle.partition);
        // The receiver is gone once the node has stopped.
        let reports: Reports = Arc::new(move |report| drop(events.send((number, report))));
        let (destinations, runtime) = (Arc::clone(&destinations), runtime.handle().clone());
        threads::spawn("dispatcher", &reports, move || {
            dispatcher_host::run(&handle, &destinations, &runtime)
        });
    }
}

/// Returns the effective settings of the gateway, and the check of tokens.
pub(crate) fn client_access(
    settings: &Settings,
) -> Result<(GatewaySettings, Authentication), String> {
    let mut gateway = settings.gateway.clone();
    if gateway.cors_origins.is_empty() && settings.listen.ip().is_loopback() {
        "local".clone_into(&mut gateway.cors_origins);
    }
    // If a node on loopback allows other origins, it is probably behind a proxy. Its callers can
    // then be on other machines, and need a token.
    let is_local = settings.listen.ip().is_loopback() && gateway.cors_origins == "local";
    let authentication = Authentication::new(&settings.gateway, is_local)?;
    Ok((gateway, authentication))
}

/// Starts the network threads.
pub(crate) fn network_runtime(settings: &Settings) -> Result<tokio::runtime::Runtime, String> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(network_threads(settings.network_threads))
        .enable_all()
        .build();
    runtime.map_err(|error| format!("cannot start the network threads: {error}"))
}

/// Returns the number of network threads. More threads than needed cost processor time, because
/// each request then wakes several of them.
fn network_threads(setting: usize) -> usize {
    if setting > 0 {
        return setting;
    }
    std::thread::available_parallelism().map_or(1, |processors| (processors.get() / 2).max(1))
}

/// Completes when the process receives a signal to stop, or when the node receives an admin command
/// to stop.
async fn stop_signal_or_command(signal: impl Future<Output = ()>, handle: Arc<PartitionHandle>) {
    tokio::select! {
        () = signal => {}
        () = handle.stop_requested() => tracing::info!("an admin command stops this node"),
    }
}

/// The cluster of a node, the registry of its peers, and the port for them.
pub(crate) struct ClusterEndpoint {
    pub(crate) cluster: Cluster,
    key: ClusterKey,
    registry: PeerRegistry,
    security: Security,
    /// The addresses of the setting `peers`.
    configured: Vec<String>,
    listener: TcpListener,
}

/// Opens the port for other nodes. Waits until this node belongs to a cluster. Returns `None` for a
/// node without `peer_listen`. `clients` is the port for clients.
async fn open_endpoint(
    settings: &Settings,
    node: NodeId,
    service: &Arc<dyn Service>,
    clients: &ClientPort,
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
    let security = Security::read(&settings.peer_tls)?;
    let listener = TcpListener::bind(listen).await.map_err(|error| {
        format!("cannot listen for other nodes on {listen}: {error}; use another peer_listen")
    })?;
    let local_address = listener.local_addr().map_or(listen, |address| address).to_string();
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
    Ok(Some(ClusterEndpoint { cluster, key, registry, security, configured, listener }))
}

impl ClusterEndpoint {
    /// Connects to the other nodes. A node that joined the cluster becomes a member, unless it is
    /// one already.
    fn start(
        self,
        runtime: &tokio::runtime::Runtime,
        partitions: &Arc<Partitions>,
        node: PeerId,
        (service, vote): (&'static str, bool),
    ) -> Arc<Peers> {
        let ClusterEndpoint { cluster, key, registry, security, configured, listener } = self;
        let identity = Identity {
            service,
            cluster: cluster.name(),
            node: node.0,
            partitions: partitions.first().partitions,
        };
        let handler: Arc<dyn PeerHandler> = Arc::clone(partitions) as Arc<dyn PeerHandler>;
        let runtime_handle = runtime.handle().clone();
        let peers =
            Peers::start(identity, key, security.clone(), registry, handler, runtime_handle);
        partitions.set_peers(&peers);
        let acceptor = Arc::clone(&peers);
        runtime.spawn(async move {
            if let Err(error) = peers::serve(listener, security, configured, acceptor).await {
                tracing::error!(error, "the port for other nodes failed");
            }
        });
        if cluster.joined {
            for handle in partitions.all() {
                let span = span_of(handle.partition, handle.partitions);
                let member =
                    cluster::become_member(Arc::clone(handle), node, vote, cluster.replaces);
                runtime.spawn(member.instrument(span));
            }
        }
        peers
    }
}

/// Creates the [`Peers`] of a node without a cluster, whose registry contains only this node. Admin
/// clients find the node through its admin socket.
fn start_alone(
    data: &Path,
    runtime: &tokio::runtime::Runtime,
    partitions: &Arc<Partitions>,
    node: NodeId,
    service: &'static str,
) -> Result<Arc<Peers>, String> {
    let local_node = PeerId::of(node).0;
    let cluster = cluster::read(data)?.map_or_else(|| node.to_string(), |cluster| cluster.name());
    let identity =
        Identity { service, cluster, node: local_node, partitions: partitions.first().partitions };
    let registry = PeerRegistry::of_single_node(local_node, admin_socket::address(data));
    let handler: Arc<dyn PeerHandler> = Arc::clone(partitions) as Arc<dyn PeerHandler>;
    let key = ClusterKey::read(data)?;
    let runtime = runtime.handle().clone();
    let peers = Peers::start(identity, key, Security::ClearText, registry, handler, runtime);
    partitions.set_peers(&peers);
    Ok(peers)
}

/// Accepts commands on the admin socket. The node also works without it.
fn start_admin_socket(data: &Path, runtime: &tokio::runtime::Runtime, peers: Arc<Peers>) {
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
    runtime.spawn(async move {
        if let Err(error) = peers::serve_admin_socket(listener, peers).await {
            tracing::error!(error, "the admin socket failed");
        }
    });
}

/// Serves until the node should stop. Then transfers leadership to other nodes, if there are any,
/// and shuts down. Returns the partition that caused the shutdown, and the result.
async fn run(
    (close, serving): (tokio::sync::oneshot::Sender<()>, tokio::task::JoinHandle<()>),
    stop: impl Future<Output = ()> + Send + 'static,
    partitions: &Partitions,
    schedulers: Vec<Arc<TurnScheduler>>,
    events: &mut mpsc::UnboundedReceiver<(u32, PartitionReport)>,
    (drain_timeout, snapshot_timeout): (Duration, Duration),
) -> (u32, Exit) {
    let mut stop = std::pin::pin!(stop);
    let event = tokio::select! {
        () = &mut stop => None,
        event = events.recv() => Some(event),
    };
    let mut waiting_for_restart = Vec::new();
    let should_restart = match event {
        None => false,
        Some(Some((partition, PartitionReport::Stopped(StopReason::SnapshotReceived)))) => {
            waiting_for_restart.push(partition);
            let others =
                wait_for_snapshots(&mut waiting_for_restart, events, snapshot_timeout, || {
                    partitions.fetching_snapshots()
                });
            tokio::select! {
                () = &mut stop => false,
                others = others => match others {
                    Ok(()) => true,
                    Err(end) => return stop_immediately(close, serving, end).await,
                },
            }
        }
        Some(event) => {
            let end = event.map_or((0, Exit::StoppedUnflushed), |(partition, event)| {
                (partition, exit_of(event))
            });
            return stop_immediately(close, serving, end).await;
        }
    };
    partitions.set_stopping("stopping");
    let until = tokio::time::Instant::now() + drain_timeout;
    let finish_requests = async {
        drop(close);
        let _ = tokio::time::timeout_at(until, serving).await;
    };
    let (partition, exit) = if partitions.have_other_voters() {
        tracing::info!("stopping: transferring leadership; new requests go to the next leader");
        let end = drain(schedulers, &mut waiting_for_restart, events, drain_timeout).await;
        finish_requests.await;
        end
    } else {
        tracing::info!("stopping: finishing the current requests");
        finish_requests.await;
        drain(schedulers, &mut waiting_for_restart, events, drain_timeout).await
    };
    let should_restart = should_restart
        && tokio::select! {
            biased;
            // The node was asked to stop during the drain.
            () = stop => false,
            () = std::future::ready(()) => true,
        };
    match exit {
        Exit::Stopped | Exit::StoppedUnflushed if should_restart => (partition, Exit::Restart),
        // The next start installs the snapshot.
        Exit::Stopped if !waiting_for_restart.is_empty() => (partition, Exit::StoppedUnflushed),
        exit => (partition, exit),
    }
}

/// Closes the connections after a failure. The current requests cannot finish.
async fn stop_immediately(
    close: tokio::sync::oneshot::Sender<()>,
    serving: tokio::task::JoinHandle<()>,
    end: (u32, Exit),
) -> (u32, Exit) {
    drop(close);
    let _ = tokio::time::timeout(Duration::from_secs(1), serving).await;
    end
}

/// Waits until all partitions that fetch a snapshot have received it, so that one restart installs
/// all snapshots. Adds these partitions to `fetched`.
///
/// # Errors
/// Another partition failed. Contains that partition and the result.
async fn wait_for_snapshots(
    fetched: &mut Vec<u32>,
    events: &mut mpsc::UnboundedReceiver<(u32, PartitionReport)>,
    timeout: Duration,
    fetching: impl Fn() -> Vec<u32>,
) -> Result<(), (u32, Exit)> {
    let until = tokio::time::Instant::now() + timeout;
    while tokio::time::Instant::now() < until
        && fetching().iter().any(|partition| !fetched.contains(partition))
    {
        match tokio::time::timeout(SNAPSHOT_CHECK_INTERVAL, events.recv()).await {
            Ok(Some((partition, PartitionReport::Stopped(StopReason::SnapshotReceived)))) => {
                fetched.push(partition)
            }
            Ok(Some((partition, event))) => return Err((partition, exit_of(event))),
            Ok(None) => return Err((0, Exit::StoppedUnflushed)),
            Err(_) => {}
        }
    }
    Ok(())
}

/// Drains all partitions except those that wait for a restart: transfers leadership, finishes the
/// accepted requests and flushes.
async fn drain(
    schedulers: Vec<Arc<TurnScheduler>>,
    waiting_for_restart: &mut Vec<u32>,
    events: &mut mpsc::UnboundedReceiver<(u32, PartitionReport)>,
    timeout: Duration,
) -> (u32, Exit) {
    let partitions = schedulers.len();
    let drained = tokio::time::timeout(timeout, async {
        // This fails only for a stopped partition, which has reported the reason.
        for scheduler in &schedulers {
            let _ = scheduler.submit_internal(Input::Drain);
        }
        let mut drained = 0;
        while drained + waiting_for_restart.len() < partitions {
            let (partition, event) = events.recv().await?;
            match event {
                PartitionReport::Drained => drained += 1,
                PartitionReport::Stopped(StopReason::SnapshotReceived | StopReason::Reopen) => {
                    waiting_for_restart.push(partition)
                }
                event @ (PartitionReport::Stopped(_)
                | PartitionReport::EndlessRequest
                | PartitionReport::Panicked { .. }) => {
                    return Some((partition, exit_of(event)));
                }
            }
        }
        Some((0, Exit::Stopped))
    });
    drained.await.ok().flatten().unwrap_or((0, Exit::StoppedUnflushed))
}

fn exit_of(event: PartitionReport) -> Exit {
    match event {
        PartitionReport::Stopped(StopReason::SnapshotReceived | StopReason::Reopen) => {
            Exit::Restart
        }
        PartitionReport::Stopped(stop) => Exit::Failed(stop),
        PartitionReport::EndlessRequest => Exit::EndlessRequest,
        PartitionReport::Panicked { thread } => Exit::Panicked { thread },
        PartitionReport::Drained => Exit::Stopped,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FETCHED: PartitionReport = PartitionReport::Stopped(StopReason::SnapshotReceived);

    /// Waits for the snapshots after partition 0 has received its own. The other partitions report
    /// the events in `later`.
    fn wait(later: Vec<(u32, PartitionReport)>) -> (Vec<u32>, Result<(), (u32, Exit)>) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .expect("a runtime should start");
        let (sender, mut events) = mpsc::unbounded_channel();
        let fetching: Vec<u32> =
            std::iter::once(0).chain(later.iter().map(|(partition, _)| *partition)).collect();
        later.into_iter().for_each(|event| sender.send(event).expect("the receiver exists"));
        let mut fetched = vec![0];
        let result = runtime.block_on(wait_for_snapshots(
            &mut fetched,
            &mut events,
            Duration::from_secs(600),
            || fetching.clone(),
        ));
        (fetched, result)
    }

    #[test]
    fn one_restart_installs_the_snapshots_of_all_partitions() {
        let (all, result) = wait(vec![(2, FETCHED), (1, FETCHED)]);
        assert!(result.is_ok() && all == [0, 2, 1], "{all:?}");
        let (alone, result) = wait(Vec::new());
        assert!(result.is_ok() && alone == [0]);
    }

    #[test]
    fn the_failure_of_a_partition_ends_the_wait_for_snapshots() {
        let (_, result) = wait(vec![
            (2, FETCHED),
            (1, PartitionReport::Panicked { thread: "scheduler" }),
            (3, FETCHED),
        ]);
        assert!(matches!(result, Err((1, Exit::Panicked { thread: "scheduler" }))), "{result:?}");
    }
}
