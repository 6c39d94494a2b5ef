//! Rehearsals, the replacement of an archive, the spare keyring, and encryption through a restore.

use std::fs;

use serde_json::json;
use test_harness::{Server, await_condition, exits_with};

use super::disasters::{Machines, add, get};
use crate::capabilities::erasure::{Site, all_files};
use crate::setup::client::Request;
use crate::setup::server::command;
use crate::turn;

#[test]
fn a_rehearsal_checks_the_rows_and_leaves_nothing() {
    let (_turn, (machines, a)) = (turn(), Machines::found("spare-rehearsal"));
    machines.run_at(&a, "backup --to file");
    machines.shell("mkdir scratch; head -c 300 file > short");
    for from in ["file", "@archive"] {
        let line = format!("restore --from {from} --rehearse --scratch scratch");
        let report = exits_with(0, &mut machines.verb(&line));
        assert!(report.contains("the restore took") && report.contains("are correct"), "{report}");
    }
    exits_with(1, &mut machines.verb("restore --from short --rehearse --scratch scratch"));
    assert_eq!(fs::read_dir(machines.0.path("scratch")).unwrap().count(), 0);
    assert_eq!(add(&a, "afterwards"), 200);
}

#[test]
fn a_damaged_archive_is_replaced_from_its_intact_part_and_a_node() {
    let (_turn, (machines, a)) = (turn(), Machines::found("spare-archive"));
    a.stop();
    machines.0.run("plain", "restore --from @archive --data b --fence").unwrap();
    let b = machines.start("--data b");
    assert_eq!(add(&b, "second-product"), 200);
    machines.run_at(&b, "backup --to @archive");
    let status = machines.run_at(&b, "cluster status");
    let timeline = &status.split_once("cluster ").unwrap().1[..8];
    machines.shell(&format!("for it in archive/{timeline}/0/entries/*; do echo x > $it; done"));
    let verify = format!("archive verify --timeline {timeline}");
    exits_with(1, &mut machines.verb(&verify));

    // Only the parent timeline has the first product.
    let replace = "archive replace --to @archive-2 --at b";
    machines.0.check_failure("plain", replace, "--allow-missing-events");
    assert!(!fs::exists(machines.0.path("archive-2/timelines")).unwrap());
    exits_with(0, &mut machines.verb(replace));
    assert_eq!(add(&b, "third-product"), 200);
    exits_with(0, &mut machines.verb(replace));
    b.stop();

    machines.shell("rm -r archive; mv archive-2 archive");
    exits_with(0, &mut machines.verb("archive verify"));
    machines.0.run("plain", "restore --from @archive --data c --events-only").unwrap();
    let events = get(&machines.start("--data c"), "/onebox/v1/events");
    for sku in ["first-product", "second-product", "third-product"] {
        assert!(events.contains(sku), "{events}");
    }
}

#[test]
fn an_archive_is_replaced_in_its_place_before_the_leader_has_missed_it() {
    let (_turn, (machines, a)) = (turn(), Machines::found("spare-in-place"));
    a.stop();
    let mut node = machines
        .0
        .command("plain", "serve --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0 --data a");
    node.env("ONEBOX_ARCHIVE_INTERVAL_MS", "3000");
    let a = Server::run(node).until_ready();
    await_condition("the leader has uploaded", || {
        let status = a.connect().succeed(&Request::get("/onebox/v1/admin/replica"));
        !status["archive"]["restorableUntilMicros"].is_null()
    });
    machines.shell("mv archive lost; mkdir archive");
    assert_eq!(add(&a, "second-product"), 200);
    machines.run_at(&a, "archive replace --to @archive");
    a.await_line("the store lacks the archive of this cluster");
    assert_eq!(add(&a, "third-product"), 200);
    machines.run_at(&a, "backup --to @archive");
    a.stop();
    exits_with(0, &mut machines.verb("archive verify"));
}

