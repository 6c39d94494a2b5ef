//! The three nodes of the demo: processes of this binary with data in a temporary directory.
//! Dropping [`Cleanup`] ends the processes and removes the data.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::{Duration, Instant};

use onebox_harness::{LocalNode, Process, Signal, free_addresses, remove_settings};
use onebox_node::admin::{Address, ClusterStatus, Operator};
use onebox_node::{Settings, erased};
use onebox_service::Schema;
use serde::Serialize;

use super::timeline::{Role, Timeline};

/// The number of nodes. Three tolerate the loss of one.
pub(super) const NODES: usize = 3;
/// The interval between two status requests to a node.
const STATUS_EVERY: Duration = Duration::from_millis(50);
/// The maximum number of entries that a caught-up follower may lack.
const LAG_MAX: u64 = 1_000;
/// The time limit for the nodes to form a cluster, or to reach equal states.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// A node, for a page.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct NodeState {
    name: String,
    address: SocketAddr,
    is_running: bool,
    has_started: bool,
    /// The names of the services that the node leads.
    leads: Vec<&'static str>,
}

/// Ends the processes and removes their data on drop, also after an error.
pub(super) struct Cleanup(pub(super) Arc<Nodes>);

impl Drop for Cleanup {
    fn drop(&mut self) {
        self.0.remove();
    }
}

/// The nodes, their processes and their data.
pub(super) struct Nodes {
    directory: PathBuf,
    /// The services of each process. The timeline has the roles in the first service.
    schemas: Vec<&'static Schema>,
    nodes: Vec<LocalNode>,
    environment: Vec<(&'static str, String)>,
    timeline: Arc<Timeline>,
    /// One item for each node; empty after the cleanup.
    slots: Mutex<Vec<Slot>>,
}

/// The current state of a node.
#[derive(Default)]
struct Slot {
    process: Option<Process>,
    /// One status for each service. Empty while the process does not respond.
    statuses: Vec<ClusterStatus>,
    /// True once the process has caught up with the leader. If the process later has no leader, it
    /// takes part in an election and is not starting.
    has_started: bool,
}

impl Nodes {
    /// Chooses free ports and a directory. Does not start the nodes.
    ///
    /// # Errors
    /// Returns a description if there is no free port.
    pub(super) fn new(
        name: &'static str,
        schemas: Vec<&'static Schema>,
        duration: Duration,
    ) -> Result<Nodes, String> {
        let directory = std::env::temp_dir().join(format!("{name}-demo-{}", std::process::id()));
        let ports = free_addresses((1 + schemas.len()) * NODES)?;
        let peers: Vec<_> = ports[NODES..].iter().copied().step_by(schemas.len()).collect();
        let nodes = LocalNode::cluster(&directory, &ports[..NODES], &peers);
        let shown = nodes.iter().map(|node| (node.name(), node.listen));
        let timeline = Arc::new(Timeline::new(name, duration, shown));
        let slots = Mutex::new((0..NODES).map(|_| Slot::default()).collect());
        Ok(Nodes { directory, schemas, nodes, environment: Vec::new(), timeline, slots })
    }

