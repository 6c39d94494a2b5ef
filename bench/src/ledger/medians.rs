//! The section `medians`: the p50 of each kind of load, beside that of an earlier build.

use std::path::Path;

use super::figures::{Figures, Runs};
use super::nodes::Nodes;
use super::peers::{BATCH_100, BATCH_8190, PLAIN_64};
use super::report::{Report, number};
use super::workload::{Cell, Workload};
use super::{Bench, Result};

/// Both builds receive the same transfers per second, far below their peaks.
const CALM_RATE: f64 = 10_000.0;

/// Each load with its rate. Without a rate, a client sends a request for each response. The section
/// `baseline` has the saturated streams.
const LOADS: [(Cell, Option<f64>); 5] = [
    (BATCH_8190, None),
    (BATCH_100, None),
    (Cell::STREAMS, Some(CALM_RATE)),
    (PLAIN_64, None),
    (Cell::SINGLE, None),
];

pub(super) fn run(bench: &Bench, report: &mut Report) -> Result {
    let baseline = bench.options.baseline.as_deref().ok_or("name a build with --baseline")?;
    let runs = bench.long_runs(report);
    report.note(format!("Baseline: {}.", super::version_of(baseline)?));
    let builds = [("", bench.binary.as_path()), ("baseline: ", baseline)];
    for (cell, rate) in LOADS {
        if bench.options.cell.is_some_and(|only| only != cell) {
            continue;
        }
        let workload = Workload { cell, ..bench.workload(100_000) };
        let load = rate.map_or(cell.to_string(), |rate| format!("streams at {}/s", number(rate)));
        let results =
            runs.alternate(&builds, |(_, binary), run| measure(bench, binary, workload, rate, run));
        let rows = builds.iter().zip(results);
        let p50 = Vec::from_iter(
            rows.map(|((prefix, _), row)| report.row(&format!("{prefix}{load}"), row).p50_ms),
        );
        report.ratio(&format!("{load}: p50 / baseline"), p50[0] / p50[1]);
    }
    Ok(())
}

fn measure(
    bench: &Bench,
    binary: &Path,
    workload: Workload,
    rate: Option<f64>,
    runs: Runs,
) -> Result<Figures> {
    let nodes = Nodes::single(binary, &bench.empty_data()?, &[])?;
    nodes.open_accounts(workload)?;
    let Some(rate) = rate else { return nodes.measure(workload, runs) };
    let mut generator = nodes.connect(workload)?;
    let figures = runs.measure(|span| {
        let mut window = Figures::UNKNOWN;
        generator.pace(rate, span, 1, |figures| window = figures)?;
        Ok(window)
    })?;
    nodes.verify(workload, generator.transfers())?;
    Ok(figures)
}
