//! The section `overload`: three nodes under a surge of requests, and with many watches.

mod cluster;
mod generator;
mod http;
mod ledger;
mod peak;
mod surge;
mod usage;
mod watches;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, value_parser};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::signal::unix::{SignalKind, signal};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

#[derive(Args)]
pub(crate) struct Options {
    /// The folder with `ledger` and `onebox-server`
    #[arg(long, value_name = "DIR", default_value_os_t = crate::binaries())]
    binaries: PathBuf,
    /// The duration of each load [default: 8 in a surge, 10 with watches]
    #[arg(long, value_parser = value_parser!(u64).range(1..))]
    seconds: Option<u64>,
    /// The variants of the surge
    #[arg(long, value_delimiter = ',', default_value = "plain,kill,gateway,typescript")]
    variants: Vec<surge::Variant>,
    /// The multiples of the peak
    #[arg(long, value_delimiter = ',', default_value = "2,10")]
    factors: Vec<f64>,
    /// The transfers in each request of the surge
    #[arg(long, default_value_t = 500, value_parser = value_parser!(u64).range(1..))]
    transfers: u64,
    /// The number of connections with watches
    #[arg(long, default_value_t = 5_000, value_parser = value_parser!(u64).range(1..))]
    connections: u64,
    /// The watches of each connection; 1 selects plain live queries
    #[arg(long, default_value_t = 4, value_parser = value_parser!(u64).range(1..))]
    watches_per_connection: u64,
    /// The writes per second beside the watches
    #[arg(long, default_value_t = 500.0)]
    rate: f64,
}

impl Options {
    fn duration_or(&self, seconds: u64) -> Duration {
        Duration::from_secs(self.seconds.unwrap_or(seconds))
    }
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(options: &Options) -> ExitCode {
    let tasks = tokio::task::LocalSet::new();
    // A signal drops the running part, which kills its nodes and removes their data.
    let result = tokio::select! {
        biased;
        result = fail_at_signal() => result,
        result = tasks.run_until(measure(options)) => result,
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

async fn measure(options: &Options) -> Result {
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files })?;
    surge::run(options).await?;
    watches::run(options).await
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
