//! Compaction: a large archive, a wrong rule, moved and erased tenants, and a cluster that has
//! given up its original events.

use std::fs;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::Stdio;
use std::time::Instant;

use expect_test::expect;
use fastrand::Rng;
use inventory::*;
use onebox::Event;
use serde_json::{Value, json};
use test_harness::{Server, TestFolder, command_of, file_names, number_from};

use crate::api::headers::{add_product_and_location, put};
use crate::capabilities::erasure::{Site, all_files};
use crate::capabilities::subscriptions::subscription;
use crate::capabilities::tenants::tenant_command;
use crate::copies::backup::{run, shown, stock};
use crate::node::endless_requests::{ENDLESS_SERVICE, add_product};
use crate::setup::client::{Request, number, text};
use crate::setup::server::{InventoryServer, command};
use crate::turn;

/// One in so many steps of a warehouse reserves stock. The other steps update stock.
const RESERVES_ONE_IN: u64 = 50;
/// Each new reservation closes the oldest one, once so many are open.
const OPEN_RESERVATIONS: usize = 20;

/// Writes the events of a warehouse in the input format of `archive generate`.
struct Warehouse<W> {
    out: W,
    events: u64,
}

impl<W: Write> Warehouse<W> {
    fn record<E: Event>(&mut self, event: E) {
        let head = [E::ID.0, event.encoded_len() as u32].map(u32::to_le_bytes);
        let written = self.out.write_all(head.as_flattened());
        written.and_then(|()| self.out.write_all(&event.encode_to_vec())).expect("it reads");
        self.events += 1;
    }

    /// The ids up to `size` are locations, and the next `size` ids are products.
    fn run(&mut self, size: u64, events: u64) {
        for location in 1..=size {
            self.record(LocationAdded { location, name: format!("shelf {location}"), parent: 0 });
        }
        for product in size + 1..=2 * size {
            self.record(ProductAdded { product, sku: format!("sku {product}") });
        }
        let (mut random, mut reservation) = (Rng::with_seed(1), 2 * size);
        let mut open = std::collections::VecDeque::new();
        // The stock on hand and the reserved stock.
        let mut balances = vec![(0, 0); (size * size) as usize];
        while self.events < events {
            let slot = random.u64(..size * size);
            let (location, product) = (1 + slot / size, size + 1 + slot % size);
            let (on_hand, reserved) = &mut balances[slot as usize];
            if open.len() >= OPEN_RESERVATIONS {
                let (reservation, slot, location, product) = open.pop_front().expect("it is full");
                let (on_hand, reserved) = &mut balances[slot as usize];
                *reserved -= 1;
                if random.u8(..5) == 0 {
                    let items = vec![CancelledItem { product, location, released: 1 }];
                    self.record(Cancelled { reservation, items });
                } else {
                    *on_hand -= 1;
                    let item = FulfilledItem { product, location, removed: 1, on_hand: *on_hand };
                    self.record(Fulfilled { reservation, items: vec![item] });
                }
            } else if *on_hand > *reserved && random.u64(..RESERVES_ONE_IN) == 0 {
                (reservation, *reserved) = (reservation + 1, *reserved + 1);
                open.push_back((reservation, slot, location, product));
                let items = vec![ReservedItem { product, quantity: 1, location }];
                self.record(Reserved { reservation, code: format!("order {reservation}"), items });
            } else {
                let change = random.i64(1..=20);
                let is_removal = random.bool() && change <= *on_hand - *reserved;
                let change = if is_removal { -change } else { change };
                *on_hand += change;
                self.record(StockUpdated { location, product, change, on_hand: *on_hand });
            }
        }
    }
}

/// Returns the URL of a new archive.
fn generate(folder: &Path, size: u64, events: u64) -> String {
    let url = format!("file://{}", folder.display());
    let mut generate = command(&[]);
    generate.args(["archive", "generate", "--to", &url]).stdin(Stdio::piped());
    let mut child = generate.spawn().expect("the command can be started");
    let out = BufWriter::new(child.stdin.take().expect("the input is piped"));
    Warehouse { out, events: 0 }.run(size, events);
    assert!(child.wait().expect("the command ends").success());
    url
}

/// Returns the bytes of all files that are in a folder with this name.
fn bytes_in(path: &Path, folder: &str) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| bytes_in(&entry.unwrap().path(), folder)).sum(),
        Err(_) if path.iter().any(|part| part == folder) => fs::metadata(path).unwrap().len(),
        Err(_) => 0,
    }
}

