//! A second site that follows a primary, and its promotion with and without that primary.

use std::fs;

use serde_json::json;
use test_harness::{Server, TestFolder, await_condition};

use crate::api::headers::{add_product_and_location, put};
use crate::capabilities::functions::{on, quote, write_module};
use crate::copies::backup::{run, stock};
use crate::setup::client::{Connection, Reply, Request, number};
use crate::setup::server::command;
use crate::turn;

/// The second site reaches the archive through a link, which a test can remove.
struct Sites(TestFolder);

impl Sites {
    fn new(name: &str) -> Sites {
        let sites = Sites(TestFolder::new(name));
        fs::create_dir_all(sites.path("archive")).unwrap();
        std::os::unix::fs::symlink(sites.path("archive"), sites.path("link")).unwrap();
        sites
    }

    fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    fn spawn(&self, data: &str, flags: &[&str], upload_ms: &str) -> Server {
        let mut command = command(&[
            ("ONEBOX_ARCHIVE", &self.0.url("archive")),
            ("ONEBOX_ARCHIVE_INTERVAL_MS", upload_ms),
            ("ONEBOX_PARTITIONS", "2"),
        ]);
        command.args(["serve", "--listen", "127.0.0.1:0", "--data", &self.path(data)]).args(flags);
        Server::run(command)
    }

    fn start(&self, data: &str, flags: &[&str]) -> Server {
        self.spawn(data, flags, "100").until_ready()
    }

    fn follow(&self, flags: &[&str]) -> Server {
        self.start("second", &[&["--follow", &self.0.url("link")], flags].concat())
    }

    fn await_archive(&self) {
        let count = || fs::read_dir(self.path("archive/timelines")).map_or(0, Iterator::count);
        await_condition("both partitions have an archive", || count() == 2);
    }

    fn promote(&self, flags: &[&str]) -> Result<String, String> {
        run(&[&["promote", "--data", &self.path("second")], flags].concat())
    }
}

fn read(location: i64) -> Request {
    Request::get(format!("/v1/locations/{location}/stock"))
}

fn stock_after(server: &Server, location: i64, write: &Reply) -> i64 {
    let request = read(location).with("Onebox-At-Least", write.header("onebox-position").unwrap());
    await_condition("the node has the write", || {
        let reply = Connection::open(server.address()).and_then(|mut node| node.send(&request));
        reply.is_ok_and(|reply| reply.status == 200)
    });
    number(&server.connect().succeed(&request)["items"][0]["onHand"])
}

fn add_product() -> Request {
    Request::post("/v1/products", &json!({ "skus": ["other"] }))
}

fn await_text(server: &Server, path: &str, words: &str) {
    let text = || server.connect().request(&Request::get(path)).to_string();
    await_condition(words, || text().contains(words));
}

#[track_caller]
fn assert_contains(text: impl ToString, words: &str) {
    assert!(text.to_string().contains(words), "{}", text.to_string());
}

#[test]
fn a_promotion_without_the_store_fences_the_primary_and_loses_nothing() {
    let _turn = turn();
    let (sites, peer) = (Sites::new("site-live"), ["--peer-listen", "127.0.0.1:0"]);
    // The long interval keeps the writes out of the old timeline's archive.
    let primary = sites.spawn("first", &peer, "600000");
    primary.create_cluster(command(&[]));
    sites.await_archive();
    let (mut writer, at) = (primary.connect(), primary.peer_address().to_string());
    let (product, location) = add_product_and_location(&mut writer, "thing");
    let second = sites.follow(&["--primary", &at]);
    let key = run(&["keys", "create", "shop", "--tenant", "default", "--at", &at]).unwrap();
    assert_eq!(stock_after(&second, location, &put(&mut writer, location, product, 1)), 1);
    let status_with = |key: &str| {
        let request = read(location).with("Authorization", format!("Bearer {key}"));
        second.connect().request(&request.with("Onebox-Read", "stale")).status
    };
    await_condition("the second site has the key", || status_with(key.trim()) == 200);
    assert_eq!(status_with("ob_1_2"), 401);
    assert_contains(second.connect().request(&add_product()), "read-only second site");
    assert_contains(second.connect().request(&read(location)), "Onebox-Read: stale");
    await_text(&second, "/metrics", "onebox_site_live{partition=\"1\"} 1");
    await_text(&second, "/health/ready", "behind; following the primary");
    assert_contains(sites.promote(&[]).unwrap_err(), "is in use");

    second.kill();
    fs::remove_file(sites.path("link")).unwrap();
    let second = sites.follow(&["--primary", &at]);
    assert_eq!(stock_after(&second, location, &put(&mut writer, location, product, 2)), 3);
    second.stop();
    assert_contains(sites.spawn("second", &[], "100").exit().1, "belongs to a second site");
    let last = put(&mut writer, location, product, 4);
    assert_eq!(sites.promote(&[]).unwrap().matches("nothing is lost").count(), 2);
    assert_contains(writer.request(&add_product()), "is fenced");
    primary.kill();

    let new = sites.start("second", &peer);
    assert_eq!(stock_after(&new, location, &last), 7);
    let written = put(&mut new.connect(), location, product, 8);
    let at = new.peer_address().to_string();
    let third = sites.start("third", &[peer, ["--peers", &at]].concat());
    assert_eq!(stock_after(&third, location, &written), 15);
    let (url, timeline) =
        (sites.0.url("archive"), &written.header("onebox-position").unwrap()[..8]);
    run(&["backup", "--to", &url, "--at", &at]).unwrap();
    let verified = run(&["archive", "verify", "--from", &url, "--timeline", timeline]).unwrap();
    assert_eq!(verified.matches("entries 1 to").count(), 2, "{verified}");
}

