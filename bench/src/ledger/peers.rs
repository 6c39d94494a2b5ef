//! The section `peers`: onebox beside other systems, and beside the limits of the machine.

use std::time::Duration;

use super::chart::{Bar, Panel};
use super::figures::{Figures, Runs};
use super::generator::Generator;
use super::protocol::Protocol;
use super::report::{Report, number};
use super::systems::System::{self, Onebox, Postgres, Redis, Tigerbeetle};
use super::workload::{Cell, Workload};
use super::{Bench, Result};

pub(super) const ACCOUNTS: u64 = 100_000;
pub(super) const BATCH_8190: Cell = Cell { clients: 2, batch: 8190, ..Cell::SINGLE };
pub(super) const BATCH_100: Cell = Cell { clients: 4, batch: 100, ..Cell::SINGLE };
pub(super) const PLAIN_64: Cell = Cell { clients: 64, ..Cell::SINGLE };

/// A load, and the systems that run it besides onebox.
#[derive(Clone, Copy)]
struct Comparison<'p> {
    cell: Cell,
    accounts: u64,
    peers: &'p [System],
}

const COMPARISONS: [Comparison<'_>; 6] = [
    Comparison { cell: BATCH_8190, accounts: ACCOUNTS, peers: &[Tigerbeetle] },
    Comparison { cell: BATCH_8190, accounts: 2_000_000, peers: &[Tigerbeetle] },
    Comparison { cell: BATCH_100, accounts: ACCOUNTS, peers: &[Tigerbeetle] },
    Comparison { cell: Cell::STREAMS, accounts: ACCOUNTS, peers: &[Redis] },
    Comparison { cell: PLAIN_64, accounts: ACCOUNTS, peers: &[Redis, Postgres] },
    Comparison { cell: Cell::SINGLE, accounts: ACCOUNTS, peers: &[] },
];

pub(super) fn run(bench: &Bench, report: &mut Report) -> Result {
    let runs = bench.long_runs(report);
    let others = bench.options.systems.iter().filter(|system| **system != Onebox);
    let peers = Vec::from_iter(others.copied());
    let comparisons = match bench.options.cell {
        Some(cell) => vec![Comparison { cell, accounts: ACCOUNTS, peers: &peers }],
        None => COMPARISONS.to_vec(),
    };
    let mut systems = bench.options.systems.clone();
    systems.retain(|system| comparisons.iter().any(|comparison| comparison.has(*system)));
    systems.retain(|system| {
        let prepared = system.prepare(bench);
        report.note(match &prepared {
            Ok(description) => format!("{}: {description}.", system.name()),
            Err(error) => format!("**{} did not run**: {error}.", system.name()),
        });
        prepared.is_ok()
    });
    comparisons.iter().try_for_each(|comparison| comparison.run(bench, &systems, runs, report))
}

impl Comparison<'_> {
    fn has(&self, system: System) -> bool {
        let is_named = system == Onebox || self.peers.contains(&system);
        is_named && system.supports(self.cell)
    }

    fn run(&self, bench: &Bench, systems: &[System], runs: Runs, report: &mut Report) -> Result {
        let workload = Workload { cell: self.cell, ..bench.workload(self.accounts) };
        let title = match workload.accounts {
            ACCOUNTS => self.cell.to_string(),
            accounts => format!("{}, {} accounts", self.cell, number(accounts as f64)),
        };
        let systems = Vec::from_iter(systems.iter().copied().filter(|system| self.has(*system)));
        let mut rows = Vec::new();
        let results = runs.alternate(&systems, |system, run| {
            eprintln!("{title}: {}", system.name());
            system.measure(bench, workload, run)
        });
        for (system, result) in systems.iter().zip(results) {
            rows.push((*system, report.row(&format!("{title}: {}", system.name()), result)));
        }
        let of =
            |system| rows.iter().find(|row| row.0 == system).map_or(Figures::UNKNOWN, |row| row.1);
        for peer in self.peers.iter().filter(|peer| systems.contains(peer)) {
            let label = format!("{title}: onebox / {}", peer.name());
            report.ratio(&label, of(Onebox).rate / of(*peer).rate);
        }
        if self.cell == Cell::SINGLE && systems.contains(&Onebox) {
            let ratio = of(Onebox).p50_ms / floor_ms(bench, workload, runs.span / 4, report)?;
            report.ratio("1 client: p50 / (fdatasync + bare HTTP)", ratio);
        }
        let bars = rows.iter().map(|(system, figures)| Bar {
            label: system.name().to_owned(),
            value: figures.rate,
            is_onebox: *system == Onebox,
        });
        report.panel(Panel { title, unit: "transfers/s", bars: bars.collect() });
        Ok(())
    }
}

/// Returns the sum of the median latencies of fdatasync and of an HTTP handler that does no work.
fn floor_ms(bench: &Bench, workload: Workload, span: Duration, report: &mut Report) -> Result<f64> {
    let sync_ms = f64::from(bench.fdatasync(span, report)?.p50) / 1e3;
    let http_ms = bare_http(Protocol::Json, workload, Runs { count: 1, span })?.p50_ms;
    report.note(format!("A bare HTTP handler (axum), 1 client: p50 {} ms.", number(http_ms)));
    Ok(sync_ms + http_ms)
}

/// Measures a handler that reads the request and does no work, on as many threads as a node uses.
pub(super) fn bare_http(protocol: Protocol, workload: Workload, runs: Runs) -> Result<Figures> {
    let threads = (std::thread::available_parallelism()?.get() / 2).max(1);
    let server =
        tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build()?;
    let listener = server.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))?;
    let address = listener.local_addr()?;
    let handler = axum::routing::post(|_: bytes::Bytes| async { "{}" });
    let router =
        axum::Router::new().route("/v1/transfers", handler.clone()).route("/v1/balances", handler);
    server.spawn(async { axum::serve(listener, router).await });
    let mut generator = Generator::connect(address, protocol, workload, Vec::new())?;
    let Figures { rate, p50_ms, p99_ms, pause_ms, .. } =
        runs.measure(|span| generator.saturate(span))?;
    Ok(Figures { rate, p50_ms, p99_ms, pause_ms, ..Figures::UNKNOWN })
}
