//! `cluster status`: shows the nodes of each partition.

use std::process::ExitCode;

use onebox_node::Settings;
use onebox_node::admin::{self, Address, ClusterStatus};
use onebox_service::{Format, Schema};

use super::{Cluster, print};
use crate::cli::context::Context;

/// Shows the nodes, their roles and their progress
#[derive(clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    cluster: Cluster,
}

pub(super) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    print(&status_text(
        context.schema(),
        context.settings()?,
        &arguments.cluster.address(context)?,
    )?);
    Ok(ExitCode::SUCCESS)
}

/// Formats the status of every partition.
fn status_text(schema: &Schema, settings: &Settings, at: &Address) -> Result<String, String> {
    let statuses = admin::statuses(schema, settings, at)?;
    let partitions = statuses.len();
    let shown = (0..).zip(statuses).map(|(partition, status)| {
        let title = if partitions == 1 {
            String::new()
        } else {
            format!("\npartition {partition} of {partitions}\n")
        };
        format!("{title}{}", partition_text(schema, settings, at, partition, &status))
    });
    Ok(shown.collect())
}

/// Formats the status of a partition, with one line for each node.
fn partition_text(
    schema: &Schema,
    settings: &Settings,
    at: &Address,
    partition: u32,
    first: &ClusterStatus,
) -> String {
    let mut text =
        format!("cluster {}, seen from node {:x}: {}\n", first.cluster, first.node, first.health);
    if first.is_changing {
        text.push_str("a membership change is in progress\n");
    }
    if first.format < Format::NEWEST {
        let format = first.format;
        text.push_str(&format!("format {format} is not the newest; see `cluster format status`\n"));
    }
    if first.is_paused {
        text.push_str(
            "outgoing work is paused; to resume it, run `resume --at` with the address of a node\n",
        );
    }
    text.push_str(
        "node              role        address                state digest      entries \
         applied/committed/in log, events\n",
    );
    let mut nodes: Vec<u64> = first.voters.iter().chain(&first.learners).copied().collect();
    nodes.extend(first.known.iter().map(|known| known.node));
    nodes.sort_unstable();
    nodes.dedup();
    let mut members = Vec::new();
    for node in nodes {
        let known = first.known.iter().find(|known| known.node == node);
        let address = known.map(|known| known.address.clone());
        let status = if node == first.node {
            Some(first.clone())
        } else {
            known.and_then(|it| admin::status(schema, settings, &at.of_member(it), partition).ok())
        };
        members.push((node, address, status.filter(|status| status.node == node)));
    }
    // A blocked node does not know that another node has become leader.
    let statuses = members.iter().filter_map(|(_, _, status)| status.as_ref());
    let latest = statuses.filter(|status| status.leader.is_some()).max_by_key(|status| status.term);
    let leader = latest.and_then(|status| status.leader);
    let statuses = members.iter().filter_map(|(_, _, status)| status.as_ref());
    let archive = archive_text(&statuses.collect::<Vec<_>>());
    for (node, address, status) in members {
        let progress = match status {
            Some(status) => {
                let ClusterStatus { digest, applied, committed, last, .. } = status;
                format!("{digest:016x}  {applied}/{committed}/{last}  {}", events_text(&status))
            }
            // Another node reported the address, but there is no such member.
            None if !first.is_member(node) => continue,
            None => "unreachable".to_owned(),
        };
        let role = if leader == Some(node) {
            "leader"
        } else if first.voters.contains(&node) {
            "voter"
        } else if first.learners.contains(&node) {
            "learner"
        } else {
            "not a member"
        };
        text.push_str(&format!(
            "{node:<16x}  {role:<11} {:<22} {progress}\n",
            address.unwrap_or_else(|| "unknown".to_owned())
        ));
    }
    text + &archive
}

/// Describes the archive, if a node has one.
fn archive_text(nodes: &[&ClusterStatus]) -> String {
    let Some(end) = nodes.iter().filter_map(|node| node.archived).max() else {
        return String::new();
    };
    let mut text = format!("archive: up to entry {end}\n");
    for ClusterStatus { node, archived, archive_failures, .. } in nodes {
        if archived.is_none() {
            text += &format!("archive: node {node:x} lacks the setting archive; set it\n");
        } else if *archive_failures > 0 {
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
    } else {
        format!("from entry {from}; fetching {missing} older entries")
    }
}
