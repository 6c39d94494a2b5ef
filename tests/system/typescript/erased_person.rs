//! Each route, verb and copy shows a personal value until its person is erased, and never a token.

mod club;
mod edges;
mod outputs;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc::{self, Receiver};

use onebox_harness::WAIT_MAX;
use serde_json::{Value, json};
use test_harness::{Server, await_condition};

use self::club::{ANN, BOB, Club, PLAN, VISITS, call, get, join, send, serve};
use self::outputs::Outputs;
use crate::api::events::Stream;
use crate::capabilities::erasure::all_files;
use crate::setup::client::{Request, text};
use crate::setup::kafka::Broker;
use crate::turn;
use crate::world::assert_contains;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn nothing_shows_the_name_of_an_erased_person() {
    let _turn = turn();
    let club = &Club::new("erased-person");
    let archive = &club.archive();
    let node = club.start(&[
        ("ONEBOX_ARCHIVE", archive),
        ("ONEBOX_ARCHIVE_INTERVAL_MS", "50"),
        ("ONEBOX_TRACE_SLOW_MS", "0"),
    ]);
    let gateway = &serve(club.command(None, &format!("gateway --peers {}", node.peer_address())));
    let _mirror = Server::launch(club.command(Some("own"), "mirror --to bi.sqlite --at data"));
    let replies =
        [("ann", ANN), ("bob", BOB), ("cy", "Cyril")].map(|(id, name)| send(&node, join(id, name)));
    assert_contains(send(&node, join("twin", ANN)), &format!("{ANN} is a member"));
    // The old partition keeps the first events, and never learns of the erasure.
    club.run("tenant move acme --to-partition 1 --at data");
    record_meeting(&node);
    club.run("backup --to backup --at data");
    club.run(&format!("backup --to {archive} --at data"));
    club.run(&format!("archive compact --from {archive}"));
    let mut watch = Stream::open(gateway.address(), "/v1/members", "Onebox-Tenant: acme\r\n");
    let mut check = |phase: &str, shows_ann: bool| {
        let mut outputs = Outputs::default();
        outputs.add_routes(gateway);
        outputs.add_requests(&node, &replies);
        outputs.add_pull(gateway, phase);
        outputs.add_verbs(club, gateway);
        outputs.add("watch", watch.next().1);
        outputs.add("mirror", await_mirror(club, shows_ann));
        outputs.check(shows_ann);
        check_restored(club, "backup", &format!("backup-{phase}"), shows_ann);
    };
    check("before", true);
    check_export(club, gateway);
    let posts = subscribe_receiver(club, &node);
    assert_contains(posts.recv_timeout(WAIT_MAX).unwrap(), ANN);

    // Two erased names are equal, although their index is unique.
    club.erase("ann");
    club.erase("cy");
    check("after", false);
    await_condition("the queued event is opened again", || {
        posts.try_iter().any(|post| post.contains(BOB) && !post.contains(ANN))
    });
    assert_eq!(get(&node, "/v1/members/ann"), json!({ "id": "ann", "name": "", "plan": PLAN }));
    check_traces(&node);

    // The verification applies all entries, and compares the digest of each checkpoint.
    club.run(&format!("backup --to {archive} --at data"));
    assert_contains(club.run(&format!("archive verify --from {archive}")), "is correct");
    let rebuilt = club.run(&format!("archive compact --from {archive} --from-originals"));
    assert_contains(rebuilt, &format!("equal to the checkpoint: {} rows", 4 * VISITS + 5));
    let printed = [club.run(&format!("replay --from {archive}")), node.log(), gateway.log()];
    assert!(!printed.concat().contains(ANN), "{printed:?}");
    node.stop();
    check_restored(club, &format!("{archive} --events-only"), "rebuilt", false);
    for place in ["data", "archive", "backup", "backup-before", "rebuilt"] {
        let content = all_files(&club.project.path(place));
        assert!(content.contains(PLAN) && !content.contains(ANN), "{place}");
    }
    assert!(!all_files(&club.project.path("mirror-data")).contains(ANN));
    assert_contains(club.run("explore unique"), "Ann Lee");
}

/// Starts a run whose event and row have the values of two persons.
fn record_meeting(node: &Server) {
    node.connect().succeed(&Request::post("/onebox/v1/admin/recording", &json!({})));
    let changes = || get(node, "/onebox/v1/admin/changes");
    await_condition("the recording begins", || changes()["completeSince"].is_string());
    let guests = json!({ "guests": [{ "id": "ann", "name": ANN }, { "id": "bob", "name": BOB }] });
    let started = send(node, Request::post("/v1/meetings", &guests));
    assert_eq!(started.json()["run"], "1", "{started}");
    await_condition("the meeting is recorded", || changes().to_string().contains("meetings"));
}

