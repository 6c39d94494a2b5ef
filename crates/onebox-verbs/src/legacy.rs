//! The former subcommands of `cluster`, which `--help` hides, and the conversion of format 1.

pub(crate) mod guesses;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onebox_node::{Settings, legacy};
use onebox_service::Service;
use onebox_simulator::Workload;
use onebox_tools::legacy::{Conversion, Progress, convert_in_place};

use crate::context::Context;
use crate::terminal::{grouped, print};
use crate::{Binary, values};

/// The interval between two reports of the progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Runs the binary of a service with a workload for `simulate`.
#[deprecated(since = "0.2.0", note = "use `Binary::new(service).simulation_workload(..).run()`")]
pub fn main_with<W: Workload + 'static>(
    service: impl Service,
    workload: impl Fn() -> W + Sync,
) -> ExitCode {
    Binary::new(service).run_with(Some(&|| Box::new(workload())))
}

#[derive(clap::Subcommand)]
pub(crate) enum ClusterAction {
    /// Creates a new cluster from the stopped nodes of a cluster in format 1
    Convert {
        /// Data directory of a stopped node, or a copy of it; repeat the flag for each node
        #[arg(long, value_name = "DIR", required = true, value_parser = values::path())]
        data: Vec<PathBuf>,
        /// Empty data directory for the first new node
        #[arg(long, value_name = "DIR", value_parser = values::path())]
        to: PathBuf,
    },
    #[cfg(feature = "sqlite")]
    #[command(hide = true, mut_arg("at", |at| at.default_value(super::target::LOCAL_PEER)))]
    Export {
        #[command(flatten)]
        arguments: Box<super::data::export::Args>,
        /// Has no effect, because `export` needs no node of its own
        #[arg(long)]
        peer_listen: Option<String>,
    },
    #[cfg(not(feature = "sqlite"))]
    #[command(hide = true)]
    Export(super::data::without_sqlite::Args),
}

pub(crate) fn run_cluster(
    context: &Context<'_>,
    action: &ClusterAction,
) -> Result<ExitCode, String> {
    match action {
        ClusterAction::Convert { data, to } => {
            convert(&context.service, context.settings()?, data, to)
        }
        #[cfg(feature = "sqlite")]
        ClusterAction::Export { arguments, .. } => super::data::export::run(context, arguments),
        #[cfg(not(feature = "sqlite"))]
        ClusterAction::Export(_) => super::data::without_sqlite::run("export"),
    }
}

/// Runs `cluster init --data`, which creates the cluster in the directory of a stopped node.
pub(crate) fn init(
    settings: &Settings,
    data: PathBuf,
    partitions: Option<u32>,
) -> Result<ExitCode, String> {
    let partitions = partitions.unwrap_or(settings.partitions);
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
    from: &[PathBuf],
    to: &Path,
) -> Result<ExitCode, String> {
    // A closed pipe must not end the conversion.
    let progress = &mut throttled(|text| drop(print(&format!("{text}\n"))));
    let conversion = Conversion::open(from, progress)?;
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
    if convert_in_place(service, settings, progress)? {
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
