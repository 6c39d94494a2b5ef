//! Measures the execution of requests on one thread, without a network and with the log in memory.
//!
//! The requests are `UpdateStock` on 100,000 stock rows, with a uniform and a Zipf distribution,
//! and 1 to 1,000 requests per entry. The time includes log frames, flushes and merges, which run
//! on the same thread.

use std::sync::Arc;
use std::time::Instant;

use onebox_replica::Limits;
use onebox_store::memory::MemoryDisk;

use onebox_bench::local_replica::{Dataset, LocalReplica, Options, Random, RowDistribution};

use crate::costs;

const SHELVES: u64 = 1_000;
const PRODUCTS: u64 = 100;
/// The number of runs for each line of the table. The median is printed.
const RUNS: usize = 5;

/// Runs the benchmark and prints the table.
pub(crate) fn run() {
    println!(
        "executor: UpdateStock on {} stock rows, one thread, log in memory; medians of {RUNS} runs",
        SHELVES * PRODUCTS
    );
    println!("{:>8} {:>8} {:>14} {:>14}", "rows", "batch", "requests/s", "ns/request");
    let mut replica = fresh();
    let dataset = Dataset::build(&mut replica, SHELVES, PRODUCTS);
    for distribution in [RowDistribution::Uniform, RowDistribution::Zipf] {
        for batch in [1, 10, 100, 1_000] {
            let mut rates: Vec<f64> = (0..RUNS)
                .map(|seed| rate(&mut replica, &dataset, distribution, batch, seed as u64))
                .collect();
            rates.sort_by(f64::total_cmp);
            let rate = rates[RUNS / 2];
            println!(
                "{:>8} {batch:>8} {rate:>14.0} {:>14.0}",
                format!("{distribution:?}").to_lowercase(),
                1e9 / rate
            );
        }
    }
    for (load, request) in [("stock", "request"), ("reserve", "reservation")] {
        match costs::measure(load) {
            Ok(costs) => println!("one {request} in entries of 100: {costs}"),
            Err(error) => println!("allocations and instructions: {error}"),
        }
    }
}

/// A replica with an empty memory disk and an open session.
pub(crate) fn fresh() -> LocalReplica {
    let limits = Limits { turn_requests_max: 1_000, disk_free_min: 0, ..Limits::default() };
    let mut replica =
        LocalReplica::open(Arc::new(MemoryDisk::new()), Options { limits, ..Options::default() });
    replica.open_session();
    replica
}

/// Returns the number of requests per second in a run of about half a second.
fn rate(
    replica: &mut LocalReplica,
    dataset: &Dataset,
    distribution: RowDistribution,
    batch: u64,
    seed: u64,
) -> f64 {
    let requests = if batch == 1 { 30_000 } else { 100_000 };
    // The requests are encoded before the measurement, because encoding is the client's work.
    let mut random = Random(seed);
    let mut batches = Vec::new();
    for _ in 0..requests / batch {
        let acknowledged_below = replica.sequence();
        let updates = (0..batch).map(|_| {
            let row = distribution.row(&mut random, dataset.rows());
            dataset.update(replica, row, 1, acknowledged_below)
        });
        batches.push(updates.collect::<Vec<_>>());
    }
    let (succeeded_before, failed_before) = replica.reply_counts();
    let start = Instant::now();
    for inputs in batches {
        replica.run(inputs);
    }
    let elapsed = start.elapsed().as_secs_f64();
    let (succeeded, failed) = replica.reply_counts();
    assert_eq!(
        (succeeded - succeeded_before, failed),
        (requests, failed_before),
        "every request succeeded"
    );
    requests as f64 / elapsed
}
