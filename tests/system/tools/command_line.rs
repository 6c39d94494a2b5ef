//! The output of `--help`, of `cluster local` and of the listings.

use std::process::Stdio;

use onebox_harness::http::{Connection, Request, text};
use onebox_harness::{Log, Process, Signal, free_addresses};
use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition};

use crate::copies::backup::run;
use crate::setup::server::{InventoryServer, command};
use crate::turn;

#[test]
fn the_help_lists_each_visible_verb_once() {
    let help = run(&["--help"]).unwrap();
    for verb in onebox::command_line("inventory").get_subcommands() {
        let count = help.matches(&format!("\n  {} ", verb.get_name())).count();
        assert_eq!(count, usize::from(!verb.is_hide_set()), "{}:\n{help}", verb.get_name());
    }
}

#[test]
fn a_verb_reaches_a_data_directory_with_a_long_path() {
    let folder = TestFolder::new("long-path");
    let data = folder.join("a long name ".repeat(15).trim_end());
    let _server = Server::start(&data, &[]);
    let status = run(&["cluster", "status", "--at", data.to_str().unwrap()]).unwrap();
    assert!(status.contains("leader"), "{status}");
}

#[test]
fn a_healthy_local_cluster_prints_only_its_nodes_and_ready() {
    let (_turn, folder) = (turn(), TestFolder::new("cluster-local"));
    let addresses = free_addresses(6).unwrap();
    let (reader, writer) = std::io::pipe().unwrap();
    let mut local = command(&[]);
    local.env_remove("ONEBOX_LOG_LEVEL").env_remove("ONEBOX_LOG_FORMAT");
    local.args(["cluster", "local", "--data"]).arg(folder.join("data"));
    local.args(["--port", &addresses[0].port().to_string()]);
    local.args(["--peer-port", &addresses[3].port().to_string()]);
    local.stdin(Stdio::null()).stdout(writer.try_clone().unwrap()).stderr(writer);
    let mut process = Process::start(&mut local, Signal::TERM).unwrap();
    drop(local);
    let log = Log::follow(reader);
    assert!(log.await_line("Ctrl-C stops").is_some(), "{}", log.text());
    for address in &addresses[..3] {
        let reply = Connection::open(*address).unwrap().request(&Request::get("/health/ready"));
        assert_eq!(reply.status, 200, "{}", log.text());
    }
    process.signal(Signal::TERM).unwrap();
    assert!(process.wait().unwrap().success());
    log.await_end();
    let output = log.text();
    // A busy machine may cause warnings.
    let is_own = |line: &&str| !line.contains(" | WARN ") && !line.starts_with("still waiting");
    let own = output.lines().filter(is_own).filter_map(|line| line.split(' ').next());
    let expected = ["node", "node-1", "node-2", "node-3", "ready", "Ctrl-C", "stopped"];
    assert_eq!(Vec::from_iter(own), expected, "{output}");
    assert!(!output.contains("cluster init"), "{output}");
}

#[test]
fn each_listing_has_json() {
    let folder = TestFolder::new("listings");
    let (data, archive) = (folder.join("data"), folder.url("archive"));
    let server = Server::start(&data, &[]);
    let (node, api) = (format!("--at {}", data.display()), format!("--at {}", server.address()));
    let run = |line: String| run(&Vec::from_iter(line.split(' '))).unwrap();
    let list = |line: String| serde_json::from_str::<Value>(&run(line + " --json")).unwrap();
    run(format!("subscription create labels {api}"));
    run(format!("backup --to {archive} {node}"));
    for (line, field, expected) in [
        (format!("cluster status {node}"), "/partitions/0/nodes/0/role", json!("leader")),
        (format!("cluster format status {node}"), "/outdatedClients", json!([])),
        (format!("migrate status {node}"), "/partitions/0/stage", json!("idle")),
        (format!("tenant list {api}"), "/tenants/0/name", json!("default")),
        (format!("subscription list {api}"), "/subscriptions/0/name", json!("labels")),
        (format!("subscription parked labels {api}"), "/parkedEvents", json!([])),
        (format!("messages {api}"), "/outboxes", json!([])),
        (format!("function list {api}"), "/modules", json!([])),
        (format!("trace {api}"), "/nodes/0/address", json!(server.address())),
        (
            format!("archive list --from {archive}"),
            "/timelines/0/partitions/0/firstEntry",
            json!(1),
        ),
        ("schema".to_owned(), "/service", json!("inventory.v1.Inventory")),
    ] {
        let listing = list(line.clone());
        assert_eq!(listing.pointer(field), Some(&expected), "{line}: {listing}");
    }
    let key = run(format!("keys create shop --role clerk {node}"));
    let first = || list(format!("keys list {node}"))["keys"][0].clone();
    await_condition("the key is listed", || !first().is_null());
    assert!(key.starts_with(&format!("ob_{}_", text(&first()["id"]))), "{}", first());
    assert_eq!(first()["roles"], json!(["clerk"]));
}