    /// Gives each process these environment variables.
    pub(super) fn with_environment(self, environment: Vec<(&'static str, String)>) -> Nodes {
        Nodes { environment, ..self }
    }

    pub(super) fn timeline(&self) -> &Arc<Timeline> {
        &self.timeline
    }

    /// Returns the addresses for clients.
    pub(super) fn addresses(&self) -> Arc<[SocketAddr]> {
        self.nodes.iter().map(|node| node.listen).collect()
    }

    /// Starts or restarts a node with its data.
    ///
    /// # Errors
    /// Returns a description if the process cannot be started.
    pub(super) fn start(&self, node: usize) -> Result<(), String> {
        let mut slots = self.slots();
        let slot = slots.get_mut(node).ok_or("the demo is over")?;
        let mut process = self.nodes[node].spawn(|command| {
            // Settings in the environment are for another node.
            remove_settings(command);
            command.env("ONEBOX_CHAOS", "true");
            command.env("ONEBOX_LOG_LEVEL", "error").env("ONEBOX_LOG_FORMAT", "text");
            command.envs(self.environment.iter().cloned());
        })?;
        process.stop = Signal::KILL;
        slot.process = Some(process);
        self.timeline.set_role(node, Role::Starting);
        Ok(())
    }

    /// Starts every node that has no process.
    ///
    /// # Errors
    /// Returns a description if the process cannot be started.
    pub(super) fn start_dead(&self) -> Result<(), String> {
        let is_dead =
            |node: &usize| self.slots().get(*node).is_some_and(|slot| slot.process.is_none());
        (0..NODES).filter(is_dead).try_for_each(|node| self.start(node))
    }

    /// Returns the node that leads the service at this position.
    pub(super) fn leader(&self, service: usize) -> Option<usize> {
        leader(&self.slots(), service)
    }

    /// Returns the current state of each node.
    pub(super) fn describe(&self) -> Vec<NodeState> {
        let slots = self.slots();
        let describe = |(node, slot): (usize, &Slot)| {
            let led =
                (0..self.schemas.len()).filter(|service| leader(&slots, *service) == Some(node));
            NodeState {
                name: self.nodes[node].name(),
                address: self.nodes[node].listen,
                is_running: slot.process.is_some(),
                has_started: slot.has_started,
                leads: led.map(|service| self.schemas[service].name).collect(),
            }
        };
        slots.iter().enumerate().map(describe).collect()
    }

    /// Kills a node with SIGKILL. Returns false, and kills nothing, if another node is down or
    /// catching up, because then no majority would be left.
    pub(super) fn kill(&self, node: usize) -> bool {
        let mut slots = self.slots();
        if !slots.iter().all(|slot| is_caught_up(slot, &slots)) {
            return false;
        }
        let Some(process) = slots.get_mut(node).and_then(|slot| slot.process.as_mut()) else {
            return false;
        };
        let _ = process.kill();
        self.timeline.killed(node);
        slots[node] = Slot::default();
        true
    }

    /// Starts the new nodes, creates a cluster for each service, and waits until all are ready.
    ///
    /// # Errors
    /// Returns a description if a node exits, or after the time limit.
    pub(super) async fn start_clusters(self: &Arc<Nodes>) -> Result<(), String> {
        self.start_dead()?;
        for service in 0..self.schemas.len() {
            self.create_cluster(service).await?;
        }
        self.watch();
        self.await_ready().await
    }

    async fn create_cluster(&self, service: usize) -> Result<(), String> {
        let (schema, first) = (self.schemas[service], &self.nodes[service % NODES]);
        let started = Instant::now();
        loop {
            let node = LocalNode { peer_listen: peer_address(first, service), ..first.clone() };
            let create = move || node.create_cluster(schema, &Settings::default());
            let created = erased::spawn_blocking(create).await;
            // The attempt to create the cluster fails while the nodes start.
            let Err(error) = created.map_err(|panic| panic.to_string())? else { return Ok(()) };
            self.check_processes()?;
            if started.elapsed() > WAIT_MAX {
                return Err(format!("cannot create a cluster: {error}"));
            }
            tokio::time::sleep(STATUS_EVERY).await;
        }
    }

    /// Returns true when there is a leader, and all nodes vote, know a leader and are caught up.
    fn are_ready(&self) -> bool {
        let slots = self.slots();
        (0..self.schemas.len()).all(|service| leader(&slots, service).is_some())
            && slots.iter().all(|slot| is_caught_up(slot, &slots))
    }

    /// Waits until all nodes are ready.
    ///
    /// # Errors
    /// Returns a description if a node exits, or after the time limit.
    pub(super) async fn await_ready(&self) -> Result<(), String> {
        let started = Instant::now();
        while !self.are_ready() {
            self.check_processes()?;
            if started.elapsed() > WAIT_MAX {
                return Err(format!(
                    "the nodes did not form a cluster within {} s",
                    WAIT_MAX.as_secs()
                ));
            }
            tokio::time::sleep(STATUS_EVERY).await;
        }
        Ok(())
    }

    /// Fails if a node exited by itself.
    pub(super) fn check_processes(&self) -> Result<(), String> {
        for (slot, node) in self.slots().iter_mut().zip(&self.nodes) {
            if let Some(Ok(Some(ended))) = slot.process.as_mut().map(|it| it.try_wait()) {
                return Err(format!("{} stopped by itself ({ended})", node.name()));
            }
        }
        Ok(())
    }

    /// Compares the state digests of all replicas at one log index. Returns the index and the
    /// digest, or the digests that differ.
    pub(super) async fn compare_replicas(&self, service: usize) -> Result<(u64, u64), String> {
        let started = Instant::now();
        loop {
            let states: Vec<Option<(u64, u64)>> = self
                .slots()
                .iter()
                .map(|slot| slot.statuses.get(service).map(|one| (one.applied, one.digest)))
                .collect();
            if let Some(Some(first)) = states.first().copied()
                && states.iter().all(|state| *state == Some(first))
            {
                return Ok(first);
            }
            if started.elapsed() > WAIT_MAX {
                let shown = states.iter().zip(&self.nodes).map(|(state, node)| match state {
                    Some((index, digest)) => {
                        format!("{} has {digest:016x} at entry {index}", node.name())
                    }
                    None => format!("{} does not answer", node.name()),
                });
                return Err(shown.collect::<Vec<_>>().join(", "));
            }
            tokio::time::sleep(STATUS_EVERY).await;
        }
    }

    /// Starts a thread for each node, which updates the node's role and status until the cleanup.
    fn watch(self: &Arc<Nodes>) {
        for (node, local) in self.nodes.iter().cloned().enumerate() {
            let (nodes, schemas) = (Arc::downgrade(self), self.schemas.clone());
            thread::spawn(move || {
                let settings = Settings::default();
                let status = |service: usize| {
                    let address = Address::peer(peer_address(&local, service).to_string());
                    Operator::new(schemas[service], &settings, address).status(0).ok()
                };
                while let Some(process) = process_id(&nodes, node) {
                    let statuses = process.and_then(|_| (0..schemas.len()).map(status).collect());
                    let Some(nodes) = nodes.upgrade() else { return };
                    nodes.note_status(node, process, statuses.unwrap_or_default());
                    drop(nodes);
                    thread::sleep(STATUS_EVERY * schemas.len() as u32);
                }
            });
        }
    }

    fn note_status(&self, node: usize, process: Option<u32>, statuses: Vec<ClusterStatus>) {
        let mut slots = self.slots();
        let current = slots.get(node).and_then(|slot| slot.process.as_ref()).map(|it| it.id());
        // The node was killed or started since the status was read.
        if process.is_none() || current != process {
            return;
        }
        slots[node].statuses = statuses;
        slots[node].has_started |= is_caught_up(&slots[node], &slots);
        let role = if leader(&slots, 0) == Some(node) {
            Role::Leader
        } else if slots[node].has_started {
            Role::Follower
        } else {
            Role::Starting
        };
        self.timeline.set_role(node, role);
    }

    fn remove(&self) {
        let mut slots = self.slots();
        slots.clear();
        if let Err(error) = std::fs::remove_dir_all(&self.directory)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            eprintln!("cannot remove {}: {error}", self.directory.display());
        }
    }

