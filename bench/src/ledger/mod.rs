//! The benchmark `ledger`: transfers in onebox and in other systems. bench/README.md describes the
//! method.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;

use clap::{Parser, ValueEnum, value_parser};
use onebox_harness::output;

use self::figures::Runs;
use self::report::Report;
use self::systems::System;
use self::workload::{Cell, Workload};
use crate::quantiles::Quantiles;
use crate::server::TemporaryFolder;

mod baseline;
mod chart;
mod figures;
mod generator;
mod growth;
mod loads;
mod medians;
mod nodes;
mod peers;
mod protocol;
mod relay;
mod report;
mod scenarios;
mod systems;
mod transport;
mod typescript;
mod usage;
mod workload;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Shorter runs end before the flushes and compactions that they cause.
const LONG_RUN_SECONDS: u64 = 20;

/// Ledger transfers in onebox and in other systems.
#[derive(Debug, Parser)]
#[command(name = "ledger")]
struct Options {
    /// The binary of the service [default: `ledger` beside this program].
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// An earlier build of the service, for the sections `baseline` and `medians`.
    #[arg(long, value_name = "PATH")]
    baseline: Option<PathBuf>,
    /// The sections to run [default: peers, reads, counts, accounts, growth; with --cell: peers].
    #[arg(long, value_name = "SECTIONS", value_delimiter = ',')]
    only: Vec<Section>,
    /// The systems of the section `peers`. Without --cell, each runs only its usual loads.
    #[arg(long, value_delimiter = ',', default_value = "onebox,postgres,redis,sqlite,tigerbeetle")]
    systems: Vec<System>,
    /// Runs only this load: clients, requests in flight per client, and transfers per request, like
    /// 64x1x1, 4x2048x1-random or 2x1x8190-skewed.
    #[arg(long)]
    cell: Option<Cell>,
    /// The duration of a run [default: 2 or 3 in `delay`, `cache` and `size`, otherwise 20], or of
    /// a tenth of the sections `soak` [default: 60] and `hour` [default: 360].
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    seconds: Option<u64>,
    /// Limits the transfers per second of the sections `soak` and `hour`, for a small disk.
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// The transfers of the section `growth`.
    #[arg(long, value_name = "N", default_value_t = 50_000_000)]
    transfers: u64,
    /// The number of runs per cell.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u32).range(1..))]
    runs: u32,
    /// Replaces the number of accounts in all sections; rounded up to a multiple of 20,000.
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=10_000_000))]
    accounts: Option<u64>,
    /// A folder on the disk to measure [default: the system's temporary folder].
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// The folder for RESULTS.md and the charts [default: bench; with --cell or --baseline: none].
    #[arg(long, value_name = "DIR")]
    output: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Section {
    Peers,
    Reads,
    Counts,
    Accounts,
    Growth,
    Libraries,
    Latency,
    Loads,
    Baseline,
    Medians,
    Delay,
    Cache,
    Size,
    Soak,
    Hour,
    Typescript,
}

/// The options and the files that all sections share.
struct Bench {
    options: Options,
    binary: PathBuf,
    folder: TemporaryFolder,
}

/// Runs the benchmark `ledger`.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    Bench::new(Options::parse_from(arguments)).and_then(|bench| bench.run()).unwrap_or_else(
        |error| {
            eprintln!("ledger: {error}");
            ExitCode::FAILURE
        },
    )
}

fn note_settings(report: &mut Report) {
    // The nodes inherit these settings. Values other than plain words may be secret.
    for (name, value) in std::env::vars().filter(|(name, _)| name.starts_with("ONEBOX_")) {
        let is_plain = value.len() < 16 && value.chars().all(char::is_alphanumeric);
        report.note(format!("Changed: `{name}={}`.", if is_plain { &value } else { "…" }));
    }
}

fn version_of(binary: &Path) -> Result<String> {
    Ok(output(Command::new(binary).arg("--version"))?)
}

impl Bench {
    fn new(mut options: Options) -> Result<Bench> {
        if options.cell.is_none() && options.baseline.is_none() {
            options.output.get_or_insert_with(|| "bench".into());
        }
        let beside = std::env::current_exe()?.with_file_name("ledger");
        let binary = options.binary.take().unwrap_or(beside);
        let parent = std::path::absolute(options.data.take().unwrap_or_else(std::env::temp_dir))?;
        Ok(Bench { options, binary, folder: TemporaryFolder::create_in(&parent)? })
    }

