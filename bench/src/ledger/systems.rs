//! Runs one cell on one system. Each cell starts a new server with new accounts.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use onebox_harness::{Process, Signal, WAIT_MAX, free_addresses, output, retry};
use rustix::process::geteuid;

use super::figures::{Figures, Runs};
use super::generator::Generator;
use super::nodes::Nodes;
use super::protocol::Protocol;
use super::workload::{Cell, HOT_ACCOUNTS, Workload};
use super::{Bench, Result};

// The caches have 512 MiB, which hold the data of a run.
const POSTGRES: &str = "fsync=on synchronous_commit=on shared_buffers=512MB wal_buffers=64MB \
    wal_level=minimal max_wal_senders=0 min_wal_size=2GB max_wal_size=8GB checkpoint_timeout=30min \
    work_mem=64MB jit=off enable_seqscan=off plan_cache_mode=force_generic_plan";
const REDIS: &str = "appendonly=yes appendfsync=always auto-aof-rewrite-percentage=0 save=";
// Its benchmark fails at any refused transfer. The flag `--validate` panics with several clients.
// It bypasses the cache of the operating system, so its own caches must hold the data of a run.
const TIGERBEETLE: &str =
    "--cache-grid=4GiB --cache-accounts=512MiB --query-count=0 --id-order=sequential";

const GENERIC_SERVER: &str = "onebox-server";
const TYPESCRIPT_LEDGER: (&str, &str) = ("ONEBOX_SERVICE", "services/ledger/typescript");

/// A connection commits one transaction at a time, so a deeper pipeline only adds latency.
const POSTGRES_DEPTH_MAX: u64 = 64;
const TIGERBEETLE_BATCH_MAX: u64 = 8189;
/// The benchmark of TigerBeetle runs with so many clients, and hangs with 64.
const TIGERBEETLE_CLIENTS_MAX: u64 = 16;
/// The highest guess of the rate of TigerBeetle, which determines the length of its warm-up.
const TIGERBEETLE_FIRST_RATE_MAX: f64 = 100_000.0;
/// The user and group `nobody`. PostgreSQL does not run as root.
const NOBODY: u32 = 65534;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum System {
    #[value(name = "rust")]
    Onebox,
    /// onebox with the ledger in TypeScript. It needs `onebox-server` beside the ledger.
    Typescript,
    Postgres,
    Redis,
    Tigerbeetle,
}

impl System {
    pub(super) fn name(self) -> &'static str {
        match self {
            System::Onebox => "onebox in Rust",
            System::Typescript => "onebox in TypeScript",
            System::Postgres => "PostgreSQL",
            System::Redis => "Redis",
            System::Tigerbeetle => "TigerBeetle",
        }
    }

    pub(super) fn supports(self, cell: Cell) -> bool {
        match self {
            System::Onebox | System::Typescript | System::Postgres | System::Redis => true,
            System::Tigerbeetle => {
                cell.depth == 1 && cell.clients <= TIGERBEETLE_CLIENTS_MAX && !cell.has_random_ids
            }
        }
    }

    /// Prepares the system for its first cell. Returns its version and its settings.
    pub(super) fn prepare(self, bench: &Bench) -> Result<String> {
        let folder = &bench.folder.path();
        let (version, settings) = match self {
            System::Onebox => return Ok("default settings, with a timeout of 60 s".to_owned()),
            System::Typescript => {
                let mut build = Command::new(bench.binary.with_file_name(GENERIC_SERVER));
                return Ok(output(build.arg("build").envs([TYPESCRIPT_LEDGER]))?);
            }
            System::Postgres => (prepare_postgres(&folder.join("postgres"))?, POSTGRES),
            System::Redis => (output(Command::new("redis-server").arg("--version"))?, REDIS),
            System::Tigerbeetle => {
                (output(Command::new("tigerbeetle").arg("version"))?, TIGERBEETLE)
            }
        };
        Ok(format!("{version}; `{settings}`"))
    }

    pub(super) fn measure(self, bench: &Bench, workload: Workload, runs: Runs) -> Result<Figures> {
        let data = bench.empty_data()?;
        match self {
            System::Onebox => Nodes::with_accounts(bench, workload)?.measure(workload, runs),
            System::Typescript => {
                let nodes = Nodes::single(
                    &bench.binary.with_file_name(GENERIC_SERVER),
                    &data,
                    &[TYPESCRIPT_LEDGER],
                )?;
                nodes.open_accounts(workload)?;
                nodes.measure(workload, runs)
            }
            // The cells share a directory, so that PostgreSQL can recycle its log segments.
            System::Postgres => postgres(&bench.folder.path().join("postgres"), workload, runs),
            System::Redis => redis(&data, workload, runs),
            System::Tigerbeetle => tigerbeetle(&data, workload, runs),
        }
    }
}

/// Returns a program of the newest PostgreSQL in Debian's location, or else from PATH.
fn postgres_program(name: &str, data: &Path) -> Command {
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let folder = versions.map(|version| version.path().join("bin")).max().unwrap_or_default();
    let mut command = Command::new(folder.join(name));
    if geteuid().is_root() {
        command.uid(NOBODY).gid(NOBODY);
    }
    command.current_dir(data).env("PGDATA", data);
    command
}

