//! The section `growth`: the cost of a transfer as the data grows, and the time that a restart
//! and a new replica then need.

use std::process::Stdio;
use std::time::{Duration, Instant};

use onebox_harness::{LocalNode, Process, Signal, http};

use super::figures::Figures;
use super::nodes::{Nodes, program};
use super::peers::{BATCH_100, BATCH_8190};
use super::report::{Report, number};
use super::workload::{Cell, Workload};
use super::{Bench, Result};

/// The windows after a restart, and while a replica catches up.
const WINDOW: Duration = Duration::from_secs(5);
const RESTART_WINDOWS: usize = 2;

/// The load on a cluster with a new replica, as a share of one node's peak. Both nodes and the
/// snapshot share the processors.
const JOIN_SHARE: f64 = 0.1;
const JOIN_TIME_MAX: Duration = Duration::from_secs(1_800);

pub(super) fn transfers(bench: &Bench, report: &mut Report) -> Result {
    let cell = bench.options.cell.unwrap_or(BATCH_8190.with_random_ids());
    let workload = bench.workload(cell);
    report.note(format!("One run. {} accounts, {cell}.", number(workload.accounts as f64)));
    let mut both = LocalNode::on_free_ports(&bench.empty_data()?, 2)?;
    both[0].peers.truncate(1);
    let nodes = Nodes::start(&bench.binary, &both[..1], &[])?;
    nodes.open_accounts(workload)?;
    let mut generator = nodes.connect(workload)?;
    let mut tenths = Vec::new();
    for end in (1..=10).map(|tenth| bench.options.transfers / 10 * tenth) {
        let label = format!("up to {}", number(end as f64));
        tenths.push(report.row(&label, Ok(generator.saturate_until(end)?)));
    }
    let (second, last) = (tenths[1], tenths[9]);
    report.ratio("processor time, last tenth / second", last.server_micros / second.server_micros);

    let killed = Instant::now();
    drop(nodes);
    let nodes = Nodes::start(&bench.binary, &both[..1], &[])?;
    report.note(format!("After `kill -9`, the node is ready in {:.1?}.", killed.elapsed()));
    generator = nodes.connect(workload)?.after(generator.transfers());
    for _ in 0..RESTART_WINDOWS {
        let figures = generator.saturate(WINDOW)?;
        report.row(&format!("until {:.0?} after the kill", killed.elapsed()), Ok(figures));
    }

    let cell = Cell { has_random_ids: cell.has_random_ids, ..BATCH_100 };
    generator = nodes.connect(Workload { cell, ..workload })?.after(generator.transfers());
    let mut windows = Vec::new();
    let (_replica, took) = add_replica(bench, &both[1], || {
        generator.pace(JOIN_SHARE * last.rate, WINDOW, 1, |figures| windows.push(figures))
    })?;
    report.note(format!("A new replica is ready after {took:.0?}, beside {cell} at a fixed rate."));
    report.row("while a new replica catches up", Ok(Figures::median(&windows)));
    nodes.verify(workload, generator.transfers())
}

/// Repeats `load` until a new node is ready. Returns the node, and the time that it has needed.
fn add_replica(
    bench: &Bench,
    node: &LocalNode,
    mut load: impl FnMut() -> Result,
) -> Result<(Process, Duration)> {
    let started = Instant::now();
    let mut command = program(&bench.binary, &[]);
    let process = Process::start(
        command
            .args(node.arguments())
            .arg("--stop-at-end-of-input")
            .stdin(Stdio::piped())
            .stdout(Stdio::null()),
        Signal::KILL,
    )?;
    while started.elapsed() < JOIN_TIME_MAX {
        load()?;
        if http::is_ready(node.listen) {
            return Ok((process, started.elapsed()));
        }
    }
    Err(format!("the new replica is not ready after {JOIN_TIME_MAX:?}").into())
}
