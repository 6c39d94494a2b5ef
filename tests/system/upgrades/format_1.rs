//! Converts data of the release 9932910. The fixtures are in tests/released/9932910/frozen, and
//! `cargo xtask drill format-1` repeats the tests with a large log and the real binary.

mod comparison;
mod writer;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition, file_names, number_from, succeed};

use self::comparison::check_everything;
use self::writer::Writer;
use crate::setup::client::{Request, text};
use crate::setup::server::{InventoryServer, command, serve_command};
use crate::turn;
use crate::upgrades::released;

const TENANTS: [&str; 3] = ["default", "acme", "placed"];
/// The idempotency keys of the fixtures must not expire.
const RETENTION: (&str, &str) = ("ONEBOX_IDEMPOTENCY_RETENTION_SECONDS", "3000000000");

#[test]
fn a_start_converts_a_data_directory_however_often_it_is_killed() {
    let _turn = turn();
    let folder = unpack("single-node", "format-1-killed");
    let (data, original) = (folder.join("data"), files(&folder.join("data")));
    // Each attempt lives a little longer, so that the kills hit all steps.
    for attempt in 1.. {
        let node = Server::launch(serve_command(&data, "127.0.0.1:0", &[RETENTION]));
        await_condition("the node logs", || !node.log().is_empty());
        std::thread::sleep(Duration::from_millis(attempt * attempt * 2));
        if node.log().contains("serving ") {
            break;
        }
        assert!(!node.log().contains("ERROR"), "{}", node.log());
    }
    check_everything(&Server::start(&data, &[RETENTION]), &data, &folder.join(""));
    assert!(files(&data.join("format-1")) == original, "the original files have changed");
}

/// The old build can run again while its files are in place, so an earlier result may be outdated.
#[test]
fn a_result_that_has_not_replaced_the_old_files_is_discarded() {
    let _turn = turn();
    let folder = unpack("single-node", "format-1-outdated");
    let data = folder.join("data");
    Server::start(&data.join("format-1.converted"), &[]).stop();
    let node = Server::start(&data, &[]);
    let hall = node.connect().succeed(&Request::get("/v1/locations/2"));
    assert_eq!(hall["locations"][0]["name"], "Regal ü");

    node.stop();
    fs::write(data.join("format-1/lock"), "").unwrap();
    let (code, log) = Server::spawn(&data, "127.0.0.1:0", &[]).exit();
    assert!(code == Some(1) && log.contains("a node has run in"), "{log}");
}

#[test]
fn files_of_format_1_do_not_hide_later_data() {
    let folder = TestFolder::new("format-1-leftovers");
    let (data, add) = (folder.join("data"), Request::post("/v1/products", &json!({"skus": ["A"]})));
    let node = Server::start(&data, &[]);
    node.connect().succeed(&add);
    node.kill();
    fs::remove_file(data.join("format")).unwrap();
    for name in ["base.redb", "begun"] {
        fs::write(data.join(name), "").unwrap();
    }
    assert_eq!(Server::start(&data, &[]).connect().request(&add).code(), "ALREADY_EXISTS");
}

#[test]
fn a_cluster_is_converted_from_the_logs_of_all_its_nodes() {
    let _turn = turn();
    check_cluster(&unpack("cluster", "format-1-cluster"));
}

