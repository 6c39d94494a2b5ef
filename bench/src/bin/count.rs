//! Counts the allocations of a request. Valgrind can count the instructions of the same run.
//!
//! `onebox-count LOAD COUNT` creates a dataset, and executes so many requests of the inventory (the
//! loads `stock` and `reserve`) or transfers (`single`, `batches`). It prints the allocations and the
//! allocated bytes of each. The program is a separate binary, because counting slows down every
//! allocation.

#![expect(clippy::print_stdout, reason = "this program prints its results")]

use std::alloc::System;

use inventory::{ReserveLine, ReserveRequest};
use onebox::private::prost::Message;
use onebox_bench::local_ledger::{ENTRY_TRANSFERS, LocalLedger};
use onebox_bench::local_replica::{Dataset, LocalReplica, Options, Random, RowDistribution};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, Stats, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// Requests per entry.
const BATCH: u64 = 100;

const COUNT_MAX: u64 = 20_000;

/// The stock rows of the inventory.
const ROWS: u64 = 10_000;

fn main() {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [load, count] = &arguments[..] else { panic!("usage: onebox-count LOAD COUNT") };
    let count = count.parse::<u64>().expect("the count is a number");
    assert!(count <= COUNT_MAX, "the count is at most {COUNT_MAX}");
    let change = match &load[..] {
        "stock" => update_stock(count),
        "reserve" => reserve(count),
        "single" | "batches" => {
            let mut ledger = LocalLedger::open();
            // The same number in each run, so that a difference of two runs omits the encoding.
            let mut entries = ledger.prepare(COUNT_MAX / ENTRY_TRANSFERS, load == "batches");

            entries.truncate((count / ENTRY_TRANSFERS) as usize);
            let region = Region::new(ALLOCATOR);
            ledger.run(entries);
            region.change()
        }
        _ => panic!("the load is stock, reserve, single or batches"),
    };
    let each = |total: usize| total as f64 / count.max(1) as f64;
    let allocations = change.allocations + change.reallocations;
    println!("{:.1} {:.0}", each(allocations), each(change.bytes_allocated));
}

fn open_inventory(options: Options) -> (LocalReplica, Dataset) {
    let limits =
        onebox_replica::Limits { turn_requests_max: 1_000, disk_free_min: 0, ..Default::default() };
    let mut replica = LocalReplica::open(
        std::sync::Arc::new(onebox_store::memory::MemoryDisk::new()),
        Options { limits, ..options },
    );
    replica.open_session();
    let dataset = Dataset::build(&mut replica, ROWS / 100, 100);
    (replica, dataset)
}

/// Reserves one item on a random shelf under a random code. The run includes flushes.
fn reserve(requests: u64) -> Stats {
    let (mut replica, _) = open_inventory(Options { flush_bytes: 2 << 20, ..Options::default() });
    let mut random = Random(3);
    let mut batches = Vec::from_iter((0..COUNT_MAX / BATCH).map(|_| {
        let acknowledged_below = replica.sequence();
        Vec::from_iter((0..BATCH).map(|_| {
            let line = ReserveLine { sku: format!("sku {}", random.number() % 100), quantity: 1 };
            let request = ReserveRequest {
                code: format!("{:016x}", random.number()),
                location: 1 + random.number() % (ROWS / 100),
                lines: vec![line],
                ..ReserveRequest::default()
            };
            replica.attempt("Reserve", request.encode_to_vec(), acknowledged_below)
        }))
    }));
    // Freeing the unused requests would count towards the shorter run.
    batches.split_off((requests / BATCH) as usize).leak();
    let region = Region::new(ALLOCATOR);
    batches.into_iter().for_each(|inputs| replica.run(inputs));
    assert_eq!(replica.reply_counts().1, 0, "every request should succeed");
    region.change()
}

fn update_stock(requests: u64) -> Stats {
    let (mut replica, dataset) = open_inventory(Options::default());
    let mut random = Random(3);
    let mut batches = Vec::new();
    for _ in 0..requests / BATCH {
        let acknowledged_below = replica.sequence();
        let updates = (0..BATCH).map(|_| {
            dataset.update(
                &mut replica,
                RowDistribution::Uniform.row(&mut random, ROWS),
                1,
                acknowledged_below,
            )
        });
        batches.push(updates.collect::<Vec<_>>());
    }
    let region = Region::new(ALLOCATOR);
    for inputs in batches {
        replica.run(inputs);
    }
    region.change()
}
