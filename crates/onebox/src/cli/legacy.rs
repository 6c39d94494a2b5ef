//! The former subcommands and flags, which `--help` hides, and the conversion of format 1.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use onebox_node::Settings;
pub(crate) use onebox_node::legacy::read_settings;
use onebox_node::legacy::{self, Conversion, Progress};
use onebox_service::Service;
use onebox_simulator::legacy::RENAMED_FAULTS;

use crate::cli::terminal::{grouped, print};

/// The interval between two reports of the progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Adds the former subcommands and flags, and `cluster convert`, to the command line of a service.
pub(crate) fn extend(command: Command) -> Command {
    let data = Arg::new("data").long("data").value_parser(value_parser!(PathBuf));
    command
        .mut_subcommand("serve", |serve| serve.mut_arg("peers", |peers| peers.alias("join")))
        .mut_subcommand("simulate", |simulate| {
            simulate
                .mut_arg("registers", |registers| registers.alias("toy"))
                .mut_arg("faults", |faults| faults.value_parser(rename_faults))
        })
        .mut_subcommand("cluster", |cluster| {
            let data = data.hide(true).conflicts_with_all(["at", "force"]);
            cluster
                .mut_subcommand("init", |init| init.arg(data))
                .subcommands([convert_command(), export_command()])
        })
}

fn rename_faults(list: &str) -> Result<String, String> {
    let rename = |name| RENAMED_FAULTS.iter().find(|it| it.0 == name).map_or(name, |it| it.1);
    Ok(list.split(',').map(rename).collect::<Vec<_>>().join(","))
}

fn convert_command() -> Command {
    let folder =
        |name| Arg::new(name).long(name).value_parser(value_parser!(PathBuf)).required(true);
    Command::new("convert")
        .about("Creates a new cluster from the stopped nodes of a cluster in format 1")
        .arg(folder("data").value_name("DIR").action(ArgAction::Append).help(
            "Data directory of a stopped node, or a copy of it; repeat the flag for each node",
        ))
        .arg(folder("to").value_name("DIR").help("Empty data directory for the first new node"))
}

/// `export` needs no node of its own, so it ignores `--peer-listen`.
fn export_command() -> Command {
    #[cfg(feature = "sqlite")]
    let export = crate::cli::data::export::command()
        .mut_arg("at", |at| at.default_value("127.0.0.1:7400"))
        .arg(Arg::new("peer-listen").long("peer-listen"));
    #[cfg(not(feature = "sqlite"))]
    let export = crate::cli::data::without_sqlite::command("export");
    export.hide(true)
}

/// Runs a subcommand of `cluster` that [`extend`] has added. Returns `None` for all others.
pub(crate) fn run_cluster(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Option<Result<ExitCode, String>> {
    match arguments.subcommand()? {
        ("convert", arguments) => Some(convert(service, settings, arguments)),
        ("init", arguments) if arguments.contains_id("data") => Some(init(settings, arguments)),
        #[cfg(feature = "sqlite")]
        ("export", arguments) => Some(crate::cli::data::export::run(service, settings, arguments)),
        #[cfg(not(feature = "sqlite"))]
        ("export", _) => Some(crate::cli::data::without_sqlite::run("export")),
        _ => None,
    }
}

fn init(settings: &Settings, arguments: &ArgMatches) -> Result<ExitCode, String> {
    let data = arguments.get_one::<PathBuf>("data").expect("the caller has checked it").clone();
    let partitions = arguments.get_one("partitions").copied().unwrap_or(settings.partitions);
    let settings = Settings { data, partitions, ..settings.clone() };
    let (cluster, partitions) = legacy::create_cluster(&settings)?;
    let (data, plural) = (settings.data.display(), if partitions == 1 { "" } else { "s" });
    print(&format!(
        "{data} has the cluster {cluster} with {partitions} partition{plural}\nStart it with `serve \
         --data {data} --peer-listen ADDR`, then the others with an empty --data and --peers ADDR\n"
    ))?;
    Ok(ExitCode::SUCCESS)
}

fn convert(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let from: Vec<PathBuf> =
        arguments.get_many("data").expect("clap requires it").cloned().collect();
    let to = arguments.get_one::<PathBuf>("to").expect("clap requires it");
    // A closed pipe must not end the conversion.
    let progress = &mut throttled(|text| drop(print(&format!("{text}\n"))));
    let conversion = Conversion::open(&from, progress)?;
    for voter in conversion.check()? {
        print(&format!(
            "node {voter} has no directory here; the others have all its writes, unless they were \
             copied before the cluster stopped\n"
        ))?;
    }
    conversion.run(service, settings, to, progress)?;
    let to = to.display();
    print(&format!(
        "converted to {to}\nStart the new node with --data {to}, then the others with an empty \
         --data and its address in --peers. The old directories are unchanged.\n"
    ))?;
    Ok(ExitCode::SUCCESS)
}

/// Converts the data directory of a node before it starts, if the directory has format 1.
pub(crate) fn convert_at_start(
    service: &Arc<dyn Service>,
    settings: &Settings,
) -> Result<(), String> {
    let progress = &mut throttled(|text| tracing::info!("converting format 1: {text}"));
    if legacy::convert_in_place(service, settings, progress)? {
        let original = settings.data.join("format-1");
        tracing::info!(
            "converted format 1; the original files are in {}, which no erasure reaches: delete \
             the folder when you have checked the service",
            original.display()
        );
    }
    Ok(())
}

/// Reports the first progress at once, and further progress at most once per interval.
fn throttled(report: impl Fn(&str)) -> impl FnMut(Progress) {
    let mut last: Option<(&str, Instant)> = None;
    move |Progress { step, partition, done, total }| {
        if last.is_none_or(|(last, at)| last != step || at.elapsed() >= REPORT_INTERVAL) {
            last = Some((step, Instant::now()));
            report(&format!(
                "partition {partition}, {step}: {} of {}",
                grouped(done),
                grouped(total)
            ));
        }
    }
}