#[test]
fn a_backup_fails_if_the_archive_with_its_oldest_events_is_missing() {
    let (_turn, (machines, a)) = (turn(), Machines::found("spare-events"));
    a.stop();
    machines.0.run("plain", "restore --from @archive --data b --fence").unwrap();
    machines.shell("mv archive away; mkdir archive");
    let _b = machines.start("--data b");
    machines.0.check_failure("plain", "backup --to file --at b", "--allow-missing-events");
    assert!(!fs::exists(machines.0.path("file")).unwrap());
    machines.0.run("plain", "backup --to file --at b --allow-missing-events").unwrap();
}

#[test]
fn a_restore_encrypts_a_cluster() {
    let (_turn, (machines, a)) = (turn(), Machines::found("spare-encrypt"));
    a.connect().succeed(&Request::post("/onebox/v1/tenants", &json!({ "name": "acme" })));
    machines.run_at(&a, "backup --to file");
    let site = &machines.0;
    site.check_failure("plain", "restore --from file --data new --encrypt", "keyring");
    for (from, data) in [("file", "new"), ("@archive", "archived")] {
        site.run("a", &format!("restore --from {from} --data {data} --encrypt")).unwrap();
        assert!(!all_files(site.path(data).as_ref()).contains("first-product"));
        let node = site.serve("a", &format!("--data {data}"));
        assert!(get(&node, "/v1/products").contains("first-product"));
    }
    let node = site.serve("a", "--data new");
    assert!(get(&node, "/onebox/v1/events").contains("first-product"));
    site.run("a", "resume --at new").unwrap();
    assert!(site.run("a", "tenant erase acme --yes --at new").unwrap().contains("blocked"));
    site.run("a", "backup --to encrypted --at new").unwrap();
    site.run("a", "restore --from encrypted --rehearse").unwrap();
}

#[test]
fn a_joining_node_fetches_the_keyring_and_the_console_misses_a_spare_copy() {
    let (_turn, site) = (turn(), Site::new("spare-keyring"));
    let serve = "serve --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0 --data a";
    let a = Server::run(site.command("a", serve));
    a.create_cluster(command(&[]));
    a.await_ready();
    let await_problem = |kind: &str| {
        await_condition(&format!("the problem is {kind:?}"), || {
            let view = get(&a, "/onebox/v1/admin/cluster");
            let kinds = ["spareKeyringMissing", "spareKeyringOutdated"];
            kinds.iter().all(|it| view.contains(it) == (*it == kind))
        });
    };
    await_problem("spareKeyringMissing");
    site.run("a", "keyring save --to spare --at a").unwrap();
    await_problem("");
    a.connect().succeed(&Request::post("/onebox/v1/tenants", &json!({ "name": "acme" })));
    site.run("a", "tenant erase acme --yes --at a").unwrap();
    await_problem("spareKeyringOutdated");
    site.run("a", "keyring save --to spare --at a").unwrap();
    await_problem("");

    let shown = site.run("a", "keyring show").unwrap();
    site.join("joined", &a).await_voter();
    site.run("loaded", "keyring load --from spare").unwrap();
    for machine in ["joined", "loaded"] {
        assert_eq!(site.run(machine, "keyring show").unwrap(), shown);
    }
    site.check_failure("a", "keyring load --from spare", "exists");
}

#[test]
fn a_check_reads_the_settings_and_their_files_and_starts_nothing() {
    let site = Site::new("spare-check");
    let check = "serve --check --data a";
    site.run("a", check).unwrap();
    assert!(!fs::exists(site.path("a")).unwrap());
    fs::write(site.path("typo.toml"), "partitons = 2\n").unwrap();
    for (variable, value, expected) in [
        ("ONEBOX_SETTINGS", "typo.toml", "partitons"),
        ("ONEBOX_MASTER_KEY", "file:missing", "missing"),
        ("ONEBOX_GATEWAY_TLS_CERTIFICATE", "missing.pem", "tls_"),
    ] {
        let output = site.command("a", check).env(variable, value).output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && error.contains(expected), "{variable}: {error}");
    }
}
