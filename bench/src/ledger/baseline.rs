//! The section `baseline`: the speed of a replay, and the cost of three nodes. With an earlier build
//! of the service, it also has their ratios to that build.

use std::path::Path;
use std::time::Instant;

use super::figures::{Figures, Runs};
use super::nodes::Nodes;
use super::report::Report;
use super::scenarios::CHECKPOINT;
use super::workload::Workload;
use super::{Bench, Result};

/// A replay of so many transfers includes many flushes.
const REPLAYED_TRANSFERS_MIN: u64 = 1_000_000;

#[derive(Clone, Copy)]
enum Subject {
    OneNode,
    ThreeNodes,
    Replay,
}

pub(super) fn run(bench: &Bench, report: &mut Report) -> Result {
    let (runs, workload) = (bench.long_runs(report), bench.workload(100_000));
    report.note(format!(
        "{}. A replay rebuilds the checkpoint from a million transfers or more, and includes the \
         start of the node. Three nodes share the processors and the disk.",
        workload.cell
    ));
    let mut contestants = vec![
        ("one node", &bench.binary, Subject::OneNode),
        ("three nodes", &bench.binary, Subject::ThreeNodes),
        ("replay", &bench.binary, Subject::Replay),
    ];
    if let Some(baseline) = &bench.options.baseline {
        report.note(format!("Baseline: {}.", super::version_of(baseline)?));
        contestants.push(("baseline: one node", baseline, Subject::OneNode));
        contestants.push(("baseline: replay", baseline, Subject::Replay));
    }
    let results = runs.alternate(&contestants, |(_, binary, subject), run| {
        let data = bench.empty_data()?;
        let nodes = match subject {
            Subject::OneNode | Subject::Replay => Nodes::single(binary, &data, &[])?,
            Subject::ThreeNodes => Nodes::cluster(binary, &data, &[], None)?,
        };
        nodes.open_accounts(workload)?;
        match subject {
            Subject::OneNode | Subject::ThreeNodes => nodes.measure(workload, run),
            Subject::Replay => replay(nodes, (binary, &data), workload, run),
        }
    });
    let rows = contestants.iter().zip(results).map(|((label, ..), row)| report.row(label, row));
    if let [one, three, replay, old, old_replay] = Vec::from_iter(rows)[..] {
        report.ratio("replay / baseline", replay.rate / old_replay.rate);
        let ratio = three.server_micros / old.server_micros;
        report.ratio("CPU of three nodes / one node of the baseline", ratio);
        report.ratio("one node: p50 / baseline", one.p50_ms / old.p50_ms);
    }
    Ok(())
}

fn replay(
    nodes: Nodes,
    (binary, data): (&Path, &Path),
    workload: Workload,
    runs: Runs,
) -> Result<Figures> {
    let mut generator = nodes.connect(workload)?;
    while generator.transfers() < REPLAYED_TRANSFERS_MIN {
        generator.saturate(runs.span / 20)?;
    }
    let transfers = generator.transfers();
    drop(generator);
    nodes.shut_down();
    std::fs::remove_file(data.join(CHECKPOINT))?;
    let start = Instant::now();
    let nodes = Nodes::single(binary, data, &[])?;
    let rate = transfers as f64 / start.elapsed().as_secs_f64();
    let server_micros = nodes.usage().server_micros / transfers as f64;
    nodes.verify(workload, transfers)?;
    Ok(Figures { rate, server_micros, ..Figures::UNKNOWN })
}
