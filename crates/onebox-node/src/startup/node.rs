//! Runs a node from start to stop: locks the data directory, opens the partitions, serves, and
//! stops in order.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::{Backend, Page, SharedPort, SpecRunner, erased};
use onebox_replica::PeerId;
use onebox_replica::capabilities::placement::planner::PlannerConfig;
use onebox_service::Service;
use tokio::sync::mpsc;

use crate::access::client_ids::ClientIds;
use crate::admin::Address;
use crate::admin_api::{AdminApi, Formats};
use crate::directory::cluster_key::ClusterKey;
use crate::directory::directory_lock::DirectoryLock;
use crate::directory::folder::Folder;
use crate::directory::identity;
use crate::directory::partition_count::folder_of;
use crate::exit::{Exit, StartError};
use crate::machine::clocks::Clocks;
use crate::partitions::Partitions;
use crate::partitions::placement::NodePlacement;
use crate::peers::Peers;
use crate::peers::network_threads::{network_runtime, peer_runtime};
use crate::routing::backend::{NodeBackend, Replicas};
use crate::routing::clients::{ClientPort, listen};
use crate::routing::event_reads::EventReads;
use crate::routing::prepared_call::PrepareThreads;
use crate::routing::sources::Sources;
use crate::settings::{Settings, staging};
use crate::startup::bundle_check::BundleCheck;
use crate::startup::endpoint::{open_endpoint, start_admin_socket, start_alone};
use crate::startup::evidence::Evidence;
use crate::startup::local_replicas::LocalReplicas;
use crate::startup::opening::{PartitionOpener, recover_checkpoint};
use crate::startup::partition_tasks::{Joining, PartitionTasks};
use crate::startup::resources::{Access, Resources};
use crate::startup::shutdown::{run, stop_signal_or_command};
use crate::tasks::dispatcher_host::Destinations;
use crate::tasks::planner_host::{PlannerHost, STALL_MAX};
use crate::tasks::replayer::{self, Replayer};
use crate::telemetry::traces::Tracer;

/// The work of a node that higher crates implement.
#[derive(Default)]
pub struct Extensions {
    /// Runs the specs that clients send. Without it, the node rejects specs.
    pub specs: Option<Arc<dyn SpecRunner>>,
    /// A pushed service needs it for the tables that follow from events.
    pub replayer: Option<Arc<dyn Replayer>>,
    /// An operator has chosen the first module of a pushed service, and may expect it to run.
    pub checks_bundle: bool,
}

