//! Several services in one process, on three nodes: killed at random, and restored as one moment.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};

use onebox_harness::WAIT_MAX;
use serde_json::{Value, json};
use test_harness::{
    Cluster, NodeAddresses, Server, TestFolder, await_condition, exits_with, number_from, try_run,
};

use crate::cluster::membership::SetOnDrop;
use crate::exclusive_turn;
use crate::setup::client::{Connection, Request, RetryingClient, number, text};
use crate::setup::server::example;

const NODES: usize = 3;
const SERVICES: [&str; 4] = ["ledger", "capacity", "inventory", "orders"];
/// The time limit of an attempt.
const ATTEMPT: Duration = Duration::from_secs(3);
/// Units that exist in a time slot.
const CAPACITY: i64 = 20;
/// The stock and the capacity for orders. No test uses them up.
const PLENTY: i64 = 1_000_000;
const SLOT: &str = "2030-01-01T08:00:00Z";

/// The nodes, each with an address of its own on loopback.
struct Shop {
    cluster: Cluster,
    addresses: [IpAddr; NODES],
    has_archive: bool,
}

impl Shop {
    fn start(name: &str, has_archive: bool) -> Shop {
        let addresses = [0, 1, 2].map(address);
        let ports =
            |own| NodeAddresses { client: SocketAddr::new(own, 8080), peer: format!("{own}:7400") };
        let cluster = Cluster::new(&TestFolder::new(name), example("shop", &[]))
            .with_addresses(addresses.map(ports));
        let mut shop = Shop { cluster, addresses, has_archive };
        (0..NODES).for_each(|node| shop.start_node(node));
        for (port, service) in (7400..).zip(SERVICES) {
            let at = SocketAddr::new(shop.addresses[0], port).to_string();
            await_condition("the cluster is created", || {
                try_run(shop.cluster.command().args([service, "cluster", "init", "--at", &at]))
                    .is_ok()
            });
        }
        await_ready(&shop.addresses);
        shop
    }

    fn start_node(&mut self, node: usize) {
        let mut serve = example("shop", &[("ONEBOX_GATEWAY_AUTHENTICATION", "none")]);
        serve
            .envs(self.has_archive.then(|| ("ONEBOX_ARCHIVE", self.cluster.folder.url("archive"))));
        // The archives of services with different leaders end far apart.
        serve.env("ONEBOX_ARCHIVE_INTERVAL_MS", ["300", "700", "1100"][node]);
        self.cluster.spawn_node(node, serve);
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        let mut command = example("shop", &[]);
        command.current_dir(self.cluster.folder.join("")).args(line.split(' '));
        exits_with(0, &mut command)
    }

    /// Starts a restored node. It must have so many orders, and finish all orders and a new one.
    fn check_books(&self, data: &str, acknowledged: i64, settings: &[(&str, &str)]) {
        let own = address(NODES as u8);
        let mut serve = example("shop", settings);
        serve.env("ONEBOX_GATEWAY_AUTHENTICATION", "none");
        serve.args(["serve", "--listen", &format!("{own}:8080"), "--data"]);
        serve.arg(self.cluster.folder.join(data));
        let server = Server::run(serve);
        await_ready(&[own]);
        let mut client = Client::new(&[own]);
        let restored = client.count_orders("");
        assert!(restored >= acknowledged, "{restored} of {acknowledged} orders are restored");
        self.run(&format!("resume --at {data}"));
        client.succeed(&place_order());
        let orders = restored + 1;
        await_condition("all orders are paid, and all shipments are noted", || {
            let messages = self.run(&format!("orders messages --at {own}:8080"));
            let is_broken = messages.contains("DATA_LOSS") || messages.contains("OUT_OF_RANGE");
            assert!(messages.contains("to ledger: ") && !is_broken, "{messages}");
            assert_eq!(client.count_orders("REJECTED"), 0);
            let shipped = PLENTY - number(&client.stock()["onHand"]);
            (client.count_orders("CONFIRMED"), client.count_orders("SHIPPED"))
                == (orders - shipped, shipped)
        });
        let balances = Request::post("/v1/balances", &json!({"accounts": ["ann", "shop"]}));
        let balances = client.succeed(&balances)["balances"].take();
        let books = [
            -number(&balances[0]["balance"]),
            number(&balances[1]["balance"]),
            number(&client.succeed(&Request::get("/v1/pools"))["pools"][0]["taken"]),
            PLENTY - number(&client.stock()["available"]),
        ];
        assert_eq!((books, number(&balances[0]["held"])), ([orders; 4], 0));
        server.kill();
        fs::remove_dir_all(self.cluster.folder.join(data)).expect("the folder exists");
    }
}

