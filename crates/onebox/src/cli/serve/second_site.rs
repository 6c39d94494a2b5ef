//! The flags of `serve --follow`, and `promote`.

use std::process::ExitCode;
use std::sync::Arc;

use clap::{Arg, ArgAction, ArgMatches, Command};
use onebox_node::Settings;
use onebox_node::second_site::{self, DataLoss, Source};
use onebox_service::Service;

use crate::cli::binary::serve_command;
use crate::cli::data::archive;
use crate::cli::terminal::print;

pub(crate) fn follow_flags() -> [Arg; 3] {
    let follow = Arg::new("follow")
        .long("follow")
        .value_name("URL")
        .conflicts_with_all(["peers", "peer-listen", "specs"])
        .help("Runs a read-only second site of the cluster with this archive");
    [follow, primary().requires("follow"), archive::timeline().requires("follow")]
}

pub(crate) fn promote_command() -> Command {
    let is_shared = |flag: &&Arg| ["data", "settings"].contains(&flag.get_id().as_str());
    let loss = Arg::new("allow-data-loss").long("allow-data-loss").action(ArgAction::SetTrue).help(
        "Continues if the primary is unreachable or fenced by another site; writes may be lost",
    );
    Command::new("promote")
        .about("Fences the primary, and turns a stopped second site into a cluster with one node")
        .args(serve_command().get_arguments().filter(is_shared))
        .args([primary(), loss, crate::cli::data::backup::allow_inconsistent()])
}

fn primary() -> Arg {
    Arg::new("primary")
        .long("primary")
        .value_name("ADDRS")
        .value_delimiter(',')
        .help("Peer addresses of the followed cluster, separated by commas")
}

fn addresses(arguments: &ArgMatches) -> Vec<String> {
    arguments.get_many::<String>("primary").into_iter().flatten().cloned().collect()
}

/// Returns the cluster that `serve` follows, if there is one.
pub(crate) fn source(arguments: &ArgMatches) -> Option<Source> {
    let archive = arguments.get_one::<String>("follow")?.clone();
    let timeline = arguments.get_one("timeline").copied();
    Some(Source { archive, timeline, primary: addresses(arguments) })
}

pub(crate) fn promote(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let loss = match arguments.get_flag("allow-data-loss") {
        true => DataLoss::Allowed,
        false => DataLoss::Refused,
    };
    let choices = (loss, crate::cli::data::backup::inconsistency(arguments));
    let report = second_site::promote(service, settings, addresses(arguments), choices);
    let report = report.map_err(|error| error.to_string())?;
    let (name, data) = (service.schema().name, settings.data.display());
    print(&format!(
        "promoted {data}\n{report}Start the node without --follow\nOutgoing work is paused until: \
         {name} resume --at {data}\n"
    ))?;
    Ok(ExitCode::SUCCESS)
}
