//! `cluster status`: shows the nodes and the health of each partition.

use std::process::ExitCode;

use onebox_node::admin::verdict::{Defect, ReplicaDefect, Verdict};
use onebox_node::admin::{self, ClusterStatus, Operator};
use onebox_service::{Format, Timestamp};
use serde_json::{Value, json};

use super::Cluster;
use crate::context::Context;
use crate::terminal::{Form, table};

/// Shows the nodes, their roles and their progress
#[derive(clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    cluster: Cluster,
    #[command(flatten)]
    form: Form,
}

/// A node of a partition.
struct Member {
    node: u64,
    role: &'static str,
    address: Option<String>,
    /// `None` if the node is unreachable.
    status: Option<ClusterStatus>,
}

pub(super) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let operator = &arguments.cluster.operator(context)?;
    let statuses = operator.informed_statuses()?;
    let (mut all_members, mut facts) = (Vec::new(), Vec::new());
    for (partition, first) in (0..).zip(&statuses) {
        let members = members(operator, partition, first);
        facts.push(first.facts(&Vec::from_iter(members.iter().filter_map(|it| it.status.clone()))));
        all_members.push(members);
    }
    let verdict = Verdict::of(&facts);
    let (mut partitions, mut text) = (Vec::new(), String::new());
    for (partition, (first, members)) in statuses.iter().zip(&all_members).enumerate() {
        if statuses.len() > 1 {
            text += &format!("\npartition {partition} of {}\n", statuses.len());
        }
        text += &to_text(first, members, &verdict.defects_of(partition));
        partitions.push(to_json(first, members));
    }
    let restorable_until = verdict.restorable_until.map(|time| Timestamp::from(time).to_string());
    if verdict.has_archive {
        let moment = restorable_until.as_deref().unwrap_or("none is known");
        text += &format!("\nlast moment that the archive can restore: {moment}\n");
    }
    let health = admin::health_of(&verdict);
    arguments.form.print(&json!({ "partitions": partitions, "health": health }), || text)?;
    Ok(ExitCode::SUCCESS)
}

/// Queries each node that the status of the first node names.
fn members(operator: &Operator<'_>, partition: u32, first: &ClusterStatus) -> Vec<Member> {
    let mut nodes: Vec<u64> = first.voters.iter().chain(&first.learners).copied().collect();
    if !first.is_placed || nodes.is_empty() {
        nodes.extend(first.known.iter().map(|known| known.node));
    }
    nodes.sort_unstable();
    nodes.dedup();
    let mut members = Vec::new();
    for node in nodes {
        let address = first.known_node(node).map(|known| known.address.clone());
        members.push((node, address, operator.status_of(node, partition, first)));
    }
    // A blocked node does not know that another node has become leader.
    let statuses = members.iter().filter_map(|(_, _, status)| status.as_ref());
    let latest = statuses.filter(|status| status.leader.is_some()).max_by_key(|status| status.term);
    let leader = latest.and_then(|status| status.leader);
    let member = |(node, address, status): (u64, _, Option<ClusterStatus>)| {
        let role = if leader == Some(node) {
            "leader"
        } else if first.voters.contains(&node) {
            "voter"
        } else if first.learners.contains(&node) {
            "learner"
        } else {
            "not a member"
        };
        // Another node may have reported the address of a node that is no member.
        (status.is_some() || first.is_member(node)).then_some(Member {
            node,
            role,
            address,
            status,
        })
    };
    members.into_iter().filter_map(member).collect()
}

fn to_json(first: &ClusterStatus, members: &[Member]) -> Value {
    let nodes = members.iter().map(|Member { node, role, address, status }| {
        let progress = status.as_ref().map(|status| {
            json!({
                "digest": format!("{:016x}", status.digest),
                "applied": status.applied,
                "committed": status.committed,
                "last": status.last,
                "eventsFrom": status.events_from,
                "eventsMissing": status.events_missing,
                "archived": status.archived,
                "archiveFailures": status.archive_failures,
            })
        });
        json!({ "node": format!("{node:x}"), "role": role, "address": address, "progress": progress })
    });
    json!({
        "cluster": first.cluster,
        "seenFrom": format!("{:x}", first.node),
        "health": first.health,
        "format": first.format.0,
        "isChanging": first.is_changing,
        "isPaused": first.is_paused,
        "nodes": Value::from_iter(nodes),
    })
}

