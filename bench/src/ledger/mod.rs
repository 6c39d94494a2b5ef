//! The sections that send transfers to the ledger on one node. bench/README.md has the method.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, value_parser};
use tempfile::TempDir;

use self::figures::Runs;
use self::report::Report;
use self::systems::System;
use self::workload::{Cell, Workload};

mod costs;
mod figures;
mod generator;
mod growth;
mod http1;
mod loads;
mod nodes;
mod peers;
mod protocol;
mod report;
mod systems;
mod transport;
pub(crate) mod usage;
mod workload;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// The folder with `ledger` and `onebox-server`
    #[arg(long, value_name = "DIR", default_value_os_t = crate::binaries())]
    binaries: PathBuf,
    /// The systems of the section `ledger`. Without --cell, each runs only its usual loads
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "rust,typescript,postgres,redis,tigerbeetle"
    )]
    systems: Vec<System>,
    /// Runs only this load: clients, requests in flight per client, and transfers per request, like
    /// 64x1x1, 4x2048x1-random or 2x1x8190-skewed
    #[arg(long)]
    cell: Option<Cell>,
    /// The duration of a run [default: 20 for writes, 5 for reads]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    seconds: Option<u64>,
    /// The transfers of the section `growth`
    #[arg(long, value_name = "N", default_value_t = 10_000_000)]
    transfers: u64,
    /// The number of runs of each load
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u32).range(1..))]
    runs: u32,
    /// The number of accounts
    #[arg(long, value_name = "N", default_value_t = 100_000)]
    #[arg(value_parser = value_parser!(u64).range(100..=10_000_000))]
    accounts: u64,
}

#[derive(Clone, Copy)]
pub(crate) enum Section {
    Peers,
    Reads,
    Counts,
    Growth,
}

/// The options and the files that all sections share.
struct Bench {
    options: Options,
    binary: PathBuf,
    folder: TempDir,
}

pub(crate) fn run(section: Section, options: Options) -> ExitCode {
    let mut report = Report::default();
    note_settings(&mut report);
    let result = Bench::new(options).and_then(|bench| match section {
        Section::Peers => peers::run(&bench, &mut report),
        Section::Reads => loads::point_reads(&bench, &mut report),
        Section::Counts => loads::counts(&mut report),
        Section::Growth => growth::transfers(&bench, &mut report),
    });
    if let Err(error) = result {
        report.fail("the section", &error);
    }
    report.print();
    if report.has_failed() { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

fn note_settings(report: &mut Report) {
    // The nodes inherit these settings. Values other than plain words may be secret.
    for (name, value) in std::env::vars().filter(|(name, _)| name.starts_with("ONEBOX_")) {
        let is_plain = value.len() < 16 && value.chars().all(char::is_alphanumeric);
        report.note(format!("Changed: `{name}={}`.", if is_plain { &value } else { "…" }));
    }
}

impl Bench {
    fn new(options: Options) -> Result<Bench> {
        let folder = TempDir::with_prefix("onebox-bench-")?;
        // PostgreSQL runs as another user.
        fs::set_permissions(folder.path(), Permissions::from_mode(0o755))?;
        Ok(Bench { binary: options.binaries.join("ledger"), options, folder })
    }

    /// Returns the runs of a section, in which the contestants [alternate](Runs::alternate).
    fn runs(&self, default: Duration, report: &mut Report) -> Runs {
        let span = self.options.seconds.map_or(default, Duration::from_secs);
        let count = self.options.runs;
        report.note(format!("Medians of {count} alternating runs of {span:?}, each on new data."));
        Runs { count, span }
    }

    fn workload(&self, cell: Cell) -> Workload {
        Workload { cell, accounts: self.options.accounts }
    }

    /// Returns an empty data directory, after the disk has completed the previous cell's writes.
    fn empty_data(&self) -> Result<PathBuf> {
        let data = self.folder.path().join("data");
        if data.exists() {
            fs::remove_dir_all(&data)?;
        }
        fs::create_dir(&data)?;
        #[cfg(target_os = "linux")]
        rustix::fs::syncfs(fs::File::open(&data)?)?;
        Ok(data)
    }
}
