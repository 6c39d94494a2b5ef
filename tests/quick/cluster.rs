//! Three real nodes: the loss of their leader under load, and a backup with its restore.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::thread;

use onebox_harness::http::{Reply, Request, RetryingClient, number};
use onebox_harness::{WAIT_MAX, retry};
use serde_json::json;
use test_harness::{Cluster, Server, TestFolder, succeed};

use crate::inventory;

const WRITERS: usize = 4;
/// Acknowledged writes before the kill, and again after it.
const WRITES_PER_PHASE: i64 = 100;
const STOCK: &str = "/v1/locations/1/stock";

/// Returns a new cluster, and its addresses for clients.
fn start(folder: &TestFolder) -> ([SocketAddr; 3], Cluster) {
    let cluster = Cluster::new(folder, inventory()).with_reserved_ports().start();
    ([0, 1, 2].map(|node| cluster.addresses(node).client), cluster)
}

/// A caller with one shelf and one product.
struct Client(RetryingClient);

impl Client {
    fn new(nodes: &[SocketAddr], first: usize) -> Client {
        Client(RetryingClient::new(nodes, first, WAIT_MAX))
    }

    fn succeed(&mut self, request: &Request) -> Reply {
        let reply = self.0.send(request, WAIT_MAX).reply.unwrap();
        assert_eq!(reply.status, 200, "{reply}");
        reply
    }

    fn add_shelf_and_product(&mut self) {
        let shelf = json!({"locations": [{"name": "shelf"}]});
        self.succeed(&Request::post("/v1/locations", &shelf).keyed("shelf"));
        self.succeed(&Request::post("/v1/products", &json!({"skus": ["GPU"]})).keyed("product"));
    }

    /// Adds one unit. Returns the stock in the response.
    fn add_unit(&mut self, key: &str) -> i64 {
        let request = Request::post(STOCK, &json!({"product": 2, "change": 1})).keyed(key);
        number(&self.succeed(&request).json()["onHand"])
    }

    fn stock(&mut self) -> i64 {
        number(&self.succeed(&Request::get(STOCK)).json()["items"][0]["onHand"])
    }
}

#[test]
fn each_write_takes_effect_once_when_the_leader_of_three_nodes_is_killed() {
    let (nodes, mut cluster) = start(&TestFolder::new("kill"));
    let leader = cluster.take(cluster.leading());
    let mut client = Client::new(&nodes, 0);
    client.add_shelf_and_product();
    let mut responses = vec![client.add_unit("first")];

    let acknowledged = AtomicI64::new(0);
    let is_stopped = AtomicBool::new(false);
    let write = |writer: usize| -> Vec<i64> {
        let mut client = Client::new(&nodes, writer);
        let numbers = (0..).take_while(|_| !is_stopped.load(Ordering::Relaxed));
        let stocks = numbers.map(|number| client.add_unit(&format!("{writer}-{number}")));
        stocks.inspect(|_| _ = acknowledged.fetch_add(1, Ordering::Relaxed)).collect()
    };
    let await_writes = || {
        let goal = acknowledged.load(Ordering::Relaxed) + WRITES_PER_PHASE;
        let is_reached = || acknowledged.load(Ordering::Relaxed) >= goal;
        retry(WAIT_MAX, || is_reached().then_some(()).ok_or("the writes have stopped"))
    };
    thread::scope(|scope| {
        let writers = Vec::from_iter((0..WRITERS).map(|writer| scope.spawn(move || write(writer))));
        let before = await_writes();
        leader.kill();
        let after = await_writes();
        is_stopped.store(true, Ordering::Relaxed);
        responses.extend(writers.into_iter().flat_map(|writer| writer.join().unwrap()));
        assert_eq!([before, after], [Ok(()), Ok(())]);
    });

    // A lost write would repeat a number, and a write with two effects would skip one.
    responses.sort_unstable();
    assert_eq!(client.add_unit("first"), 1, "the new leader repeats the stored response");
    assert_eq!(responses, Vec::from_iter(1..=client.stock()));
}

#[test]
fn a_restored_backup_has_the_rows_and_the_idempotency_keys_of_its_moment() {
    let folder = TestFolder::new("restore");
    let (nodes, cluster) = start(&folder);
    let mut client = Client::new(&nodes, 0);
    client.add_shelf_and_product();
    assert_eq!(["a", "b"].map(|key| client.add_unit(key)), [1, 2]);
    let backup = folder.join("backup");
    let at = &cluster.addresses(0).peer;
    succeed(inventory().args(["backup", "--at", at, "--to"]).arg(&backup));
    assert_eq!(client.add_unit("after the backup"), 3);
    drop(cluster);

    let data = folder.join("restored");
    succeed(inventory().args(["restore", "--from"]).arg(&backup).arg("--data").arg(&data));
    let node = Server::serve(inventory(), data).until_ready();
    let mut client = Client::new(&[node.address()], 0);
    assert_eq!(client.stock(), 2);
    assert_eq!(["a", "c"].map(|key| client.add_unit(key)), [1, 3]);
}
