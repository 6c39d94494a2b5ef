//! A node among variables, signals, changing addresses and missing rights.

use std::fs;

use onebox_harness::Signal;
use serde_json::json;
use test_harness::{Server, TestFolder, await_condition, reserve_port};

use super::{assert_contains, run};
use crate::setup::client::Request;
use crate::setup::server::{InventoryServer, command};
use crate::turn;

#[test]
fn habitual_signals_are_harmless_and_quit_drains() {
    let folder = TestFolder::new("world-signals");
    let links = [("ONEBOX_PORT", "tcp://10.0.0.1:8080"), ("ONEBOX_SERVICE_HOST", "10.0.0.1")];
    let server = Server::start(&folder.join("data"), &links);
    for signal in [Signal::HUP, Signal::USR1, Signal::USR2] {
        server.signal(signal);
        server.connect().succeed(&Request::get("/v1/locations/0"));
    }
    server.signal(Signal::QUIT);
    let (code, log) = server.exit();
    assert_eq!(code, Some(0), "{log}");
}

#[test]
fn a_failed_start_is_logged_at_any_spelling_of_a_level() {
    let start = |level| run(&[("ONEBOX_LOG_LEVEL", level)], &["serve", "--data", "/dev/null/data"]);
    assert_contains(start("warning").unwrap_err(), "/dev/null/data");
    assert_contains(start("verbose").unwrap_err(), "use error, warn, info or debug");
}

#[test]
fn a_cluster_serves_after_all_nodes_have_moved() {
    let (_turn, folder) = (turn(), TestFolder::new("world-moved"));
    let ports = [(); 6].map(|()| reserve_port());
    let addresses = ports.each_ref().map(|port| port.local_addr().unwrap().to_string());
    for (round, peers) in addresses.chunks(3).enumerate() {
        let nodes = [0, 1, 2].map(|node| {
            let settings =
                [("ONEBOX_PEER_LISTEN", &peers[node][..]), ("ONEBOX_PEERS", &peers.join(","))];
            Server::spawn(&folder.join(&node.to_string()), "127.0.0.1:0", &settings)
        });
        if round == 0 {
            nodes[0].create_cluster(command(&[]));
            nodes[1..].iter().for_each(Server::await_voter);
        }
        assert!(nodes.iter().all(|node| node.await_address().is_some()));
        await_condition("the cluster serves", || nodes.iter().all(Server::is_ready));
        let request = Request::post("/v1/products", &json!({ "skus": [round.to_string()] }));
        nodes[2].connect().succeed(&request);
        // The first refusal is new. Each node marks the stored one, whichever node leads.
        let again = request.keyed(round.to_string());
        let is_stored = [0, 0, 1, 2].map(|node| nodes[node].connect().request(&again).repeated());
        assert_eq!(is_stored, [false, true, true, true]);
    }
}

#[test]
fn a_keyring_that_no_erasure_could_change_is_reported_at_the_start() {
    let folder = TestFolder::new("world-keyring");
    let (keyring, key) = (folder.join("keyring"), format!("{}=", "A".repeat(43)));
    let settings = [
        ("ONEBOX_KEYRING", keyring.to_str().unwrap()),
        ("ONEBOX_MASTER_KEY", "env:KEY"),
        ("KEY", &key),
    ];
    run(&settings, &["keyring", "create"]).unwrap();
    // Unlike missing permissions, a link also stops the user root.
    fs::hard_link(keyring.join("inventory.keyring"), folder.join("link")).unwrap();
    Server::start(&folder.join("data"), &settings)
        .await_line("no erasure of a tenant can complete");
}

#[test]
fn an_empty_trust_store_is_named() {
    let folder = TestFolder::new("world-trust");
    let empty = folder.join("empty");
    fs::create_dir(&empty).unwrap();
    let settings = [
        ("SSL_CERT_FILE", "/dev/null"),
        ("SSL_CERT_DIR", empty.to_str().unwrap()),
        ("AWS_ENDPOINT", "https://127.0.0.1:1"),
        ("AWS_ACCESS_KEY_ID", "tests"),
        ("AWS_SECRET_ACCESS_KEY", "tests"),
        ("ONEBOX_ARCHIVE", "s3://tests/prefix"),
    ];
    assert_contains(run(&settings, &["archive", "verify"]).unwrap_err(), "ca-certificates");
}

#[test]
fn the_files_in_deploy_provide_authorities_and_a_writable_keyring() {
    let image = include_str!("../../../deploy/image-files");
    assert_contains(image, "$image/etc/ssl/certs/ca-certificates.crt");
    assert_contains(image, r#"-o 999 -g 999 "$image/data" "$image/keys""#);
    let unit = include_str!("../../../deploy/inventory.service");
    assert_contains(unit, "\nStateDirectory=inventory inventory-keys\n");
}
