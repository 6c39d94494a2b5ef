//! Several services in one process, on three nodes that are killed at random.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::client::{Connection, Request, number};
use crate::server::{Server, await_condition, command_of};
use crate::test_folder::TestFolder;
use crate::{exclusive_turn, number_from};

const NODES: usize = 3;
/// The time limit of an attempt.
const ATTEMPT: Duration = Duration::from_secs(3);
/// Units that exist in a time slot.
const CAPACITY: i64 = 20;

/// The nodes, each with an address of its own on loopback.
struct Shop {
    folder: TestFolder,
    addresses: [IpAddr; NODES],
    nodes: [Option<Server>; NODES],
}

impl Shop {
    fn start() -> Shop {
        let [_, low, high, _] = std::process::id().to_le_bytes();
        let address = |node: u8| IpAddr::V4(Ipv4Addr::new(127, 100 + high, low, node + 1));
        let mut shop = Shop {
            folder: TestFolder::new("shop"),
            addresses: [0, 1, 2].map(address),
            nodes: [None, None, None],
        };
        (0..NODES).for_each(|node| shop.start_node(node));
        for (port, service) in (7400..).zip(["ledger", "capacity", "inventory", "orders"]) {
            let at = SocketAddr::new(shop.addresses[0], port).to_string();
            await_condition("the cluster is created", || {
                let mut init = command_of(&[], &binary(), &[]);
                init.args([service, "cluster", "init", "--at", &at]);
                init.output().expect("the binary can be started").status.success()
            });
        }
        shop.await_ready();
        shop
    }

    fn start_node(&mut self, node: usize) {
        let peers = self.addresses.map(|address| format!("{address}:7400")).join(",");
        let own = self.addresses[node];
        let mut serve = command_of(&[], &binary(), &[("ONEBOX_GATEWAY_AUTHENTICATION", "none")]);
        serve.arg("serve").arg("--data").arg(self.folder.join(&format!("node-{node}")));
        serve.args(["--listen", &format!("{own}:8080"), "--peer-listen", &format!("{own}:7400")]);
        serve.args(["--peers", &peers]);
        self.nodes[node] = Some(Server::run(serve));
    }

    fn await_ready(&self) {
        await_condition("all services are ready", || {
            self.addresses.iter().all(|address| {
                let connection = Connection::open_within(SocketAddr::new(*address, 8080), ATTEMPT);
                let reply = connection.and_then(|mut it| it.send(&Request::get("/health/ready")));
                reply.is_ok_and(|reply| reply.status == 200)
            })
        });
    }
}

pub(crate) fn binary() -> String {
    let shop = Path::new(env!("CARGO_BIN_EXE_inventory")).with_file_name("shop");
    assert!(shop.exists(), "build the service first: cargo build -p shop");
    shop.to_string_lossy().into_owned()
}

/// A client that retries on the next node.
struct Client {
    addresses: [IpAddr; NODES],
    node: usize,
    connection: Option<Connection>,
}

impl Client {
    fn new(shop: &Shop) -> Client {
        Client { addresses: shop.addresses, node: 0, connection: None }
    }

    /// Sends a request until a node answers it. Returns the error code and the response.
    fn send(&mut self, request: &Request) -> (String, Value) {
        let mut answer = None;
        await_condition("a node answers", || {
            answer = self.attempt(request);
            answer.is_some()
        });
        answer.expect("a node has answered")
    }

    /// Sends a request to one node. After a failure, the next attempt goes to another node.
    fn attempt(&mut self, request: &Request) -> Option<(String, Value)> {
        let address = SocketAddr::new(self.addresses[self.node], 8080);
        let connection =
            self.connection.take().map_or_else(|| Connection::open_within(address, ATTEMPT), Ok);
        if let Ok(mut connection) = connection
            && let Ok(reply) = connection.send(request)
            && reply.status < 500
        {
            self.connection = Some(connection);
            return Some((reply.code(), reply.json()));
        }
        self.node = (self.node + 1) % NODES;
        None
    }

    fn succeed(&mut self, request: &Request) -> Value {
        let (code, response) = self.send(request);
        assert_eq!(code, "", "{request:?}: {response}");
        response
    }
}

