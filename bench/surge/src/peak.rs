//! The part `peak`: the highest rate of the ledger in a closed loop, beside that of another build.

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::{Cluster, Program};
use crate::generator::{Generator, answer_rate};
use crate::ledger::{self, ACCOUNTS, BATCH_TRANSFERS};
use crate::usage::Meter;
use crate::{Options, Result, begin_table};

const WARM_UP: Duration = Duration::from_millis(500);

#[derive(Clone, Copy)]
pub(crate) struct Load {
    pub(crate) transfers: u64,
    pub(crate) callers: usize,
    pub(crate) duration: Duration,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Peak {
    /// Answers per second.
    pub(crate) rate: f64,
    pub(crate) resident_mib: f64,
    callers: usize,
    generator_percent: f64,
}

impl Peak {
    /// Consumes a cluster, because the cost of a transfer grows with the data.
    pub(crate) async fn measure(cluster: Cluster, load: Load) -> Peak {
        let generator = Generator::new(&cluster.addresses(), ledger::requests(load.transfers));
        let meter = Meter::start(std::process::id());
        let start = Instant::now() + WARM_UP;
        let calls = generator.closed_loop(load.callers, start + load.duration).await;
        Peak {
            rate: answer_rate(&calls, start..start + load.duration),
            resident_mib: cluster.resident_mib(),
            callers: load.callers,
            generator_percent: meter.percent_of_core(),
        }
    }

    pub(crate) fn max(self, other: Peak) -> Peak {
        if other.rate > self.rate { other } else { self }
    }
}

pub(crate) async fn run(options: &Options) -> Result {
    let folders = Vec::from_iter(options.baseline.iter().chain([&options.binaries]));
    let programs = Vec::from_iter(folders.iter().map(|folder| Program::ledger(folder)));
    begin_table(
        "Peak",
        "transfers per request | build | callers | answers/s | of baseline (goal: ≥ 95 %) | \
         generator, of a core",
    );
    for (transfers, concurrencies) in [(BATCH_TRANSFERS, [8, 32, 128]), (1, [64, 256, 1_024])] {
        let mut peaks = vec![Peak::default(); programs.len()];
        for callers in concurrencies {
            let load = Load { transfers, callers, duration: options.duration_or(3) };
            for (peak, median) in
                peaks.iter_mut().zip(medians(&programs, load, options.runs).await?)
            {
                *peak = peak.max(median);
            }
        }
        for (folder, Peak { rate, callers, generator_percent, .. }) in folders.iter().zip(&peaks) {
            let share = format!("{:.0} %", 100.0 * rate / peaks[0].rate);
            println!(
                "| {transfers} | {} | {callers} | {rate:.0} | {} | {generator_percent:.0} % |",
                folder.display(),
                if options.baseline.is_some() { &share } else { "–" },
            );
        }
    }
    Ok(())
}

/// Returns the median run of each program. They take turns, because a machine's speed drifts.
async fn medians(programs: &[Program], load: Load, runs: u64) -> Result<Vec<Peak>> {
    let mut results = vec![Vec::new(); programs.len()];
    for _ in 0..runs {
        for (program, peaks) in programs.iter().zip(&mut results) {
            peaks.push(Peak::measure(ledger::start(program, ACCOUNTS).await?, load).await);
            peaks.sort_by(|a, b| a.rate.total_cmp(&b.rate));
        }
    }
    Ok(results.iter().map(|peaks| peaks[peaks.len() / 2]).collect())
}