fn check_restored(club: &Club, from: &str, data: &str, shows_ann: bool) {
    club.run(&format!("restore --from {from} --data {data}"));
    let mut outputs = Outputs::default();
    let mut command = club.command(Some("keys"), &format!("serve --data {data}"));
    // After a restore from the archive, the old events stay there.
    command.envs(from.starts_with("file:").then(|| ("ONEBOX_ARCHIVE", club.archive())));
    outputs.add_routes(&serve(command));
    outputs.check(shows_ann);
}

/// Returns the bytes of the mirror's database, once the meeting has Ann's name or not.
fn await_mirror(club: &Club, shows_ann: bool) -> String {
    let file = club.project.path("bi.sqlite");
    let is_current = || -> rusqlite::Result<bool> {
        let database = rusqlite::Connection::open(&file)?;
        let guests: String =
            database.query_row("SELECT guests FROM meetings", [], |it| it.get(0))?;
        let is_busy: bool =
            database.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |it| it.get(0))?;
        Ok(guests.contains(ANN) == shows_ann && !is_busy)
    };
    await_condition("the mirror is current", || is_current().unwrap_or(false));
    all_files(&file)
}

fn check_export(club: &Club, server: &Server) {
    let export = |id| {
        club.run(&format!("person export {id} --tenant acme --at http://{}", server.address()))
    };
    let lines = export("ann");
    assert!(!lines.contains(BOB), "{lines}");
    let items = Vec::from_iter(lines.lines().map(|line| line.parse::<Value>().unwrap()));
    let visits = items.iter().filter(|item| item["name"] == "visits");
    assert!(
        visits.map(|it| it["data"]["number"].clone()).eq((0..VISITS).map(Value::from)),
        "{lines}"
    );
    for (kind, name) in [
        ("row", "members"),
        ("row", "meetings"),
        ("timer", "club.v1.GreetRequest"),
        ("run", "club.v1.MeetRequest"),
        ("request", "Meet"),
        ("event", "club.v1.Met"),
        ("request", "Join"),
        ("response", "Join"),
        ("event", "club.v1.Joined"),
        ("event", "onebox.MessageSent"),
    ] {
        let found =
            Vec::from_iter(items.iter().filter(|it| it["kind"] == kind && it["name"] == name));
        assert!(found.len() == 1 && found[0].to_string().contains(ANN), "{kind} {name}: {found:?}");
    }
    assert_eq!(export("nobody"), "");
    for query in ["person=", "person=ann&from=rows-1-x", "person=ann&from=log"] {
        let reply = send(server, Request::get(format!("/onebox/v1/admin/person-data?{query}")));
        assert_eq!(reply.code(), "INVALID_ARGUMENT", "{query}");
    }
}

fn check_traces(node: &Server) {
    call(node, join("dee", "Deirdre"));
    assert_contains(send(node, join("eve", BOB)), BOB);
    let traces = node.connect().succeed(&Request::get("/onebox/v1/traces"));
    let details = |trace: &Value| {
        let path = format!("/onebox/v1/admin/request?trace={}", text(&trace["id"]));
        node.connect().succeed(&Request::get(path)).to_string()
    };
    let shown = String::from_iter(traces["traces"].as_array().unwrap().iter().map(details));
    assert!(
        shown.contains("\"dee\"")
            && shown.contains("\"eve\"")
            && ![ANN, BOB, "Deirdre"].iter().any(|it| shown.contains(it)),
        "{shown}"
    );
}

/// Returns the bodies that a webhook receives. It accepts none, so the event stays in its queue.
fn subscribe_receiver(club: &Club, node: &Server) -> Receiver<String> {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let (sender, bodies) = mpsc::channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten().map(BufReader::new) {
            let head = (&mut stream).lines().map_while(Result::ok).take_while(|it| !it.is_empty());
            let length = head
                .filter_map(|it| it.strip_prefix("content-length: ")?.parse::<u64>().ok())
                .sum();
            let mut body = String::new();
            // The node may end during a request.
            let _ = (&mut stream).take(length).read_to_string(&mut body);
            let _ = stream.get_mut().write_all(b"HTTP/1.1 503 X\r\nconnection: close\r\n\r\n");
            let _ = sender.send(body);
        }
    });
    club.run(&format!(
        "subscription create hook --url {url} --type Met --start beginning --tenant acme --at {}",
        node.address()
    ));
    bodies
}

/// The test of Kafka calls this function, because the start of a broker is slow.
pub(super) fn check_topic(broker: &Broker, settings: &[(&str, &str)]) {
    let club = Club::new("erased-person-kafka");
    let node = club.start(settings);
    call(&node, join("ann", ANN));
    call(&node, join("bob", BOB));
    club.erase("ann");
    let options = "--topic counts --type Joined --order-by name --start beginning --tenant acme";
    club.run(&format!("subscription create names {options} --at {}", node.address()));
    let records = || broker.kcat("-C -e -K =", "");
    await_condition("the id of the person is the key", || {
        ["ann={", "bob={"].iter().all(|key| records().contains(key))
    });
    let mut outputs = Outputs::default();
    outputs.add("topic", records());
    outputs.check(false);
}
