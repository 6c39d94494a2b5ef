//! Starts the tasks that a node runs for each partition, with or without a replica of it.

use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::erased;
use onebox_replica::PeerId;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tracing::Instrument;

use crate::machine::beat;
use crate::partition::handle::PartitionHandle;
use crate::partition::run_ends;
use crate::partition::threads::{self, PartitionReport, Reports, span_of};
use crate::partitions::Partitions;
use crate::peers::Peers;
use crate::settings::Settings;
use crate::startup::cluster::{self, Cluster};
use crate::tasks::dispatcher_host::{self, Destinations};
use crate::tasks::mover;

const VACANCY_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The parts of a node that the tasks of its partitions need.
pub(super) struct PartitionTasks {
    pub(super) partitions: Arc<Partitions>,
    pub(super) peers: Arc<Peers>,
    /// `None` for a node without `peer_listen`.
    pub(super) joining: Option<Joining>,
    pub(super) destinations: Arc<Destinations>,
    pub(super) reports: mpsc::UnboundedSender<(u32, PartitionReport)>,
    pub(super) runtime: Handle,
}

/// The way in which a node without the setting `replicas` becomes a member.
#[derive(Clone, Copy)]
pub(super) struct Joining {
    vote: bool,
    replaces: Option<PeerId>,
}

impl Joining {
    pub(super) fn new(cluster: &Cluster, settings: &Settings) -> Joining {
        Joining { vote: settings.vote, replaces: cluster.replaces }
    }
}

impl PartitionTasks {
    pub(super) fn start(&self, handle: &Arc<PartitionHandle>) {
        let PartitionTasks { partitions, peers, runtime, .. } = self;
        runtime.spawn(erased::task(Arc::clone(handle).run_request_ticks()));
        runtime.spawn(erased::task(run_ends::watch(Arc::clone(handle))));
        runtime.spawn(erased::task(mover::run(Arc::clone(partitions), Arc::clone(handle))));
        if handle.partition == 0 && self.joining.is_some() {
            runtime.spawn(erased::task(Arc::clone(handle).watch_api_keys(Arc::clone(peers))));
        }
        if handle.partition == 0 && handle.is_placed() {
            let fetch = Arc::clone(handle).fetch_facts_while_down(Arc::clone(peers));
            runtime.spawn(erased::task(fetch));
        }
        if handle.is_placed() {
            runtime.spawn(erased::task(Arc::clone(handle).watch_remote(Arc::clone(peers))));
        } else if let Some(Joining { vote, replaces }) = self.joining {
            // The creator of the cluster may have been removed, or have deleted its replicas.
            let node = PeerId(peers.local_node());
            let member = cluster::become_member(Arc::clone(handle), node, vote, replaces);
            runtime.spawn(erased::task(
                member.instrument(span_of(handle.partition, handle.partitions())),
            ));
        }
        self.start_dispatcher(Arc::clone(handle));
    }

    /// Starts the thread that delivers messages and events, whenever the node has a replica.
    fn start_dispatcher(&self, handle: Arc<PartitionHandle>) {
        let (events, number) = (self.reports.clone(), handle.partition);
        // The receiver is gone once the node has stopped.
        let reports: Reports = Arc::new(move |report| drop(events.send((number, report))));
        let (destinations, runtime) = (Arc::clone(&self.destinations), self.runtime.clone());
        self.runtime.spawn(erased::task(async move {
            while !handle.is_stopping() {
                if !handle.is_vacant() {
                    let (handle, destinations, runtime) =
                        (Arc::clone(&handle), Arc::clone(&destinations), runtime.clone());
                    let (running, ended) = oneshot::channel::<()>();
                    threads::spawn("dispatcher", &reports, move || {
                        let _running = running;
                        dispatcher_host::run(&handle, &destinations, &runtime)
                    });
                    let _ = ended.await;
                }
                beat::wait(VACANCY_CHECK_INTERVAL).await;
            }
        }));
    }
}
