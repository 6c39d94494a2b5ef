//! Runs a gateway node: a process without data that serves the whole API of a cluster.
//!
//! A gateway node uses the handles and the backend of a data node, so sessions and retries are the
//! same. Two parts take the place of the local replicas: `leader_watch` fetches the status of each
//! partition, and `routing::event_reads` forwards reads of events. A gateway node is not a member,
//! and no node connects to it.

mod leader_watch;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::{Page, Pending, erased};
use onebox_replica::{PeerId, succession};
use onebox_service::Service;
use onebox_service::migration::layout;

use crate::access::client_ids::ClientIds;
use crate::admin_api::relay::Relay;
use crate::directory::cluster_key::ClusterKey;
use crate::directory::identity;
use crate::directory::partition_count::PartitionCount;
use crate::machine::clocks::Clocks;
use crate::outgoing_http::OutgoingHttp;
use crate::partition::handle::PartitionHandle;
use crate::partition::turn_scheduler::TurnScheduler;
use crate::partitions::Partitions;
use crate::peers::network_threads::network_runtime;
use crate::peers::survey::Survey;
use crate::peers::tls::{HostProof, Security};
use crate::peers::wire::Hello;
use crate::peers::{GATEWAY_NODE, Identity, PeerRegistry, Peers};
use crate::routing::backend::{NodeBackend, Replicas};
use crate::routing::clients::{ClientPort, listen};
use crate::routing::event_reads::EventReads;
use crate::routing::prepared_call::PrepareThreads;
use crate::routing::sources::Sources;
use crate::routing::waiting_backend::WaitingBackend;
use crate::settings::{PARTITIONS_MAX, Settings};
use crate::startup::resources::Access;
use crate::telemetry::traces::Tracer;
use crate::{Exit, StartError};

/// The interval between two searches for the cluster.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);

/// Serves the cluster of the setting `peers` until `stop` completes. `pages` are served besides the
/// routes of the service.
///
/// # Errors
/// The gateway node could not start.
pub fn serve_gateway(
    service: &Arc<dyn Service>,
    settings: &Settings,
    pages: Vec<Page>,
    stop: Pending<()>,
) -> Result<Exit, StartError> {
    settings.check_gateway_node()?;
    let runtime = network_runtime(settings)?;
    let exit = erased::block_on(&runtime, run(service, settings, pages, stop));
    runtime.shutdown_timeout(Duration::from_secs(1));
    exit
}

async fn run(
    service: &Arc<dyn Service>,
    settings: &Settings,
    pages: Vec<Page>,
    mut stop: Pending<()>,
) -> Result<Exit, StartError> {
    let Access { gateway, authentication, tls, security } = Access::open(settings, &**service)?;
    let search = ClusterSearch { service, settings, security };
    let (listener, address) = listen(settings.listen).await?;
    let clients = ClientPort::Own(listener);
    let waiting = WaitingBackend::new(service);
    let close = waiting.serve(&clients, gateway.clone())?;
    tracing::info!(%address, "serving {} as a gateway node", service.schema().name);
    let hello = tokio::select! {
        hello = search.find_cluster(&waiting) => hello,
        () = &mut stop => return Ok(Exit::Stopped),
    };
    drop(close);

    let (partitions, peers) = search.connect(&hello)?;
    let runtime = tokio::runtime::Handle::current();
    partitions.set_tracer(&Tracer::start(settings, service.schema().name, &runtime)?);
    let reads = EventReads::new(Arc::clone(&partitions), Arc::clone(&peers));
    let backend = Arc::new(NodeBackend {
        partitions: Arc::clone(&partitions),
        specs: None,
        pages,
        prepare_threads: PrepareThreads::new(settings.prepare_threads),
        reads,
        sources: Sources { port: None, http: OutgoingHttp::new(settings).ok().map(Arc::new) },
        replicas: Replicas::Remote { admin: Relay::new(&partitions, &peers, settings) },
        authentication,
    });
    runtime.spawn(erased::task(crate::tasks::module_loader::run(Arc::clone(&partitions))));
    let warning = crate::startup::bundle_check::warn_on_gateway_node(Arc::clone(&partitions));
    runtime.spawn(erased::task(warning));
    let (close, serving) = clients.serve_backend(backend, gateway, tls)?;
    drop(clients);
    let exit = tokio::select! {
        () = stop => Exit::Stopped,
        () = search.follow_cluster(&partitions, &peers) => Exit::Restart,
    };
    tracing::info!("stopping: finishing the current requests");
    partitions.set_stopping("stopping");
    drop(close);
    let drain_timeout = Duration::from_millis(settings.gateway.drain_ms_max);
    let _ = tokio::time::timeout(drain_timeout, serving).await;
    Ok(exit)
}

/// Finds the nodes of the cluster.
struct ClusterSearch<'a> {
    service: &'a Arc<dyn Service>,
    settings: &'a Settings,
    security: Security,
}