#[test]
fn a_conversion_that_could_lose_writes_is_refused() {
    let folder = unpack("cluster", "format-1-refused");
    let refusal = |nodes: &[&str]| {
        let output = convert(&folder, nodes).output().unwrap();
        assert!(!output.status.success() && !folder.join("new/initialized").exists(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    let (minority, gap) = (refusal(&["node-2"]), refusal(&["node-3", "node-4"]));
    assert!(minority.contains("not a majority of the voters"), "{minority}");
    assert!(gap.contains("no directory has the entries 1 to 61"), "{gap}");

    let original = files(&folder.join("node-2"));
    let (code, log) = Server::spawn(&folder.join("node-2"), "127.0.0.1:0", &[]).exit();
    assert!(code == Some(1) && log.contains("9932910") && log.contains("cluster convert"), "{log}");
    assert!(files(&folder.join("node-2")) == original, "the node has written files");
}

#[test]
fn a_damaged_log_is_refused() {
    let folder = unpack("single-node", "format-1-damaged");
    let (data, history) = (folder.join("data"), folder.join("data/history"));
    let segment = history.join(&file_names(&history)[0]);
    let mut bytes = fs::read(&segment).unwrap();
    bytes[5_000] ^= 1;
    fs::write(&segment, bytes).unwrap();
    let original = files(&data);
    let (code, log) = Server::spawn(&data, "127.0.0.1:0", &[]).exit();
    assert!(code == Some(1) && log.contains("history/"), "{log}");
    assert!(files(&data) == original, "the node has written files");
}

#[cfg_attr(feature = "long", test)]
#[cfg_attr(not(feature = "long"), allow(dead_code))]
fn a_large_log_and_a_cluster_are_converted() {
    let (binary, folder) = (released::binary("9932910"), TestFolder::new("format-1-large"));
    let writer = Writer { binary: &binary, folder: &folder.join(""), tag_bytes: 10, products: 200 };
    eprintln!("writing a log with the release");
    writer.write_single_node(number_from("ONEBOX_DRILL_LOG_MB", 300) * 1_000_000);
    let (data, original) = (folder.join("data"), files(&folder.join("data")));
    let segments = original.iter().filter(|(name, _)| name.ends_with(".seg"));
    eprintln!("the log has {} MB", segments.map(|(_, it)| it.0).sum::<u64>() / 1_000_000);
    for reports in [1, 1, 2, 2, 2] {
        let node = Server::launch(serve_command(&data, "127.0.0.1:0", &[RETENTION]));
        let step = "converting entries";
        await_condition("the node converts", || node.log().matches(step).count() >= reports);
        let log = node.log();
        node.kill();
        assert!(!log.contains("serving "), "the conversion ended before the kill");
        eprintln!("killed after {}", log.lines().last().unwrap());
    }
    let started = Instant::now();
    let node = Server::start(&data, &[RETENTION]);
    eprintln!("the last start took {:.1?}", started.elapsed());
    check_everything(&node, &data, &folder.join(""));
    assert!(files(&data.join("format-1")) == original, "the original files have changed");

    let folder = TestFolder::new("format-1-large-cluster");
    eprintln!("writing a cluster with the release");
    Writer { folder: &folder.join(""), ..writer }.write_cluster(20);
    check_cluster(&folder);
}

/// Fails if the fixtures exist.
#[cfg_attr(feature = "write-fixtures", test)]
#[cfg_attr(not(feature = "write-fixtures"), allow(dead_code))]
fn write_the_fixtures() {
    let binary = released::binary("9932910");
    for name in ["single-node", "cluster"] {
        assert!(!fixture(name).exists(), "the fixtures of a release are never written again");
        let folder = TestFolder::new("format-1-fixture");
        let writer = Writer {
            binary: &binary,
            folder: &folder.join(""),
            tag_bytes: if name == "cluster" { 10 } else { 900_000 },
            products: 20,
        };
        if name == "cluster" {
            writer.write_cluster(1)
        } else {
            writer.write_single_node(1)
        }
        let dig = ["-type", "f", "-exec", "fallocate", "--dig-holes", "{}", ";"];
        succeed(Command::new("find").arg(folder.join("")).args(dig));
        let mut tar = Command::new("tar");
        tar.args(["--sparse", "--owner=0", "--group=0", "--numeric-owner", "-czf"])
            .arg(fixture(name));
        succeed(tar.arg("-C").arg(folder.join("")).arg("."));
    }
}

/// Converts the cluster of [`Writer::write_cluster`], and lets a node join the new one.
fn check_cluster(folder: &TestFolder) {
    let nodes = ["node-4", "node-3", "node-2"];
    let originals = nodes.map(|node| files(&folder.join(node)));
    succeed(&mut convert(folder, &nodes));
    assert!(nodes.map(|node| files(&folder.join(node))) == originals, "old files have changed");
    let settings = [RETENTION, ("ONEBOX_PEER_LISTEN", "127.0.0.1:0")];
    let first = Server::start(&folder.join("new"), &settings);
    let peers = first.peer_address().to_string();
    let joining = [RETENTION, settings[1], ("ONEBOX_PEERS", &peers)];
    let second = Server::start_node(&folder.join("joined"), &joining);
    second.await_voter();
    check_everything(&first, &folder.join("new"), &folder.join(""));
}

fn convert(folder: &TestFolder, nodes: &[&str]) -> Command {
    let mut command = command(&[RETENTION]);
    command.args(["cluster", "convert", "--to", "new"]).current_dir(folder.join(""));
    command.args(nodes.iter().flat_map(|node| ["--data", node]));
    command
}

/// Returns the request of a line in `TENANT.jsonl`.
fn request_of(tenant: &str, line: &Value) -> Request {
    let request = Request::post(text(&line["path"]), &line["body"]);
    request.keyed(text(&line["key"])).with("Onebox-Tenant", tenant)
}

fn fixture(name: &str) -> PathBuf {
    released::folder().join(format!("9932910/frozen/{name}.tar.gz"))
}

fn unpack(name: &str, test: &str) -> TestFolder {
    let folder = TestFolder::new(test);
    let mut tar = Command::new("tar");
    succeed(
        tar.args(["--no-same-owner", "-xzf"]).arg(fixture(name)).arg("-C").arg(folder.join("")),
    );
    folder
}

/// Returns the size and the time of the last change of each file below a folder, except `lock`.
fn files(folder: &Path) -> BTreeMap<String, (u64, SystemTime)> {
    let mut all = BTreeMap::new();
    for name in file_names(folder).into_iter().filter(|name| name != "lock") {
        let file = fs::metadata(folder.join(&name)).unwrap();
        if file.is_dir() {
            let below = files(&folder.join(&name)).into_iter();
            all.extend(below.map(|(path, file)| (format!("{name}/{path}"), file)));
        } else {
            all.insert(name, (file.len(), file.modified().unwrap()));
        }
    }
    all
}