fn address(node: u8) -> IpAddr {
    let [_, low, high, _] = std::process::id().to_le_bytes();
    IpAddr::V4(Ipv4Addr::new(127, 100 + high, low, node + 1))
}

fn await_ready(addresses: &[IpAddr]) {
    await_condition("all services are ready", || {
        addresses.iter().all(|address| {
            let connection = Connection::open_within(SocketAddr::new(*address, 8080), ATTEMPT);
            let reply = connection.and_then(|mut it| it.send(&Request::get("/health/ready")));
            reply.is_ok_and(|reply| reply.status == 200)
        })
    });
}

/// An order of one piece for one cent.
pub(crate) fn place_order() -> Request {
    let purchase = json!({
        "customer": "ann", "amount": 1, "sku": "GPU", "quantity": 1, "area": "Berlin", "slot": SLOT,
    });
    Request::post("/v1/orders", &json!({ "purchase": purchase }))
}

/// A client that retries on the next node.
struct Client(RetryingClient);

impl Client {
    fn new(nodes: &[IpAddr]) -> Client {
        let nodes: Vec<_> = nodes.iter().map(|node| SocketAddr::new(*node, 8080)).collect();
        Client(RetryingClient::new(&nodes, 0, ATTEMPT))
    }

    /// Sends a request until a node answers it. Returns the error code and the response.
    fn send(&mut self, request: &Request) -> (String, Value) {
        let reply = self.0.send(request, WAIT_MAX).reply.expect("a node answers");
        (reply.code(), reply.json())
    }

    fn succeed(&mut self, request: &Request) -> Value {
        let (code, response) = self.send(request);
        assert_eq!(code, "", "{request:?}: {response}");
        response
    }

    /// Counts the orders whose state ends with a word.
    fn count_orders(&mut self, state: &str) -> i64 {
        let summary = self.succeed(&Request::get("/v1/summary"));
        let totals = summary["totals"].as_array().into_iter().flatten();
        totals
            .filter(|it| text(&it["state"]).ends_with(state))
            .map(|it| number(&it["orders"]))
            .sum()
    }

