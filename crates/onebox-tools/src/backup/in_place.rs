//! Sends the requests of a [recovery in place](onebox_copies::in_place) to the running nodes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use onebox_admin::{AcceptLostCauses, PartitionNumber, RecoverReplica, RecoveryStep};
use onebox_copies::backup::{BackupFetch, OldEntries, Part};
use onebox_copies::in_place::{Recovery, Replicas, lost_causes};
use onebox_copies::pipeline::Error;
use onebox_node::access::client_ids::timeline_of;
use onebox_node::admin::client::complete;
use onebox_node::admin::text_values::{base64, message};
use onebox_node::admin::{Address, ClusterStatus, Operator};
use onebox_node::directory::identity::parse_cluster_name;
use onebox_node::directory::keyring::Keyring;
use onebox_replica::PeerId;
use onebox_replica::capabilities::recovery::{Inspection, RecoveryCommand};
use onebox_replica::loss::{Facts, Verb};
use onebox_service::Service;
use prost::Message;

use super::fetch::PartitionProgress;
use super::rows::running_copy;
use super::session::Session;
use crate::archive::{Announce, ArchiveSurvey, Consent, open_begun};
use crate::new_data::cluster_of;

const PAUSE: Duration = Duration::from_millis(50);
const LOST_ADDITION: &str =
    "some nodes lack the last added partitions; stop all, and use `cluster recover`";

/// What a recovery in place would do.
pub struct InPlacePlan<'a> {
    service: &'a dyn Service,
    operator: &'a Operator<'a>,
    nodes: BTreeMap<PeerId, Node>,
    survey: ArchiveSurvey,
    /// The partitions without a leader.
    pub partitions: Vec<Recovery>,
}

/// A node that responds.
struct Node {
    address: Address,
    statuses: Vec<ClusterStatus>,
}

/// The replicas of one partition.
struct Remote<'p> {
    plan: &'p InPlacePlan<'p>,
    partition: u32,
}

