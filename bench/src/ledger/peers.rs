//! The section `ledger`: onebox in both languages, beside other systems.

use std::time::Duration;

use super::report::Report;
use super::systems::System::{self, Onebox, Postgres, Redis, Tigerbeetle, Typescript};
use super::workload::Cell;
use super::{Bench, Result};

pub(super) const BATCH_8190: Cell = Cell { clients: 2, batch: 8190, ..Cell::SINGLE };
pub(super) const BATCH_100: Cell = Cell { clients: 4, batch: 100, ..Cell::SINGLE };
pub(super) const PLAIN_64: Cell = Cell { clients: 64, ..Cell::SINGLE };

/// Shorter runs end before the flushes and compactions that they cause.
const SPAN: Duration = Duration::from_secs(20);

/// Each load, and the systems that run it.
const COMPARISONS: [(Cell, &[System]); 3] = [
    (BATCH_8190, &[Onebox, Tigerbeetle]),
    (BATCH_100, &[Onebox, Typescript, Tigerbeetle]),
    (PLAIN_64, &[Onebox, Typescript, Redis, Postgres]),
];

pub(super) fn run(bench: &Bench, report: &mut Report) -> Result {
    let runs = bench.runs(SPAN, report);
    let mut selected = bench.options.systems.clone();
    selected.retain(|system| match system.prepare(bench) {
        Ok(description) => {
            report.note(format!("{}: {description}.", system.name()));
            true
        }
        Err(error) => {
            report.fail(system.name(), &error);
            false
        }
    });
    let comparisons = match bench.options.cell {
        Some(cell) => vec![(cell, &selected[..])],
        None => COMPARISONS.to_vec(),
    };
    for (cell, systems) in comparisons {
        let mut systems = systems.to_vec();
        systems.retain(|system| selected.contains(system) && system.supports(cell));
        let results = runs.alternate(&systems, |system, run| {
            eprintln!("{cell}: {}", system.name());
            system.measure(bench, bench.workload(cell), run)
        });
        let rows = report.rows(systems.iter().map(|it| format!("{cell}: {}", it.name())), results);
        for (system, row) in systems.iter().zip(&rows).skip(1) {
            let label = format!("{cell}: {} / {}", systems[0].name(), system.name());
            report.ratio(&label, rows[0].rate / row.rate);
        }
    }
    Ok(())
}
