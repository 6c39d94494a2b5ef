//! Reports the format of a cluster and the builds of its processes, and activates the newest format.
//!
//! The leader of each partition decides whether its members support a format. This module checks
//! all partitions first, so that a refusal leaves the whole cluster in the old format.

use std::collections::BTreeSet;

use onebox_service::Format;

use super::{ClusterStatus, Command, Operator};

/// The formats and builds of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FormatReport {
    /// The active format of each partition.
    pub partitions: Vec<Format>,
    /// The members of all partitions.
    pub members: Vec<Member>,
    /// The connected gateway nodes, second sites and mirrors that lack the newest format.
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

/// Decides what an activation does if gateway nodes, second sites or mirrors lack the format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutdatedClients {
    /// The activation fails.
    Refused,
    /// They stop working until they are upgraded.
    Disconnected,
}

impl FormatReport {
    /// Queries all members of the cluster.
    ///
    /// # Errors
    /// The operator's node did not respond.
    pub fn collect(operator: &Operator<'_>) -> Result<FormatReport, String> {
        let statuses = operator.informed_statuses()?;
        let first = &statuses[0];
        let nodes = statuses.iter().flat_map(|status| status.voters.iter().chain(&status.learners));
        let connected = first.known.iter().filter(|it| first.is_placed && it.is_connected);
        let nodes: BTreeSet<u64> =
            nodes.copied().chain(connected.map(|it| it.node)).chain([first.node]).collect();
        let mut report = FormatReport {
            partitions: statuses.iter().map(|status| status.format).collect(),
            members: Vec::new(),
            outdated: BTreeSet::new(),
        };
        for node in nodes {
            let address =
                first.known_node(node).map_or("unknown", |known| &known.address).to_owned();
            let status = operator.status_of(node, 0, first);
            let build = status.map(|ClusterStatus { release, format_max, outdated, .. }| {
                let outdated = outdated.into_iter().filter(|(_, max)| *max < Format::NEWEST);
                report.outdated.extend(outdated.map(|(description, _)| description));
                (release, format_max)
            });
            report.members.push(Member { node, address, build });
        }
        Ok(report)
    }

    /// Returns true if all partitions have activated the newest format of this build.
    #[must_use]
    pub fn is_current(&self) -> bool {
        self.partitions.iter().all(|format| *format >= Format::NEWEST)
    }

    /// Describes each member that prevents the activation, and what to do.
    #[must_use]
    pub fn obstacles(&self) -> Vec<String> {
        let describe = |Member { node, address, build }: &Member| match build {
            Some((_, format_max)) if *format_max >= Format::NEWEST => None,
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
}

/// Activates the newest format of this build in all partitions that lack it. The call can be
/// repeated after any failure.
///
/// # Errors
/// A process lacks the format, or a partition has no leader.
pub fn activate(
    operator: &Operator<'_>,
    report: &FormatReport,
    outdated: OutdatedClients,
) -> Result<(), String> {
    let mut obstacles = report.obstacles();
    if outdated == OutdatedClients::Refused {
        let advice = "would stop working; upgrade it first, or add --force";
        obstacles.extend(report.outdated.iter().map(|client| format!("{client} {advice}")));
    }
    if !obstacles.is_empty() {
        let obstacles = obstacles.join("\n  ");
        return Err(format!("cannot activate format {}:\n  {obstacles}", Format::NEWEST));
    }
    operator
        .command_all(Command::ActivateFormat(Format::NEWEST))
        .map_err(|why| format!("{why}; repeat the command to complete the activation"))
}
