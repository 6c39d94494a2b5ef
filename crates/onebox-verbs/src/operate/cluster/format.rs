//! `cluster format`: shows the format of a cluster, and ends an upgrade of onebox by activating the
//! newest one.

use std::fmt::Write;
use std::process::ExitCode;

use onebox_admin::{ActivateFormat, FormatActivation};
use onebox_node::admin::format::{FormatReport, Member};
use onebox_service::Format;
use serde_json::{Value, json};

use super::Cluster;
use crate::context::Context;
use crate::terminal::{Form, print, table};

/// Shows the format of the data, or activates the newest one after an upgrade of onebox
#[derive(clap::Args)]
#[command(arg_required_else_help = true)]
pub(super) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Shows the active format, and the version of onebox on each node
    Status {
        #[command(flatten)]
        form: Form,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Activates the newest format; afterwards, no node can return to an older onebox
    Activate {
        /// Activates it even if gateway nodes, second sites or mirrors run an older onebox; they
        /// stop working until they are upgraded
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        cluster: Cluster,
    },
}

pub(super) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (Action::Status { cluster, .. } | Action::Activate { cluster, .. }) = &arguments.action;
    let operator = &cluster.operator(context)?;
    let report = FormatReport::collect(operator, Format::NEWEST)?;
    check_upgrade_can_begin(&report)?;
    match arguments.action {
        Action::Status { form, .. } => form.print(&to_json(&report), || status_text(&report))?,
        Action::Activate { .. } if report.is_current() => {
            print(&format!("format {} is active already\n", report.partitions[0]))?;
        }
        Action::Activate { force, .. } => {
            operator.call(ActivateFormat, FormatActivation { format: Format::NEWEST.0, force })?;
            print(&format!("format {} is active\n", Format::NEWEST))?;
            for client in &report.outdated {
                print(&format!("{client} does not work until it is upgraded\n"))?;
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Fails for a cluster of release 0.4.0 that has not activated its format. A single partition
/// proves nothing: it also reports an older format without an entry, and without a leader.
fn check_upgrade_can_begin(report: &FormatReport) -> Result<(), String> {
    let active = report.partitions.iter().copied().max().unwrap_or_default();
    let mut builds = report.members.iter().filter_map(|member| member.build.as_ref());
    if active >= Format::OLDEST || builds.any(|(_, max)| *max > Format::OLDEST) {
        return Ok(());
    }
    Err(format!(
        "the cluster has format {active}, and an upgrade to this build starts from format {}; run \
         `cluster format activate` of onebox 0.4.0 first (see \
         docs/reference/old-data.md#upgrade-an-older-project)",
        Format::OLDEST
    ))
}

fn to_json(report: &FormatReport) -> Value {
    let nodes = report.members.iter().map(|Member { node, address, build }| {
        json!({
            "node": format!("{node:x}"),
            "address": address,
            "release": build.as_ref().map(|(release, _)| release),
            "formatMax": build.as_ref().map(|(_, max)| max.0),
        })
    });
    json!({
        "formats": Value::from_iter(report.partitions.iter().map(|format| format.0)),
        "formatMax": Format::NEWEST.0,
        "nodes": Value::from_iter(nodes),
        "outdatedClients": report.outdated,
    })
}

fn status_text(report: &FormatReport) -> String {
    let (newest, first) = (Format::NEWEST, report.partitions[0]);
    let mut text = if report.partitions.iter().all(|format| *format == first) {
        format!("format {first} is active\n")
    } else {
        let formats: Vec<String> = report.partitions.iter().map(Format::to_string).collect();
        format!("an activation is incomplete: the partitions have formats {}\n", formats.join(", "))
    };
    let rows = report.members.iter().map(|Member { node, address, build }| {
        let (release, max) = match build {
            Some((release, max)) => (release.clone(), max.to_string()),
            None => ("unreachable".to_owned(), String::new()),
        };
        [format!("{node:x}"), address.clone(), release, max]
    });
    text += &table(["node", "address", "onebox", "newest format"], rows);
    for client in &report.outdated {
        let _ = writeln!(text, "{client} lacks format {newest}");
    }
    if !report.is_current() {
        let is_ready = report.obstacles().is_empty() && report.outdated.is_empty();
        let when = if is_ready { "All nodes support it" } else { "Upgrade these processes first" };
        let _ = writeln!(text, "`cluster format activate` activates format {newest}. {when}.");
    }
    text
}