impl ClusterSearch<'_> {
    /// Returns the hello of the first peer whose cluster is not replaced.
    async fn find_cluster(&self, waiting: &WaitingBackend) -> Hello {
        loop {
            let survey = self.survey(BTreeSet::new()).await;
            if let Some(hello) =
                survey.hellos_except(&succession::replaced(&survey.testimonies)).next()
            {
                return hello.clone();
            }
            let errors = Vec::from_iter(survey.errors);
            waiting.set_reason("peer", format!("cannot find the cluster: {}", errors.join("; ")));
            tokio::time::sleep(PROBE_INTERVAL).await;
        }
    }

    /// Requests the hello of the configured peers and of further addresses.
    async fn survey(&self, mut addresses: BTreeSet<String>) -> Survey {
        addresses.extend(self.settings.peers().map(str::to_owned));
        Survey::of(&self.security, self.service.schema().service, addresses).await
    }

    /// Creates the handles of all partitions, and connects them to the nodes in a hello.
    fn connect(&self, hello: &Hello) -> Result<(Arc<Partitions>, Arc<Peers>), String> {
        let (creator, count) = (identity::parse_cluster_name(&hello.cluster), hello.partitions);
        let (Some(creator), Some(key), 1..=PARTITIONS_MAX) =
            (creator, ClusterKey::from_bytes(&hello.cluster_key), count)
        else {
            let node = hello.node;
            return Err(format!("node {node:x} sent an invalid handshake; install its build here"));
        };
        let (clocks, ids) = (Clocks::start(), ClientIds::new(creator, key));
        let service = Arc::clone(self.service);
        let handle = move |partition| {
            let (service, node) = (Arc::clone(&service), PeerId(GATEWAY_NODE));
            let count = PartitionCount::of_homes(count);
            let scheduler = Arc::new(TurnScheduler::without_replica());
            PartitionHandle::new(service, node, (partition, count), scheduler, clocks, ids)
        };
        let partitions = Partitions::new((0..count).map(&handle).collect());
        let (service, cluster) = (self.service.schema().service, hello.cluster.clone());
        let identity = Identity { service, cluster, node: GATEWAY_NODE, partitions: count };
        let (security, registry) = (self.security.clone(), PeerRegistry::in_memory(&hello.known));
        let runtime = tokio::runtime::Handle::current();
        let peers = Peers::start(identity, key, security, registry, partitions.clone(), runtime);
        partitions.set_peers(&peers);
        let (all, watched, first_node) = (Arc::clone(&partitions), Arc::clone(&peers), hello.node);
        let start = move |handle: &Arc<PartitionHandle>| {
            handle.set_log_time_estimate(clocks.read().wall, clocks.uptime());
            handle.set_remote_nodes(first_node);
            erased::spawn(Arc::clone(handle).run_request_ticks());
            erased::spawn(leader_watch::run(Arc::clone(handle), Arc::clone(&watched)));
        };
        // A leader must first confirm a build with changed tables.
        let is_changed = layout::id_of(&**self.service).is_some_and(|it| it != 0);
        partitions.all().for_each(|it| it.set_other_build(is_changed));
        partitions.all().for_each(&start);
        erased::spawn(Arc::clone(partitions.first()).fetch_facts_while_down(Arc::clone(&peers)));
        erased::spawn(async move {
            let mut growth = all.first().growth.subscribe();
            while growth.wait_for(|it| it.partitions() > all.count()).await.is_ok() {
                let added = handle(all.count());
                all.push(&added);
                start(&added);
            }
        });
        Ok((partitions, peers))
    }

    /// Searches for new addresses while a leader is missing. Completes if only nodes of another
    /// cluster respond, as after a restore. That cluster has another key and other sessions. Nodes
    /// of an ended timeline do not count.
    async fn follow_cluster(&self, partitions: &Partitions, peers: &Arc<Peers>) {
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            if partitions.all().all(|it| it.is_starting() || it.health().ready) {
                continue;
            }
            let known = peers.known().into_iter().map(|peer| peer.address).collect();
            let survey = self.survey(known).await;
            let mut ended = succession::replaced(&survey.testimonies);
            ended.extend(partitions.first().ended_timelines().iter().map(|it| it.id.0));
            let hellos = survey.hellos_except(&ended);
            let (own, other): (Vec<_>, Vec<_>) =
                hellos.partition(|hello| hello.cluster == peers.cluster());
            if let ([], [Hello { cluster, .. }, ..]) = (&own[..], &other[..]) {
                return tracing::warn!(cluster, "the peers belong to another cluster now");
            }
            // A node that moves proves its new host only to the data nodes.
            own.iter().for_each(|hello| peers.merge_addresses(hello, &HostProof::NotRequired));
        }
    }
}
