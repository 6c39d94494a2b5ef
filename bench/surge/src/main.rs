//! Measures three nodes under a surge of requests, timers and watches. bench/README.md describes
//! the method.
//!
//! This program depends on no crate of the platform, so that it measures the binaries of any build.

#![expect(clippy::print_stdout, reason = "the tables are the output")]

mod chart;
mod cluster;
mod endurance;
mod generator;
mod http;
mod ledger;
mod peak;
mod regions;
mod relay;
mod sickness;
mod surge;
mod timers;
mod usage;
mod watches;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, ValueEnum, value_parser};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::signal::unix::{SignalKind, signal};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Measures three nodes under a surge of requests, timers and watches
#[derive(Parser)]
struct Options {
    /// Folder with the binaries `ledger` and `onebox-server`
    binaries: PathBuf,
    /// Parts to run
    #[arg(default_values = ["peak", "surge", "timers", "watches"])]
    parts: Vec<Part>,
    /// Duration of each load [default: 3 in peak, 8 in surge, 10 in watches, 3600 in endurance]
    #[arg(long, value_parser = value_parser!(u64).range(1..))]
    seconds: Option<u64>,
    /// peak: folder with another build, which takes turns with the first
    #[arg(long)]
    baseline: Option<PathBuf>,
    /// peak: runs of each load, whose median counts
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u64).range(1..))]
    runs: u64,
    /// surge: variants to run
    #[arg(long, value_delimiter = ',', default_value = "plain,kill,gateway,typescript")]
    variants: Vec<surge::Variant>,
    /// surge: multiples of the peak [default: 2,5,10, and in the plain variant also 0.5,1]
    #[arg(long, value_delimiter = ',')]
    factors: Option<Vec<f64>>,
    /// surge, regions, sickness: transfers in each request
    #[arg(long, default_value_t = ledger::BATCH_TRANSFERS, value_parser = value_parser!(u64).range(1..))]
    transfers: u64,
    /// surge: file for the chart
    #[arg(long, default_value = "bench/surge.svg")]
    chart: PathBuf,
    /// sickness: seconds in which a part gradually becomes slow
    #[arg(long, default_value_t = 60)]
    onset: u64,
    /// timers: number of timers
    #[arg(long, default_value_t = 10_000)]
    timers: u64,
    /// watches: number of connections
    #[arg(long, default_value_t = 5_000, value_parser = value_parser!(u64).range(1..))]
    connections: u64,
    /// watches: watches of each connection; 1 selects plain live queries
    #[arg(long, default_value_t = 4, value_parser = value_parser!(u64).range(1..))]
    watches_per_connection: u64,
    /// watches, endurance: requests per second
    #[arg(long, default_value_t = 500.0)]
    rate: f64,
}

impl Options {
    fn duration_or(&self, seconds: u64) -> Duration {
        Duration::from_secs(self.seconds.unwrap_or(seconds))
    }
}

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    Peak,
    Surge,
    Timers,
    Watches,
    Regions,
    Sickness,
    Endurance,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let options = Options::parse();
    let tasks = tokio::task::LocalSet::new();
    // A signal drops the running part, which kills its nodes and removes their data.
    let result = tokio::select! {
        biased;
        result = fail_at_signal() => result,
        result = tasks.run_until(run(&options)) => result,
    };
    result
        .inspect_err(|error| eprintln!("{error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

async fn fail_at_signal() -> Result {
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        _ = terminate.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
    Err("a signal interrupted the benchmark".into())
}

async fn run(options: &Options) -> Result {
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files })?;
    for part in &options.parts {
        match part {
            Part::Peak => peak::run(options).await?,
            Part::Surge => surge::run(options).await?,
            Part::Timers => timers::run(options).await?,
            Part::Watches => watches::run(options).await?,
            Part::Regions => regions::run(options).await?,
            Part::Sickness => sickness::run(options).await?,
            Part::Endurance => endurance::run(options).await?,
        }
    }
    Ok(())
}

/// Prints a heading, and the head of a Markdown table.
fn begin_table(title: &str, columns: &str) {
    println!("\n### {title}\n\n| {columns} |\n|{}", "---|".repeat(columns.split('|').count()));
}

/// Returns a percentile by nearest rank, or NaN if there is no value.
fn percentile(values: impl IntoIterator<Item = f64>, percent: usize) -> f64 {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    let rank = (values.len() * percent).div_ceil(100).max(1);
    values.get(rank - 1).copied().unwrap_or(f64::NAN)
}
