//! Bounds the allocations of a transfer, with its share of the log, the merges and the flushes.

use std::alloc::System;

use onebox_bench::local_ledger::{ENTRY_TRANSFERS, LocalLedger};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// Enough for a flush.
const ENTRIES: u64 = 60;

// The counter is global, so this file has only one test.
#[test]
fn a_transfer_needs_few_allocations() {
    for (in_batches, added_max) in [(true, 3.0), (false, 12.0)] {
        let mut ledger = LocalLedger::open();
        let entries = ledger.prepare(ENTRIES, in_batches);
        let region = Region::new(ALLOCATOR);
        ledger.run(entries);
        let count = region.change().allocations + region.change().reallocations;
        let added = count as f64 / (ENTRIES * ENTRY_TRANSFERS) as f64;
        assert!(added <= added_max, "{added} allocations per transfer; in batches: {in_batches}");
    }
}
