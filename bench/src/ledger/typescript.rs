//! The same ledger in Rust and in TypeScript, beside PostgreSQL.

use super::peers::{ACCOUNTS, BATCH_100, PLAIN_64};
use super::report::{Goal, Report};
use super::systems::System::{Onebox, Postgres, Typescript};
use super::workload::{Cell, Workload};
use super::{Bench, Result};

pub(super) fn run(bench: &Bench, report: &mut Report) -> Result {
    let (runs, all) = (bench.long_runs(report), [Onebox, Typescript, Postgres]);
    for system in all {
        report.note(format!("{}: {}.", system.name(), system.prepare(bench)?));
    }
    for (cell, systems) in
        [(PLAIN_64, &all[..]), (Cell::STREAMS, &all[..2]), (BATCH_100, &all[..2])]
    {
        let workload = Workload { cell, ..bench.workload(ACCOUNTS) };
        let results = runs.alternate(systems, |system, run| {
            eprintln!("{cell}: {}", system.name());
            system.measure(bench, workload, run)
        });
        let labels = systems.iter().map(|system| format!("{cell}: {}", system.name()));
        let rows = Vec::from_iter(labels.zip(results).map(|(label, it)| report.row(&label, it)));
        let cost = rows[1].server_micros / rows[0].server_micros;
        report.goal(&format!("{cell}: processor time, TypeScript / Rust"), cost, Goal::AtMost(5.0));
        if let Some(postgres) = rows.get(2) {
            let label = format!("{cell}: rate, TypeScript / PostgreSQL");
            report.goal(&label, rows[1].rate / postgres.rate, Goal::AtLeast(1.0));
        }
    }
    Ok(())
}
