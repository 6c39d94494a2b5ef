//! The section `peers`: onebox beside other systems, and beside the limits of the machine.

use super::chart::{Bar, Panel};
use super::figures::Runs;
use super::generator::Generator;
use super::protocol::Protocol;
use super::report::{Goal, Report, number};
use super::systems::System::{self, Onebox, Postgres, Redis, Sqlite, Tigerbeetle};
use super::workload::{Cell, Workload};
use super::{Bench, Result};

const CLIENTS_64: Cell = Cell { clients: 64, ..Cell::SINGLE };
const BATCH_100: Cell = Cell { clients: 4, batch: 100, ..Cell::SINGLE };
const BATCH_8190: Cell = Cell { clients: 2, batch: 8190, ..Cell::SINGLE };
const CELLS: [Cell; 11] = [
    Cell::STREAMS,
    Cell::STREAMS.skewed(),
    CLIENTS_64,
    CLIENTS_64.skewed(),
    BATCH_100,
    BATCH_100.skewed(),
    BATCH_8190,
    BATCH_8190.skewed(),
    Cell::SINGLE,
    Cell { clients: 16, ..Cell::SINGLE },
    Cell { clients: 16, depth: 32, ..Cell::SINGLE },
];

pub(super) fn run(bench: &Bench, report: &mut Report) -> Result {
    let (runs, workload) = (bench.runs(2, report), bench.workload(100_000));
    report.note(format!("{} accounts, one node.", number(workload.accounts as f64)));
    let mut systems = bench.options.systems.clone();
    systems.retain(|system| {
        let prepared = system.prepare(bench);
        report.note(match &prepared {
            Ok(description) => format!("{}: {description}.", system.name()),
            Err(error) => format!("**{} did not run**: {error}.", system.name()),
        });
        prepared.is_ok()
    });
    let mut rates = Vec::new();
    for cell in bench.options.cell.map_or(CELLS.to_vec(), |cell| vec![cell]) {
        let mut bars = Vec::new();
        for &system in systems.iter().filter(|system| system.supports(cell)) {
            let workload = Workload { cell, ..workload };
            let label = format!("{cell}: {}", system.name());
            let figures = report.row(&label, system.measure(bench, workload, runs));
            if (system, cell) == (Onebox, Cell::SINGLE) {
                let ratio = figures.p50_ms / floor_ms(bench, workload, runs, report)?;
                report.goal("1 client: p50 / (fdatasync + bare HTTP)", ratio, Goal::AtMost(1.5));
            }
            rates.push((system, cell, figures.rate));
            let label = system.name().to_owned();
            bars.push(Bar { label, value: figures.rate, is_onebox: system == Onebox });
        }
        report.panel(Panel { title: cell.to_string(), unit: "transfers/s", bars });
    }
    if bench.options.cell.is_none() {
        compare(&rates, report);
    }
    Ok(())
}

fn compare(rates: &[(System, Cell, f64)], report: &mut Report) {
    let best = |system, accepts: &dyn Fn(Cell) -> bool| {
        let rates = rates.iter().filter(|&&(other, cell, _)| other == system && accepts(cell));
        rates.map(|&(.., rate)| rate).fold(f64::NAN, f64::max)
    };
    let rate = |system, cell| best(system, &|other| other == cell);
    for cell in [Cell::STREAMS, Cell::STREAMS.skewed()] {
        let is_single = |other: Cell| other.batch == 1 && other.hot_percent == cell.hot_percent;
        for (peer, factor) in [(Postgres, 10.0), (Redis, 1.0)] {
            let label = format!("{cell}: onebox / best of {} without batches", peer.name());
            report.goal(&label, rate(Onebox, cell) / best(peer, &is_single), Goal::AtLeast(factor));
        }
    }
    for cell in CELLS {
        let peers: &[System] = match cell {
            Cell { clients: 64, .. } => &[Postgres, Redis, Sqlite, Tigerbeetle],
            Cell { batch: 2.., .. } => &[Postgres, Sqlite],
            _ => &[],
        };
        for &peer in peers {
            let label = format!("{cell}: onebox / {}", peer.name());
            report.goal(&label, rate(Onebox, cell) / rate(peer, cell), Goal::AtLeast(1.0));
        }
    }
}

/// Returns the sum of the median latencies of fdatasync and of an HTTP handler that does no work.
fn floor_ms(bench: &Bench, workload: Workload, runs: Runs, report: &mut Report) -> Result<f64> {
    let sync_ms = f64::from(bench.fdatasync(runs.span, report)?.p50) / 1e3;
    let server =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let listener = server.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))?;
    let address = listener.local_addr()?;
    let handler = axum::routing::post(|_: bytes::Bytes| async { "{}" });
    let router = axum::Router::new().route("/v1/transfers", handler);
    server.spawn(async { axum::serve(listener, router).await });
    let mut generator = Generator::connect(address, Protocol::Json, workload, Vec::new())?;
    let http_ms = generator.saturate(runs.span)?.p50_ms;
    report.note(format!("A bare HTTP handler (axum), 1 client: p50 {} ms.", number(http_ms)));
    Ok(sync_ms + http_ms)
}
