//! A cluster with several partitions: tenants and leaders are distributed, and no request fails
//! when a node is lost. Also tests reads that any node can serve.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::thread;

use serde_json::json;
use test_harness::{Cluster, Server, await_condition};

use crate::api::headers::{outcome_of, request_id};
use crate::setup::client::{Connection, Request, number};
use crate::setup::cluster::{three_nodes, three_partitioned_nodes};
use crate::setup::server::InventoryServer;
use crate::{exclusive_turn, turn};

const TENANTS: usize = 12;
/// The total number of writes before and after the loss of a node.
const WRITES: i64 = 600;

/// A tenant with one shelf and one product on it.
struct Tenant {
    name: String,
    on_hand: AtomicI64,
}

impl Tenant {
    fn new(connection: &mut Connection, number: usize) -> Tenant {
        let name = format!("tenant-{number}");
        connection.succeed(&Request::post("/onebox/v1/tenants", &json!({ "name": name })));
        let tenant = Tenant { name, on_hand: AtomicI64::new(0) };
        // The ids of each tenant start at 1.
        connection.succeed(&tenant.of(Request::post("/v1/products", &json!({ "skus": ["GPU"] }))));
        connection.succeed(
            &tenant
                .of(Request::post("/v1/locations", &json!({ "locations": [{"name": "shelf"}] }))),
        );
        tenant
    }

    fn of(&self, request: Request) -> Request {
        request.with("Onebox-Tenant", self.name.clone())
    }

    fn put_one(&self, connection: &mut Connection) {
        let next = self.on_hand.load(Ordering::Relaxed) + 1;
        let put = Request::post("/v1/locations/2/stock", &json!({ "product": "1", "change": "1" }))
            .keyed(format!("put {next}"));
        assert_eq!(number(&connection.succeed(&self.of(put))["onHand"]), next, "{}", self.name);
        self.on_hand.store(next, Ordering::Relaxed);
    }

    fn stock(&self) -> Request {
        self.of(Request::get("/v1/locations/2/stock"))
    }
}

/// Returns the number of partitions that each node leads, according to `cluster status`.
fn leaders_per_node(cluster: &Cluster) -> Vec<usize> {
    let status = cluster.admin(&["status"]).expect("a node responds to the admin command");
    let leaders: Vec<&str> =
        status.lines().filter(|line| line.contains(" leader ")).map(|line| &line[..16]).collect();
    let mut nodes = leaders.clone();
    nodes.sort_unstable();
    nodes.dedup();
    nodes.iter().map(|node| leaders.iter().filter(|leader| leader == &node).count()).collect()
}

#[test]
fn a_node_installs_the_snapshots_of_its_partitions_without_a_restart() {
    let _turn = turn();
    let mut cluster = three_partitioned_nodes("snapshots", "3");
    let mut connection = cluster.server(0).connect();
    let tenants = Vec::from_iter((0..6).map(|number| Tenant::new(&mut connection, number)));
    tenants.iter().for_each(|tenant| tenant.put_one(&mut connection));
    let joined = cluster.grow();
    let joined = cluster.server(joined);
    joined.await_voter();
    let mut connection = joined.connect();
    tenants.iter().for_each(|tenant| tenant.put_one(&mut connection));
    let log = joined.log();
    assert_eq!(log.matches("installing a snapshot\"").count(), 3, "{log}");
    assert_eq!(log.matches("serving inventory").count(), 1, "{log}");
}

#[test]
fn tenants_and_leaders_are_distributed_and_survive_the_loss_of_a_node() {
    let _turn = exclusive_turn();
    let mut cluster = three_partitioned_nodes("partitions", "4");
    let mut connection = cluster.server(0).connect();
    let tenants: Vec<Tenant> =
        (0..TENANTS).map(|number| Tenant::new(&mut connection, number)).collect();
    await_condition("every node leads a partition", || {
        let led = leaders_per_node(&cluster);
        led.len() == 3 && led.iter().sum::<usize>() == 4
    });
    let request_ids = positions_and_request_ids_identify_their_partition(&cluster, &tenants);
    let written =
        || tenants.iter().map(|tenant| tenant.on_hand.load(Ordering::Relaxed)).sum::<i64>();
    let enough = AtomicBool::new(false);
    thread::scope(|scope| {
        for (turn, tenant) in tenants.iter().enumerate() {
            let (mut connection, enough) = (cluster.server(1 + turn % 2).connect(), &enough);
            scope.spawn(move || {
                while !enough.load(Ordering::Relaxed) {
                    tenant.put_one(&mut connection);
                }
            });
        }
        await_condition("every tenant can write", || written() >= WRITES);
        cluster.take(0).kill();
        let before = written();
        await_condition("every tenant can write again", || written() >= before + WRITES);
        enough.store(true, Ordering::Relaxed);
    });
    cluster.start_node(0);
    cluster.await_all_ready();
    for server in [0, 1, 2].map(|node| cluster.server(node)) {
        let mut connection = server.connect();
        for (tenant, request_id) in tenants.iter().zip(&request_ids) {
            // Node 0 has restarted since node 2 issued the id.
            connection.succeed(&tenant.of(outcome_of(request_id)));
            let shown = connection.succeed(&tenant.stock());
            assert_eq!(
                number(&shown["items"][0]["onHand"]),
                tenant.on_hand.load(Ordering::Relaxed),
                "{}",
                tenant.name
            );
        }
    }
    await_condition("every node leads a partition again", || leaders_per_node(&cluster).len() == 3);
    every_node_finds_a_tenant_in_its_assigned_partition(&cluster);
    a_node_with_another_number_of_partitions_does_not_start(&mut cluster);
    a_node_with_data_does_not_join_another_cluster(&cluster);
    a_removed_node_leaves_all_partitions(&cluster);
}

