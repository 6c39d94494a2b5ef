//! Hostile clients: what they send must not block the node for others.

use std::io::{ErrorKind, Read};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use serde_json::json;
use test_harness::{Server, TestFolder, await_condition};

use crate::api::invalid_requests::refused;
use crate::setup::client::{Connection, Request};
use crate::setup::server::{InventoryServer, command, command_after};
use crate::turn;

/// The longest response to an invalid request, in bytes.
const ERROR_BYTES_MAX: usize = 2_000;

fn add_product(connection: &mut Connection, sku: &str) {
    connection.succeed(&Request::post("/v1/products", &json!({ "skus": [sku] })));
}

#[test]
fn a_long_invalid_value_is_not_repeated_in_the_error() {
    let folder = TestFolder::new("attack-errors");
    let server = Server::start(&folder.join("data"), &[]);
    let mut connection = server.connect();
    let long = "x".repeat(500_000);
    let bodies = [
        json!({ "skus": ["a"], long.clone(): 1 }),
        json!({ "skus": [{ "name": long }] }),
        json!({ "skus": long }),
    ];
    for body in bodies {
        let problem = refused(
            &mut connection,
            &Request::post("/v1/products", &body),
            400,
            json!({ "code": "INVALID_ARGUMENT" }),
        );
        let length = problem.to_string().len();
        assert!(length < ERROR_BYTES_MAX, "the error has {length} bytes");
    }
    server.stop();
}

/// Connections to the port for other nodes need no credentials. They must not use up the file
/// descriptors.
#[test]
fn silent_connections_to_the_peer_port_are_closed() {
    let _turn = turn();
    let folder = TestFolder::new("attack-peers");
    let settings = [("ONEBOX_PEER_LISTEN", "127.0.0.1:0")];
    let server = Server::spawn(&folder.join("data"), "127.0.0.1:0", &settings);
    let peers = server.peer_address();
    let silent: Vec<TcpStream> =
        (0..400).map(|_| TcpStream::connect(peers).expect("the node accepts")).collect();
    for mut stream in silent {
        stream.set_read_timeout(Some(Duration::from_secs(60))).expect("the timeout is valid");
        match stream.read_to_end(&mut Vec::new()) {
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::ConnectionReset => {}
            other => panic!("the node does not close the connection: {other:?}"),
        }
    }
    server.create_cluster(command(&[]));
    server.await_ready();
    server.stop();
}

#[test]
fn many_clients_cannot_use_up_the_open_files() {
    let _turn = turn();
    let folder = TestFolder::new("attack-files");
    let limited = ["sh", "-c", "ulimit -n 612; exec \"$0\" \"$@\""].map(str::to_owned);
    let server = Server::serve(command_after(&limited, &[]), folder.join("data")).until_ready();
    let mut first = server.connect();
    add_product(&mut first, "before");
    let mut others: Vec<Connection> =
        (0..400).filter_map(|_| Connection::open(server.address()).ok()).collect();
    let health = Request::get("/health/live");
    let is_served =
        |client: &mut Connection| client.send(&health).is_ok_and(|reply| reply.status == 200);
    let served = others.iter_mut().filter_map(|other| is_served(other).then_some(())).count();
    assert!((50..350).contains(&served), "{served} of 400 connections were served");
    add_product(&mut first, "meanwhile");
    drop(others);
    await_condition("the node accepts new clients", || {
        Connection::open(server.address()).is_ok_and(|mut new| is_served(&mut new))
    });
    server.stop();
}

#[test]
fn other_users_cannot_read_the_data() {
    let folder = TestFolder::new("attack-data");
    let data = folder.join("data");
    Server::start(&data, &[]).stop();
    let output = Command::new("stat").args(["--format", "%a"]).arg(&data).output();
    let mode = String::from_utf8(output.expect("stat can be started").stdout);
    assert_eq!(mode.expect("the mode is a number").trim(), "700");
}

/// The commands for operators need a certificate of the cluster, or the data directory.
#[test]
fn a_command_without_a_certificate_is_rejected() {
    let folder = TestFolder::new("attack-commands");
    let tls = crate::cluster::membership::certificates(&folder, 1).remove(0);
    let mut settings: Vec<(&str, &str)> =
        tls.iter().map(|(name, file)| (*name, &file[..])).collect();
    settings.push(("ONEBOX_PEER_LISTEN", "127.0.0.1:0"));
    let server = Server::spawn(&folder.join("data"), "127.0.0.1:0", &settings);
    server.create_cluster(command(&settings[..3]));
    server.await_ready();
    let at = server.peer_address().to_string();
    let backup = folder.join("stolen").display().to_string();
    let commands: [&[&str]; 8] = [
        &["resume"],
        &["cluster", "status"],
        &["keys", "create", "thief"],
        &["keys", "list"],
        &["timers"],
        &["log"],
        &["export", "--out", &backup],
        &["backup", "--to", &backup],
    ];
    for words in commands {
        let run = |settings: &[(&str, &str)]| {
            let output = command(settings).args(words).args(["--at", &at]).output();
            output.expect("the command can be started")
        };
        let denied = run(&[]);
        assert!(!denied.status.success(), "{words:?} worked without a certificate");
        assert!(!folder.join("stolen").exists(), "{words:?} wrote a file");
        let allowed = run(&settings[..3]);
        assert!(allowed.status.success(), "{words:?} failed: {allowed:?}");
        let _ = std::fs::remove_file(folder.join("stolen"));
    }
    server.stop();
}
