//! The first start of nodes, and the start of a node whose data directory is lost. Every node
//! always starts with the same command line, and only `cluster init` creates a cluster.

use std::time::Duration;

use serde_json::json;
use test_harness::{Cluster, Server, TestFolder, await_condition, delayed};

use crate::exclusive_turn;
use crate::setup::client::{Connection, Reply, Request, is_ready, number};
use crate::setup::server::{command, serve_command};

/// Returns three nodes with fixed addresses, and thus with fixed command lines.
fn fixed_nodes(name: &str) -> Cluster {
    Cluster::new(&TestFolder::new(name), command(&[])).with_reserved_ports()
}

fn start(nodes: &Cluster, node: usize) -> Server {
    Server::run(nodes.node_command(node, nodes.command()))
}

fn send(nodes: &Cluster, node: usize, request: &Request) -> Reply {
    let mut connection = None;
    await_condition("the node listens", || {
        connection = Connection::open(nodes.addresses(node).client).ok();
        connection.is_some()
    });
    connection.expect("the connection is open").request(request)
}

/// Waits until a node is not ready for a reason that contains `words`. It refuses writes then.
fn await_not_ready(nodes: &Cluster, node: usize, words: &str) {
    await_condition(words, || {
        let health = send(nodes, node, &Request::get("/health/ready"));
        assert_eq!(health.status, 503, "{health}");
        health.to_string().contains(words)
    });
    let refused = send(nodes, node, &put(1));
    assert!(refused.status == 503 && refused.code() == "UNAVAILABLE", "{refused}");
    assert_eq!(send(nodes, node, &Request::get("/health/live")).status, 200);
}

fn await_ready(nodes: &Cluster, node: usize) {
    await_condition("the node is ready", || is_ready(nodes.addresses(node).client));
}

/// Writes through a node as soon as it accepts a write. The other nodes must show the write.
fn write_through(nodes: &Cluster, node: usize, stock: i64) {
    await_condition("the node accepts a write", || {
        let written = Connection::open(nodes.addresses(node).client)
            .and_then(|mut connection| connection.send(&put(stock)));
        written.is_ok_and(|reply| {
            // A node of another cluster would not have the location.
            assert!(reply.status == 200 || reply.status >= 500, "{reply}");
            reply.status == 200
        })
    });
    for other in 0..3 {
        await_ready(nodes, other);
        let shown = send(nodes, other, &Request::get("/v1/locations/2/stock")).json();
        assert_eq!(number(&shown["items"][0]["onHand"]), stock, "at node {other}: {shown}");
    }
}

/// Adds one to the stock, which is `stock` afterwards. Has an effect only once.
fn put(stock: i64) -> Request {
    Request::post("/v1/locations/2/stock", &json!({ "product": "1", "change": "1" }))
        .keyed(format!("put {stock}"))
}

#[test]
fn only_the_node_with_data_creates_the_cluster() {
    let nodes = fixed_nodes("init-with-data");
    let single =
        Server::run(serve_command(&nodes.data(0), &nodes.addresses(0).client.to_string(), &[]));
    await_ready(&nodes, 0);
    let create = Request::post("/onebox/v1/tenants", &json!({ "name": "acme" }));
    assert_eq!(send(&nodes, 0, &create).status / 100, 2);
    drop(single);

    let _servers = [0, 1, 2].map(|node| start(&nodes, node));
    let advice =
        format!("to create one, run 'inventory cluster init --at {}'", nodes.addresses(0).peer);
    await_not_ready(&nodes, 1, &advice);
    let refusal = nodes.admin_at(1, &["init"]).expect_err("the cluster would be empty");
    assert!(refusal.contains(&format!("{} has data", nodes.addresses(0).peer)), "{refusal}");
    nodes.admin_at(0, &["init"]).expect("the node with the data creates the cluster");
    await_ready(&nodes, 1);
    let request = Request::get("/onebox/v1/events").with("Onebox-Tenant", "acme");
    await_condition("the other node has the tenant's history", || {
        let events = send(&nodes, 1, &request);
        assert!(matches!(events.status, 200 | 503), "{events}");
        events.status == 200
    });
}