/// Stops the clients when it is dropped.
struct StopOnDrop<'s>(&'s AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Transfers 1 from the bank to the shop, until it must stop. Counts the transfers.
fn transfer(mut client: Client, transfers: &AtomicI64, stop: &AtomicBool) {
    while !stop.load(Ordering::Relaxed) {
        let id = format!("order-{}", transfers.load(Ordering::Relaxed));
        let transfer = json!({"id": id, "from": "bank", "to": "shop", "amount": 1});
        client.succeed(&Request::post("/v1/transfers", &transfer));
        transfers.fetch_add(1, Ordering::Relaxed);
    }
}

/// Reserves units and confirms every fourth reservation. Returns the number of confirmed units.
fn reserve(mut client: Client, slot: &Value, stop: &AtomicBool) -> i64 {
    let (mut requests, mut confirmed) = (0, 0);
    while !stop.load(Ordering::Relaxed) {
        requests += 1;
        // The inventory has this route, too.
        let path = "http://capacity.localhost/v1/reservations";
        let body = json!({"lines": [{"pool": slot, "quantity": 3}], "hold": "2s"});
        let (code, response) =
            client.send(&Request::post(path, &body).keyed(format!("reserve-{requests}")));
        if !code.is_empty() {
            assert_eq!(code, "FAILED_PRECONDITION", "{response}");
            continue;
        }
        if requests % 4 == 0 && confirmed < 6 {
            let path = format!("{path}/{}:confirm", number(&response["reservation"]));
            let confirm = Request { method: "POST", ..Request::get(path) };
            let (code, _) = client.send(&confirm);
            // The hold may have ended meanwhile. An attempt without an answer may have confirmed it.
            confirmed += if code.is_empty() { 3 } else { 0 };
        }
    }
    confirmed
}

#[test]
fn four_services_in_one_process_survive_the_loss_of_nodes() {
    let _turn = exclusive_turn();
    let mut shop = Shop::start();
    let mut client = Client::new(&shop);
    let account = |id: &str| json!({"id": id, "currency": "EUR", "mayBeNegative": id == "bank"});
    let accounts = json!({"accounts": [account("bank"), account("shop")]});
    client.succeed(&Request::post("/v1/accounts", &accounts));
    let slot = json!({"area": "Berlin", "slot": "2027-01-04T08:00:00Z", "resource": "van"});
    let pools = json!({"pools": [{"pool": slot, "capacity": CAPACITY}]});
    client.succeed(&Request::post("/v1/pools", &pools));

    let duration = Duration::from_secs(number_from("ONEBOX_TEST_SHOP_SECONDS", 12));
    let (stop, transfers) = (AtomicBool::new(false), AtomicI64::new(0));
    let mut random = fastrand::Rng::with_seed(u64::from(std::process::id()));
    let await_transfers = |more: i64| {
        let goal = transfers.load(Ordering::Relaxed) + more;
        await_condition("clients continue", || transfers.load(Ordering::Relaxed) >= goal);
    };
    let stopping = StopOnDrop(&stop);
    let started = Instant::now();
    let (confirmed, kills) = thread::scope(|scope| {
        // The scope waits for its threads, also if this one panics.
        let stopping = stopping;
        let transferring = Client::new(&shop);
        let transferring = scope.spawn(|| transfer(transferring, &transfers, &stop));
        let reserving = Client::new(&shop);
        let reserving = scope.spawn(|| reserve(reserving, &slot, &stop));
        let mut kills = 0;
        while started.elapsed() < duration {
            await_transfers(random.i64(500..1_500));
            let node = random.usize(..NODES);
            shop.nodes[node].take().expect("it runs").kill();
            kills += 1;
            await_transfers(random.i64(1..500));
            shop.start_node(node);
            shop.await_ready();
        }
        drop(stopping);
        transferring.join().expect("every transfer succeeds");
        (reserving.join().expect("every reservation is answered"), kills)
    });
    let transfers = transfers.into_inner();

    let balances = json!({"accounts": ["bank", "shop"]});
    let balances = client.succeed(&Request::post("/v1/balances", &balances));
    let balance = |account: usize| number(&balances["balances"][account]["balance"]);
    assert_eq!((balance(0), balance(1)), (-transfers, transfers), "{balances}");
    let mut taken = || number(&client.succeed(&Request::get("/v1/pools"))["pools"][0]["taken"]);
    assert!(taken() <= CAPACITY, "the slot is overbooked");
    await_condition("all holds have ended", || taken() == confirmed);
    eprintln!("{transfers} transfers and {confirmed} confirmed units survived {kills} kills");
}