#[test]
fn a_second_site_runs_the_functions_of_the_primary() {
    let _turn = turn();
    let sites = Sites::new("site-functions");
    let primary = sites.start("first", &[]);
    let push = |version| format!("push {}", write_module(&sites.0, version).display());
    on(&primary, &push(1)).unwrap();
    sites.await_archive();
    let second = sites.follow(&[]);
    let price_at_site = || {
        let quoted = primary.connect().request(&quote("default"));
        let position = quoted.header("onebox-position").unwrap();
        let request = quote("default").with("Onebox-At-Least", position);
        number(&second.connect().succeed(&request)["cents"])
    };
    assert_eq!(price_at_site(), 1);
    on(&primary, &push(2)).unwrap();
    assert_eq!(price_at_site(), 2);
    on(&primary, "rollback").unwrap();
    assert_eq!(price_at_site(), 1);
}

#[test]
fn a_promotion_without_the_primary_needs_a_flag_and_fences_through_the_archive() {
    let _turn = turn();
    let sites = Sites::new("site-archive");
    let primary = sites.start("first", &[]);
    let (product, location) = add_product_and_location(&mut primary.connect(), "thing");
    sites.await_archive();
    let second = sites.follow(&[]);
    let written = put(&mut primary.connect(), location, product, 1);
    assert_eq!(stock_after(&second, location, &written), 1);
    second.kill();
    primary.kill();

    let error = sites.promote(&[]).unwrap_err();
    assert!(error.contains("may be lost") && error.contains("--allow-data-loss"), "{error}");
    assert_contains(sites.promote(&["--allow-data-loss"]).unwrap(), "fences itself");
    let new = sites.start("second", &[]);
    put(&mut new.connect(), location, product, 2);
    assert_eq!(stock(&mut new.connect(), location), 3);

    let old = sites.spawn("first", &[], "100");
    old.await_line("serving ");
    await_text(&old, "/health/ready", "is fenced");
    await_text(&old, &read(location).path, "is fenced");
    assert_contains(old.connect().request(&add_product()), "is fenced");

    old.stop();
    new.kill();
    for (name, is_fenced) in [("first", true), ("second", false)] {
        let (data, to) = (sites.path(name), sites.path("reset"));
        let plan =
            command(&[]).args(["cluster", "reset-time", "--data", &data, "--to", &to]).output();
        let plan = String::from_utf8(plan.unwrap().stdout).unwrap();
        assert_contains(&plan, "log time is");
        assert_eq!(plan.contains("has fenced this cluster"), is_fenced, "{plan}");
    }
}

#[test]
fn a_site_follows_and_fences_three_nodes_whose_leader_is_killed() {
    let _turn = turn();
    let (sites, peer) = (Sites::new("site-election"), ["--peer-listen", "127.0.0.1:0"]);
    let leader = sites.spawn("first", &peer, "100");
    leader.create_cluster(command(&[]));
    let at = leader.peer_address().to_string();
    let others = ["b", "c"].map(|name| sites.start(name, &[peer, ["--peers", &at]].concat()));
    others.iter().for_each(Server::await_voter);
    sites.await_archive();
    let mut writer = others[0].connect();
    let (product, location) = add_product_and_location(&mut writer, "thing");
    let second = sites.follow(&["--primary", &at]);
    await_text(&second, "/health/ready", "behind; following the primary");

    // Only the discovered nodes remain as a source.
    fs::remove_file(sites.path("link")).unwrap();
    leader.kill();
    await_condition("a new leader serves", || writer.request(&read(location)).status == 200);
    assert_eq!(stock_after(&second, location, &put(&mut writer, location, product, 1)), 1);
    second.stop();
    let report = sites.promote(&["--primary", &format!("{at},{}", others[1].peer_address())]);
    assert_eq!(report.unwrap().matches("nothing is lost").count(), 2);
    assert_contains(writer.request(&add_product()), "is fenced");
}
