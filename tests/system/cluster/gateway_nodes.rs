//! Gateway nodes serve the whole API without data, and follow the changes of their cluster.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition, succeed};

use crate::api::events::Stream;
use crate::api::headers::{add_product_and_location, outcome_of, put, request_id};
use crate::cluster::membership::SetOnDrop;
use crate::setup::client::{Request, text};
use crate::setup::cluster::three_nodes;
use crate::setup::server::{InventoryServer, command};
use crate::setup::worker::{Step, Worker};
use crate::turn;

pub(crate) fn start_gateway(peer: &Server, settings: &[(&str, &str)]) -> Server {
    Server::gateway(command(settings), peer)
}

pub(crate) fn await_reason(gateway: &Server, words: &str) {
    await_condition(words, || {
        let reply = gateway.connect().send(&Request::get("/health/ready"));
        reply.is_ok_and(|reply| text(&reply.json()["reason"]).contains(words))
    });
}

/// Starts a node that waits for `cluster init`.
fn start_node(data: &std::path::Path, peer_listen: &str) -> Server {
    let settings = [("ONEBOX_PEER_LISTEN", peer_listen), ("ONEBOX_PARTITIONS", "2")];
    Server::spawn(data, "127.0.0.1:0", &settings)
}

#[test]
fn requests_and_streams_survive_a_killed_leader_and_a_new_member() {
    let _turn = turn();
    let mut cluster = three_nodes("gateway-failover");
    let leader = cluster.leading();
    let gateway = start_gateway(cluster.server(leader), &[]).until_ready();
    let mut connection = gateway.connect();
    let (product, location) = add_product_and_location(&mut connection, "GPU");
    let mut live = Stream::open(gateway.address(), &format!("/v1/locations/{location}/stock"), "");
    assert_eq!(live.next().1["items"][0], Value::Null);
    let mut events = Stream::open(gateway.address(), "/onebox/v1/events", "");

    let mut workers = [0, 1, 2, 3].map(|number| Worker::new(&mut connection, number, 1));
    let (responses, enough) = (AtomicU64::new(0), AtomicBool::new(false));
    let await_responses = || {
        let wanted = responses.load(Ordering::Relaxed) + 100;
        await_condition("workers get responses", || responses.load(Ordering::Relaxed) >= wanted);
    };
    let killed = cluster.name(leader);
    thread::scope(|scope| {
        for worker in &mut workers {
            scope.spawn(|| {
                let mut connection = gateway.connect();
                while !enough.load(Ordering::Relaxed) {
                    let step = worker.step(&mut connection);
                    assert_ne!(step, Step::ServerStopped, "{}", worker.ended_by);
                    responses.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        let _end = SetOnDrop(&enough);
        await_responses();
        cluster.take(leader).kill();
        await_responses();
    });

    // The only configured peer is gone, and the next leader is younger than the gateway.
    cluster.admin(&["remove", &killed]).expect("the node is removed");
    let new = cluster.grow();
    cluster.server(new).await_voter();
    cluster.admin(&["transfer", &cluster.name(new)]).expect("the new node leads");
    let mut connection = gateway.connect();
    for worker in &mut workers {
        worker.compare(&mut connection);
    }
    put(&mut connection, location, product, 987_654);
    assert_eq!(live.next().1["items"][0]["onHand"], "987654");
    for sequence in 1.. {
        let event = events.next().1;
        assert_eq!(event["sequence"], format!("{sequence}"));
        if event["data"]["onHand"] == "987654" {
            break;
        }
    }
    gateway.stop();
}

#[test]
fn a_gateway_waits_for_its_cluster_and_serves_the_routes_of_the_platform() {
    let _turn = turn();
    let folder = TestFolder::new("gateway-api");
    let node = start_node(&folder.join("first"), "127.0.0.1:0");
    let gateway = start_gateway(&node, &[]);
    await_reason(&gateway, "belongs to no cluster yet");
    node.create_cluster(command(&[]));
    gateway.await_ready();
    check_api_keys(&gateway, &node);
    // Some of these tenants are outside their home partition.
    for (tenant, partition) in [("a", 0), ("b", 0), ("c", 1), ("d", 1)] {
        let body = json!({ "name": tenant, "partition": partition });
        gateway.connect().succeed(&Request::post("/onebox/v1/tenants", &body));
        check_tenant(&gateway, &node, tenant);
    }

    // A restore also puts another cluster at the same address.
    let address = node.peer_address().to_string();
    node.kill();
    let node = start_node(&folder.join("second"), &address);
    await_reason(&gateway, "no leader; not connected");
    assert!(!gateway.is_ready());
    node.create_cluster(command(&[]));
    await_condition("the gateway serves the new cluster", || gateway.is_ready());
    check_tenant(&gateway, &node, "default");
}

fn check_api_keys(gateway: &Server, node: &Server) {
    let keys = |words: &[&str]| {
        let at = node.peer_address().to_string();
        succeed(command(&[]).arg("keys").args(words).args(["--at", &at])).trim().to_owned()
    };
    let token = keys(&["create", "shop"]);
    let status = |path| {
        let request = Request::get(path).with("Authorization", format!("Bearer {token}"));
        gateway.connect().request(&request).status
    };
    await_condition("the gateway accepts the key", || status("/v1/locations/0") == 200);
    assert_eq!(status("/onebox/v1/events"), 403);
    keys(&["revoke", token.split('_').nth(1).expect("a token contains its id")]);
    await_condition("the gateway rejects the key", || status("/v1/locations/0") == 401);
}

fn check_tenant(gateway: &Server, node: &Server, tenant: &str) {
    let send = |to: &Server, request: Request| {
        let reply = to.connect().request(&request.with("Onebox-Tenant", tenant));
        assert!(reply.status < 300, "{reply}");
        reply
    };
    let header = format!("Onebox-Tenant: {tenant}\r\n");
    let mut live = Stream::open(gateway.address(), "/v1/locations/0", &header);
    live.next();
    let body = json!({ "locations": [{ "name": "Shelf" }] });
    let add = Request::post("/v1/locations", &body).keyed("first");
    let added = send(gateway, add.clone());
    for server in [gateway, node] {
        assert_eq!(send(server, outcome_of(request_id(&added))).json()["response"], added.json());
    }
    assert!(send(node, add).repeated());
    assert!(live.next().1.to_string().contains("Shelf"));
    let position = added.header("onebox-position").expect("a response has a position");
    let read = send(gateway, Request::get("/v1/locations/0").with("Onebox-At-Least", position));
    assert!(read.json().to_string().contains("Shelf"));

    let path = "/onebox/v1/subscriptions/work";
    let create = Request::post(path, &json!({ "start": "beginning" }));
    send(gateway, Request { method: "PUT", ..create });
    let pulled = send(gateway, Request::post(format!("{path}:pull"), &json!({}))).json();
    let events = send(node, Request::get("/onebox/v1/events")).json();
    assert_eq!(pulled["events"][0], events["events"][0]);
    let invalid = Request::get("/onebox/v1/events?after=x");
    assert_eq!(gateway.connect().request(&invalid).status, 400);
}

#[test]
fn a_gateway_needs_peers_and_a_permission_for_clear_text() {
    for (peers, error) in [("", "set peers"), ("db", "and a port"), ("db:7400", "clear text")] {
        let mut command = command(&[]);
        command.args(["gateway", "--listen", "127.0.0.1:0", "--peers", peers]);
        let (code, log) = Server::run(command).exit();
        assert!(code == Some(1) && log.contains(error), "{log}");
    }
}
