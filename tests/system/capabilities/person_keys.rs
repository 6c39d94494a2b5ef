//! The key of an erased person leaves every keyring, and a cluster without encryption adds a keyring.

use std::fs;

use serde_json::{Value, json};
use test_harness::{Server, await_condition};

use super::erasure::{Site, check_receipt};
use crate::setup::client::Request;
use crate::setup::server::command;
use crate::turn;

fn has_erased(site: &Site, machine: &str, count: usize) -> bool {
    site.run(machine, "keyring show").unwrap().contains(&format!("erased persons: {count}\n"))
}

fn create_acme(server: &Server, partition: u32) {
    let tenant = json!({ "name": "acme", "partition": partition });
    server.connect().succeed(&Request::post("/onebox/v1/tenants", &tenant));
}

fn has_problem(server: &Server, kind: &str) -> bool {
    let cluster = server.connect().succeed(&Request::get("/onebox/v1/admin/cluster"));
    cluster["problems"].as_array().unwrap().iter().any(|problem| problem["kind"] == kind)
}

fn await_missing_keyring(server: &Server) {
    await_condition("the node names the cause", || {
        let health = server.connect().request(&Request::get("/health/ready"));
        health.status == 503 && health.json().to_string().contains("lacks the keyring")
    });
    assert!(has_problem(server, "keyringMissing"));
}

#[test]
fn a_node_with_another_keyring_is_not_ready_and_does_not_lead() {
    let _turn = turn();
    let site = Site::new("person-other-keyring");
    for machine in ["own", "other"] {
        site.run(machine, "keyring create --persons-only").unwrap();
    }
    site.copy_keyring("own", "b");
    let line = "serve --listen 127.0.0.1:0 --data a --peer-listen 127.0.0.1:0";
    let a = Server::run(site.command("own", line));
    a.create_cluster(command(&[]));
    a.await_ready();
    site.run("own", "keyring activate --at a").unwrap();
    a.stop();

    let a = Server::run_until_it_listens(site.command("other", line));
    await_missing_keyring(&a);
    let b = site.join("b", &a);
    b.await_line("this node is the leader");
    create_acme(&b, 0);
    let start: Value = serde_json::from_str(&a.await_line("listening for other nodes")).unwrap();
    let transfer = format!("cluster transfer {} --at b", start["node"].as_str().unwrap());
    site.check_failure("b", &transfer, "lacks the keyring");
    assert!(!a.is_ready());
}

#[test]
fn returning_nodes_new_nodes_and_a_second_site_destroy_the_key() {
    let _turn = turn();
    let site = Site::new("person-keys");
    ["b", "c", "late", "site"].iter().for_each(|machine| site.copy_keyring("a", machine));
    let a = Server::run(
        site.command("a", "serve --listen 127.0.0.1:0 --data a --peer-listen 127.0.0.1:0"),
    );
    a.create_cluster(command(&[]));
    let [b, c] = ["b", "c"].map(|machine| site.join(machine, &a));
    [&b, &c].iter().for_each(|node| node.await_voter());
    create_acme(&a, 0);
    site.run("a", "backup --at a --to @archive").unwrap();
    let _second_site = site.serve("site", "--data site --follow @archive");

    let erase = "person erase 7 --tenant acme --at a --yes";
    site.run("other", "keyring create").unwrap();
    site.check_failure("other", erase, "the cluster has the keyring");
    site.check_failure("plain", erase, "set keyring and master_key");
    site.check_failure("a", &format!("{erase} --rows-only"), "for clusters without a keyring");
    site.check_failure("a", &erase.replace(" --yes", ""), "nothing was erased");
    site.check_failure("a", &erase.replace("acme", "acne"), "acne");
    site.check_failure("a", &erase.replace('7', &"7".repeat(129)), "1 to 128 bytes");
    let status = || site.run("plain", "person status 7 --tenant acme --at b").unwrap();
    assert_eq!(status().matches("present").count(), 3);

    c.kill();
    site.check_failure("a", &format!("{erase} --timeout 1"), "no receipt yet");
    let _c = site.join("c", &a);
    await_condition("all nodes lack the key", || status().matches("destroyed").count() == 3);
    let receipt = site.run("a", erase).unwrap();
    assert_eq!(receipt.matches("confirmed by node").count(), 3, "{receipt}");
    assert!(receipt.contains("marks no field"), "{receipt}");
    check_receipt(&site, &receipt);

    site.run("a", "tenant erase acme --at a --yes").unwrap();
    let _late = site.join("late", &a);
    for machine in ["a", "b", "c", "late", "site"] {
        await_condition(machine, || has_erased(&site, machine, 1));
    }
}

