//! Runs the [`Planner`] while this node leads the first partition: collects the reports of all nodes,
//! sends the next change to the leader of its partition, and publishes the plan.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use onebox_admin::{Plan, PlannedMove, PlannedNode};
use onebox_gateway::erased;
use onebox_replica::capabilities::placement::layout::{Condition, Layout, Node, Partition};
use onebox_replica::capabilities::placement::planner::{Planner, PlannerConfig, progress_of};
use onebox_replica::capabilities::placement::roster::RosterChange;
use onebox_replica::{PartitionCommand, PeerId};
use onebox_service::attempt::Reply;
use onebox_service::{Code, Time};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::machine::mutex::lock;
use crate::partitions::Partitions;
use crate::partitions::node_report::{Report, name};
use crate::partitions::placement::NodePlacement;
use crate::peers::Peers;
use crate::peers::wire::NodeAddress;

/// The interval between two rounds, without and with moves.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
const BUSY_INTERVAL: Duration = Duration::from_millis(150);
/// The wait for a report, or for the reply to a command.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(2);

/// Microseconds without progress after which another node gets a new replica.
pub(crate) const STALL_MAX: u64 = 300_000_000;

/// The nodes in the peer registry by id, each with its report if it has responded.
type Reports = BTreeMap<u64, (NodeAddress, Option<Report>)>;

pub(crate) struct PlannerHost {
    pub(crate) partitions: Arc<Partitions>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) placement: Arc<NodePlacement>,
    pub(crate) config: PlannerConfig,
}

impl PlannerHost {
    /// Runs as long as the node.
    pub(crate) async fn run(self) {
        let mut planner = None;
        let mut recorded = RosterChange::default();
        loop {
            let placement = Arc::clone(&self.placement);
            let _ = erased::spawn_blocking(move || placement.check_disk()).await;
            let plan = if self.partitions.first().status().is_some_and(|it| it.replica.is_leader) {
                let (planner, agrees) =
                    planner.get_or_insert_with(|| (Planner::new(self.config), BTreeMap::new()));
                let reports = self.collect().await;
                self.update_roster(&reports, &mut recorded).await;
                self.take_round(reports, planner, agrees).await
            } else {
                recorded = RosterChange::default();
                planner = None;
                None
            };
            let is_busy = plan.as_ref().is_some_and(|plan| !plan.moves.is_empty());
            *lock(&self.placement.plan) = plan;
            sleep(if is_busy { BUSY_INTERVAL } else { IDLE_INTERVAL }).await;
        }
    }

    /// `agrees` keeps whether each node has the settings of this one, also while that node restarts.
    async fn take_round(
        &self,
        reports: Reports,
        planner: &mut Planner,
        agrees: &mut BTreeMap<u64, bool>,
    ) -> Option<Plan> {
        let replicas = self.placement.offer().replicas;
        let mut layout = self.layout(&reports, &replicas);
        let next = planner.step(self.partitions.first().uptime(), &mut layout);
        agrees.retain(|id, _| reports.contains_key(id));
        agrees.extend(reports.iter().filter_map(|(id, (_, report))| {
            Some((
                *id,
                report.as_ref()?.placement.as_ref().is_some_and(|it| it.replicas == replicas),
            ))
        }));
        let mut obstacles = self.disagreements(&layout, agrees);
        if let Some((partition, command)) = next.filter(|_| obstacles.is_empty()) {
            let handle = self.partitions.get(partition as u32)?;
            handle.expect_change();
            let reply = handle.command_leader(PartitionCommand::Placement(command));
            // The next round repeats a change that has not happened.
            if let Ok(Ok(Reply::Refused(refusal))) = timeout(RESPONSE_TIME_MAX, reply).await {
                obstacles.push(format!("partition {partition}: {}", refusal.message));
            }
        }
        erased::spawn_blocking(move || describe(&layout, &reports, obstacles)).await.ok()
    }

    /// Logs the running nodes, unless `recorded` has the same ones.
    async fn update_roster(&self, reports: &Reports, recorded: &mut RosterChange) {
        let first = self.partitions.first();
        let Some(status) = first.status() else { return };
        // The first record begins log time, for which the voters compare their clocks.
        let may_log = status.replica.time > Time(0)
            || status.members.voters.len() >= self.partitions.voters_promised(0);
        if !may_log {
            return;
        }
        let mut change = RosterChange::default();
        for (node, (known, report)) in reports {
            let Some(report) = report else { continue };
            if report.placement.as_ref().is_some_and(|offer| offer.is_leaving) {
                change.removed.push(*node);
            } else {
                change.running.insert(*node, known.address.clone());
            }
        }
        if change == *recorded {
            return;
        }
        let reply = first.command_leader(PartitionCommand::Roster(change.clone()));
        match timeout(RESPONSE_TIME_MAX, reply).await {
            Ok(Ok(Reply::Done { .. })) => *recorded = change,
            Ok(Ok(Reply::Refused(refusal))) if refusal.code == Code::ResourceExhausted => {
                tracing::warn!("{}", refusal.message);
            }
            // The next round repeats the change.
            Ok(_) | Err(_) => {}
        }
    }