fn prepare_postgres(data: &Path) -> Result<String> {
    fs::create_dir(data)?;
    if geteuid().is_root() {
        std::os::unix::fs::chown(data, Some(NOBODY), Some(NOBODY))?;
    }
    output(postgres_program("initdb", data).args(["-Upostgres", "-Atrust", "--no-locale"]))?;
    fs::write(data.join("ledger.sql"), include_str!("../../peers/postgres.sql"))?;
    Ok(output(postgres_program("postgres", data).arg("--version"))?)
}

fn postgres(data: &Path, mut workload: Workload, runs: Runs) -> Result<Figures> {
    workload.cell.depth = workload.cell.depth.min(POSTGRES_DEPTH_MAX);
    let address = free_addresses(1)?[0];
    let endpoint = ["-h", "127.0.0.1", "-p", &address.port().to_string()];
    let mut command = postgres_program("postgres", data);
    command.args(endpoint).args(["-k", "", "--log_min_messages=panic"]);
    command.args(POSTGRES.split(' ').map(|setting| format!("--{setting}")));
    let server = Process::start(&mut command, Signal::INT)?;
    let psql = |arguments: [&str; 2]| {
        let options = ["-XAtq", "-Upostgres", "-vON_ERROR_STOP=1"];
        output(postgres_program("psql", data).args(endpoint).args(options).args(arguments))
    };
    retry(WAIT_MAX, || psql(["-c", "SELECT"]))?;
    psql([&format!("-vaccounts={}", workload.accounts), "-fledger.sql"])?;
    let mut load = Generator::connect(address, Protocol::Postgres, workload, vec![server.id()])?;
    let figures = runs.measure(|span| load.saturate(span))?;
    let balances = psql(["-c", "SELECT balance FROM accounts ORDER BY id"])?;
    workload.verify_text(load.transfers(), &balances)?;
    // The processes share most of their memory, so the sum of their sizes has no meaning.
    Ok(Figures { resident_mib: f64::NAN, ..figures })
}

fn redis(data: &Path, workload: Workload, runs: Runs) -> Result<Figures> {
    let address = free_addresses(1)?[0];
    let (port, accounts) = (address.port().to_string(), workload.accounts.to_string());
    let mut command = Command::new("redis-server");
    // Cargo sets this for the compiler, whose allocator Redis uses too.
    command.env_remove("MALLOC_CONF");
    command.args(["--bind", "127.0.0.1", "--port", &port]).current_dir(data).stdout(Stdio::null());
    for (name, value) in REDIS.split(' ').filter_map(|setting| setting.split_once('=')) {
        command.arg(format!("--{name}")).arg(value);
    }
    let server = Process::start(&mut command, Signal::KILL)?;
    let call =
        |words: &[&str]| output(Command::new("redis-cli").args(["-e", "-p", &port]).args(words));
    retry(WAIT_MAX, || call(&["PING"]))?;
    call(&["FUNCTION", "LOAD", include_str!("../../peers/redis.lua")])?;
    call(&["FCALL", "open", "0", &accounts])?;
    let mut load = Generator::connect(address, Protocol::Redis, workload, vec![server.id()])?;
    let figures = runs.measure(|span| load.saturate(span))?;
    workload.verify_text(load.transfers(), &call(&["FCALL", "balances", "0", &accounts])?)?;
    Ok(figures)
}

/// Runs TigerBeetle's own benchmark. It takes a number of transfers, which follows from the rate of
/// the previous run.
fn tigerbeetle(data: &Path, workload: Workload, runs: Runs) -> Result<Figures> {
    let Cell { clients, batch, hot_percent, .. } = workload.cell;
    let mut rate = TIGERBEETLE_FIRST_RATE_MAX.min(500.0 * batch as f64);
    runs.measure(|span| {
        let options = [
            ("clients", clients),
            ("account-count", workload.accounts),
            ("account-count-hot", if hot_percent > 0 { HOT_ACCOUNTS } else { 0 }),
            ("transfer-hot-percent", hot_percent),
            ("transfer-batch-count", batch.min(TIGERBEETLE_BATCH_MAX)),
            ("transfer-count", (clients * batch).max((rate * span.as_secs_f64()) as u64)),
        ];
        let mut command = Command::new("tigerbeetle");
        command.arg("benchmark").args(TIGERBEETLE.split(' ')).current_dir(data);
        let text = output(command.args(options.map(|(name, value)| format!("--{name}={value}"))))?;
        let figure = |label: &str| {
            let line = text.lines().find_map(|line| line.strip_prefix(label));
            let value = line.and_then(|line| line.split_whitespace().nth(1)?.parse::<f64>().ok());
            value.ok_or_else(|| format!("the output of TigerBeetle lacks `{label}`: {text}"))
        };
        rate = figure("load accepted ")?;
        let (p50_ms, p99_ms) = (figure("batch latency p50 ")?, figure("batch latency p99 ")?);
        Ok(Figures { rate, p50_ms, p99_ms, ..Figures::UNKNOWN })
    })
}