/// Formats the status of a partition, with one line for each node.
fn to_text(first: &ClusterStatus, members: &[Member], defects: &[&Defect]) -> String {
    let ClusterStatus { cluster, node, health, .. } = first;
    let verdict = if defects.is_empty() { "healthy" } else { "NOT HEALTHY" };
    let mut text = format!(
        "cluster {cluster}, seen from node {node:x}: {health}; the partition is {verdict}\n"
    );
    if first.is_changing {
        text.push_str("a membership change is in progress\n");
    }
    if first.format < Format::NEWEST {
        let format = first.format;
        text.push_str(&format!("format {format} is not the newest; see `cluster format status`\n"));
    }
    let responding =
        members.iter().filter(|it| it.status.is_some() && first.voters.contains(&it.node));
    if !first.voters.is_empty() && responding.count() <= first.voters.len() / 2 {
        text.push_str(
            "no majority responds; if it is lost for good, see `cluster recover-in-place`\n",
        );
    }
    if first.is_paused {
        text.push_str("outgoing work is paused; to resume it, run `resume`\n");
    }
    let healths = members.iter().filter_map(|member| Some(&member.status.as_ref()?.health));
    for limit in healths.filter_map(|health| health.strip_prefix("ready for reads; ")) {
        text.push_str(&format!("{limit}; the console names the remedy\n"));
    }
    let rows = members.iter().map(|Member { node, role, address, status }| {
        let [digest, entries, events] = match status {
            Some(status @ ClusterStatus { digest, applied, committed, last, .. }) => [
                format!("{digest:016x}"),
                format!("{applied}/{committed}/{last}"),
                events_text(status),
            ],
            None => ["unreachable", "", ""].map(str::to_owned),
        };
        let address = address.as_deref().unwrap_or("unknown").to_owned();
        [format!("{node:<16x}"), (*role).to_owned(), address, digest, entries, events]
    });
    let header = ["node", "role", "address", "state digest", "applied/committed/in log", "events"];
    let statuses = Vec::from_iter(members.iter().filter_map(|member| member.status.as_ref()));
    let defects = String::from_iter(defects.iter().copied().map(defect_text));
    text + &table(header, rows) + &defects + &archive_text(&statuses)
}

fn defect_text(defect: &Defect) -> String {
    // The reason can contain the name of a role, by which scripts select the lines of nodes.
    if let Defect::Replica(node, ReplicaDefect::NotReady(reason)) = defect {
        eprintln!("node {node:x} is not ready: {reason}");
        return format!("defect: node {node:x} is not ready\n");
    }
    format!("defect: {defect}\n")
}

/// Describes the archive, if a node has one.
fn archive_text(nodes: &[&ClusterStatus]) -> String {
    let Some(end) = nodes.iter().filter_map(|node| node.archived).max() else {
        return String::new();
    };
    let mut text = format!("archive: up to entry {end}\n");
    for ClusterStatus { node, archive_failures, .. } in nodes {
        if *archive_failures > 0 {
            text += &format!("archive: FAILING on node {node:x}; its log has the reason\n");
        }
    }
    text
}

/// Describes which events a node has.
fn events_text(status: &ClusterStatus) -> String {
    let ClusterStatus { events_from: from, events_missing: missing, .. } = status;
    if status.applied == 0 {
        "none yet".to_owned()
    } else if *missing == 0 && *from <= 1 {
        "all".to_owned()
    } else if *missing == 0 {
        format!("from entry {from}")
    } else {
        format!("from entry {from}; fetching {missing} older entries")
    }
}
