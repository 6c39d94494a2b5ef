//! The sections that measure onebox alone: `delay`, `cache`, `size`, `soak` and `hour`.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use onebox_harness::output;

use super::chart::Panel;
use super::figures::Figures;
use super::nodes::Nodes;
use super::relay::Relay;
use super::report::{Report, number};
use super::workload::{Cell, Workload};
use super::{Bench, Result};

/// The checkpoint of the first partition in a data directory.
pub(super) const CHECKPOINT: &str = "checkpoint.redb";
const EVICTION_INTERVAL: Duration = Duration::from_millis(50);
const SOAK_WINDOWS: u32 = 10;
const PEAK_SPAN_MAX: Duration = Duration::from_secs(30);

pub(super) fn delay(bench: &Bench, report: &mut Report) -> Result {
    // The requests in flight must last for several round trips.
    let cell = bench.options.cell.unwrap_or(Cell { depth: 8192, ..Cell::STREAMS });
    let (runs, workload) = (bench.runs(3, report), Workload { cell, ..bench.workload(100_000) });
    let settings = [
        ("ONEBOX_HEARTBEAT_MS", "200"),
        ("ONEBOX_QUEUE_REQUESTS_MAX", "65536"),
        ("ONEBOX_GATEWAY_CALLS_IN_FLIGHT_MAX", "65536"),
    ];
    describe(workload, report);
    report.note(format!(
        "Three nodes share the processors and the disk. A TCP relay connects them in all rows, and \
         counts as client CPU. The clients reach the leader without delay. `{}`.",
        settings.map(|(name, value)| format!("{name}={value}")).join(" ")
    ));
    let measure = |delay_ms| {
        let relay = Relay::new()?;
        let nodes = Nodes::cluster(&bench.binary, &bench.empty_data()?, &settings, Some(&relay))?;
        nodes.open_accounts(workload)?;
        relay.begin_delay(Duration::from_millis(delay_ms));
        nodes.measure(workload, runs)
    };
    let direct = report.row("no delay", measure(0));
    for (label, delay_ms) in [("50 ms per round trip", 25), ("50 ms in each direction", 50)] {
        let ratio = report.row(label, measure(delay_ms)).rate / direct.rate;
        report.ratio(&format!("throughput with {label} / without delay"), ratio);
    }
    Ok(())
}

pub(super) fn cache(bench: &Bench, report: &mut Report) -> Result {
    let (runs, workload) = (bench.runs(3, report), bench.workload(1_000_000));
    let template = bench.folder.0.join("accounts");
    let nodes = Nodes::single(&bench.binary, &template, &[])?;
    nodes.open_accounts(workload)?;
    nodes.shut_down();
    let data_bytes = template.join(CHECKPOINT).metadata()?.blocks() * 512;
    describe(workload, report);
    report.note(format!(
        "Each row starts from the same checkpoint of {} MiB, which then grows. Only `cache_bytes` \
         differs; the memtables have their default size. The last row also evicts the checkpoint \
         from the kernel's page cache every {EVICTION_INTERVAL:?}, so that reads reach the disk.",
        data_bytes >> 20
    ));
    let measure = |cache_bytes: u64, eviction: Option<Duration>| {
        let data = bench.empty_data()?;
        output(Command::new("cp").arg("-a").arg(template.join(".")).arg(&data))?;
        let checkpoint = File::open(data.join(CHECKPOINT))?;
        #[cfg(target_os = "linux")]
        rustix::fs::syncfs(&checkpoint)?;
        let settings = [("ONEBOX_CACHE_BYTES", &*cache_bytes.to_string())];
        let nodes = Nodes::single(&bench.binary, &data, &settings)?;
        let _eviction = eviction.map(|interval| evict(checkpoint, interval));
        nodes.measure(workload, runs)
    };
    report.row("cache 10 × data", measure(data_bytes * 10, None));
    report.row("data 10 × cache", measure(data_bytes / 10, None));
    report.row("data 10 × cache, evicted", measure(data_bytes / 10, Some(EVICTION_INTERVAL)));
    Ok(())
}

