//! A prefetch starts if a turn reads many rows from the checkpoint. It does not change the state.

use onebox_replica::{Input, Limits};

use crate::harness::{Effect, Harness, set};

/// Requests for different rows, more than one turn executes.
const ROWS: u64 = 300;

#[test]
fn queued_requests_are_prefetched_if_the_checkpoint_is_read() {
    let limits = Limits { turn_requests_max: 100, ..Limits::default() };
    let mut harness = Harness::new(limits);
    let session = harness.session();
    // Each row fills a block of the checkpoint.
    let cells = |offset: u64| {
        (1..=ROWS).map(move |number| {
            set(session, offset + number, &format!("cell {number}"), &[7; 2_100])
        })
    };
    for attempt in cells(0) {
        harness.send(attempt);
    }
    harness.run_until_idle();

    // A graceful shutdown flushes all rows. After the restart no row is in memory.
    harness.inputs.push(Input::Drain);
    harness.run_until_idle();
    let mut harness = harness.restarted(limits);
    let before = harness.replica.digests();
    for attempt in cells(ROWS) {
        harness.send(attempt);
    }
    harness.turn();
    let prefetched = harness.replica.digests();
    assert_ne!(prefetched, before, "the first turn executes 100 requests");
    harness.run_jobs();
    assert!(
        harness.host.effects.contains(&Effect::Job("prefetch")),
        "the next requests are prefetched"
    );
    assert_eq!(harness.replica.digests(), prefetched, "prefetching writes nothing");
    harness.run_until_idle();
    harness.host.effects.clear();
    for attempt in cells(2 * ROWS) {
        harness.send(attempt);
    }
    harness.run_until_idle();
    assert!(
        !harness.host.effects.contains(&Effect::Job("prefetch")),
        "rows in memory need no prefetch"
    );
}