/// Settings: `COMPACTION_EVENTS` and `DRILL_BINARY`.
#[test]
fn many_events_are_compacted_and_a_wrong_rule_is_refused() {
    let (_turn, folder) = (turn(), TestFolder::new("compaction"));
    let url = &generate(&folder.join("small"), 5, 2_000);
    let mut wrong = command_of(&[], ENDLESS_SERVICE, &[("PLANTED_CHANGE", "rule")]);
    let refused = wrong.args(["archive", "compact", "--from", url]).output().unwrap();
    let error = String::from_utf8_lossy(&refused.stderr);
    eprintln!("with a rule that forgets the picked stock:\n{error}");
    expect![[r#"
        inventory: the compaction of partition 0 is refused, for tenant default: the first differing row is in table balances
          key:       location: 0 product: 6
          original:  Balance { product: 6 on_hand_within: 382 reserved_within: 3 }
          compacted: Balance { product: 6 on_hand_within: 383 reserved_within: 3 }
        Correct the rules (see docs/operate/compaction.md#a-refused-compaction)
    "#]].assert_eq(&error);
    assert_eq!(refused.status.code(), Some(1));
    assert_eq!(["streams", "compacted"].map(|it| bytes_in(&folder.join("small"), it)), [0, 0]);

    let (events, began) = (number_from("COMPACTION_EVENTS", 10_000), Instant::now());
    let (size, archive) = ((events / 100).isqrt().min(100), folder.join("large"));
    let url = &generate(&archive, size, events);
    eprintln!("generated {events} events in {:.1?}", began.elapsed());
    let began = Instant::now();
    let output = run(&["archive", "compact", "--from", url, "--measure"]).unwrap();
    let result = &output[output.find("partition 0: published").expect(&output)..];
    let [before, after] = ["entries", "compacted"].map(|it| bytes_in(&archive, it));
    eprintln!("{result}the command took {:.1?}, with both replays", began.elapsed());
    eprintln!("stored bytes: {before} of original entries, {after} of the compacted stream");
    assert!(result.contains("replay of the original events") && after * 3 < before);
    let again = run(&["archive", "compact", "--from", url]).unwrap();
    assert!(again.contains("no checkpoint is after compacted stream 1"), "{again}");
}

fn events_after(server: &Server, position: Option<&str>) -> Result<Vec<Value>, String> {
    let (mut events, mut after) =
        (Vec::new(), position.map_or(String::new(), |id| format!("&after={id}")));
    loop {
        let path = format!("/onebox/v1/events?type=StockUpdated{after}");
        let reply = server.connect().request(&Request::get(path));
        if reply.status != 200 {
            return Err(reply.code());
        }
        let page = reply.json();
        events.extend_from_slice(page["events"].as_array().expect("a page has events"));
        if page["isAtEnd"] == true {
            return Ok(events);
        }
        after = format!("&after={}", text(&page["next"]));
    }
}

#[test]
fn a_cluster_works_without_its_original_events() {
    let (_turn, site) = (turn(), Site::new("originals"));
    let run = |line: &str| site.run("a", line).unwrap();
    let a = Server::run(
        site.command("a", "serve --listen 127.0.0.1:0 --data a --peer-listen 127.0.0.1:0"),
    );
    a.create_cluster(command(&[]));
    a.await_ready();
    let (product, location) = add_product_and_location(&mut a.connect(), "thing");
    let add = |change| put(&mut a.connect(), location, product, change);
    let early = add(1).header("onebox-position").expect("it has a position").to_owned();
    subscription(&a, "create idle");
    let compact = || {
        run("backup --at a --to @archive");
        run("archive compact --from @archive")
    };
    add(2);
    assert!(run("archive drop-originals --from @archive").contains("nothing was changed"));
    assert!(compact().contains("with 3 of 4 events"));
    add(4);
    assert!(compact().contains("with 3 of 5 events"));
    let old = events_after(&a, None).unwrap();

    let give_up = "archive drop-originals --from @archive --yes";
    site.check_failure("a", give_up, "the subscription \"idle\"");
    subscription(&a, "delete idle");
    run("backup --at a --to @archive");
    site.check_failure("a", "archive drop-originals --from @archive", "add --yes");
    assert!(run(&format!("{give_up} --before 2001-01-01T00:00:00Z")).contains("nothing was"));
    let before = bytes_in(Path::new(&site.path("archive")), "entries");
    assert!(run(give_up).contains("gives up the entries"));
    assert!(bytes_in(Path::new(&site.path("archive")), "entries") < before);
    assert!(run(give_up).contains("deleted 0 objects"));
    assert!(run("archive list --from @archive").contains("are given up"));

    add(8);
    assert!(compact().contains("with 3 of 6 events"));
    site.check_failure("a", "archive compact --from @archive --from-originals", "lacks the orig");
    run("archive verify --from @archive");
    run("replay --from @archive");
    site.check_failure(
        "a",
        &format!("restore --from @archive --data x --until {early}"),
        "given up",
    );
    run("restore --from @archive --data restored");
    assert_eq!(stock(&mut site.serve("a", "--data restored").connect(), location), 15);

    // A new node has no old entries on its disk.
    site.copy_keyring("a", "b");
    let b = site.join("b", &a);
    b.await_line("fetched the state from the archive");
    b.await_voter();
    assert_eq!(events_after(&b, old[0]["id"].as_str()), Err("OUT_OF_RANGE".to_owned()));
    let left = events_after(&b, None).unwrap();
    assert!(number(&left[0]["data"]["onHand"]) > 3, "{left:?}");
    // A subscription that was at the beginning before the deletion has this position.
    let id: Vec<&str> = text(&old[0]["id"]).split('-').collect();
    let first = [id[0], id[1], "1", id[3], "0"].join("-");
    assert_eq!(events_after(&b, Some(&first)), Err("OUT_OF_RANGE".to_owned()));
    let page = b.connect().succeed(&Request::get("/onebox/v1/events"));
    assert_eq!(events_after(&b, Some(text(&page["deletedUntil"]))).unwrap(), left);
    subscription(&b, "create rest --start beginning");
    let pull = Request::post("/onebox/v1/subscriptions/rest:pull", &json!({ "wait": 30 }));
    assert_eq!(b.connect().succeed(&pull)["events"][0], left[0]);
    let last = left.last().expect("the last event is not given up");
    subscription(&b, &format!("create late --start {}", text(&last["time"])));
    let pull = Request::post("/onebox/v1/subscriptions/late:pull", &json!({ "wait": 30 }));
    assert_eq!(b.connect().succeed(&pull)["events"], json!([last]));
    site.run("b", "backup --at b --to b.backup").unwrap();
    // Without the archive and its cut, only the rows state that the oldest entries are given up.
    run("restore --from b.backup --data alone");
    let alone = site.serve("a", "--data alone");
    let numbers =
        |events: Vec<Value>| Vec::from_iter(events.iter().map(|it| it["sequence"].clone()));
    assert_eq!(events_after(&alone, None).map(numbers), Ok(numbers(left.clone())));
    let status = run("cluster status --at alone");
    assert!(status.contains("from entry") && !status.contains("fetching"), "{status}");
    run("backup --at alone --to alone.backup");
    run("restore --from alone.backup --rehearse");
    drop(alone);
    add(16);
    assert!(![a.log(), b.log()].concat().contains("the archive fails"));

    // A new timeline repeats the entries after the cut, and continues the stream. The replacement of
    // the archive begins at the cut.
    run("archive replace --from @archive --to @archive-2 --at a");
    for name in ["archive", "archive-2"] {
        run(&format!("restore --from b.backup --data from-{name}"));
        let archive = site.path(name);
        let known = file_names(Path::new(&archive));
        let mut serve =
            site.command("a", &format!("serve --listen 127.0.0.1:0 --data from-{name}"));
        serve.env("ONEBOX_ARCHIVE", format!("file://{archive}"));
        let restored = Server::run(serve).until_ready();
        put(&mut restored.connect(), location, product, 32);
        run(&format!("resume --at from-{name}"));
        run(&format!("backup --at from-{name} --to @{name}"));
        let new = file_names(Path::new(&archive)).into_iter().find(|it| !known.contains(it));
        let new = format!("--from @{name} --timeline {}", new.unwrap());
        let output = run(&format!("archive compact {new}"));
        assert!(output.contains("stream 1 ") && output.contains("with 3 of 7 events"), "{output}");
        run(&format!("archive verify {new}"));
    }
}

#[test]
fn a_destroyed_key_needs_an_erasure_in_the_archive() {
    let (_turn, site) = (turn(), Site::new("compaction-keys"));
    let run = |line: &str| site.run("a", line).unwrap();
    let a = site.serve("a", "--data a");
    a.connect().succeed(&Request::post("/onebox/v1/tenants", &json!({ "name": "acme" })));
    for sku in ["first", "second"] {
        a.connect().succeed(&add_product(sku));
        run("backup --at a --to @archive");
    }
    site.copy_keyring("a", "complete");
    run("tenant erase acme --yes --at a");

    let (compact, give_up) =
        ("archive compact --from @archive", "archive drop-originals --from @archive --yes");
    site.check_failure("a", compact, "the archive has no erasure");
    assert!(site.run("complete", compact).unwrap().contains("with 2 of 2 events"));
    site.check_failure("a", give_up, "the archive has no erasure");
    run("backup --at a --to @archive");
    assert!(run(give_up).contains("gives up the entries"));
}

#[test]
fn a_subscription_before_a_move_keeps_the_originals_of_the_new_partition() {
    let (_turn, folder) = (turn(), TestFolder::new("compaction-subscription"));
    let (url, data) = (folder.url("archive"), folder.join("data"));
    let server = Server::start(&data, &[("ONEBOX_PARTITIONS", "2")]);
    let create = Request::post("/onebox/v1/tenants", &json!({ "name": "acme", "partition": 0 }));
    server.connect().succeed(&create);
    subscription(&server, "create idle --tenant acme");
    tenant_command(&server, "move acme --to-partition 1");
    for sku in ["first", "second"] {
        server.connect().succeed(&add_product(sku));
        run(&["backup", "--to", &url, "--at", &shown(&data)]).unwrap();
    }
    run(&["archive", "compact", "--from", &url]).unwrap();
    let error = run(&["archive", "drop-originals", "--from", &url, "--yes"]).unwrap_err();
    assert!(error.contains("is still before a move of its tenant"), "{error}");
}

#[test]
fn a_moved_tenant_is_compacted_and_an_erased_tenant_is_dropped() {
    let (_turn, folder) = (turn(), TestFolder::new("compaction-tenants"));
    let (archive, data) = (folder.join("archive"), shown(&folder.join("data")));
    let url = &format!("file://{}", archive.display());
    let server = Server::start(Path::new(&data), &[("ONEBOX_PARTITIONS", "2")]);
    let post = |path: &str, body| {
        server.connect().succeed(&Request::post(path, &body).with("Onebox-Tenant", "acme"))
    };
    post("/onebox/v1/tenants", json!({ "name": "acme", "partition": 0 }));
    server.connect().succeed(&add_product("a confidential product"));
    post("/v1/locations", json!({ "locations": [{"name": "shelf"}] }));
    let change = |change| post("/v1/locations/2/stock", json!({ "product": 1, "change": change }));
    let compact = || {
        run(&["backup", "--to", url, "--at", &data]).unwrap();
        let output = run(&["archive", "compact", "--from", url]).unwrap();
        let lines =
            output.lines().filter_map(|it| it.split_once(", with ").or(it.split_once(", ")));
        Vec::from_iter(lines.map(|(_, end)| end)).join("; ")
    };
    change(5);
    change(5);
    assert_eq!(compact(), "3 of 4 events; 0 of 0 events");
    change(1);
    let moved = tenant_command(&server, "move acme --to-partition 1");
    assert!(moved.ends_with("is in partition 1\n"), "{moved}");
    // Without the earlier events, this sum could not be applied, because it is negative.
    change(-2);
    change(-3);
    let copied = "copied without rules: 1";
    assert_eq!(
        compact(),
        format!("4 of 5 events; {copied}; 2 of 2 events; {copied}; 3 of 7 events")
    );
    change(4);
    assert!(compact().ends_with("; 3 of 8 events"));
    run(&["archive", "compact", "--from", url, "--from-originals"]).unwrap();
    change(1);
    run(&["backup", "--to", url, "--at", &data]).unwrap();
    let measured = run(&["archive", "compact", "--from", url, "--measure"]).unwrap();
    assert!(measured.contains("with 3 of 9 events"), "{measured}");
    // The tenant returns after its originals are gone, and records no further event.
    run(&["archive", "drop-originals", "--from", url, "--yes"]).unwrap();
    change(1);
    tenant_command(&server, "move acme --to-partition 0");
    let returned = compact();
    assert!(returned.ends_with(&format!("; 8 of 15 events; {copied}")), "{returned}");

    let streams = archive.join(file_names(&archive).into_iter().find(|it| it.len() == 8).unwrap());
    let newest = || {
        let manifest = file_names(&streams.join("0/streams")).into_iter().min().unwrap();
        all_files(&streams.join("0/compacted").join(manifest.split_once('-').unwrap().1))
    };
    assert!(newest().contains("confidential"));
    run(&["tenant", "erase", "acme", "--yes", "--rows-only", "--at", &data]).unwrap();
    assert_eq!(compact(), "0 of 15 events; 0 of 10 events");
    assert!(!newest().contains("confidential"));
}
