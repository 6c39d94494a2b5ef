//! `migrate prepare` and rolling restarts of real nodes.

use std::net::SocketAddr;
use std::sync::mpsc::{self, TryRecvError};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use onebox_harness::http::{Request, RetryingClient};
use onebox_service::{Time, Timestamp};
use serde_json::json;
use test_harness::{Server, await_condition, number_from, succeed};

use crate::nodes::{Nodes, binary, sql};

/// Each build, and its line of the plan without the numbers.
const STEPS: [(&str, &str); 7] = [
    ("language", r#"notes.language   new, "en" in "#),
    ("renamed", "notes.likes   was stars"),
    ("indexed", "notes   new index (rank, is_short, due); reads "),
    ("unique", "notes   new unique index (title); reads "),
    ("keyed", "notes   new key (shelf, id); copies "),
    ("wider", "notes.likes   uint32 -> uint64"),
    ("dropped", "tags   dropped; "),
];
const SUMS: &str =
    "SELECT count(*), sum(writes) FROM notes JOIN totals USING (id, title) WHERE language = 'en'";

/// Writes until the channel is closed, and returns the number of writes. A stopping node may close its
/// connections.
fn load(nodes: &[SocketAddr], rows: u64, running: &mpsc::Receiver<()>) -> u64 {
    let (mut client, mut count) = (RetryingClient::new(nodes, 0, Duration::from_secs(60)), 0);
    while running.try_recv() == Err(TryRecvError::Empty) {
        count += 1;
        let note = json!({ "id": count * 7_919 % rows, "title": format!("edit {count}") });
        let sent = client.send(
            &Request::post("/write", &note).keyed(count.to_string()),
            Duration::from_secs(120),
        );
        assert!(sent.why.as_ref().is_none_or(|why| !why.contains("code")), "{:?}", sent.why);
        assert_eq!(sent.reply.unwrap().status, 200);
        thread::sleep(Duration::from_millis(5));
    }
    count
}

#[test]
#[expect(clippy::print_stdout, reason = "--nocapture shows the plans and their times")]
fn each_change_takes_one_command_and_a_rolling_restart() {
    let mut nodes = Nodes::start("deployments", "first", "2");
    let rows = number_from("ONEBOX_TEST_CHANGED_ROWS", 1_000);
    for id in (0..rows).step_by(500) {
        assert_eq!(nodes.write(0, &json!({ "id": id, "more": 499, "title": "n" })).status, 200);
    }
    let (addresses, (stop, running)) =
        (Vec::from_iter(nodes.0.servers().map(Server::address)), mpsc::channel());
    let writer = thread::spawn(move || load(&addresses, rows, &running));
    for (build, line) in STEPS {
        let flag = if build == "dropped" { " --accept-loss" } else { "" };
        let began = Instant::now();
        let plan = nodes.run(build, &format!("migrate prepare{flag}")).unwrap();
        let prepared = began.elapsed();
        assert!(plan.contains(line), "{plan}");
        nodes.roll(build);
        println!("{plan}{build}: {prepared:.1?} for the command, {:.1?} in all", began.elapsed());
    }
    drop(stop);
    let expected = format!("[[{rows},{}]]", rows + writer.join().unwrap());
    assert_eq!(nodes.rows(0, SUMS), expected);
    nodes.check_refused("wider", "migrate prepare --back", "because of the drop of table tags");

    let folder = nodes.0.folder.clone();
    let out = folder.join("tags.sqlite");
    nodes.run("dropped", &format!("export --dropped tags --out {}", out.display())).unwrap();
    let tags =
        rusqlite::Connection::open(out)
            .unwrap()
            .query_row("SELECT count(*) FROM tags", [], |it| it.get(0));
    assert_eq!(tags, Ok(rows as i64));

    let archive = folder.url("archive");
    nodes.run("dropped", &format!("backup --to {archive}")).unwrap();
    succeed(binary("dropped").args(["archive", "verify", "--from", &archive]));
    assert_eq!(restored(&nodes, "dropped", SUMS), expected);
}

fn restored(nodes: &Nodes, build: &str, query: &str) -> String {
    let (archive, data) = (nodes.0.folder.url("archive"), nodes.0.folder.join("restored"));
    succeed(binary(build).args(["restore", "--from", &archive, "--data"]).arg(&data));
    let node = Server::serve(binary(build), data).until_ready();
    node.connect().succeed(&sql(query))["rows"].to_string().replace('"', "")
}

#[test]
fn a_deployment_can_be_refused_cancelled_and_undone() {
    let mut nodes = Nodes::start("deployments-undone", "first", "1");
    let status = |nodes: &Nodes, node, id: u32, title: &str| {
        nodes.write(node, &json!({ "id": id, "title": title })).status
    };
    assert_eq!([1, 2].map(|id| status(&nodes, 0, id, "same")), [200; 2]);
    nodes.check_refused("unique", "migrate prepare", r#"2 rows of tenant "default" have "same""#);
    assert_eq!(status(&nodes, 0, 2, "other"), 200);
    nodes.check_refused("dropped", "migrate prepare --dry-run", "table tags is dropped");

    nodes.0.take(2).stop();
    let (code, log) = Server::launch(nodes.0.node_command(2, binary("wider"))).exit();
    assert!(code != Some(0) && log.contains("until `migrate prepare` of this one"), "{log}");
    nodes.0.start_node(2);

    nodes.run("wider", "migrate prepare").unwrap();
    nodes.restart(2, "wider");
    nodes.lead(2);
    let german = json!({ "id": 1, "title": "gleich", "isGerman": true });
    assert_eq!((nodes.write(2, &german).status, status(&nodes, 0, 3, "!wide")), (200, 503));
    let events = |node| nodes.0.server(node).connect().request(&Request::get("/onebox/v1/events"));
    assert!(events(2).to_string().contains("isGerman"), "{}", events(2));
    await_condition("the previous build refuses the event", || {
        let reply = events(0);
        reply.status == 503 && reply.to_string().contains("cannot decode an event")
    });
    nodes.lead(0);
    assert_eq!((nodes.write(2, &german).status, status(&nodes, 0, 3, "other")), (503, 503));
    assert_eq!(status(&nodes, 0, 1, "anders"), 200);
    let look = |query: &str| {
        nodes.0.server(2).connect().request(&Request::get(format!("/look?note=1{query}"))).status
    };
    assert_eq!((look(""), look("&isGerman=true")), (200, 503));
    nodes.lead(2);
    let languages = "SELECT title, language FROM notes ORDER BY id";
    assert_eq!(nodes.rows(2, languages), "[[anders,de],[other,en]]");
    nodes.check_refused("first", "migrate cancel", "has the next build");
    nodes.check_refused(
        "first",
        "cluster add-partitions --total 2 --yes",
        "a deployment is changing",
    );
    nodes.restart(2, "first");
    await_condition("the loss is named", || {
        nodes.run("first", "migrate cancel").unwrap_err().contains("--accept-loss")
    });
    nodes.run("first", "migrate cancel --accept-loss").unwrap();
    let reused = "rating in Written has the number that the events of an undone build use for `bool is_german`";
    nodes.check_refused("reverted", "migrate prepare --accept-loss", reused);

    nodes.run("keyed", "migrate prepare").unwrap();
    nodes.roll("keyed");
    assert_eq!(restored(&nodes, "keyed", languages), "[[anders,en],[other,en]]");
    assert_eq!(status(&nodes, 0, 3, "later"), 200);
    nodes.check_refused("first", "migrate prepare", "precedes the running one");
    nodes.check_refused("first", "migrate prepare --back", "the values of Note.language are lost");
    nodes.run("first", "migrate prepare --back --accept-loss").unwrap();
    nodes.roll("first");
    assert_eq!(nodes.rows(0, "SELECT title, stars FROM notes"), "[[anders,6],[other,5],[later,5]]");
    nodes.check_refused("reverted", "migrate prepare --accept-loss", reused);
}

#[test]
fn the_previous_build_decides_nothing_on_a_removed_field() {
    let mut nodes = Nodes::start("deployments-removed", "first", "1");
    let status = |nodes: &Nodes| nodes.write(0, &json!({ "id": 1, "title": "any" })).status;
    nodes.check_refused("reverted", "migrate prepare", "the values of Note.rank are lost");
    nodes.run("reverted", "migrate prepare --accept-loss").unwrap();
    nodes.restart(2, "reverted");
    nodes.lead(2);
    assert_eq!(status(&nodes), 200);
    nodes.restart(2, "first");
    await_condition("the loss is named", || {
        nodes.run("first", "migrate cancel").unwrap_err().contains("--accept-loss")
    });
    assert_eq!(status(&nodes), 503);
    nodes.run("first", "migrate cancel --accept-loss").unwrap();
    assert_eq!(status(&nodes), 200);
}

#[test]
fn a_gateway_node_forwards_calls_only_while_the_tables_fit_its_build() {
    let mut nodes = Nodes::start("deployments-gateways", "first", "1");
    let gateway = |nodes: &Nodes, build| Server::gateway(binary(build), nodes.0.server(0));
    let (old, new) = (gateway(&nodes, "first").until_ready(), gateway(&nodes, "language"));
    let write = |at: &Server, note| at.connect().request(&Request::post("/write", &note));
    let check_refuses = |gateway: &Server| {
        gateway.await_line("do not fit the build of this node");
        let reply = write(gateway, json!({ "id": 9, "title": "lost" }));
        assert!(reply.status == 503 && reply.to_string().contains("migrate prepare"), "{reply}");
        assert!(!gateway.is_ready());
    };
    check_refuses(&new);

    nodes.run("language", "migrate prepare").unwrap();
    new.await_ready();
    assert_eq!(write(&new, json!({ "id": 1, "title": "plain" })).status, 200);
    nodes.check_refused("first", "migrate cancel", "a gateway node has the next build");
    nodes.restart(2, "language");
    nodes.lead(2);
    assert_eq!(write(&new, json!({ "id": 2, "title": "neu", "isGerman": true })).status, 200);
    for gateway in [&old, &new] {
        let events = || gateway.connect().succeed(&Request::get("/onebox/v1/events"));
        await_condition("the event arrives", || events()["events"][1].is_object());
        assert_eq!(events()["events"][1]["data"]["isGerman"], true);
    }

    (0..2).for_each(|node| nodes.restart(node, "language"));
    for leader in [2, 1, 0] {
        nodes.lead(leader);
        await_condition("the deployment waits", || {
            nodes.run("language", "migrate status").is_ok_and(|it| it.contains("the gateway nodes"))
        });
    }
    assert_eq!(write(&old, json!({ "id": 3, "title": "old" })).status, 200);
    old.stop();
    nodes.await_end("language");
    check_refuses(&gateway(&nodes, "first"));
    assert_eq!(nodes.rows(0, "SELECT id, language FROM notes"), "[[1,en],[2,de],[3,en]]");
}

#[test]
fn only_a_renamed_table_takes_over_stored_rows() {
    let mut nodes = Nodes::start("deployments-reused", "first", "1");
    assert_eq!(nodes.write(0, &json!({ "id": 1, "title": "any" })).status, 200);
    nodes.check_refused(
        "starred",
        "migrate prepare --accept-loss",
        "stars has the id of table tags",
    );
    nodes.run("labeled", "migrate prepare").unwrap();
    nodes.roll("labeled");
    assert_eq!(nodes.rows(0, "SELECT id FROM labels"), "[[1]]");
    nodes.run("first", "migrate prepare --back --accept-loss").unwrap();
    nodes.roll("first");

    // The lock of this branch gives `stars` the stored id that `labels` has had.
    nodes.run("untagged", "migrate prepare --accept-loss").unwrap();
    nodes.roll("untagged");
    nodes.run("starred", "migrate prepare").unwrap();
    nodes.roll("starred");
    assert_eq!(nodes.rows(0, "SELECT count(*) FROM stars"), "[[0]]");
}

#[test]
fn a_pruned_archive_restores_the_moments_after_a_deployment() {
    let mut nodes = Nodes::start("deployments-pruned", "first", "1");
    let (archive, data) = (nodes.0.folder.url("archive"), nodes.0.folder.join("restored"));
    let write_and_back_up = |nodes: &Nodes, build, id: u32| {
        assert_eq!(nodes.write(0, &json!({ "id": id, "title": id.to_string() })).status, 200);
        nodes.run(build, &format!("backup --to {archive}")).unwrap();
    };
    let now = || {
        let micros = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_micros();
        Timestamp::from(Time(micros as u64)).to_string()
    };
    write_and_back_up(&nodes, "first", 1);
    nodes.run("keyed", "migrate prepare").unwrap();
    nodes.roll("keyed");
    nodes.write(0, &json!({ "id": 2, "title": "any" }));
    let moment = now();
    (3..6).for_each(|id| write_and_back_up(&nodes, "keyed", id));
    let prune = ["archive", "prune", "--yes", "--from", &archive, "--before", &now()];
    let plan = succeed(binary("keyed").args(prune));
    assert!(plan.contains(": deletes ") && !plan.contains("deletes 0 of"), "{plan}");
    let restore = ["restore", "--from", &archive, "--until", &moment, "--data"];
    succeed(binary("keyed").args(restore).arg(&data));
    let node = Server::serve(binary("keyed"), data).until_ready();
    assert_eq!(node.connect().succeed(&sql("SELECT id FROM notes"))["rows"], json!([[1], [2]]));
}

#[test]
fn only_the_prepared_build_starts_and_a_moved_row_keeps_its_fields() {
    let mut nodes = Nodes::start("deployments-clubs", "clubs", "1");
    nodes.run("clubs_level", "migrate prepare --accept-loss").unwrap();
    nodes.check_refused("clubs_corrected", "migrate prepare", "another build is prepared");
    nodes.0.take(2).stop();
    let (_, log) = Server::launch(nodes.0.node_command(2, binary("clubs_corrected"))).exit();
    assert!(log.contains("prepared for a build with other fields"), "{log}");
    nodes.0.start_node_with(2, binary("clubs_level"));
    for (leader, id) in [(2, 1), (0, 1), (0, 2)] {
        nodes.lead(leader);
        nodes.0.server(0).connect().succeed(&Request::post("/join", &json!({ "id": id })));
    }
    let send = |request: Request| nodes.0.server(0).connect().request(&request);
    let run = nodes.0.server(0).connect().succeed(&Request::post("/rests", &json!({})));
    await_condition("the previous build refuses the run", || {
        nodes.run("clubs", "timers").unwrap().contains("may have written the journal")
    });
    nodes.lead(2);
    assert_eq!(send(Request::post("/join", &json!({ "id": 1_u64 << 32 }))).status, 503);
    assert_eq!(nodes.rows(2, "SELECT id, club, level FROM members"), "[[1,1,9],[2,1,1]]");
    await_condition("the next build ends the run", || {
        let get = Request::get(format!("/rests/{}", run["run"].as_str().unwrap()));
        nodes.0.server(2).connect().succeed(&get)["done"] == true
    });
}

#[test]
fn a_second_site_that_has_missed_a_deployment_continues_with_the_next_build() {
    let mut nodes = Nodes::start("deployments-site", "first", "2");
    let (archive, data) = (nodes.0.folder.url("archive"), nodes.0.folder.join("site"));
    let follow = |build, id: u32| {
        let mut command = binary(build);
        command
            .args(["serve", "--listen", "127.0.0.1:0", "--follow", &archive, "--data"])
            .arg(&data);
        let site = Server::run_until_it_listens(command);
        let look = Request::get(format!("/look?note={id}")).with("Onebox-Read", "stale");
        await_condition("the site has the note", || {
            site.connect().call(&look).is_ok_and(|it| it["writes"] == 1)
        });
        site.stop();
    };
    nodes.write(0, &json!({ "id": 1, "title": "early" }));
    nodes.run("first", &format!("backup --to {archive}")).unwrap();
    follow("first", 1);
    nodes.run("keyed", "migrate prepare").unwrap();
    nodes.roll("keyed");
    nodes.write(0, &json!({ "id": 2, "title": "late" }));
    follow("keyed", 2);
}
