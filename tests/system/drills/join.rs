//! Measures how a new node joins a cluster with many rows under load. Run it with `cargo xtask
//! drill join`.
//!
//! The nodes use loopback. The simulated network of the other drills is too slow for a snapshot.

use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::{Duration, Instant};

use test_harness::number_from;

use crate::cluster::membership::SetOnDrop;
use crate::drills::failures::{print_head, print_result};
use crate::drills::history::Load;
use crate::exclusive_turn;
use crate::setup::cluster::three_nodes_with;
use crate::setup::fill;

/// The duration of the load before the node joins, and after it is a voter.
const AROUND: Duration = Duration::from_secs(3);
/// The duration of the same load without a joining node, for comparison.
const WITHOUT: Duration = Duration::from_secs(10);

#[cfg_attr(feature = "long", test)]
#[cfg_attr(not(feature = "long"), allow(dead_code))]
fn a_node_joins_a_loaded_cluster() {
    let _turn = exclusive_turn();
    let (rows, per_second) =
        (number_from("ONEBOX_DRILL_ROWS", 5_000_000), number_from("ONEBOX_DRILL_RATE", 2_000));
    let mut cluster = three_nodes_with("joins", &[("ONEBOX_HEARTBEAT_MS", "20")]);
    let mut nodes: Vec<SocketAddr> =
        (0..3).map(|number| cluster.server(number).address()).collect();
    let load = Load::prepare(nodes[0], per_second);
    fill::fill(&nodes, rows);
    print_head(per_second);
    let (mut stock, mut errors) = (Vec::new(), 0);
    for (name, what) in [
        ("without", "nothing happens"),
        ("join", "a fourth node joins, fetches all rows, and votes"),
    ] {
        let (ended, asked) = (AtomicBool::new(false), nodes.clone());
        let mut took = Duration::ZERO;
        thread::scope(|scope| {
            scope.spawn(|| load.run(&asked, &ended));
            let _end = SetOnDrop(&ended);
            thread::sleep(AROUND);
            let began = Instant::now();
            if name == "join" {
                let number = cluster.grow();
                cluster.server(number).await_voter();
                nodes.push(cluster.server(number).address());
            } else {
                thread::sleep(WITHOUT);
            }
            took = began.elapsed();
            thread::sleep(AROUND);
        });
        cluster.await_all_ready();
        nodes.iter().for_each(|node| load.read_all(*node));
        let summary = load.check_history(&mut stock);
        print_result(name, &format!("{rows} rows; {what}; {:.1} s", took.as_secs_f64()), &summary);
        errors += summary.errors.len();
    }
    assert_eq!(errors, 0, "some requests failed");
    eprintln!(
        "no request failed, and every history is linearizable, including reads from the new node"
    );
}