    async fn collect(&self) -> Reports {
        let nodes = self.partitions.nodes();
        let known = self.peers.node_addresses().into_iter().filter(|it| nodes.contains(&it.node));
        let fetches = JoinSet::from_iter(known.map(|known| {
            let (partitions, peers) = (Arc::clone(&self.partitions), Arc::clone(&self.peers));
            async move {
                let report =
                    Report::fetch(&partitions, &peers, known.node, RESPONSE_TIME_MAX).await;
                (known.node, (known, report))
            }
        }));
        fetches.join_all().await.into_iter().collect()
    }

    fn layout(&self, reports: &Reports, replicas: &[usize]) -> Layout {
        let report_of = |node: &u64| reports.get(node)?.1.as_ref();
        // A partition may have activated each version of `apply` that all its voters support.
        let versions = self.partitions.all().filter_map(|handle| {
            handle
                .overview()
                .members
                .voters
                .iter()
                .filter_map(report_of)
                .map(|it| it.versions.1)
                .min()
        });
        let version = versions.max().unwrap_or(0);
        let is_unfit = |it: &Report| {
            it.versions.1 < version || it.replicas.iter().any(|it| it.stall_micros > 0)
        };
        let nodes = reports.iter().map(|(id, (known, report))| {
            let offer = report.as_ref().map(|it| it.placement.clone().unwrap_or_default());
            let condition = match &offer {
                None => Condition::Down,
                Some(offer) if offer.is_leaving => Condition::Leaving,
                Some(offer) if offer.is_full || report.as_ref().is_some_and(is_unfit) => {
                    Condition::Unfit
                }
                Some(_) => Condition::Up,
            };
            (
                *id,
                Node { host: known.host.clone(), zone: offer.unwrap_or_default().zone, condition },
            )
        });
        let partitions = self.partitions.all().zip(replicas).map(|(handle, &replicas)| {
            let ready = reports.iter().filter_map(|(id, (_, report))| {
                let replica = report.as_ref()?.replicas.get(handle.partition as usize)?;
                // The intact blocks of a damaged history file may be the only copies of their events.
                let is_known = !replica.has_damaged_entries || replica.events_missing == 0;
                (replica.is_ready && is_known).then_some((*id, replica.events_missing))
            });
            let it = handle.overview();
            let learner = it.members.learners.first().and_then(report_of);
            let learner = learner.and_then(|it| it.replicas.get(handle.partition as usize));
            // A replica has no status while it reads its state from the archive.
            let progress = learner
                .filter(|it| it.is_open)
                .map(|it| progress_of(it.is_ready, it.applied, it.snapshot, it.events_missing));
            Partition {
                members: it.members,
                leader: it.leader,
                replicas,
                ready: ready.collect(),
                progress,
            }
        });
        Layout { nodes: nodes.collect(), partitions: partitions.collect() }
    }

    /// Returns the reasons for which nothing may move, as during a rolling restart.
    fn disagreements(&self, layout: &Layout, agrees: &BTreeMap<u64, bool>) -> Vec<String> {
        let own = self.peers.local_node();
        let present = layout.nodes.iter().filter(|(_, node)| node.condition != Condition::Lost);
        Vec::from_iter(present.filter_map(|(id, _)| match agrees.get(id) {
            Some(true) => None,
            Some(false) => Some(format!(
                "nothing moves, because the settings replicas and partition_replicas differ \
                 between the nodes {id:x} and {own:x}; restart one with the values of the other"
            )),
            None => {
                Some(format!("nothing moves until node {id:x} reports its settings, or is lost"))
            }
        }))
    }
}

fn describe(layout: &Layout, reports: &Reports, mut obstacles: Vec<String>) -> Plan {
    let (moves, end) = layout.forecast();
    let numbers = |layout: &Layout, holds: &dyn Fn(&Partition) -> bool| {
        Vec::from_iter((0_u32..).zip(&layout.partitions).filter(|it| holds(it.1)).map(|it| it.0))
    };
    let leaderless = numbers(layout, &|it| it.leader.is_none());
    if !leaderless.is_empty() {
        obstacles.push(format!("the partitions {leaderless:?} have no leader; start their nodes"));
    }
    let short = numbers(&end, &|it| it.leader.is_some() && end.staying_voters(it) < it.replicas);
    if !short.is_empty() {
        obstacles.push(format!(
            "too few nodes can hold the partitions {short:?}; start a node on another host, with free \
             disk space"
        ));
    }
    let mut nodes = Vec::from_iter(layout.nodes.iter().map(|(id, node)| PlannedNode {
        id: name(*id),
        address: reports.get(id).map(|(known, _)| known.address.clone()).unwrap_or_default(),
        host: node.host.clone(),
        zone: node.zone.clone(),
        condition: format!("{:?}", node.condition).to_lowercase(),
        partitions: numbers(layout, &|it| it.members.contains(PeerId(*id))),
        leads: numbers(layout, &|it| it.leader == Some(*id)),
        planned_partitions: numbers(&end, &|it| it.members.contains(PeerId(*id))),
    }));
    nodes.sort_by(|one, other| one.address.cmp(&other.address));
    let moves = moves.into_iter().map(|it| PlannedMove {
        partition: it.partition as u32,
        from: it.from.map(name),
        to: it.to.map(name),
    });
    Plan { nodes, moves: moves.collect(), obstacles }
}