/// Timeline to avoid:
///
/// 1. The data directory of a node is lost, or its volume is not mounted.
/// 2. The node starts with its usual command line, and creates a second cluster.
/// 3. It acknowledges writes that the other nodes never get.
#[test]
fn a_node_whose_data_is_lost_joins_its_cluster_and_creates_none() {
    let _turn = exclusive_turn();
    let nodes = fixed_nodes("lost-data");
    let mut servers: Vec<Server> = (0..3).map(|node| start(&nodes, node)).collect();
    (0..3).for_each(|node| await_not_ready(&nodes, node, "cluster init --at"));
    nodes.admin_at(0, &["init"]).expect("the nodes are new");
    for node in 0..3 {
        await_ready(&nodes, node);
    }
    for server in &servers[1..] {
        server.await_voter();
    }
    for (path, body) in [
        ("/v1/products", json!({ "skus": ["GPU"] })),
        ("/v1/locations", json!({ "locations": [{ "name": "shelf" }] })),
    ] {
        let added = send(&nodes, 0, &Request::post(path, &body));
        assert_eq!(added.status, 200, "{added}");
    }
    write_through(&nodes, 0, 1);

    // The others run.
    servers.remove(0).kill();
    std::fs::remove_dir_all(nodes.data(0)).expect("the data can be removed");
    servers.insert(0, start(&nodes, 0));
    write_through(&nodes, 0, 2);
    servers[0].await_line("removed the node that this node replaces");

    // The others do not run, so that the node cannot find its cluster.
    servers.drain(..).for_each(Server::kill);
    std::fs::remove_dir_all(nodes.data(0)).expect("the data can be removed");
    servers.push(start(&nodes, 0));
    await_not_ready(&nodes, 0, "cannot reach all of its peers");
    let refused =
        nodes.admin_at(0, &["init"]).expect_err("the unreachable nodes may belong to a cluster");
    assert!(refused.contains("which may belong to a cluster"), "{refused}");
    servers.extend([start(&nodes, 1), start(&nodes, 2)]);
    write_through(&nodes, 0, 3);
    servers[0].await_line("removed the node that this node replaces");

    let status = nodes.admin_at(1, &["status"]).expect("the node runs");
    let votes = status.matches(" voter ").count() + status.matches(" leader ").count();
    assert!(votes == 3 && !status.contains("unreachable"), "{status}");
}

#[test]
fn a_cluster_is_created_once() {
    let _turn = exclusive_turn();
    let nodes = fixed_nodes("create-once");
    // The harness must wait for a slow node. Otherwise `init` would report that node as missing.
    let slow = delayed(&nodes.node_command(1, nodes.command()), Duration::from_secs(1));
    let mut servers = vec![start(&nodes, 0), Server::run(slow)];
    await_not_ready(&nodes, 0, "cannot reach all of its peers");
    let refused = nodes.admin_at(0, &["init"]).expect_err("one of the nodes is not running");
    assert!(refused.contains(&nodes.addresses(2).peer) && refused.contains("--force"), "{refused}");
    let refused = nodes
        .admin_at(0, &["init", "--force", "--partitions", "40"])
        .expect_err("the number of partitions is too large");
    assert!(refused.contains("for each of the 40 partitions"), "{refused}");
    let created =
        nodes.admin_at(0, &["init", "--force", "--partitions", "3"]).expect("the nodes are new");
    assert!(created.contains("with 3 partitions"), "{created}");
    for node in [0, 1] {
        await_condition("the second node joins", || {
            // A node that joins at this moment closes the connection.
            let refused = nodes
                .admin_at(node, &["init", "--force"])
                .expect_err("the nodes already belong to a cluster");
            refused.contains("belongs to the cluster")
                && !refused.contains("joins it automatically")
        });
    }
    // A new node whose peers belong to a cluster joins it, whatever an operator does.
    servers.push(start(&nodes, 2));
    await_condition("the third node listens", || {
        let refused = nodes
            .admin_at(2, &["init", "--force"])
            .expect_err("the nodes already belong to a cluster");
        refused.contains("belongs to the cluster")
    });
    servers[1..].iter().for_each(Server::await_voter);
    let name = created.split(' ').nth(3).expect("the output contains the id of the cluster");
    for node in 0..3 {
        let status = nodes.admin_at(node, &["status"]).expect("the node runs");
        assert!(status.contains(name) && status.contains("partition 2 of 3"), "{status}");
    }
}

#[test]
fn a_deployment_creates_one_cluster_and_removes_or_stops_no_node_that_is_needed() {
    let _turn = crate::turn();
    let nodes = fixed_nodes("deployment");
    let succeeds = |node: usize, words: &[&str], expected: &str| {
        let printed = nodes.admin_at(node, words).unwrap();
        assert!(printed.contains(expected), "{printed}");
    };
    let times_out = |words: &[&str], expected: &str| {
        let error = nodes.admin_at(0, &[words, &["1s"]].concat()).unwrap_err();
        assert!(error.contains("timed out") && error.contains(expected), "{error}");
    };
    let mut servers = vec![start(&nodes, 0), start(&nodes, 1)];
    await_not_ready(&nodes, 0, "cannot reach all of its peers");
    times_out(&["init", "--wait"], "may belong to a cluster");
    servers.push(start(&nodes, 2));
    succeeds(0, &["init", "--wait", "1m"], "created the cluster");
    succeeds(1, &["init", "--wait", "1m"], "exists already");
    for server in &servers[1..] {
        server.await_voter();
    }
    succeeds(0, &["wait"], "is healthy");
    succeeds(0, &["wait", "--may-stop"], "may stop");

    servers.remove(2).kill();
    let [first, second, lost] = [0, 1, 2].map(|node| &nodes.addresses(node).peer);
    // A slow machine can add an election, which is another reason to wait.
    times_out(&["wait", "--timeout"], "in partition 0");
    times_out(&["wait", "--may-stop", "--timeout"], &format!("{lost} is unreachable"));
    times_out(&["shrink", "--keep", &format!("{first},{lost}"), "--timeout"], "in partition 0");
    times_out(&["shrink", "--keep", &format!("{first},{second}x"), "--timeout"], "no member has");

    // The command also removes the node through which it has reached the cluster.
    succeeds(0, &["shrink", "--keep", second], &format!("at {first}\ndone"));
    succeeds(1, &["wait"], "is healthy");
    succeeds(1, &["wait", "--may-stop"], "may stop");
}
