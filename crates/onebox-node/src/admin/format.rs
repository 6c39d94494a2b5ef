//! Reports the format of a cluster and the builds of its processes.
//!
//! The leader of each partition decides whether its members support a format. This module checks
//! all partitions first, so that a refusal leaves the whole cluster in the old format.

use std::collections::BTreeSet;

use onebox_service::Format;

use super::{ClusterStatus, OperationError, Operator};

/// The formats and builds of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FormatReport {
    /// The format to activate.
    goal: Format,
    /// The active format of each partition.
    pub partitions: Vec<Format>,
    /// The members of all partitions.
    pub members: Vec<Member>,
    /// The connected gateway nodes, second sites and mirrors that lack the goal.
    pub outdated: BTreeSet<String>,
}

/// A node that is a member of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The identity of the node.
    pub node: u64,
    /// Its peer address.
    pub address: String,
    /// Its version of onebox and its newest format. `None` if the node does not respond.
    pub build: Option<(String, Format)>,
}

impl FormatReport {
    /// Queries all members of the cluster.
    ///
    /// # Errors
    /// The operator's node did not respond.
    pub fn collect(operator: &Operator<'_>, goal: Format) -> Result<FormatReport, String> {
        let statuses = operator.informed_statuses()?;
        let first = &statuses[0];
        let nodes = statuses.iter().flat_map(|status| status.voters.iter().chain(&status.learners));
        let connected = first.known.iter().filter(|it| first.is_placed && it.is_connected);
        let nodes: BTreeSet<u64> =
            nodes.copied().chain(connected.map(|it| it.node)).chain([first.node]).collect();
        let mut report = FormatReport {
            goal,
            partitions: statuses.iter().map(|status| status.format).collect(),
            members: Vec::new(),
            outdated: BTreeSet::new(),
        };
        for node in nodes {
            let address =
                first.known_node(node).map_or("unknown", |known| &known.address).to_owned();
            let status = operator.status_of(node, 0, first);
            let build = status.map(|ClusterStatus { release, format_max, outdated, .. }| {
                let outdated = outdated.into_iter().filter(|(_, max)| *max < goal);
                report.outdated.extend(outdated.map(|(description, _)| description));
                (release, format_max)
            });
            report.members.push(Member { node, address, build });
        }
        Ok(report)
    }

    /// Returns true if all partitions have activated the goal.
    #[must_use]
    pub fn is_current(&self) -> bool {
        self.partitions.iter().all(|format| *format >= self.goal)
    }

    /// Describes each member that prevents the activation, and what to do.
    #[must_use]
    pub fn obstacles(&self) -> Vec<String> {
        let describe = |Member { node, address, build }: &Member| match build {
            Some((_, format_max)) if *format_max >= self.goal => None,
            Some((release, _)) => {
                Some(format!("node {node:x} at {address} runs onebox {release}; upgrade it"))
            }
            None => Some(format!(
                "node {node:x} at {address} does not respond; start it, or remove it from the \
                 cluster"
            )),
        };
        self.members.iter().filter_map(describe).collect()
    }

    /// Fails if a member lacks the format, or a client that must not stop.
    pub(super) fn check(&self, stops_clients: bool) -> Result<(), OperationError> {
        let mut obstacles = self.obstacles();
        if !stops_clients {
            let advice = "would stop working; upgrade it first, or add --force";
            obstacles.extend(self.outdated.iter().map(|client| format!("{client} {advice}")));
        }
        if obstacles.is_empty() {
            return Ok(());
        }
        let (goal, obstacles) = (self.goal, obstacles.join("\n  "));
        Err(OperationError::rejected(format!("cannot activate format {goal}:\n  {obstacles}")))
    }
}