impl<'a> InPlacePlan<'a> {
    /// Asks all nodes that the operator's node knows. Changes nothing.
    ///
    /// # Errors
    /// A partition without a leader cannot be recovered in place.
    pub fn new(
        service: &'a dyn Service,
        operator: &'a Operator<'a>,
        consent: Consent,
    ) -> Result<InPlacePlan<'a>, Error> {
        let first = operator.status(0)?;
        let nodes = find_nodes(operator, &first)?;
        let leads = |node: &Node, partition: usize| {
            node.statuses[partition].leader == Some(node.statuses[0].node)
        };
        let lost = (0..first.partitions)
            .filter(|it| !nodes.values().any(|node| leads(node, *it as usize)));
        let lost = Vec::from_iter(lost);
        let timeline = parse_cluster_name(&first.cluster).map(timeline_of);
        let timeline =
            timeline.ok_or_else(|| format!("the node at {} has no cluster", operator.at))?;
        let is_recorded =
            nodes.values().flat_map(|it| &it.statuses).any(ClusterStatus::has_archive);
        let survey = ArchiveSurvey::of_settings(operator.settings, timeline, consent, is_recorded);
        let mut plan = InPlacePlan { service, operator, nodes, survey, partitions: Vec::new() };
        if lost.is_empty() {
            return Ok(plan);
        }
        let urls = plan.nodes.values().map(|it| it.statuses[0].archive_url.clone());
        let later_archive = plan.survey.later_archive(urls);
        plan.survey.check(&Facts { later_archive, ..Facts::new(Verb::RecoverInPlace) })?;
        let mut archives = open_begun(&plan.survey, timeline)?;
        for partition in lost {
            let recovery =
                Recovery::plan(partition, plan.inspect(partition)?, archives.remove(&partition))?;
            if partition == 0 && recovery.listed.max(first.homes) < first.partitions {
                return Err(LOST_ADDITION.to_owned().into());
            }
            plan.partitions.push(recovery);
        }
        Ok(plan)
    }

    /// Announces what the recovery keeps and loses.
    ///
    /// # Errors
    /// The lost nodes still run.
    pub fn decide(&self, announce: Announce<'_>) -> Result<(), Error> {
        let partitions = self.partitions.iter().map(Recovery::facts).collect();
        let facts = Facts { partitions, ..Facts::new(Verb::RecoverInPlace) };
        let only = Vec::from_iter(self.partitions.iter().map(|it| it.partition));
        Ok(self.survey.watching(only).plan(&facts, announce).map(drop)?)
    }

    fn inspect(&self, partition: u32) -> Result<Vec<(PeerId, Inspection)>, Error> {
        let mut survivors = Vec::new();
        for (id, node) in &self.nodes {
            match (Remote { plan: self, partition }).send(*id, RecoveryCommand::default()) {
                Ok(seen) => survivors.push((*id, seen)),
                Err(_) if node.statuses[partition as usize].is_remote => {}
                Err(error) => return Err(error),
            }
        }
        Ok(survivors)
    }

    /// Reads the rows of all partitions, and fails if they hold an effect of a lost entry.
    ///
    /// # Errors
    /// [`Error::LostCauses`], or a node has failed.
    pub fn check_causes(&self, progress: &mut dyn FnMut(PartitionProgress)) -> Result<(), Error> {
        let operator = self.operator.through(self.operator.at.clone());
        let holders =
            self.partitions.iter().map(|it| (it.partition, self.nodes[&it.node].address.clone()));
        let session =
            &RefCell::new(Session::with_holders(operator, "recovery", &holders.collect())?);
        let count = session.borrow().count;
        if count.all == 1 {
            return Ok(());
        }
        let lost = |partition: u32| self.partitions.iter().find(|it| it.partition == partition);
        let confirm = |partition| session.borrow().confirm_partition(partition);
        let goals =
            (0..count.all).map(|it| lost(it).map_or_else(|| confirm(it), |lost| Ok(lost.applied)));
        let mut fetch =
            BackupFetch::new(&goals.collect::<Result<Vec<_>, _>>()?, OldEntries::Omitted);
        let keyring = Keyring::open(self.operator.schema, self.operator.settings)?;
        let mut copies =
            Vec::from_iter((0..count.all).map(|it| running_copy(session, it, keyring.keys(it))));
        while let Some((partition, Part::Rows(chunk))) = session.borrow_mut().next(&mut fetch)? {
            copies[partition as usize].add_rows(&chunk);
            progress(PartitionProgress::of(&fetch, partition, 0));
        }
        for (partition, copy) in (0..).zip(&mut copies) {
            let Some(mut recovery) = lost(partition).cloned() else {
                copy.last = confirm(partition)?;
                continue;
            };
            (copy.last, copy.is_lost) = (recovery.last, true);
            copy.read = Box::new(move |from, _| {
                recovery.entries(&mut Remote { plan: self, partition }, from)
            });
        }
        let effects = lost_causes(cluster_of(self.service, count), &mut copies)?;
        if effects.is_empty() { Ok(()) } else { Err(Error::LostCauses(effects)) }
    }

    /// Logs in some partitions that their entries may lack causes.
    ///
    /// # Errors
    /// A partition has no leader.
    pub fn accept_misfits(&self, is_selected: impl Fn(u32) -> bool) -> Result<(), Error> {
        let count = self.nodes.values().next().map_or(0, |node| node.statuses.len() as u32);
        for partition in (0..count).filter(|it| is_selected(*it)) {
            self.operator.call(AcceptLostCauses, PartitionNumber { partition })?;
        }
        Ok(())
    }

    /// Recovers one of the partitions. `skipped` is the number of positions that stay unused.
    ///
    /// # Errors
    /// A survivor has failed, or the lost nodes still run.
    pub fn run(&self, recovery: &Recovery, skipped: u64) -> Result<(), Error> {
        recovery.clone().run(&mut Remote { plan: self, partition: recovery.partition }, skipped)
    }
}

fn find_nodes(
    operator: &Operator<'_>,
    first: &ClusterStatus,
) -> Result<BTreeMap<PeerId, Node>, Error> {
    let at = &operator.at;
    let mut nodes = BTreeMap::new();
    for known in &first.known {
        let address =
            if known.node == first.node { at.pinned_to(first.node) } else { at.of_member(known) };
        let statuses = match operator.through(address.clone()).statuses() {
            Ok(statuses) if statuses[0].node == known.node => statuses,
            Err(error) if known.is_connected || known.node == first.node => {
                return Err(format!("node {:x} seems to run, but: {error}", known.node).into());
            }
            Ok(_) | Err(_) => continue,
        };
        if statuses.len() != first.partitions as usize {
            return Err(LOST_ADDITION.to_owned().into());
        }
        nodes.insert(PeerId(known.node), Node { address, statuses });
    }
    Ok(nodes)
}

impl Replicas for Remote<'_> {
    fn send(&mut self, node: PeerId, command: RecoveryCommand) -> Result<Inspection, Error> {
        let Remote { plan, partition } = *self;
        let client = plan.operator.client_of(partition);
        let step = base64(&command.encode_to_vec());
        let step = RecoveryStep { node: String::new(), partition, step };
        let inspection = complete(client.ask(&plan.nodes[&node].address, RecoverReplica, &step))
            .and_then(|chunk| message("content", &chunk.content.unwrap_or_default()));
        Ok(inspection.map_err(|why| format!("partition {partition} on node {node}: {why}"))?)
    }

    fn pause(&mut self) {
        std::thread::sleep(PAUSE);
    }
}
