//! An archive in a folder: restores to a moment, verification, failures of the store, new nodes.

use std::fs;
use std::path::Path;

use serde_json::Value;
use test_harness::{Server, TestFolder, await_condition, file_names};

use crate::api::headers::{add_product_and_location, put};
use crate::copies::backup::{run, shown, stock};
use crate::setup::client::{Reply, Request, text};
use crate::setup::server::{InventoryServer, command};
use crate::turn;

fn settings(url: &str) -> [(&str, &str); 2] {
    [("ONEBOX_ARCHIVE", url), ("ONEBOX_ARCHIVE_INTERVAL_MS", "50")]
}

fn position(reply: &Reply) -> &str {
    reply.header("onebox-position").expect("every response has a position")
}

fn stock_events(server: &Server) -> Vec<Value> {
    let (mut events, mut after) = (Vec::new(), String::new());
    loop {
        let path = format!("/onebox/v1/events?type=StockUpdated{after}");
        let page = server.connect().succeed(&Request::get(path));
        events.extend_from_slice(page["events"].as_array().expect("a page has events"));
        if page["isAtEnd"] == true {
            return events;
        }
        after = format!("&after={}", text(&page["next"]));
    }
}

#[track_caller]
fn check_failure(words: &[&str], expected: &str) {
    let error = run(words).expect_err(expected);
    assert!(error.contains(expected), "{error}");
}

#[test]
fn a_restore_ends_between_two_writes() {
    let (_turn, folder) = (turn(), TestFolder::new("archive-moment"));
    let url = &folder.url("archive");
    // Only the upload at the stop can archive the writes.
    let rarely = [("ONEBOX_ARCHIVE", &url[..]), ("ONEBOX_ARCHIVE_INTERVAL_MS", "3600000")];
    let server = Server::start(&folder.join("data"), &rarely);
    let mut connection = server.connect();
    let (product, location) = add_product_and_location(&mut connection, "thing");
    let kept = put(&mut connection, location, product, 7);
    put(&mut connection, location, product, 1);
    let event = stock_events(&server).remove(0);
    server.stop();

    let later = ("2999-01-01T00:00:00Z", 8);
    let moments = [(position(&kept), 7), (text(&event["id"]), 7), (text(&event["time"]), 7), later];
    for (moment, expected) in moments {
        let data = shown(&folder.join(moment));
        run(&["restore", "--from", url, "--until", moment, "--data", &data]).unwrap();
        let server = Server::start(Path::new(&data), &[]);
        assert_eq!(stock(&mut server.connect(), location), expected, "{moment}");
        assert!(Path::new(&data).join("format").exists(), "older builds must refuse it");
    }
    let (timeline, file) = (&position(&kept)[..8], shown(&folder.join("rows.db")));
    let past = "2001-01-01T00:00:00Z";
    check_failure(&["export", "--from", url, "--until", past, "--out", &file], "no write up to");
    let future = format!("{timeline}-0-ffff");
    check_failure(&["export", "--from", url, "--until", &future, "--out", &file], "not in the");
    run(&["export", "--from", url, "--until", position(&kept), "--out", &file]).unwrap();
    let database = rusqlite::Connection::open(&file).unwrap();
    let sql = "SELECT max(on_hand) FROM balances";
    assert_eq!(database.query_row(sql, [], |row| row.get(0)), Ok(7));

    // The new timeline reads the older events from its parent, but not the discarded write.
    let restored = folder.join(position(&kept));
    // The parent has the only checkpoint at first.
    fs::remove_file(restored.join("checkpoint.redb")).unwrap();
    let server = Server::start(&restored, &settings(url));
    run(&["resume", "--at", &shown(&restored)]).unwrap();
    put(&mut server.connect(), location, product, 100);
    server.await_line("the archive has a checkpoint");
    server.stop();
    fs::remove_file(restored.join("checkpoint.redb")).unwrap();
    let server = Server::start(&restored, &settings(url));
    let last = put(&mut server.connect(), location, product, 1_000);
    let events = stock_events(&server);
    let stocks: Vec<_> = events.iter().map(|event| text(&event["data"]["onHand"])).collect();
    assert_eq!(stocks, ["7", "107", "1107"]);
    server.stop();
    check_failure(&["archive", "verify", "--from", url], "--timeline");
    run(&["archive", "verify", "--from", url, "--timeline", &position(&last)[..8]]).unwrap();
    let list = run(&["archive", "list", "--from", url]).unwrap();
    assert!(list.contains(&format!("continues timeline {timeline}")), "{list}");
}