#[test]
fn a_cluster_without_encryption_adds_a_keyring_for_persons() {
    let _turn = turn();
    let site = Site::new("person-keyring");
    let serve = |machine| site.serve(machine, "--data data");
    let server = serve("plain");
    site.run("plain", "person erase 6 --yes --rows-only --at data").unwrap();
    site.run("own", "keyring create --persons-only").unwrap();
    site.check_failure("own", "keyring activate --at data", "runs without the keyring");
    server.stop();

    let server = serve("own");
    assert!(has_problem(&server, "keyringInactive"));
    site.check_failure("own", "person erase 7 --yes --at data", "run `keyring activate`");
    site.run("own", "keyring activate --at data").unwrap();
    await_condition("the keyring is active", || !has_problem(&server, "keyringInactive"));
    let grow = format!("cluster add-partitions --total 2 --yes --at {}", server.address());
    site.run("own", &grow).unwrap();
    create_acme(&server, 1);
    let receipt = site.run("own", "person erase 7 --tenant acme --yes --at data").unwrap();
    assert!(receipt.contains("keyring active since"), "{receipt}");
    site.run("own", &format!("tenant move acme --to-partition 0 --at {}", server.address()))
        .unwrap();
    assert!(
        site.run("own", "person status 7 --tenant acme --at data")
            .unwrap()
            .starts_with("erased at")
    );
    site.check_failure("own", "tenant erase acme --yes --at data", "has no encryption");

    // A second name of the file would keep the key.
    fs::hard_link(site.path("keys-own/inventory.keyring"), site.path("link")).unwrap();
    site.check_failure("own", "person erase 6 --yes --timeout 0 --at data", "still has the key");
    await_condition("the console names the cause", || has_problem(&server, "keyringNotWritten"));
    server.kill();
    fs::remove_file(site.path("link")).unwrap();
    let server = serve("own");
    await_condition("the erasure continues", || has_erased(&site, "own", 2));
    server.stop();

    let line = "serve --listen 127.0.0.1:0 --data data";
    let server = Server::run_until_it_listens(site.command("plain", line));
    await_missing_keyring(&server);
    site.check_failure(
        "plain",
        "person erase 8 --yes --rows-only --at data",
        "they need the keyring",
    );
}

#[test]
fn two_clusters_with_one_keyring_destroy_no_key_until_they_are_separated() {
    let _turn = turn();
    let site = Site::new("shared-keyring");
    let mark = site.path("keys-a/inventory.shared");
    let check_refused = |server: &Server, data: &str, erased: usize| {
        let erase = format!("person erase {data} --yes --timeout 0 --at {data}");
        site.check_failure("a", &erase, "still has the key");
        server.await_line("give it its own copy of the keyring");
        await_condition("the console names it", || has_problem(server, "keyringNotWritten"));
        assert!(has_erased(&site, "a", erased));
    };
    let real = site.serve("a", "--data real");
    site.run("a", "backup --to backup --at real").unwrap();
    real.stop();

    // A new cluster does not succeed a stopped one.
    let new = site.serve("a", "--data new");
    check_refused(&new, "new", 0);
    new.stop();
    fs::remove_file(&mark).unwrap();

    // A copy is harmless until it is resumed.
    let real = site.serve("a", "--data real");
    site.run("a", "restore --from backup --data copy").unwrap();
    let copy = site.serve("a", "--data copy");
    site.run("a", "person erase 1 --yes --at real").unwrap();
    site.run("a", "resume --at copy").unwrap();
    check_refused(&copy, "copy", 1);
    check_refused(&real, "real", 1);
    copy.stop();
    fs::remove_file(&mark).unwrap();
    await_condition("the erasure continues", || has_erased(&site, "a", 2));

    // A restored cluster succeeds a stopped one.
    real.stop();
    let _copy = site.serve("a", "--data copy");
    await_condition("the erasure continues", || has_erased(&site, "a", 3));
}
