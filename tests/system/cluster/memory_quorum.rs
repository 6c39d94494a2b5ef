//! Four nodes with `durability = "memory"`.

use test_harness::{Server, TestFolder, await_condition};

use crate::api::headers::{add_product_and_location, put};
use crate::copies::backup::{run, stock};
use crate::setup::server::{InventoryServer, command};
use crate::turn;

fn settings(peer: &str) -> [(&str, &str); 3] {
    [("ONEBOX_PEER_LISTEN", "127.0.0.1:0"), ("ONEBOX_PEERS", peer), ("ONEBOX_DURABILITY", "memory")]
}

#[test]
fn a_killed_node_rejoins_and_a_killed_majority_needs_a_recovery() {
    let _turn = turn();
    let folder = TestFolder::new("memory-quorum");
    let data = |number: usize| folder.join(&format!("node-{number}"));
    let is_unclean = |number| data(number).join("unclean").exists();
    let start = |number, peer: &Server| {
        Server::start_node(&data(number), &settings(&peer.peer_address().to_string()))
    };
    // A node without a leader removes its file, so a slow machine can make a kill clean.
    let crash = |number, mut node: Server, peer: &Server| loop {
        await_condition("the node acknowledges unsynced entries", || is_unclean(number));
        node.kill();
        if is_unclean(number) {
            break;
        }
        node = start(number, peer);
    };
    let first = Server::spawn(&data(0), "127.0.0.1:0", &settings(""));
    first.create_cluster(command(&[]));
    let [second, third, fourth] = [1, 2, 3].map(|number| start(number, &first));
    await_condition("all nodes are voters", || (0..4).all(is_unclean));
    let (product, location) = add_product_and_location(&mut first.connect(), "thing");
    assert_eq!(put(&mut first.connect(), location, product, 7).status, 200);

    crash(0, first, &fourth);
    let first = start(0, &fourth);
    first.await_line("has rejoined after an unclean stop");
    assert_eq!(stock(&mut first.connect(), location), 7);

    crash(1, second, &fourth);
    crash(2, third, &fourth);
    for node in [first, fourth] {
        node.stop();
    }
    assert!(!is_unclean(0) && !is_unclean(3), "a shutdown is clean");
    let paths = [0, 1, 2, 3, 4].map(|number| data(number).display().to_string());
    let mut words = vec!["cluster", "recover", "--yes", "--to", &paths[4]];
    words.extend(paths[..4].iter().flat_map(|path| ["--data", path.as_str()]));
    run(&words).expect("two of four nodes cannot elect a leader");
    let recovered = Server::start_node(&data(4), &settings("")).until_ready();
    assert_eq!(stock(&mut recovered.connect(), location), 7);
}
