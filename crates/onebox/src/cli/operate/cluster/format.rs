//! `cluster format`: shows the format of a cluster, and ends an upgrade of onebox by activating the
//! newest one.

use std::fmt::Write;
use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, Command};
use onebox_node::cluster_format::{self, FormatReport, Member, OutdatedClients};
use onebox_node::{Settings, admin};
use onebox_service::{Format, Schema};

use crate::cli::terminal::print;

/// `at` is the flag that selects a node.
pub(super) fn command(at: &Arg) -> Command {
    let status = Command::new("status")
        .about("Shows the active format, and the version of onebox on each node");
    let activate = Command::new("activate")
        .about("Activates the newest format; afterwards, no node can return to an older onebox")
        .arg(Arg::new("force").long("force").action(ArgAction::SetTrue).help(
            "Activates it even if gateway nodes, second sites or mirrors run an older onebox; they \
             stop working until they are upgraded",
        ));
    Command::new("format")
        .about(
            "Shows the format of the data, or activates the newest one after an upgrade of onebox",
        )
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommands([status.arg(at), activate.arg(at)])
}

pub(super) fn run(
    schema: &Schema,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let (subcommand, arguments) = arguments.subcommand().expect("clap requires a subcommand");
    let at = &admin::address(arguments.get_one::<String>("at").expect("it has a default"))?;
    let report = FormatReport::collect(schema, settings, at)?;
    if report.partitions[0] < Format::OLDEST {
        return Err(format!(
            "the cluster has format {}, whose nodes cannot work with this build; stop and convert \
             it (see docs/releases.md#convert-format-1)",
            report.partitions[0]
        ));
    }
    if subcommand == "status" {
        print(&status_text(&report))?;
    } else if report.is_current() {
        print(&format!("format {} is active already\n", report.partitions[0]))?;
    } else {
        let outdated = match arguments.get_flag("force") {
            true => OutdatedClients::Disconnected,
            false => OutdatedClients::Refused,
        };
        cluster_format::activate(schema, settings, at, &report, outdated)?;
        print(&format!("format {} is active\n", Format::NEWEST))?;
        for client in &report.outdated {
            print(&format!("{client} does not work until it is upgraded\n"))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn status_text(report: &FormatReport) -> String {
    let (newest, first) = (Format::NEWEST, report.partitions[0]);
    let mut text = if report.partitions.iter().all(|format| *format == first) {
        format!("format {first} is active\n")
    } else {
        let formats: Vec<String> = report.partitions.iter().map(Format::to_string).collect();
        format!("an activation is incomplete: the partitions have formats {}\n", formats.join(", "))
    };
    text.push_str("node              address                onebox       newest format\n");
    for Member { node, address, build } in &report.members {
        let _ = match build {
            Some((release, max)) => {
                writeln!(text, "{node:<16x}  {address:<22} {release:<12} {max}")
            }
            None => writeln!(text, "{node:<16x}  {address:<22} unreachable"),
        };
    }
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