    fn slots(&self) -> MutexGuard<'_, Vec<Slot>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the process id of a node: `None` after the demo, `Some(None)` while the node is down.
fn process_id(nodes: &Weak<Nodes>, node: usize) -> Option<Option<u32>> {
    let nodes = nodes.upgrade()?;
    let slots = nodes.slots();
    slots.get(node).map(|slot| slot.process.as_ref().map(|it| it.id()))
}

/// Returns the peer address of the service at this position. The services of a process have
/// consecutive ports.
fn peer_address(node: &LocalNode, service: usize) -> SocketAddr {
    SocketAddr::new(node.peer_listen.ip(), node.peer_listen.port() + service as u16)
}

/// Returns the leader of a service in the highest term.
fn leader(slots: &[Slot], service: usize) -> Option<usize> {
    let statuses = slots.iter().enumerate().filter_map(|(node, slot)| {
        let status = slot.statuses.get(service)?;
        (status.leader == Some(status.node)).then_some((status.term, node))
    });
    let highest = slots.iter().filter_map(|slot| Some(slot.statuses.get(service)?.term)).max();
    statuses.max().filter(|(term, _)| Some(*term) == highest).map(|(_, node)| node)
}

/// Returns true if a node votes, follows a leader and has nearly all entries, in every service.
fn is_caught_up(slot: &Slot, all: &[Slot]) -> bool {
    let is_current = |(service, status): (usize, &ClusterStatus)| {
        let committed = all.iter().filter_map(|slot| Some(slot.statuses.get(service)?.committed));
        status.leader.is_some()
            && status.voters.len() == NODES
            && status.voters.contains(&status.node)
            && status.applied + LAG_MAX >= committed.max().unwrap_or(0)
    };
    !slot.statuses.is_empty() && slot.statuses.iter().enumerate().all(is_current)
}
