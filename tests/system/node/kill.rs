//! Repeats `kill -9` under load on the same data. No acknowledged write is lost, and no request
//! takes effect twice or partially.
//!
//! `ONEBOX_KILL_ROUNDS` sets the number of rounds. `ONEBOX_KILL_SEED` repeats the requests of a
//! run.

use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use fastrand::Rng;
use test_harness::{Server, TestFolder, number_from};

use crate::setup::load::Load;
use crate::setup::server::{InventoryServer, serve_command};
use crate::setup::worker::Comparison;
use crate::turn;

const WORKERS: usize = 24;
/// The maximum number of responses before the kill.
const RESPONSES_MAX: u64 = 1_500;

/// Settings that cause frequent flushes, so that some kills happen during a flush.
const FLUSHING: [(&str, &str); 2] =
    [("ONEBOX_FLUSH_BYTES", "262144"), ("ONEBOX_LOG_REPLAY_BYTES_MAX", "1048576")];

#[test]
fn acknowledged_writes_survive_kill_9_and_take_effect_once() {
    let _turn = turn();
    let rounds = number_from("ONEBOX_KILL_ROUNDS", 5);
    let seed = number_from(
        "ONEBOX_KILL_SEED",
        SystemTime::now().duration_since(UNIX_EPOCH).map_or(1, |now| u64::from(now.subsec_nanos())),
    );
    eprintln!(
        "kill -9: seed {seed}; again with ONEBOX_KILL_SEED={seed} cargo test --workspace --test system -- kill::"
    );
    let folder = TestFolder::new("kill");
    let data = folder.join("data");
    let mut rng = Rng::with_seed(seed);

    let mut server = Server::start(&data, &[]);
    let mut load = Load::new(&server, WORKERS, seed);
    let (mut sum, mut restarts, mut false_starts) = (Comparison::default(), Vec::new(), 0);
    for round in 0..rounds {
        load.run(server, 1 + rng.u64(..RESPONSES_MAX), |server| {
            // Kill the server at a random time between two responses.
            thread::sleep(Duration::from_micros(rng.u64(..3_000)));
            server.kill();
        });
        let settings: &[(&str, &str)] = if round % 2 == 0 { &FLUSHING } else { &[] };
        for _ in 0..rng.u64(..3) {
            // Sometimes also kill the server during its start.
            let starting = Server::launch(serve_command(&data, "127.0.0.1:0", settings));
            thread::sleep(Duration::from_micros(rng.u64(..40_000)));
            starting.kill();
            false_starts += 1;
        }
        server = Server::start(&data, settings);
        restarts.push(server.ready_after);
        sum.add(load.compare(server.address()));
    }
    let (longest, all) =
        (restarts.iter().max().copied().unwrap_or_default(), restarts.iter().sum::<Duration>());
    eprintln!(
        "kill -9: {rounds} rounds, {false_starts} more kills during a start; {} requests acknowledged; {} open when killed, of which {} had taken effect, \
         {} retried by key; {} retries returned the first response; restart {:.0} ms on average, {:.0} ms at most",
        load.acknowledged(),
        sum.open,
        sum.took_effect,
        sum.retried,
        sum.repeated,
        all.as_secs_f64() * 1000.0
            / f64::from(u32::try_from(restarts.len().max(1)).expect("the number of rounds fits")),
        longest.as_secs_f64() * 1000.0,
    );
    server.stop();
    let server = Server::start(&data, &[]);
    load.compare(server.address());
    assert!(sum.open > 0, "no request was in progress during a kill; the test is not meaningful");
    assert!(sum.repeated > 0, "no request was retried; the test is not meaningful");
}