/// Serves until `stop` completes or the node fails. `pages` are served besides the routes of the service.
/// `formats` converts events and rows to JSON. With `port`, the node does not listen for
/// clients itself.
///
/// # Errors
/// The node could not start.
pub fn serve(
    service: Arc<dyn Service>,
    settings: &Settings,
    Extensions { specs, replayer, checks_bundle }: Extensions,
    pages: Vec<Page>,
    formats: Formats,
    port: Option<Arc<SharedPort>>,
    stop: Pin<Box<dyn Future<Output = ()> + Send>>,
) -> Result<Exit, StartError> {
    let settings = &settings.clone().isolated()?;
    if settings.data.join(staging::FILE).exists() {
        tracing::warn!(
            "this is a staging copy: it has no archive and no keyring, and reads the settings of \
             peers and other systems only from staging.toml in its data directory"
        );
    }
    let Resources { access, http, transports, kafka, store, keyring } =
        Resources::open(settings, &*service)?;
    let Access { gateway, authentication, tls, security } = access;
    Clocks::set_ahead(settings.clock_ahead_seconds);
    Folder::open(&settings.data)?;
    let mut lock = DirectoryLock::acquire(&settings.data, &format!("serving {}", settings.listen))?;
    // `onebox dev` always interprets functions. The mark is absent from most directories.
    if !settings.interpret_functions {
        let _ = std::fs::remove_file(settings.data.join(onebox_input::DEVELOPMENT_MARK));
    }
    crate::machine::held_abort::install();
    crate::machine::huge_pages::withhold();
    crate::machine::processor::watch();
    if settings.has_spare_memory(crate::machine::memory_limit::usable_memory()) {
        onebox_allocator::keep_freed_memory();
    }
    let runtime = network_runtime(settings)?;
    // The task starts now, so that it receives signals that arrive during the start.
    let stop = runtime.spawn(erased::task(stop));
    let mut stop = Box::pin(async move {
        // The task fails only if it panicked. The node stops in this case, too.
        let _ = stop.await;
    });
    let schema = service.schema();
    let (clients, address) = match port.clone() {
        Some(port) => {
            let address = format!("{}.localhost:{}", schema.name, settings.listen.port());
            (ClientPort::Shared(port, schema), address)
        }
        None => {
            let (listener, address) = erased::block_on(&runtime, listen(settings.listen))?;
            (ClientPort::Own(listener), address)
        }
    };
    lock.set_purpose(&format!("serving {address}")).map_err(|error| {
        format!("cannot write {}: {error}", settings.data.join("lock").display())
    })?;

    identity::check_schema(&settings.data, service.schema())?;
    let node = identity::node_id(&settings.data)?;
    let peer_id = PeerId::of(node);
    let evidence = Evidence::collect(settings, schema.service, node, store.as_ref());
    let evidence = erased::block_on(&runtime, evidence)?;
    let endpoint = erased::block_on(&runtime, async {
        tokio::select! {
            endpoint = open_endpoint(settings, node, &service, (&clients, security)) => Some(endpoint),
            () = &mut stop => None,
        }
    });
    // The node was asked to stop while it waited for a cluster.
    let Some(endpoint) = endpoint.transpose()? else { return Ok(Exit::Stopped) };
    let keyring = match (keyring, &endpoint) {
        (Some(keyring), _) => keyring,
        (None, Some(endpoint)) => erased::block_on(&runtime, endpoint.keyring(schema, settings))?,
        (None, None) => crate::Keyring::open(schema, settings)?,
    };
    keyring.report_if_unwritable();
    let mut opener = PartitionOpener {
        settings: settings.clone(),
        service: Arc::clone(&service),
        node,
        keyring,
        cluster: endpoint.as_ref().map(|endpoint| endpoint.cluster.clone()),
        store,
        clocks: Clocks::start(),
        evidence,
        timer_keys: None,
    };
    let client_ids = match &endpoint {
        Some(endpoint) => ClientIds::new(endpoint.cluster.creator, endpoint.key),
        None => ClientIds::new(node, ClusterKey::read_or_create(&settings.data)?),
    };
    let has_joined = opener.cluster.as_ref().is_some_and(|cluster| cluster.joined);
    let is_new = !has_joined && !identity::is_initialized(&settings.data)?;
    opener.keyring.set_cluster(client_ids.timeline, &settings.data, is_new);
    let mut opened = opener.open_all(client_ids)?;
    crate::directory::archive_url::record(&settings.data, &settings.archive);
    opener.timer_keys = super::stored_timers::check(settings, &*service, &mut opened)?;
    let partitions = Partitions::new(opened.iter().map(|it| Arc::clone(&it.slot.handle)).collect());
    partitions.first().expect_api_keys(opener.evidence.api_keys_version());
    partitions.set_tracer(&Tracer::start(settings, schema.name, runtime.handle())?);
    let (own, of_leaders) = (settings.zone.clone(), settings.leader_zone.clone());
    partitions.zones.get_or_init(|| crate::partitions::node_report::Zones { own, of_leaders });
    partitions.keyring.get_or_init(|| opener.keyring.clone());
    if opener.is_placed() {
        let placement = NodePlacement::new(settings, peer_id.0)?;
        partitions.placement.get_or_init(|| Arc::new(placement));
    }
    let in_cluster = endpoint.is_some();
    let mut peer_threads = None;
    let peers = match endpoint {
        Some(endpoint) => {
            runtime.spawn(erased::task(Arc::clone(&partitions).balance_leaders(peer_id.0)));
            endpoint.start(
                peer_threads.insert(peer_runtime(settings)?),
                &partitions,
                peer_id,
                schema.service,
            )
        }
        None => start_alone(&settings.data, &runtime, &partitions, node, schema.service)?,
    };
    let scheme = if tls.is_some() { "https" } else { "http" };
    let listens_at = if port.is_some() { settings.listen.to_string() } else { address.clone() };
    peers.client_url.get_or_init(|| format!("{scheme}://{listens_at}"));
    let admin = AdminApi::new(&partitions, &peers, settings, formats.clone());
    start_planner(settings, &partitions, &peers, &runtime);
    runtime.spawn(erased::task(Arc::clone(&admin).switch_after_fills()));
    if let Some(replayer) = replayer {
        let node = (settings.clone(), Address::peer(admin.address()));
        runtime.spawn(erased::task(replayer::run(Arc::clone(&partitions), replayer, node)));
    }
    let reads = EventReads::new(Arc::clone(&partitions), Arc::clone(&peers));
    start_admin_socket(&settings.data, &runtime, Arc::clone(&peers));

    let stop = stop_signal_or_command(stop, Arc::clone(partitions.first()));
    let check = checks_bundle.then(|| BundleCheck::begin(&partitions, &settings.data)).flatten();
    let refused = BundleCheck::run(check.clone());
    let stop = async move {
        tokio::select! {
            () = stop => {}
            () = refused => {}
        }
    };
    let drain_timeout = Duration::from_millis(settings.gateway.drain_ms_max);
    let data = settings.data.clone();
    let backend: Arc<dyn Backend> = Arc::new(NodeBackend {
        partitions: Arc::clone(&partitions),
        specs,
        pages,
        prepare_threads: PrepareThreads::new(settings.prepare_threads),
        reads,
        sources: Sources { port: port.clone(), http: Some(Arc::clone(&http)) },
        authentication: authentication.with_local_token(&data),
        replicas: Replicas::Local { event_format: formats.event, data, admin },
    });
    partitions.forwarded_requests.set_backend(&backend, runtime.handle().clone());
    if let Some(port) = &port {
        port.set_backend(&backend);
    }
    let (reports, mut events) = mpsc::unbounded_channel();
    let tasks = PartitionTasks {
        partitions: Arc::clone(&partitions),
        peers,
        joining: opener.cluster.as_ref().map(|cluster| Joining::new(cluster, settings)),
        destinations: Arc::new(Destinations {
            own: Arc::clone(&backend),
            port,
            http,
            kafka,
            transports,
        }),
        reports,
        runtime: runtime.handle().clone(),
    };
    let replicas = LocalReplicas::start(opener, opened, tasks);
    runtime.spawn(erased::task(crate::tasks::compiler::run(Arc::clone(&partitions))));
    runtime.spawn(erased::task(crate::tasks::partition_opener::run(Arc::clone(&partitions))));
    let survey = crate::tasks::space_survey::run(Arc::clone(&partitions), settings.data.clone());
    runtime.spawn(erased::task(survey));
    runtime.spawn(erased::task(crate::tasks::keyring_survey::run(Arc::clone(&partitions))));
    let data = settings.data.display();
    // `onebox dev` waits for this line, and selects it by its target.
    tracing::info!(target: "onebox_node::node", %address, %data, "serving {}", schema.name);
    let serving =
        erased::block_on(&runtime, async { clients.serve_backend(backend, gateway, tls) })?;
    drop(clients);
    let (partition, exit) = erased::block_on(
        &runtime,
        run(serving, stop, &partitions, replicas, &mut events, drain_timeout),
    );
    for runtime in peer_threads.into_iter().chain([runtime]) {
        runtime.shutdown_timeout(Duration::from_secs(1));
    }
    if !matches!(exit, Exit::Stopped) {
        // Some threads may still write, so the directory stays locked until the process ends.
        Box::leak(Box::new(lock));
    }
    if let Some(refusal) = check.and_then(|it| it.refusal()) {
        return Err(refusal);
    }
    let folder = folder_of(&settings.data, partition, partitions.first().homes);
    if in_cluster { recover_checkpoint(exit, &folder) } else { Ok(exit) }
}

fn start_planner(
    settings: &Settings,
    partitions: &Arc<Partitions>,
    peers: &Arc<Peers>,
    runtime: &tokio::runtime::Runtime,
) {
    let Some(placement) = partitions.placement.get().cloned() else { return };
    let config = PlannerConfig {
        lost_after: settings.node_lost_after_seconds.saturating_mul(1_000_000),
        move_interval: settings.rebalance_interval_ms.saturating_mul(1_000),
        stall_max: STALL_MAX,
    };
    let (partitions, peers) = (Arc::clone(partitions), Arc::clone(peers));
    runtime.spawn(erased::task(PlannerHost { partitions, peers, placement, config }.run()));
}