#[test]
fn a_pruned_archive_restores_old_moments_and_receives_further_entries() {
    let (_turn, folder) = (turn(), TestFolder::new("archive-prune"));
    let (url, data) = (&folder.url("archive"), shown(&folder.join("data")));
    let server = Server::start(Path::new(&data), &settings(url));
    let (product, location) = add_product_and_location(&mut server.connect(), "thing");
    let writes = [(); 5].map(|()| {
        let reply = put(&mut server.connect(), location, product, 1);
        run(&["backup", "--to", url, "--at", &data]).unwrap();
        reply
    });
    let partition = folder.join(&format!("archive/{}/0", &position(&writes[0])[..8]));
    let count = |name: &str| file_names(&partition.join(name)).len();
    let [old, new] = ["old", "new"].map(|name| folder.join("archive/incomplete").join(name));
    fs::File::create(&old).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    fs::File::create(&new).unwrap();

    let prune = ["archive", "prune", "--from", url];
    let all =
        [&prune[..], &["--before", "2999-01-01T00:00:00Z", "--checkpoint-every", "366d"]].concat();
    check_failure(&all, "add --yes");
    run(&[&all[..], &["--dry-run", "--yes"]].concat()).unwrap();
    assert!(old.exists() && !partition.join("pruned").exists());
    run(&[&prune[..], &["--yes"]].concat()).unwrap();
    assert!(count("checkpoints") >= 5 && !old.exists() && new.exists());
    let report = run(&[&all[..], &["--yes"]].concat()).unwrap();
    // A checkpoint before the first request has the time 0, and so a period of its own.
    let is_early = file_names(&partition.join("checkpoints")).iter().any(|it| it.ends_with("-0"));
    let kept = 3 + usize::from(is_early);
    assert_eq!((count("checkpoints"), count("rows")), (kept, kept), "{report}");
    assert!(run(&["archive", "list", "--from", url]).unwrap().contains("are joined"));

    let last = put(&mut server.connect(), location, product, 1);
    server.stop();
    run(&["archive", "verify", "--from", url]).unwrap();
    for (moment, expected) in [(position(&writes[2]), 3), (position(&last), 6)] {
        let data = shown(&folder.join(moment));
        run(&["restore", "--from", url, "--until", moment, "--data", &data]).unwrap();
        let server = Server::start(Path::new(&data), &[]);
        assert_eq!(stock(&mut server.connect(), location), expected);
    }
}

#[test]
fn verification_finds_each_damaged_or_missing_object() {
    let (_turn, folder) = (turn(), TestFolder::new("archive-damage"));
    let (url, data) = (&folder.url("archive"), shown(&folder.join("data")));
    let server = Server::start(Path::new(&data), &[]);
    let (product, location) = add_product_and_location(&mut server.connect(), "thing");
    let mut partition = String::new();
    for _ in 0..3 {
        let reply = put(&mut server.connect(), location, product, 1);
        partition = format!("archive/{}/0", &position(&reply)[..8]);
        run(&["backup", "--to", url, "--at", &data]).unwrap();
    }
    let verify = ["archive", "verify", "--from", url];
    assert!(run(&verify).unwrap().contains("checkpoints: 3"));
    let files = |folder: &Path| -> Vec<_> {
        file_names(folder).iter().map(|name| folder.join(name)).collect()
    };
    let mut objects = files(&folder.join(&partition).join("entries"));
    objects
        .extend(files(&folder.join(&partition).join("rows")).iter().flat_map(|rows| files(rows)));
    assert_eq!(objects.len(), 6);
    for object in objects {
        let bytes = fs::read(&object).unwrap();
        fs::write(&object, &bytes[..bytes.len() - 1]).unwrap();
        check_failure(&verify, "checksum mismatch");
        fs::remove_file(&object).unwrap();
        check_failure(&verify, "a-damaged-archive");
        fs::write(&object, bytes).unwrap();
    }
}

#[test]
fn writes_continue_while_the_store_fails_and_a_new_node_starts_from_the_archive() {
    let (_turn, folder) = (turn(), TestFolder::new("archive-join"));
    let (url, data) = (&folder.url("archive"), shown(&folder.join("first")));
    fs::write(folder.join("archive"), "a file in the place of the folder").unwrap();
    let common = [&settings(url)[..], &[("ONEBOX_PEER_LISTEN", "127.0.0.1:0")]].concat();
    let first = Server::spawn(Path::new(&data), "127.0.0.1:0", &common);
    first.create_cluster(command(&[]));
    first.await_line("the archive fails");
    let (product, location) = add_product_and_location(&mut first.connect(), "thing");
    put(&mut first.connect(), location, product, 7);
    let status = || run(&["cluster", "status", "--at", &data]).unwrap();
    await_condition("the status has the alarm", || status().contains("archive: FAILING"));
    let probe = || first.connect().request(&Request::get("/onebox/v1/admin/health")).status;
    first.await_ready();
    assert!(status().contains("NOT HEALTHY") && probe() == 503);
    check_failure(&["cluster", "wait", "--timeout", "1s", "--at", &data], "timed out");
    crate::tools::console::await_gauge(&first, "healthy", 0);
    fs::remove_file(folder.join("archive")).unwrap();
    first.await_line("the archive has a checkpoint");
    run(&["cluster", "wait", "--timeout", "1m", "--at", &data]).unwrap();
    await_condition("the probe succeeds", || probe() == 200);
    crate::tools::console::await_gauge(&first, "healthy", 1);
    assert!(status().contains("last moment that the archive can restore: 2"));

    let peer = first.peer_address().to_string();
    let joining = [&common[..], &[("ONEBOX_PEERS", &peer)]].concat();
    let second = Server::start_node(&folder.join("second"), &joining);
    second.await_line("fetched the state from the archive");
    second.await_voter();
    assert!(!second.log().contains("fetching a snapshot"), "{}", second.log());
    assert_eq!(stock_events(&second).len(), 1);

    // The only member in the archived checkpoint leaves.
    let members = status();
    let line = members.lines().find(|line| line.contains(&format!(" {peer} ")));
    let name = line.and_then(|line| line.split(' ').next()).expect("the status has the node");
    let peer = second.peer_address().to_string();
    run(&["cluster", "remove", name, "--at", &peer]).unwrap();
    first.kill();
    let joining = [&common[..], &[("ONEBOX_PEERS", &peer)]].concat();
    let third = Server::start_node(&folder.join("third"), &joining);
    third.await_line("fetched the state from the archive");
    third.await_voter();
}
