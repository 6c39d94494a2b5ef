//! The part `timers`: costly timers are due at one moment, while their tenant sends cheap writes.

use std::cell::Cell;
use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::cluster::{Cluster, Program};
use crate::generator::{Call, Generator, Outcome, count, offered_rate};
use crate::usage::Meter;
use crate::{Options, Result, begin_table, http, percentile};

const TIMER_MS: f64 = 10.0;
const TIMERS_PER_REQUEST: u64 = 500;
const WRITES_PER_SECOND: f64 = 50.0;
/// The time for setting all timers.
const LEAD_SECONDS: u64 = 4;
const POLL_EVERY: Duration = Duration::from_millis(500);

pub(crate) async fn run(options: &Options) -> Result {
    let timers = options.timers;
    let program = Program::typescript(&options.binaries, "bench/surge/typescript")?;
    let cluster = Cluster::start(&program).await?;
    let node = cluster.first_leader().address;
    let mut steps = 100_000;
    for _ in 0..2 {
        steps = (steps as f64 * TIMER_MS / cost_ms(node, steps).await?.max(1.0)) as u64;
    }
    let cost_ms = cost_ms(node, steps).await?;
    let term = cluster.term().await?;
    sleep(schedule(node, timers, steps).await?).await;

    let start = Instant::now();
    let meter = Meter::start(std::process::id());
    let generator = Generator::new(&cluster.addresses(), |_| sale(0));
    let is_running = Cell::new(true);
    let (calls, duration) = tokio::join!(
        generator.open_loop_while(WRITES_PER_SECOND, start, |_| is_running.get()),
        async {
            await_timers(node, timers).await;
            is_running.set(false);
            start.elapsed()
        },
    );
    let generator_percent = meter.percent_of_core();
    // A second run of the last timers would be later.
    sleep(POLL_EVERY).await;
    let customers = total(node, "customers").await?;

    begin_table(&format!("{timers} timers of {cost_ms:.1} ms"), "figure | result | goal");
    println!("| timers that ran | {customers} in {:.0} s | {timers} |", duration.as_secs_f64());
    println!("| repeated runs | {} | 0 |", total(node, "repetitions").await?);
    println!("| elections | {} | 0 |", cluster.term().await? - term);
    println!("| other writes offered | {:.0}/s | |", offered_rate(&calls, duration));
    println!(
        "| writes without an answer | {} | 0 |",
        calls.len() - count(&calls, Outcome::Answered)
    );
    let [p50, p99] = [50, 99].map(|it| percentile(calls.iter().map(Call::latency_ms), it));
    println!("| writes, p50 and p99 | {p50:.0} and {p99:.0} ms | p99 < 100 ms |");
    println!("| generator, of a core | {generator_percent:.0} % | |");
    Ok(())
}

fn sale(steps: u64) -> Vec<u8> {
    http::post("/v1/sales", &json!({"steps": steps}))
}

/// Returns the time that a computation adds to the fastest of several writes.
async fn cost_ms(node: SocketAddr, steps: u64) -> Result<f64> {
    let mut fastest = [Duration::MAX; 2];
    for _ in 0..10 {
        for (fastest, steps) in fastest.iter_mut().zip([steps, 0]) {
            let start = Instant::now();
            http::call(node, &sale(steps)).await?;
            *fastest = start.elapsed().min(*fastest);
        }
    }
    Ok(fastest[0].saturating_sub(fastest[1]).as_secs_f64() * 1e3)
}

/// Sets the timers. Returns the time until they are due.
async fn schedule(node: SocketAddr, timers: u64, steps: u64) -> Result<Duration> {
    let due = UNIX_EPOCH.elapsed()?.as_secs() + LEAD_SECONDS;
    for first in (0..timers).step_by(TIMERS_PER_REQUEST as usize) {
        let end = timers.min(first + TIMERS_PER_REQUEST);
        let body = json!({"first": first, "end": end, "steps": steps, "dueUnixSeconds": due});
        http::call(node, &http::post("/v1/schedule", &body)).await?;
    }
    let rest = Duration::from_secs(due).checked_sub(UNIX_EPOCH.elapsed()?);
    Ok(rest.ok_or("the timers were due before all were set; use fewer --timers")?)
}

/// Waits until all timers have run, or for about three times their cost.
async fn await_timers(node: SocketAddr, timers: u64) {
    let cost = Duration::from_secs_f64(timers as f64 * TIMER_MS / 1e3);
    let end = Instant::now() + 3 * cost + 10 * POLL_EVERY;
    while Instant::now() < end && total(node, "customers").await.ok() != Some(timers) {
        sleep(POLL_EVERY).await;
    }
}

async fn total(node: SocketAddr, field: &str) -> Result<u64> {
    let totals: Value = http::call(node, &http::get("/v1/totals", "*/*")).await?.parse()?;
    Ok(totals[field].as_u64().unwrap_or(0))
}
