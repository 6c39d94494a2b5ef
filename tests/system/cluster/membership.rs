//! A cluster of three nodes under load: no request fails when the leader is killed or stopped, and
//! a lost node can be replaced.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use serde_json::json;
use test_harness::{Cluster, Server, TestFolder, await_condition};

use crate::cluster::gateway_nodes::{await_reason, start_gateway};
use crate::setup::client::{Connection, Request};
use crate::setup::cluster::{three_nodes, three_partitioned_nodes};
use crate::setup::server::{InventoryServer, command};
use crate::setup::worker::{Step, Worker};
use crate::{responses_per_phase, turn};

/// The number of workers on each node that does not fail.
const WORKERS: usize = 6;

/// Sets a flag when it is dropped.
pub(crate) struct SetOnDrop<'a>(pub(crate) &'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Runs workers on nodes 1 and 2 during a failure. No request may fail. Then compares the data
/// on every running node with the responses that the workers received.
fn run_load_during(cluster: &mut Cluster, turn: usize, failure: impl FnOnce(&mut Cluster)) {
    let addresses: Vec<SocketAddr> = [1, 2].map(|number| cluster.server(number).address()).to_vec();
    let mut connection = Connection::open(addresses[0]).expect("a ready node accepts connections");
    let mut workers: Vec<Worker> = (0..2 * WORKERS)
        .map(|number| Worker::new(&mut connection, 100 * turn + number, turn as u64))
        .collect();
    let (answers, enough) = (AtomicU64::new(0), AtomicBool::new(false));
    thread::scope(|scope| {
        for (number, worker) in workers.iter_mut().enumerate() {
            let (address, answers, enough) = (addresses[number % 2], &answers, &enough);
            scope.spawn(move || {
                let mut connection =
                    Connection::open(address).expect("a ready node accepts connections");
                while !enough.load(Ordering::Relaxed) {
                    let step = worker.step(&mut connection);
                    assert_ne!(
                        step,
                        Step::ServerStopped,
                        "a running node stopped serving: {}",
                        worker.ended_by
                    );
                    answers.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        // Stops the workers even if this thread panics, because the scope waits for them.
        let _end = SetOnDrop(&enough);
        await_condition("the workers receive responses", || {
            answers.load(Ordering::Relaxed) >= responses_per_phase()
        });
        failure(cluster);
        let before = answers.load(Ordering::Relaxed);
        await_condition("the workers receive responses after the failure", || {
            answers.load(Ordering::Relaxed) >= before + responses_per_phase()
        });
    });
    for server in cluster.servers() {
        server.await_ready();
        let mut connection = server.connect();
        for worker in &mut workers {
            worker.compare(&mut connection);
        }
    }
}

#[test]
fn no_request_fails_when_the_leader_is_killed() {
    let _turn = turn();
    let mut cluster = three_nodes("cluster-kill");
    run_load_during(&mut cluster, 1, |cluster| cluster.take(0).kill());
    cluster.start_node(0);
    run_load_during(&mut cluster, 2, |_| {});
    cluster.await_all_ready();
}

#[test]
fn no_request_fails_when_the_leader_is_shut_down_and_restarted() {
    let _turn = turn();
    let mut cluster = three_nodes("cluster-stop");
    run_load_during(&mut cluster, 1, |cluster| {
        cluster.take(0).stop();
        cluster.start_node(0);
    });
    let leader = cluster.leader();
    let others: Vec<String> = cluster
        .admin(&["status"])
        .expect("a node responds to the admin command")
        .lines()
        .filter(|line| line.contains(" voter "))
        .map(|line| line[..16].trim().to_owned())
        .collect();
    assert_eq!(others.len(), 2);
    run_load_during(&mut cluster, 2, |cluster| {
        cluster.admin(&["transfer", &others[0]]).expect("a connected voter can become the leader");
        assert_eq!(
            cluster.leader(),
            others[0],
            "the transfer is complete when the command returns"
        );
    });
    assert_ne!(cluster.leader(), leader);
}

#[test]
fn a_node_that_lost_its_disk_is_replaced_under_load() {
    let _turn = turn();
    let mut cluster = three_nodes("cluster-replace");
    run_load_during(&mut cluster, 1, |cluster| {
        let lost = cluster.admin(&["status"]).expect("a node responds to the admin command");
        cluster.take(0).kill();
        std::fs::remove_dir_all(cluster.data(0)).expect("the data can be removed");
        await_condition("another node is the leader", || cluster.server(1).is_ready());
        let known = cluster.admin(&["status"]).expect("a node responds to the admin command");
        let gone = known
            .lines()
            .find(|line| line.contains("unreachable"))
            .unwrap_or_else(|| panic!("{lost}{known}"));
        let gone = gone[..16].trim().to_owned();
        cluster.admin(&["remove", &gone]).expect("two of three are a majority");
        cluster.start_node(0);
        cluster.server(0).await_voter();
        let status = cluster.admin(&["status"]).expect("a node responds to the admin command");
        assert!(!status.lines().any(|line| line.starts_with(&gone)), "{status}");
        assert_eq!(
            status.matches(" voter ").count() + status.matches(" leader ").count(),
            3,
            "{status}"
        );
    });
}

#[test]
fn a_removed_node_can_be_added_again_under_load() {
    let _turn = turn();
    let mut cluster = three_nodes("cluster-again");
    // Make this node the leader, and use another node for the admin commands.
    let node = cluster.name(1);
    cluster.admin(&["transfer", &node]).expect("a connected voter can become the leader");
    let is = |cluster: &Cluster, what: &str| {
        let status = cluster.admin(&["status"]).expect("a node responds to the admin command");
        status.lines().any(|line| line.starts_with(&node) && line.contains(what))
    };
    run_load_during(&mut cluster, 1, |cluster| {
        cluster.admin(&["remove", &node]).expect("two of three are a majority");
        // The node that reports the status can be behind the leader.
        let await_role = |cluster: &Cluster, role| await_condition(role, || is(cluster, role));
        await_role(cluster, " not a member ");
        await_condition("the removed node reports that it is not ready", || {
            let reply = cluster.server(1).connect().request(&Request::get("/health/ready"));
            reply.status == 503 && reply.to_string().contains("removed from its cluster")
        });
        // The new leader may not be connected to the removed node yet.
        await_condition("a running node can be added again", || {
            cluster.admin(&["add", &node]).is_ok()
        });
        await_role(cluster, " learner ");
        cluster.admin(&["add", &node]).expect("a repeated command succeeds");
        assert!(is(cluster, " learner "));
        await_condition("the node can be promoted", || cluster.admin(&["promote", &node]).is_ok());
        await_role(cluster, " voter ");
    });
    cluster.await_all_ready();
}

#[test]
fn the_creator_of_a_cluster_votes_again_after_its_removal_and_addition() {
    let _turn = turn();
    let mut cluster = three_nodes("cluster-creator");
    let node = cluster.name(0);
    for verb in ["remove", "add"] {
        await_condition(verb, || cluster.admin(&[verb, &node]).is_ok());
    }
    cluster.server(0).await_line(&format!(r#""learners":"{node}","in_progress":false"#));
    cluster.take(0).stop();
    cluster.start_node(0);
    cluster.server(0).await_voter();
    assert!(!cluster.admin(&["status"]).unwrap().contains(" learner "));
}

/// Race to avoid: the node restarts under its old id, has lost entries that it acknowledged, and
/// votes.
#[test]
fn a_node_without_its_log_does_not_start() {
    let _turn = turn();
    let mut cluster = three_partitioned_nodes("cluster-gone", "2");
    cluster.take(2).stop();
    let part = cluster.data(2).join("partition-1");
    std::fs::remove_dir_all(&part).expect("the data can be removed");
    let peers = cluster.server(0).peer_address().to_string();
    let settings = [("ONEBOX_PEER_LISTEN", "127.0.0.1:0"), ("ONEBOX_PEERS", peers.as_str())];
    for _ in 0..2 {
        let (code, log) = Server::spawn(&cluster.data(2), "127.0.0.1:0", &settings).exit();
        assert!(
            code == Some(1) && log.contains("partition-1/log") && log.contains("must not vote"),
            "{log}"
        );
    }
    // Nothing was flushed, so the checkpoint looks like that of a new node.
    let alone = cluster.folder.join("alone");
    for _ in 0..2 {
        Server::start(&alone, &[]).kill();
    }
    std::fs::remove_dir_all(alone.join("log")).expect("the log can be removed");
    let (code, log) = Server::spawn(&alone, "127.0.0.1:0", &[]).exit();
    assert!(code == Some(1) && log.contains("put it back"), "{log}");
}

#[test]
fn dangerous_admin_commands_are_rejected_with_a_reason() {
    let _turn = turn();
    let mut cluster = three_nodes("cluster-refuse");
    let words = cluster.admin(&["remove", "1234"]).expect_err("no node has this id");
    assert!(words.contains("1234"), "{words}");
    let words = cluster.admin(&["add", "1234"]).expect_err("no node has this id");
    assert!(words.contains("node 1234 is not connected"), "{words}");
    // Replacing a voter by another voter would leave fewer voters.
    let (one, other) = (cluster.name(1), cluster.name(2));
    let words = cluster.admin(&["replace", &one, &other]).expect_err("both nodes are voters");
    assert!(
        words.contains("is a voter already") && words.contains("only 2 of 3 voters"),
        "{words}"
    );
    // A node with data of its own must not join another cluster.
    let alone = cluster.folder.join("alone");
    Server::start(&alone, &[]).stop();
    let peers = cluster.server(0).peer_address().to_string();
    let settings = [("ONEBOX_PEER_LISTEN", "127.0.0.1:0"), ("ONEBOX_PEERS", &peers)];
    let (code, log) = Server::spawn(&alone, "127.0.0.1:0", &settings).exit();
    assert!(code == Some(1) && log.contains("is not empty"), "{log}");
    // A cluster node that starts as a single node would fork the cluster.
    let node = cluster.data(2);
    cluster.take(2).stop();
    let (code, log) = Server::spawn(&node, "127.0.0.1:0", &[]).exit();
    assert!(code == Some(1) && log.contains("belongs to a node of a cluster"), "{log}");
    // The address for clients instead of the address for nodes.
    let new = cluster.folder.join("new");
    let callers = cluster.server(0).address().to_string();
    let settings = [("ONEBOX_PEER_LISTEN", "127.0.0.1:0"), ("ONEBOX_PEERS", &callers)];
    Server::spawn(&new, "127.0.0.1:0", &settings)
        .await_line("does not accept connections of nodes");
}

#[test]
fn export_replace_and_drain_work_on_a_running_cluster() {
    let _turn = turn();
    let mut cluster = three_nodes("cluster-operate");
    let mut connection = cluster.server(1).connect();
    for number in 0..40 {
        connection
            .succeed(&Request::post("/v1/products", &json!({ "skus": [format!("sku {number}")] })));
    }
    let mut states = Vec::new();
    await_condition("all nodes show the same state", || {
        let status = cluster.admin(&["status"]).expect("a node responds to the admin command");
        let of_nodes = status
            .lines()
            .skip(2)
            .map(|line| line.split_whitespace().nth(3).unwrap_or_default().to_owned());
        states = of_nodes.collect::<Vec<_>>();
        states.len() == 3 && states.iter().all(|state| *state == states[0])
    });
    assert_ne!(u64::from_str_radix(&states[0], 16), Ok(0), "the state is not empty");
    let exported = cluster.folder.join("export.db");
    let path = exported.display().to_string();
    cluster.operate(&["export", "--out", &path]).expect("any node can send the state");
    assert!(!std::path::Path::new(&format!("{path}.data")).exists());
    let database = rusqlite::Connection::open(&exported).expect("the export is a SQLite database");
    let products: i64 = database
        .query_row("select count(*) from products", [], |row| row.get(0))
        .expect("the database has the table products");
    assert_eq!(products, 40);

    // Of two nodes on one host, only one becomes a voter, unless the operator forces it.
    let host = cluster.name(0);
    cluster.take(0).stop();
    cluster.start_node_with(0, command(&[("ONEBOX_HOST", "rack-1")]));
    cluster.await_all_ready();
    assert_eq!(cluster.name(0), host);
    cluster.start_node_with(3, command(&[("ONEBOX_HOST", "rack-1")]));
    cluster.server(3).await_line("as the voter");
    let new = cluster.name(3);
    let words =
        cluster.admin(&["promote", &new]).expect_err("the node is on the same host as a voter");
    assert!(words.contains("rack-1") && words.contains("--same-host"), "{words}");
    let words = cluster.admin(&["replace", &new, &new]).expect_err("a node cannot replace itself");
    assert!(words.contains("cannot replace itself"), "{words}");
    cluster.admin(&["promote", &new, "--same-host"]).expect("--same-host allows the promotion");

    // Replace a node, then stop one with an admin command.
    let old = cluster.name(1);
    cluster.admin(&["replace", &old, &new]).expect("the other nodes are a majority");
    cluster.take(1).kill();
    let status = cluster.admin(&["status"]).expect("a node responds to the admin command");
    assert!(!status.contains(&old), "{old}:\n{status}");
    let leaving = cluster.name(2);
    cluster.admin(&["drain", &leaving]).expect("the node can be drained");
    let (code, log) = cluster.take(2).exit();
    assert!(code == Some(0) && log.contains("an admin command stops this node"), "{log}");
    cluster.await_all_ready();
}

/// Creates a certificate authority and a certificate for each node on loopback. Returns the
/// settings of each node.
pub(crate) fn certificates(folder: &TestFolder, nodes: usize) -> Vec<[(&'static str, String); 3]> {
    certificates_for(folder, &vec!["127.0.0.1"; nodes])
}

/// Like [`certificates`], with the hosts of each certificate, separated by commas.
fn certificates_for(folder: &TestFolder, hosts: &[&str]) -> Vec<[(&'static str, String); 3]> {
    let write = |name: String, text: String| {
        let path = folder.join(&name);
        std::fs::write(&path, text).expect("a file can be written");
        path.display().to_string()
    };
    let key = KeyPair::generate().expect("a key pair can be generated");
    let mut authority = CertificateParams::new(Vec::new()).expect("an authority needs no names");
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let signed =
        authority.self_signed(&key).expect("the authority can sign its own certificate").pem();
    let issuer = Issuer::new(authority, key);
    let of_node = |node: usize| {
        let key = KeyPair::generate().expect("a key pair can be generated");
        let names: Vec<String> = hosts[node].split(',').map(str::to_owned).collect();
        let mut params = CertificateParams::new(names).expect("the address is valid");
        // With the name of the authority, the certificate would look self-signed.
        params.distinguished_name.push(DnType::CommonName, "node");
        let certificate =
            params.signed_by(&key, &issuer).expect("the authority can sign the certificate").pem();
        [
            ("ONEBOX_PEER_TLS_AUTHORITY", write(format!("authority-{node}.pem"), signed.clone())),
            ("ONEBOX_PEER_TLS_CERTIFICATE", write(format!("node-{node}.pem"), certificate)),
            ("ONEBOX_PEER_TLS_KEY", write(format!("node-{node}.key"), key.serialize_pem())),
        ]
    };
    (0..hosts.len()).map(of_node).collect()
}

#[test]
fn nodes_with_tls_connect_only_to_nodes_with_a_valid_certificate() {
    let _turn = turn();
    let folder = TestFolder::new("cluster-tls");
    let ours = certificates(&folder, 2);
    let settings = |tls: &[(&'static str, String)], peers: &str| {
        let mut settings: Vec<(&'static str, String)> = tls.to_vec();
        settings.extend([
            ("ONEBOX_PEER_LISTEN", "127.0.0.1:0".to_owned()),
            ("ONEBOX_PEERS", peers.to_owned()),
        ]);
        settings
    };
    let start = |name: &str, settings: &[(&'static str, String)]| {
        let settings: Vec<(&str, &str)> =
            settings.iter().map(|(name, value)| (*name, &value[..])).collect();
        Server::spawn(&folder.join(name), "127.0.0.1:0", &settings)
    };
    let first = start("first", &settings(&ours[0], ""));
    let tls: Vec<(&str, &str)> = ours[0].iter().map(|(name, file)| (*name, &file[..])).collect();
    first.create_cluster(command(&tls));
    let at = first.peer_address().to_string();
    let second = start("second", &settings(&ours[1], &at));
    second.await_voter();
    let clear = start("clear", &settings(&[], &at));
    clear.await_line("this node does not use TLS, and the other may require it");
    // A certificate of the same authority, but for a host that is not in the list.
    let mut strict = settings(&ours[1], &at);
    strict.push(("ONEBOX_PEER_TLS_NAMES", "db-1.example, db-2.example".to_owned()));
    let strict = start("strict", &strict);
    strict.await_line("serving ");
    let denied = command(&tls)
        .args(["cluster", "status", "--at", &strict.peer_address().to_string()])
        .output()
        .expect("the command can be started");
    let error = String::from_utf8_lossy(&denied.stderr);
    assert!(error.contains("peer_tls.names"), "{error}");
    // Its port for peers also refuses its own certificate, so an operation must not use that port.
    let list = || command(&[]).args(["keys", "list", "--at", strict.url().as_str()]).output();
    await_condition("a verb works at its URL", || list().is_ok_and(|it| it.status.success()));
    let others = TestFolder::new("cluster-tls-others");
    let stranger = start("stranger", &settings(&certificates(&others, 1)[0], &at));
    stranger.await_line("its certificate may be signed by another authority");
    await_condition("both nodes are ready", || first.is_ready() && second.is_ready());
}

#[test]
fn a_certificate_proves_only_the_nodes_of_its_hosts() {
    let _turn = turn();
    let folder = TestFolder::new("cluster-identity");
    let hosts = ["127.0.0.1", "127.0.0.2", "127.0.0.1,127.0.0.2", "stranger.example"];
    let files = certificates_for(&folder, &hosts);
    let [one, two, both, stranger] =
        [0, 1, 2, 3].map(|index| files[index].each_ref().map(|(name, file)| (*name, &file[..])));
    let start = |name: &str, tls: &[(&str, &str)], listen: &str, peers: &str| {
        let settings = [tls, &[("ONEBOX_PEER_LISTEN", listen), ("ONEBOX_PEERS", peers)]].concat();
        Server::spawn(&folder.join(name), "127.0.0.1:0", &settings)
    };
    let first = start("first", &one, "127.0.0.1:0", "127.0.0.2:1");
    first.await_line("not ready");
    let at = first.peer_address().to_string();
    let admin = |tls: &[(&str, &str)], words: &[&str]| {
        let output = command(tls).arg("cluster").args(words).args(["--at", &at]).output();
        let output = output.expect("the command can be started");
        (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let check_denied = |words: &[&str]| {
        let (succeeded, error) = admin(&stranger, words);
        assert!(!succeeded && error.contains("for no host of this cluster"), "{error}");
    };
    check_denied(&["init", "--force"]);
    let (succeeded, error) = admin(&one, &["init", "--force"]);
    assert!(succeeded, "{error}");
    let second = start("second", &two, "127.0.0.2:0", &at);
    second.await_voter();
    // The node rejects the connection before it reads the id.
    check_denied(&["remove", "2f"]);
    await_reason(&start_gateway(&first, &stranger), "for no host of this cluster");
    await_reason(&start_gateway(&first, &two), "ready: this is a gateway node");
    second.kill();

    // The id of the second node, with the certificate of the first.
    let impostor = start("second", &one, "127.0.0.1:0", &at);
    first.await_line("the certificate does not prove node");
    impostor.kill();
    let moved = start("second", &both, "127.0.0.1:0", &at);
    moved.await_line("serving ");
    await_condition("the node has moved", || moved.is_ready());
}

#[test]
fn a_running_node_reads_its_renewed_peer_certificate() {
    let _turn = turn();
    let folder = TestFolder::new("cluster-tls-renewal");
    let (files, other) = (certificates(&folder, 2), TestFolder::new("cluster-tls-foreign"));
    let settings = |node: usize| Vec::from_iter(files[node].iter().map(|it| (it.0, &it.1[..])));
    let start = |node: usize, peers: &str| {
        let own = [("ONEBOX_PEER_LISTEN", "127.0.0.1:0"), ("ONEBOX_PEERS", peers)];
        let data = folder.join(&node.to_string());
        Server::spawn(&data, "127.0.0.1:0", &[&settings(node)[..], &own].concat())
    };
    let first = start(0, "");
    first.create_cluster(command(&settings(0)));
    let foreign = certificates(&other, 1);
    for (own, foreign) in files[0].iter().zip(&foreign[0]).skip(1) {
        std::fs::copy(&foreign.1, &own.1).unwrap();
    }
    first.await_line("the peers would refuse it");
    let mut check = command(&settings(0));
    check.args(["serve", "--check", "--peer-listen", "127.0.0.1:0"]);
    let (code, error) = test_harness::transcript(&mut check);
    assert!(code != Some(0) && error.contains("the peers would refuse it"), "{error}");
    // The same paths get a new authority, which has not signed the old certificate.
    assert_eq!(certificates(&folder, 2), files);
    start(1, &first.peer_address().to_string()).await_voter();
}

#[test]
fn clients_connect_with_tls_and_see_a_renewed_certificate() {
    let _turn = turn();
    let folder = TestFolder::new("client-tls");
    let certificate = |name: &str| {
        let [(_, authority), (_, certificate), (_, key)] = certificates(&folder, 1).remove(0);
        std::fs::rename(authority, folder.join(name)).expect("the file exists");
        (certificate, key)
    };
    let (file, key) = certificate("first.pem");
    let settings =
        [("ONEBOX_GATEWAY_TLS_CERTIFICATE", &file[..]), ("ONEBOX_GATEWAY_TLS_KEY", &key)];
    let server = Server::serve(command(&settings), folder.join("data"));
    let url = format!("https://{}/health/live", server.address());
    let get = |authority: &str| {
        let output = Command::new("curl")
            .args(["--silent", "--cacert"])
            .arg(folder.join(authority))
            .arg(&url)
            .output()
            .expect("curl can be started");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    assert_eq!(get("first.pem"), r#"{"live":true}"#);
    // The same paths now contain a certificate of another authority.
    certificate("second.pem");
    assert_eq!(get("second.pem"), "", "the server still uses the first certificate");
    await_condition("the server uses the new certificate", || get("second.pem").contains("live"));
    assert_eq!(get("first.pem"), "");
    server.stop();
}

#[test]
fn the_status_names_the_reason_of_a_node_that_is_not_ready() {
    let (_turn, mut cluster) = (turn(), three_nodes("status-reason"));
    [1, 2].into_iter().for_each(|node| cluster.take(node).kill());
    let at = cluster.server(0).peer_address().to_string();
    await_condition("the status has the reason", || {
        let (_, printed) =
            test_harness::transcript(cluster.command().args(["cluster", "status", "--at", &at]));
        printed.contains("is not ready: no leader")
    });
}
