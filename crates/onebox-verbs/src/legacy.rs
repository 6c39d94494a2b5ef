//! Converts data of format 1: with `cluster convert`, or at the start of a single node.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onebox_node::Settings;
use onebox_service::Service;
use onebox_tools::legacy::{Conversion, Progress, convert_in_place};

use crate::context::Context;
use crate::terminal::{grouped, print};
use crate::values;

/// The interval between two reports of the progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Creates a new cluster from the stopped nodes of a cluster in format 1
#[derive(clap::Args)]
pub(crate) struct Convert {
    /// Data directory of a stopped node, or a copy of it; repeat the flag for each node
    #[arg(long, value_name = "DIR", required = true, value_parser = values::path())]
    data: Vec<PathBuf>,
    /// Empty data directory for the first new node
    #[arg(long, value_name = "DIR", value_parser = values::path())]
    to: PathBuf,
}

pub(crate) fn convert(
    context: &Context<'_>,
    Convert { data, to }: &Convert,
) -> Result<ExitCode, String> {
    let settings = context.settings()?;
    // A closed pipe must not end the conversion.
    let progress = &mut throttled(|text| drop(print(&format!("{text}\n"))));
    let conversion = Conversion::open(data, progress)?;
    for voter in conversion.check()? {
        print(&format!(
            "node {voter} has no directory here; the others have all its writes, unless they were \
             copied before the cluster stopped\n"
        ))?;
    }
    conversion.run(&context.service, settings, to, progress)?;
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
