//! The same ledger in Rust and in TypeScript, beside PostgreSQL, and with libraries.

use std::process::Command;

use onebox_harness::output;

use super::nodes::Nodes;
use super::peers::{ACCOUNTS, BATCH_100, PLAIN_64};
use super::report::Report;
use super::systems::System::{Onebox, Postgres, Typescript};
use super::systems::{GENERIC_SERVER, TYPESCRIPT_LEDGER};
use super::workload::{Cell, Workload};
use super::{Bench, Result};

const LIBRARIES: [&str; 3] = ["zod@4", "decimal.js@10", "luxon@3"];

/// The assignment keeps the bundler from removing the libraries.
const LOADS_LIBRARIES: &str = r#"// @ts-nocheck
import { z } from "zod";
import Decimal from "decimal.js";
import { DateTime } from "luxon";
globalThis.libraries = [z, z.object({ id: z.string() }), new Decimal(1), DateTime];
"#;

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
        report.ratio(&format!("{cell}: processor time, TypeScript / Rust"), cost);
        if let Some(postgres) = rows.get(2) {
            let label = format!("{cell}: rate, TypeScript / PostgreSQL");
            report.ratio(&label, rows[1].rate / postgres.rate);
        }
    }
    Ok(())
}

/// Compares the ledger with a copy that also loads three libraries.
pub(super) fn libraries(bench: &Bench, report: &mut Report) -> Result {
    let runs = bench.long_runs(report);
    let workload = bench.workload(ACCOUNTS);
    let (setting, plain) = TYPESCRIPT_LEDGER;
    let copy = bench.folder.0.join("libraries");
    output(Command::new("cp").args(["-rL", plain]).arg(&copy))?;
    output(Command::new("npm").arg("install").args(LIBRARIES).current_dir(&copy))?;
    std::fs::write(copy.join("src/libraries.ts"), LOADS_LIBRARIES)?;
    let server = bench.binary.with_file_name(GENERIC_SERVER);
    let folders = [plain, copy.to_str().ok_or("the path of the data folder is not UTF-8")?];
    let labels = ["without libraries".to_owned(), format!("with {}", LIBRARIES.join(", "))];
    for (label, folder) in labels.iter().zip(folders) {
        let built = output(Command::new(&server).arg("build").env(setting, folder))?;
        report.note(format!("{}, {label}: {built}.", workload.cell));
    }
    let results = runs.alternate(&folders, |folder, run| {
        let nodes = Nodes::single(&server, &bench.empty_data()?, &[(setting, folder)])?;
        nodes.open_accounts(workload)?;
        nodes.measure(workload, run)
    });
    let rows = report.rows(labels, results);
    report.ratio(
        "processor time, with libraries / without",
        rows[1].server_micros / rows[0].server_micros,
    );
    Ok(())
}