    fn stock(&mut self) -> Value {
        self.succeed(&Request::get("/v1/locations/0/stock"))["items"][0].take()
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

/// Places orders and ships the confirmed ones, until it must stop. Counts the orders.
fn sell(mut client: Client, placed: &AtomicI64, stop: &AtomicBool) {
    let confirmed = Request::get("/v1/orders?state=STATE_CONFIRMED");
    let picks = json!({"picks": [{"product": 2, "location": 1, "quantity": 1}]});
    while !stop.load(Ordering::Relaxed) {
        client.succeed(&place_order().keyed(placed.load(Ordering::Relaxed).to_string()));
        placed.fetch_add(1, Ordering::Relaxed);
        if let reservation @ 1.. =
            number(&client.succeed(&confirmed)["orders"][0]["stockReservation"])
        {
            let fulfill = Request::post(format!("/v1/reservations/{reservation}:fulfill"), &picks);
            client.succeed(&fulfill.keyed(reservation.to_string()));
        }
        // Otherwise the log would grow with the duration of the last backup.
        thread::sleep(Duration::from_millis(20));
    }
}

/// `ONEBOX_TEST_RESTORES` sets the number of rounds.
#[test]
fn backups_and_restores_of_all_services_have_balanced_books() {
    let (_turn, shop) = (exclusive_turn(), Shop::start("shop-restores", true));
    let mut client = Client::new(&shop.addresses);
    let account = |id: &str| json!({"id": id, "currency": "EUR", "mayBeNegative": id == "ann"});
    let slot = json!({"area": "Berlin", "slot": SLOT, "resource": "van"});
    for (path, body) in [
        ("/v1/accounts", json!({"accounts": [account("ann"), account("shop")]})),
        ("/v1/pools", json!({"pools": [{"pool": slot, "capacity": PLENTY}]})),
        ("/v1/locations", json!({"locations": [{"name": "Hall"}]})),
        ("/v1/products", json!({"skus": ["GPU"]})),
        ("/v1/locations/1/stock", json!({"product": 2, "change": PLENTY})),
    ] {
        client.succeed(&Request::post(path, &body).keyed(path));
    }
    // Each restored node adds its timelines to the archive.
    let timelines = SERVICES.map(|service| {
        let events = Request::get(format!("http://{service}.localhost/onebox/v1/events"));
        text(&client.succeed(&events)["next"])[..8].to_owned()
    });
    let (archive, timelines, placed) =
        (shop.cluster.folder.url("archive"), timelines.join(","), AtomicI64::new(0));
    let await_orders = || {
        let goal = placed.load(Ordering::Relaxed) + 20;
        await_condition("orders continue", || placed.load(Ordering::Relaxed) >= goal);
    };
    let mut reports = Vec::new();
    for round in 0..number_from("ONEBOX_TEST_RESTORES", 1) {
        let (at, mut before) = (shop.addresses[round as usize % NODES], [0; 2]);
        let stop = AtomicBool::new(false);
        thread::scope(|scope| {
            let _stopping = SetOnDrop(&stop);
            scope.spawn(|| sell(Client::new(&shop.addresses), &placed, &stop));
            await_orders();
            before[0] = placed.load(Ordering::Relaxed);
            shop.run(&format!("backup --to backup-{round} --at {at}:7400"));
            if round % 4 == 0 {
                before[1] = placed.load(Ordering::Relaxed);
                shop.run(&format!("backup --to {archive} --at {at}:7400"));
            }
            await_orders();
            let from = format!("--from {archive} --timeline {timelines}");
            reports.push(shop.run(&format!("restore {from} --data from-archive")));
        });
        reports.push(shop.run(&format!("restore --from backup-{round} --data from-files")));
        shop.check_books("from-files", before[0], &[]);
        shop.check_books("from-archive", before[1], &[("ONEBOX_ARCHIVE", &archive)]);
    }
    assert!(!reports.concat().contains("WARNING"), "{reports:#?}");
    let cut = reports.iter().filter(|report| report.contains("are given up")).count();
    eprintln!("{} restores are balanced; {cut} gave up entries; {placed:?} orders", reports.len());
}

#[test]
fn four_services_in_one_process_survive_the_loss_of_nodes() {
    let _turn = exclusive_turn();
    let mut shop = Shop::start("shop", false);
    let mut client = Client::new(&shop.addresses);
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
    let stopping = SetOnDrop(&stop);
    let started = Instant::now();
    let (confirmed, kills) = thread::scope(|scope| {
        // The scope waits for its threads, also if this one panics.
        let stopping = stopping;
        let transferring = Client::new(&shop.addresses);
        let transferring = scope.spawn(|| transfer(transferring, &transfers, &stop));
        let reserving = Client::new(&shop.addresses);
        let reserving = scope.spawn(|| reserve(reserving, &slot, &stop));
        let mut kills = 0;
        while started.elapsed() < duration {
            await_transfers(random.i64(500..1_500));
            let node = random.usize(..NODES);
            shop.cluster.take(node).kill();
            kills += 1;
            await_transfers(random.i64(1..500));
            shop.start_node(node);
            await_ready(&shop.addresses);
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
