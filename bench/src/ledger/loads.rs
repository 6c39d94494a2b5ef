//! The sections `latency`, `loads`, `reads` and `counts`: one node below its peak, with random ids
//! and with reads, and the instructions of a write.

use std::sync::atomic::{AtomicBool, Ordering};

use super::figures::{Figures, Runs};
use super::nodes::Nodes;
use super::peers::{BATCH_8190, PLAIN_64, bare_http};
use super::protocol::Protocol;
use super::report::Report;
use super::systems::System;
use super::workload::{Cell, Workload};
use super::{Bench, Result};
use crate::costs;

const ACCOUNTS: u64 = 100_000;

/// The share of the peak at which latencies are measured.
const CALM_SHARE: f64 = 0.2;

pub(super) fn latency(bench: &Bench, report: &mut Report) -> Result {
    let (runs, workload) = (bench.long_runs(report), bench.workload(ACCOUNTS));
    let (mut peaks, mut calms) = (Vec::new(), Vec::new());
    for _ in 0..runs.count {
        let nodes = Nodes::with_accounts(bench, workload)?;
        let mut generator = nodes.connect(workload)?;
        let peak = Runs { count: 1, span: runs.span / 2 }.measure(|it| generator.saturate(it))?;
        // The flushes of the peak need time to end.
        generator.pace(CALM_SHARE * peak.rate, runs.span / 4, 1, drop)?;
        generator.pace(CALM_SHARE * peak.rate, runs.span, 1, |figures| calms.push(figures))?;
        nodes.verify(workload, generator.transfers())?;
        peaks.push(peak);
    }
    report.row(&format!("{}: peak", workload.cell), Ok(Figures::median(&peaks)));
    let calm = report.row("20 % of the peak", Ok(Figures::median(&calms)));
    report.ratio("20 % of the peak: p99 / p50", calm.p99_ms / calm.p50_ms);
    Ok(())
}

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
    let runs = bench.long_runs(report);
    let workload = Workload { cell: PLAIN_64, ..bench.workload(ACCOUNTS) };
    report.note(format!("{PLAIN_64} read random balances, linearizably. The table counts reads."));
    let results = runs.alternate(&[true, false], |is_onebox, run| {
        if !is_onebox {
            return bare_http(Protocol::JsonRead, workload, run);
        }
        let nodes = Nodes::with_accounts(bench, workload)?;
        let mut generator = nodes.connect_with(Protocol::JsonRead, workload)?;
        run.measure(|span| generator.saturate(span))
    });
    let rows = report.rows(["onebox", "a bare HTTP handler (axum)"], results);
    report.ratio("onebox / a bare HTTP handler", rows[0].rate / rows[1].rate);
    Ok(())
}

pub(super) fn variants(bench: &Bench, report: &mut Report) -> Result {
    let (runs, base) = (bench.long_runs(report), bench.workload(ACCOUNTS));

    let ascending = bench.options.cell.unwrap_or(BATCH_8190);
    let cells = [ascending, ascending.with_random_ids()];
    let results = runs.alternate(&cells, |cell, run| {
        System::Onebox.measure(bench, Workload { cell: *cell, ..base }, run)
    });
    let rows = cells.iter().zip(results).map(|(cell, row)| report.row(&cell.to_string(), row).rate);
    let rates = Vec::from_iter(rows);
    report.ratio("random ids / ascending ids", rates[1] / rates[0]);
    reads_beside_writes(bench, Workload { cell: Cell::STREAMS, ..base }, runs, report);
    Ok(())
}

/// One further client reads the balance of one account after the other.
fn reads_beside_writes(bench: &Bench, workload: Workload, runs: Runs, report: &mut Report) {
    let mut reads = Vec::new();
    let results = runs.alternate(&[false, true], |has_reader, run| {
        let nodes = Nodes::with_accounts(bench, workload)?;
        if !has_reader {
            return nodes.measure(workload, run);
        }
        let has_ended = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let reader = scope.spawn(|| nodes.read_until(workload, &has_ended));
            let writes = nodes.measure(workload, run);
            has_ended.store(true, Ordering::Relaxed);
            reads.push(reader.join().expect("the reader does not panic")?);
            writes
        })
    });
    for (suffix, result) in ["", ", beside a reader"].iter().zip(results) {
        report.row(&format!("{}{suffix}", workload.cell), result);
    }
    if !reads.is_empty() {
        report.row("the reads of that reader", Ok(Figures::median(&reads)));
    }
}
