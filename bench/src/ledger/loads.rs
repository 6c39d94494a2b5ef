//! The sections `reads` and `counts`: point reads, and the instructions of a write.

use std::time::Duration;

use super::figures::{Figures, Runs};
use super::generator::Generator;
use super::nodes::Nodes;
use super::peers::PLAIN_64;
use super::protocol::Protocol;
use super::report::Report;
use super::workload::Workload;
use super::{Bench, Result, costs};

/// Reads cause no flushes, so their runs can be short.
const READS_SPAN: Duration = Duration::from_secs(5);

pub(super) fn counts(report: &mut Report) -> Result {
    report.note("Counted by callgrind, with log and flushes, without the network.".to_owned());
    for (load, label) in [
        ("batches", "A transfer in batches of 100"),
        ("single", "A transfer as its own request"),
        ("reserve", "A reservation of the inventory"),
    ] {
        report.note(format!("{label}: {}.", costs::measure(load)?));
    }
    Ok(())
}

pub(super) fn point_reads(bench: &Bench, report: &mut Report) -> Result {
    let runs = bench.runs(READS_SPAN, report);
    let workload = bench.workload(PLAIN_64);
    report.note(format!("{PLAIN_64} read random balances, linearizably. The table counts reads."));
    let results = runs.alternate(&[true, false], |is_onebox, run| {
        if !is_onebox {
            return bare_http(workload, run);
        }
        let nodes = Nodes::with_accounts(bench, workload)?;
        let mut generator = nodes.connect_with(Protocol::JsonRead, workload)?;
        run.measure(|span| generator.saturate(span))
    });
    let rows = report.rows(["onebox", "a bare HTTP handler (axum)"], results);
    report.ratio("onebox / a bare HTTP handler", rows[0].rate / rows[1].rate);
    Ok(())
}

/// Measures a handler that reads the request and does no work, on as many threads as a node uses.
fn bare_http(workload: Workload, runs: Runs) -> Result<Figures> {
    let threads = (std::thread::available_parallelism()?.get() / 2).max(1);
    let server =
        tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build()?;
    let listener = server.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))?;
    let address = listener.local_addr()?;
    let handler = axum::routing::post(|_: bytes::Bytes| async { "{}" });
    let router = axum::Router::new().route("/v1/balances", handler);
    server.spawn(async { axum::serve(listener, router).await });
    let mut generator = Generator::connect(address, Protocol::JsonRead, workload, Vec::new())?;
    let Figures { rate, p50_ms, p99_ms, pause_ms, .. } =
        runs.measure(|span| generator.saturate(span))?;
    Ok(Figures { rate, p50_ms, p99_ms, pause_ms, ..Figures::UNKNOWN })
}