/// Returns the id of a request of each tenant.
fn positions_and_request_ids_identify_their_partition(
    cluster: &Cluster,
    tenants: &[Tenant],
) -> Vec<String> {
    let mut connection = cluster.server(2).connect();
    let mut request_ids = Vec::new();
    let mut partitions = Vec::new();
    for tenant in tenants {
        let reply = connection
            .request(&tenant.of(Request::post("/v1/products", &json!({ "skus": ["CPU"] }))));
        let token =
            reply.header("onebox-position").expect("every response has a position").to_owned();
        let id = request_id(&reply);
        for node in 0..3 {
            let outcome = cluster.server(node).connect().succeed(&tenant.of(outcome_of(id)));
            assert_eq!(outcome["outcome"], "TOOK_EFFECT", "{id} at node {node}");
        }
        request_ids.push(id.to_owned());
        partitions.push((
            token.split('-').nth(1).expect("a position contains its partition").to_owned(),
            token,
        ));
    }
    let first = &partitions[0];
    let other = partitions
        .iter()
        .position(|(partition, _)| *partition != first.0)
        .expect("the tenants are in several partitions");
    for (tenant, status) in [(&tenants[0], 200), (&tenants[other], 400)] {
        let reply = connection
            .request(&tenant.stock().with("Onebox-Read", format!("at-least {}", first.1)));
        assert_eq!(reply.status, status, "{reply}");
    }
    let unmet = connection.request(&Request::get("/v1/nothing"));
    let token = unmet.header("onebox-position").expect("every response has a position").to_owned();
    for tenant in tenants {
        let reply =
            connection.request(&tenant.stock().with("Onebox-Read", format!("at-least {token}")));
        assert_eq!(
            reply.status, 200,
            "a position from the gateway is valid for all partitions: {reply}"
        );
    }
    request_ids
}

/// Use a new connection to each node, and also a position that another node returned.
fn every_node_finds_a_tenant_in_its_assigned_partition(cluster: &Cluster) {
    let create = |connection: &mut Connection, name: &str, partition: u32| {
        connection.request(&Request::post(
            "/onebox/v1/tenants",
            &json!({ "name": name, "partition": partition }),
        ))
    };
    let partition_of = |token: &str| {
        u32::from_str_radix(token.split('-').nth(1).expect("a position contains its partition"), 16)
    };
    for place in 0..4 {
        // The names of the first two hash to partitions 0 and 1.
        let (name, partition) = (format!("placed-{place}"), (place + 1) % 4);
        let mut connection = cluster.server(0).connect();
        assert_eq!(create(&mut connection, &name, partition).status, 201);
        let again = create(&mut connection, &name, partition);
        assert_eq!(again.code(), "ALREADY_EXISTS", "{again}");
        let elsewhere = create(&mut cluster.server(1).connect(), &name, (partition + 1) % 4);
        let why = elsewhere.code();
        assert!(
            why == "ALREADY_EXISTS" || why == "FAILED_PRECONDITION",
            "a tenant cannot be created in a second partition: {elsewhere}"
        );
        let tenant = Tenant { name, on_hand: AtomicI64::new(0) };
        connection.succeed(&tenant.of(Request::post("/v1/products", &json!({ "skus": ["GPU"] }))));
        connection.succeed(
            &tenant
                .of(Request::post("/v1/locations", &json!({ "locations": [{"name": "shelf"}] }))),
        );
        tenant.put_one(&mut connection);
        let token = connection
            .request(&tenant.stock())
            .header("onebox-position")
            .expect("every response has a position")
            .to_owned();
        assert_eq!(partition_of(&token), Ok(partition), "{token}");
        let mut other = cluster.server(1).connect();
        let reply = other.request(&tenant.stock().with("Onebox-Read", format!("at-least {token}")));
        assert!(reply.status == 200 && number(&reply.json()["items"][0]["onHand"]) == 1, "{reply}");
        tenant.put_one(&mut cluster.server(2).connect());
        let twice =
            other.request(&Request::post("/onebox/v1/tenants", &json!({ "name": tenant.name })));
        assert_eq!(twice.code(), "ALREADY_EXISTS", "{twice}");
    }
    let nowhere = create(&mut cluster.server(0).connect(), "nowhere", 4);
    assert!(
        nowhere.code() == "INVALID_ARGUMENT"
            && nowhere.to_string().contains("there is no partition 4"),
        "{nowhere}"
    );
    for tenant in ["placed-0", "placed-1"] {
        let out = cluster.data(9).with_extension(tenant).display().to_string();
        cluster
            .operate(&["export", "--tenant", tenant, "--out", &out])
            .expect("the export finds the partition of the tenant");
    }
}