    fn run(&self) -> Result<ExitCode> {
        let sections = match &self.options.only[..] {
            [] if self.options.cell.is_some() => vec![Section::Peers],
            [] => vec![
                Section::Peers,
                Section::Reads,
                Section::Counts,
                Section::Accounts,
                Section::Growth,
            ],
            sections => sections.to_vec(),
        };
        let run = self.describe_run()?;
        println!("{run}");
        let mut code = ExitCode::SUCCESS;
        for section in sections {
            let name = format!("{section:?}").to_lowercase();
            println!("\n## {name}\n");
            let report = &mut Report::default();
            note_settings(report);
            let (title, result) = match section {
                Section::Peers => ("onebox and other systems", peers::run(self, report)),
                Section::Reads => ("Point reads", loads::point_reads(self, report)),
                Section::Counts => ("Instructions", loads::counts(report)),
                Section::Accounts => ("Many accounts", growth::accounts(self, report)),
                Section::Growth => ("Many transfers", growth::transfers(self, report)),
                Section::Libraries => {
                    ("Libraries in TypeScript", typescript::libraries(self, report))
                }
                Section::Typescript => ("The ledger in TypeScript", typescript::run(self, report)),
                Section::Latency => ("Latency below the peak", loads::latency(self, report)),
                Section::Loads => ("Random ids, and reads", loads::variants(self, report)),
                Section::Baseline => ("Replay and replication", baseline::run(self, report)),
                Section::Medians => ("Latency beside an earlier build", medians::run(self, report)),
                Section::Delay => ("Delay between nodes", scenarios::delay(self, report)),
                Section::Cache => ("More data than cache", scenarios::cache(self, report)),
                Section::Soak => ("Sustained load", scenarios::soak(self, 60, 0.8, report)),
                Section::Hour => ("One hour", scenarios::soak(self, 360, 0.5, report)),
                Section::Size => {
                    scenarios::size(self, report);
                    ("Cost against size", Ok(()))
                }
            };
            if let Err(error) = result {
                report.fail(&name, &error);
            }
            if report.has_failed() {
                code = ExitCode::FAILURE;
            }
            if let Some(folder) = &self.options.output {
                let written = report.write(folder, &run, &name, title);
                written
                    .map_err(|error| format!("cannot write to {}: {error}", folder.display()))?;
            }
        }
        Ok(code)
    }

    fn describe_run(&self) -> Result<String> {
        let disk = output(Command::new("df").arg("--output=fstype").arg(&self.folder.0))?;
        if disk.ends_with("tmpfs") {
            return Err("the data folder is in memory; select a disk with --data".into());
        }
        Ok(format!(
            "{}, {}.\nClients and servers share {} processors ({}) and {:.0} GiB. {}, {}.",
            output(Command::new("date").arg("+%F"))?,
            version_of(&self.binary)?,
            std::thread::available_parallelism()?,
            usage::property("cpuinfo", "model name").unwrap_or_default(),
            usage::mib("meminfo", "MemTotal") / 1024.0,
            output(Command::new("uname").arg("-sm"))?,
            disk.lines().last().unwrap_or_default(),
        ))
    }

    fn span(&self, default_seconds: u64) -> Duration {
        Duration::from_secs(self.options.seconds.unwrap_or(default_seconds))
    }

    fn runs(&self, default_seconds: u64, report: &mut Report) -> Runs {
        let (count, span) = (self.options.runs, self.span(default_seconds));
        report.note(format!("Medians of {count} consecutive runs of {} s.", span.as_secs()));
        Runs { count, span }
    }

    /// Returns the runs of a section in which the contestants [alternate](Runs::alternate).
    fn long_runs(&self, report: &mut Report) -> Runs {
        let (count, span) = (self.options.runs, self.span(LONG_RUN_SECONDS));
        let seconds = span.as_secs();
        report
            .note(format!("Medians of {count} alternating runs of {seconds} s, each on new data."));
        Runs { count, span }
    }

    fn workload(&self, default_accounts: u64) -> Workload {
        // Each of 10,000 tenants needs the same number of accounts, and at least two.
        let accounts = self.options.accounts.map(|accounts| accounts.next_multiple_of(20_000));
        let cell = self.options.cell.unwrap_or(Cell::STREAMS);
        Workload { cell, accounts: accounts.unwrap_or(default_accounts), tenants: 1 }
    }

    /// Returns an empty data directory, after the disk has completed the previous cell's writes.
    fn empty_data(&self) -> Result<PathBuf> {
        let data = self.folder.0.join("data");
        if data.exists() {
            fs::remove_dir_all(&data)?;
        }
        fs::create_dir(&data)?;
        #[cfg(target_os = "linux")]
        rustix::fs::syncfs(fs::File::open(&data)?)?;
        Ok(data)
    }

    fn fdatasync(&self, span: Duration, report: &mut Report) -> Result<Quantiles> {
        let quantiles = crate::disk::measure(&self.empty_data()?, span)?.zero_written.quantiles;
        let Quantiles { p50, p99, .. } = quantiles;
        report.note(format!("Write and fdatasync of 4 KiB, idle: p50 {p50} µs, p99 {p99} µs."));
        Ok(quantiles)
    }
}
