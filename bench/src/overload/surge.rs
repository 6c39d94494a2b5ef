//! The part `surge`: batches of transfers arrive at multiples of the peak.
//!
//! Each surge and each peak runs on a new cluster for the same time, so with similar data.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::cluster::{Cluster, Program};
use super::generator::{Call, Generator, Outcome, answer_rate, count, offered_rate};
use super::ledger::{self, ACCOUNTS};
use super::peak::{Load, Peak};
use super::usage::Meter;
use super::{Options, Result, begin_table, percentile};

/// The load before and after a surge, as a share of the peak.
const CALM_SHARE: f64 = 0.25;
const CALM_BEFORE: Duration = Duration::from_secs(1);
const CALM_AFTER: Duration = Duration::from_secs(4);
/// The latency is normal if the p95 of this period is at most twice the p95 before the surge.
const NORMAL_PERIOD: Duration = Duration::from_secs(1);
/// A lower p95 is always normal, because flushes alone cause such latencies.
const NORMAL_MS_MIN: f64 = 50.0;

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub(super) enum Variant {
    Plain,
    Kill,
    Gateway,
    Typescript,
}

impl Variant {
    fn name(self) -> &'static str {
        match self {
            Variant::Plain => "three nodes",
            Variant::Kill => "leader killed",
            Variant::Gateway => "gateway node",
            Variant::Typescript => "TypeScript",
        }
    }
}

pub(super) async fn run(options: &Options) -> Result {
    begin_table(
        "Surge",
        "variant | peak/s | factor | offered/s | in time, of peak | 429 | gave up | failed | \
         unsent | elections | MiB: at peak, midway, end | normal after | generator, of a core",
    );
    println!("| goal | | ≥ 2 | | ≥ 80 % | | | | | 0; 1 for a kill | flat | ≤ 2 s | |");
    let mut plain_peak = None;
    for &variant in &options.variants {
        let scenario = Scenario::new(options, variant)?;
        let peak = match (variant, plain_peak) {
            (Variant::Kill, Some(peak)) => peak,
            (Variant::Plain, _) => *plain_peak.insert(scenario.peak().await?),
            _ => scenario.peak().await?,
        };
        for factor in &options.factors {
            scenario.surge(peak, *factor).await?;
        }
    }
    Ok(())
}

struct Scenario {
    variant: Variant,
    program: Program,
    transfers: u64,
    duration: Duration,
}

impl Scenario {
    fn new(options: &Options, variant: Variant) -> Result<Scenario> {
        let binaries = &options.binaries;
        let program = match variant {
            Variant::Plain | Variant::Kill | Variant::Gateway => Program::ledger(binaries),
            Variant::Typescript => Program::typescript(binaries, "services/ledger/typescript")?,
        };
        Ok(Scenario {
            variant,
            program,
            transfers: options.transfers,
            duration: options.duration_or(8),
        })
    }

    async fn start(&self) -> Result<Cluster> {
        let mut cluster = ledger::start(&self.program, ACCOUNTS).await?;
        if self.variant == Variant::Gateway {
            cluster.add_gateway(&self.program).await?;
        }
        Ok(cluster)
    }

    async fn peak(&self) -> Result<Peak> {
        let mut peak = Peak::default();
        for callers in [8, 64] {
            let load = Load { transfers: self.transfers, callers, duration: self.duration };
            peak = peak.max(Peak::measure(self.start().await?, load).await);
        }
        if peak.rate > 0.0 { Ok(peak) } else { Err("the ledger answers no batch in time".into()) }
    }

    /// Measures a surge, and prints its row.
    async fn surge(&self, peak: Peak, factor: f64) -> Result {
        let mut cluster = self.start().await?;
        let term = cluster.term().await?;
        let generator = Generator::new(&cluster.addresses(), ledger::requests(self.transfers));
        let before = generator.open_loop(CALM_SHARE * peak.rate, Instant::now(), CALM_BEFORE).await;
        let start = Instant::now();
        let end = start + self.duration;
        let (calls, after, usage) = tokio::join!(
            generator.open_loop(factor * peak.rate, start, self.duration),
            generator.open_loop(CALM_SHARE * peak.rate, end, CALM_AFTER),
            self.accompany(&mut cluster, &generator, start),
        );
        // The idle connections could keep the request for the metrics from a node.
        drop(generator);
        let elections = cluster.term().await? - term;
        let Usage { midway_mib, end_mib, generator_percent } = usage?;
        let offered = offered_rate(&calls, self.duration);
        let answered_percent = 100.0 * answer_rate(&calls, start..end) / peak.rate;
        let others = [Outcome::Shed, Outcome::GaveUp, Outcome::Failed, Outcome::Unsent];
        println!(
            "| {} | {:.0} | {factor} | {offered:.0} | {answered_percent:.0} % | {} | {elections} | \
             {:.0}, {midway_mib:.0}, {end_mib:.0} | {} | {generator_percent:.0} % |",
            self.variant.name(),
            peak.rate,
            others.map(|outcome| count(&calls, outcome).to_string()).join(" | "),
            peak.resident_mib,
            recovery(&before, &after, end),
        );
        Ok(())
    }

    /// Measures the use of resources during a surge, and kills the leader in `Variant::Kill`.
    async fn accompany(
        &self,
        cluster: &mut Cluster,
        generator: &Generator,
        start: Instant,
    ) -> Result<Usage> {
        let meter = Meter::start(std::process::id());
        sleep_until(start + self.duration / 2).await;
        let midway_mib = cluster.resident_mib();
        if self.variant == Variant::Kill {
            generator.remove_node(cluster.first_leader().address);
            cluster.kill_first_leader()?;
        }
        sleep_until(start + self.duration).await;
        let generator_percent = meter.percent_of_core();
        Ok(Usage { midway_mib, end_mib: cluster.resident_mib(), generator_percent })
    }
}

struct Usage {
    midway_mib: f64,
    end_mib: f64,
    generator_percent: f64,
}

/// Describes the time from the end of a surge to the first period with normal latency.
fn recovery(before: &[Call], after: &[Call], end: Instant) -> String {
    let normal_ms = NORMAL_MS_MIN.max(2.0 * percentile(before.iter().map(Call::latency_ms), 95));
    let is_normal = |delay: &Duration| {
        let period = end + *delay..end + *delay + NORMAL_PERIOD;
        let calls = after.iter().filter(|call| period.contains(&call.due));
        percentile(calls.map(Call::latency_ms), 95) < normal_ms
    };
    let delay_max = CALM_AFTER - NORMAL_PERIOD;
    let delays = (0..).step_by(100).map(Duration::from_millis);
    match delays.take_while(|delay| *delay <= delay_max).find(is_normal) {
        Some(delay) => format!("{:.1} s", delay.as_secs_f64()),
        None => format!("> {} s", delay_max.as_secs()),
    }
}
