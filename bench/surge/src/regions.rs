//! The part `regions`: the peak at a distance, and routine events at a third of the peak.

use std::cell::Cell;
use std::time::Duration;

use rustix::process::Signal;
use tokio::time::{Instant, sleep};

use crate::cluster::{Cluster, Program, run_beside};
use crate::generator::{Call, Generator, Outcome, count};
use crate::ledger::{self, ACCOUNTS};
use crate::peak::{Load, Peak};
use crate::{Options, Result, begin_table, percentile};

const LINKS: [(usize, usize); 3] = [(0, 1), (0, 2), (1, 2)];
/// The round trips of these links in milliseconds. The first node leads at the start.
const LAYOUT: [u64; 3] = [2, 80, 160];
/// A refusal can take seconds, and must not count as a caller that gave up.
pub(crate) const LONG_PATIENCE: Duration = Duration::from_secs(10);
/// The load before and after an event.
const MARGIN: Duration = Duration::from_secs(5);
/// The time in which the nodes measure their links.
const MEASUREMENT: Duration = Duration::from_secs(4);

#[derive(Clone, Copy)]
enum Event {
    TransferTo(usize),
    RollingRestart,
    LossOf(usize),
}

pub(crate) async fn run(options: &Options) -> Result {
    let mut program = Program::ledger(&options.binaries);
    program.has_relays = true;
    let [local, far, spread] = [[0; 3], [80; 3], LAYOUT].map(|it| peak(options, &program, it));
    let (local, far, spread) = (local.await?, far.await?, spread.await?);
    begin_table(
        "Peak at a distance",
        "round trips | answers/s | of the local peak (goal at 80 ms: ≥ 80 %)",
    );
    for (name, rate) in [("none", local), ("80 ms", far), ("2, 80 and 160 ms", spread)] {
        println!("| {name} | {rate:.0} | {:.0} % |", 100.0 * rate / local);
    }
    let title = format!("Round trips of 2, 80 and 160 ms, at {:.0} requests/s", spread / 3.0);
    begin_table(&title, "event | answered | 429 (goal: 0) | gave up | failed | unsent | p99, ms");
    for (name, event) in [
        ("transfer to the near node", Event::TransferTo(1)),
        ("transfer to the far node", Event::TransferTo(2)),
        ("rolling restart", Event::RollingRestart),
        ("loss of the leader", Event::LossOf(0)),
        ("loss of the near node", Event::LossOf(1)),
        ("loss of the far node", Event::LossOf(2)),
    ] {
        let mut cluster = start(&program, LAYOUT).await?;
        let generator = Generator::new(&cluster.addresses(), ledger::requests(options.transfers));
        generator.patience.set(LONG_PATIENCE);
        let is_running = Cell::new(true);
        let (calls, result) = tokio::join!(
            generator.open_loop_while(spread / 3.0, Instant::now(), |_| is_running.get()),
            async {
                sleep(MARGIN).await;
                let result = cause(event, &program, &mut cluster, &generator).await;
                sleep(MARGIN).await;
                is_running.set(false);
                result
            },
        );
        result?;
        let outcomes =
            [Outcome::Answered, Outcome::Shed, Outcome::GaveUp, Outcome::Failed, Outcome::Unsent];
        let counts = outcomes.map(|it| count(&calls, it).to_string()).join(" | ");
        println!(
            "| {name} | {counts} | {:.0} |",
            percentile(calls.iter().map(Call::latency_ms), 99)
        );
    }
    Ok(())
}

async fn start(program: &Program, round_trips: [u64; 3]) -> Result<Cluster> {
    let cluster = ledger::start(program, ACCOUNTS).await?;
    for ((one, other), millis) in LINKS.into_iter().zip(round_trips) {
        cluster.set_round_trip(one, other, Duration::from_millis(millis));
    }
    sleep(MEASUREMENT).await;
    Ok(cluster)
}

/// Returns the answers per second with the best number of callers.
pub(crate) async fn peak(
    options: &Options,
    program: &Program,
    round_trips: [u64; 3],
) -> Result<f64> {
    let mut best = Peak::default();
    for callers in [64, 512] {
        let load = Load { transfers: options.transfers, callers, duration: options.duration_or(8) };
        best = best.max(Peak::measure(start(program, round_trips).await?, load).await);
    }
    if best.rate > 0.0 { Ok(best.rate) } else { Err("the ledger answers no batch in time".into()) }
}

/// As a load balancer does, the generator avoids a node that is down.
async fn cause(
    event: Event,
    program: &Program,
    cluster: &mut Cluster,
    generator: &Generator,
) -> Result {
    match event {
        Event::TransferTo(position) => {
            let overview = cluster.nodes[position].overview().await?;
            let id = overview["node"].as_str().ok_or("the node reports no id")?;
            run_beside(program.command(&format!("cluster transfer {id} --at {}", cluster.at)))
                .await?;
        }
        Event::RollingRestart => {
            for (position, address) in cluster.addresses().into_iter().enumerate() {
                generator.remove_node(address);
                cluster.restart(position).await?;
                generator.add_node(address);
                sleep(MARGIN / 2).await;
            }
        }
        Event::LossOf(position) => {
            generator.remove_node(cluster.nodes[position].address);
            cluster.nodes[position].signal(Signal::KILL)?;
        }
    }
    Ok(())
}