fn a_node_with_another_number_of_partitions_does_not_start(cluster: &mut Cluster) {
    let data = cluster.data(2);
    cluster.take(2).stop();
    let settings = [("ONEBOX_PEER_LISTEN", "127.0.0.1:0"), ("ONEBOX_PARTITIONS", "2")];
    let (code, log) = Server::spawn(&data, "127.0.0.1:0", &settings).exit();
    assert!(
        code == Some(1) && log.contains("the setting partitions is 2, but this cluster has 4"),
        "{log}"
    );
    cluster.start_node(2);
    cluster.await_all_ready();
}

fn a_node_with_data_does_not_join_another_cluster(cluster: &Cluster) {
    let alone = cluster.data(7);
    Server::start(&alone, &[("ONEBOX_PARTITIONS", "4")]).stop();
    let peers = cluster.server(0).peer_address().to_string();
    let settings = [("ONEBOX_PEER_LISTEN", "127.0.0.1:0"), ("ONEBOX_PEERS", &peers)];
    let (code, log) = Server::spawn(&alone, "127.0.0.1:0", &settings).exit();
    assert!(code == Some(1) && log.contains("is not empty"), "{log}");
}

fn a_removed_node_leaves_all_partitions(cluster: &Cluster) {
    await_condition("every node leads a partition", || leaders_per_node(cluster).len() == 3);
    let name = cluster.name(2);
    cluster.admin(&["remove", &name]).expect("two of three are a majority");
    let status = cluster.admin(&["status"]).expect("a node responds to the admin command");
    let votes = |line: &&str| line.contains(" voter ") || line.contains(" leader ");
    assert_eq!(
        status.lines().filter(votes).count(),
        8,
        "each of the four partitions has two voters left: {status}"
    );
    assert!(!status.lines().filter(votes).any(|line| line.starts_with(&name)), "{status}");
}

/// A node without a majority serves stale reads, and reads at a position that it has applied.
#[test]
fn a_node_without_a_majority_serves_stale_and_at_least_reads() {
    let _turn = exclusive_turn();
    let mut cluster = three_nodes("reads");
    let mut connection = cluster.server(2).connect();
    let tenant = Tenant::new(&mut connection, 1);
    tenant.put_one(&mut connection);
    let token = connection
        .request(&tenant.stock())
        .header("onebox-position")
        .expect("every response has a position")
        .to_owned();
    let (place, index) = token.rsplit_once('-').expect("a position contains a log index");
    let index =
        u64::from_str_radix(index, 16).expect("a position ends with a hexadecimal log index");
    let ahead = format!("at-least {place}-{:x}", index + 1_000);
    let reached = format!("at-least {token}");
    assert_eq!(
        connection.request(&tenant.stock().with("Onebox-Read", reached.clone())).status,
        200,
        "the node applies the position"
    );
    (0..2).for_each(|node| cluster.take(node).kill());
    for (read, status) in [
        ("stale", 200),
        (reached.as_str(), 200),
        (ahead.as_str(), 504),
        ("linearizable", 504),
        ("newest", 400),
    ] {
        let reply = connection
            .request(&tenant.stock().with("Onebox-Read", read).with("Onebox-Timeout", "400ms"));
        assert_eq!(reply.status, status, "{read}: {reply}");
        if status == 200 {
            assert_eq!(number(&reply.json()["items"][0]["onHand"]), 1, "{read}");
        }
    }
}