/// Evicts a file from the kernel's page cache until the result is dropped.
fn evict(file: File, interval: Duration) -> mpsc::Sender<()> {
    let (guard, stop) = mpsc::channel();
    std::thread::spawn(move || {
        while stop.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
            #[cfg(target_os = "linux")]
            rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)
                .expect("the checkpoint is a regular file");
            #[cfg(not(target_os = "linux"))]
            panic!("only Linux can evict {file:?} from the page cache");
        }
    });
    guard
}

pub(super) fn size(bench: &Bench, report: &mut Report) {
    let (runs, base) = (bench.runs(2, report), bench.workload(100_000));
    let accounts = number(base.accounts as f64);
    report.note(format!("{}. The tenants share {accounts} accounts and one partition.", base.cell));
    let measure = |workload| {
        let (data, settings) = (bench.empty_data()?, [("ONEBOX_TENANTS_MAX", "20000")]);
        let nodes = Nodes::single(&bench.binary, &data, &settings)?;
        nodes.open_accounts(workload)?;
        // The restart keeps the flush of the new accounts out of the measurement.
        nodes.shut_down();
        Nodes::single(&bench.binary, &data, &settings)?.measure(workload, runs)
    };
    let mut row = |count: u64, noun: &str, workload| {
        let label = number(count as f64);
        let figures = report.row(&format!("{label} {noun}"), measure(workload));
        (label, figures)
    };
    let by_accounts = [10_000, 100_000, 1_000_000, 5_000_000].map(|accounts| {
        let workload = bench.workload(accounts);
        row(workload.accounts, "accounts", workload)
    });
    let mut by_tenants = vec![("1".to_owned(), by_accounts[1].1)];
    by_tenants
        .extend([100, 10_000].map(|tenants| row(tenants, "tenants", Workload { tenants, ..base })));
    for (noun, rows) in [("accounts", &by_accounts[..]), ("tenants", &by_tenants[..])] {
        let (rate, cost) = (format!("Throughput by {noun}"), format!("Server CPU by {noun}"));
        report.panel(Panel::of(&rate, "transfers/s", rows, |row| row.rate));
        report.panel(Panel::of(&cost, "µs per transfer", rows, |row| row.server_micros));
    }
}

/// Offers a share of the peak for ten windows.
pub(super) fn soak(bench: &Bench, window_seconds: u64, share: f64, report: &mut Report) -> Result {
    let (window, workload) = (bench.span(window_seconds), bench.workload(5_000_000));
    describe(workload, report);
    let nodes = Nodes::with_accounts(bench, workload)?;
    let mut generator = nodes.connect(workload)?;
    // The first seconds only fill the memtables, and would overstate the peak.
    generator.saturate(window.min(PEAK_SPAN_MAX) / 3)?;
    let span = window.min(PEAK_SPAN_MAX);
    let peak = report.row(&format!("peak for {span:?}"), Ok(generator.saturate(span)?)).rate;
    let offered = bench.options.rate.map_or(f64::INFINITY, f64::from).min(share * peak);
    let share = format!("{:.0} % of the peak", 100.0 * offered / peak);
    let mut rows: Vec<(String, Figures)> = Vec::new();
    generator.pace(offered, window, SOAK_WINDOWS, |figures| {
        let label = format!("until {} s", window.as_secs() * (rows.len() as u64 + 1));
        report.row(&format!("{share}, {label}"), Ok(figures));
        rows.push((label, figures));
    })?;
    let slowest = rows.iter().map(|(_, row)| row.rate).fold(f64::NAN, f64::min) / offered;
    report.ratio(&format!("{share}: lowest rate / offered load"), slowest);
    let growth = rows[rows.len() - 1].1.resident_mib / rows[0].1.resident_mib;
    report.ratio(&format!("{share}: last RSS / first RSS"), growth);
    report.panel(Panel::of("Throughput", "transfers/s", &rows, |row| row.rate));
    report.panel(Panel::of("Resident memory", "MiB", &rows, |row| row.resident_mib));
    report.panel(Panel::of("Latency, p50", "ms", &rows, |row| row.p50_ms));
    report.panel(Panel::of("Latency, p99", "ms", &rows, |row| row.p99_ms));
    nodes.verify(workload, generator.transfers())
}

fn describe(workload: Workload, report: &mut Report) {
    report.note(format!("{} accounts, {}.", number(workload.accounts as f64), workload.cell));
}
