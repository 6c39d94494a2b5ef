//! Opens each fixture of each release, and compares it with the records of the release. The test
//! then backs the data up, restores it, compares it again, and completes its waiting work.
//!
//! The other modules continue the data directories and the copies that the releases wrote.

use std::collections::BTreeMap;
use std::fs;

use rusqlite::Connection;
use rusqlite::types::Value as Cell;
use serde_json::{Value, json};

use crate::answers::{Origin, compare, compare_answers_below, compare_logs};
use crate::http::Client;
use crate::machine::{Machine, Process};
use crate::release::{A8F1F152, E124071, F01E182C, R226E0D70, R9932910, Release};
use crate::{club, library, payments, rental};

/// Has a line `TEST: RELEASE "FIXTURE", SERVICE, LAYOUT, FUNCTION;` for each fixture. The function
/// continues the restored data. It checks that each timer fires once, that each run continues or is
/// parked, and that each outside call keeps its key.
macro_rules! cases {
    ($($(#[$attribute:meta])* $test:ident:
        $release:ident $fixture:literal, $service:expr, $layout:ident, $finish:path;)*) => {
        $(#[test] $(#[$attribute])* fn $test() {
            use Service::*;
            check($release, $fixture, $service, Layout::$layout, $finish);
        })*
    };
}

cases! {
    r9932910_single_node: R9932910 "single-node", Rust("inventory"), Node, add_product;
    r9932910_cluster: R9932910 "cluster", Rust("inventory"), ClusterOfFormat1, add_product;

    e124071_plain: E124071 "plain", Rust("library"), NodeWithWebhook, library::continue_restored;
    e124071_encrypted: E124071 "encrypted", Rust("library"), Node, library::continue_restored;
    e124071_partitions: E124071 "partitions", Rust("library"), Node, library::continue_restored;
    e124071_cluster: E124071 "cluster", Rust("library"), Cluster, library::continue_restored;
    e124071_town: E124071 "town", Rust("town"), Town, library::continue_restored_town;
    e124071_cut: E124071 "cut", Rust("library"), Archive, library::add_audit;

    a8f1f152_waiting: A8F1F152 "waiting", Rust("payments"), Node, payments::continue_restored;
    a8f1f152_encrypted: A8F1F152 "encrypted", Rust("payments"), Node, payments::continue_restored;
    a8f1f152_placed: A8F1F152 "placed", Rust("payments"), Placed, payments::continue_restored_late;
    #[ignore = "needs node, esbuild and tsc; run tests/all"]
    a8f1f152_pushed: A8F1F152 "pushed", Bundle("first"), Node, payments::push_and_continue;

    r226e0d70_waiting: R226E0D70 "waiting", Rust("payments"), Node, payments::continue_restored;
    r226e0d70_placed: R226E0D70 "placed", Rust("payments"), Placed, payments::continue_restored_late;
    r226e0d70_sealed: R226E0D70 "sealed", Rust("club"), Node, club::activate_and_continue;
    r226e0d70_encrypted: R226E0D70 "encrypted", Rust("club"), Node, club::activate_and_continue;
    r226e0d70_staging: R226E0D70 "staging", Rust("club"), Node, club::continue_restored_staging;
    #[ignore = "needs node, esbuild and tsc; run tests/all"]
    r226e0d70_converting: R226E0D70 "converting", Bundle("converted"), Node, club::push_restored;
    #[ignore = "needs node, esbuild and tsc; run tests/all"]
    r226e0d70_rebuilding: R226E0D70 "rebuilding", Bundle("rebuilt"), Node, club::push_restored;

    f01e182c_node: F01E182C "node", Rust("rental"), Node, rental::continue_restored;
    f01e182c_copy: F01E182C "copy", Rust("rental"), Node, rental::continue_restored;
    f01e182c_cluster: F01E182C "cluster", Rust("rental"), WithKeyrings, rental::continue_restored_late;
    f01e182c_pushed: F01E182C "pushed", Script("first"), Node, rental::continue_restored;
    f01e182c_filling: F01E182C "filling", Script("first"), Filling, rental::continue_restored;
    f01e182c_logins: F01E182C "logins", Script("first"), Node, rental::log_in_again;
}

#[derive(Clone, Copy)]
enum Service {
    /// A `PROGRAM` of `released-services`.
    Rust(&'static str),
    /// A frozen bundle of edition 2026, whose methods do not run.
    Bundle(&'static str),
    /// A frozen bundle of edition 2027.
    Script(&'static str),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    /// The folder `data`.
    Node,
    /// The same, with a subscription whose receiver the test must play.
    NodeWithWebhook,
    /// The folder `data`, with a fill under way.
    Filling,
    /// A folder below `data` for each of two services.
    Town,
    /// Three nodes that have all partitions.
    Cluster,
    /// The same, each with its own keyring.
    WithKeyrings,
    /// Three nodes in three zones, with two replicas of each partition.
    Placed,
    /// Three nodes that `cluster convert` reads.
    ClusterOfFormat1,
    /// Only an archive.
    Archive,
}

fn check(
    release: Release,
    fixture: &str,
    service: Service,
    layout: Layout,
    finish: fn(&mut Machine),
) {
    let _receiver = (layout == Layout::NodeWithWebhook).then(library::listen_for_webhook);
    let mut machine = match service {
        Service::Rust(program) => Machine::open(release, program, fixture),
        Service::Bundle(name) | Service::Script(name) => {
            Machine::open_with_bundle(release, name, fixture)
        }
    };
    let nodes = start(&mut machine, layout);
    let origin = if layout == Layout::Archive { Origin::Restored } else { Origin::Same };
    let databases = Database::all(layout);
    compare_with_release(&machine, service, &nodes[0].client(), &databases[0], origin);
    let contents = Vec::from_iter(databases.iter().map(|it| it.read(&machine, &nodes[0])));

    for Database { verb, folder, .. } in &databases {
        machine.run(&format!("{verb} backup --to new-{verb}.backup --at {folder}"));
    }
    nodes.into_iter().for_each(Process::stop);
    if machine.path("data").exists() {
        fs::remove_dir_all(machine.path("data")).expect("the folder is writable");
    }
    let databases = Database::all(if layout == Layout::Town { layout } else { Layout::Node });
    for Database { verb, folder, .. } in &databases {
        machine.run(&format!("{verb} restore --from new-{verb}.backup --data {folder}"));
    }

    let node = machine.serve("serve");
    compare_with_release(&machine, service, &node.client(), &databases[0], Origin::Restored);
    for (database, content) in databases.iter().zip(&contents) {
        let compared = compare(content, &database.read(&machine, &node), Origin::Restored);
        assert_eq!(compared, Ok(()), "the restored data differs");
    }
    node.stop();
    finish(&mut machine);
}

fn start(machine: &mut Machine, layout: Layout) -> Vec<Process> {
    match layout {
        Layout::Node | Layout::NodeWithWebhook | Layout::Town => {}
        Layout::Cluster => {
            machine.set("ONEBOX_START_PAUSED", "true");
            return machine.serve_cluster(|_, _| {}).into();
        }
        Layout::Filling => {
            let node = machine.serve("serve");
            rental::await_fill(&node.client());
            return vec![node];
        }
        Layout::WithKeyrings => return rental::serve_cluster(machine).into(),
        Layout::Placed => return payments::serve_placed(machine).into(),
        Layout::ClusterOfFormat1 => {
            machine.run("cluster convert --data node-2 --data node-3 --data node-4 --to data");
        }
        Layout::Archive => drop(machine.run("restore --from ARCHIVE --data data")),
    }
    vec![machine.serve("serve")]
}

fn compare_with_release(
    machine: &Machine,
    service: Service,
    client: &Client,
    database: &Database,
    origin: Origin,
) {
    // This release had no route for events. tests/system/upgrades compares them with its requests.
    if machine.release.commit == R9932910.commit {
        for tenant in ["default", "acme", "placed"] {
            let recorded = read_tables(machine, &format!("{tenant}.sqlite"));
            assert_eq!(compare(&recorded, &database.export(machine, tenant), origin), Ok(()));
        }
        return;
    }
    let routes = match service {
        Service::Rust(_) | Service::Script(_) => "/",
        Service::Bundle(_) => "/onebox/",
    };
    compare_answers_below(routes, machine, client, origin);
    compare_logs(machine, database.folder);
}

/// The data of one service.
struct Database {
    /// Selects the service in a process that has several.
    verb: &'static str,
    host: &'static str,
    /// The data directory of a running node.
    folder: &'static str,
}

impl Database {
    fn all(layout: Layout) -> Vec<Database> {
        let only = |folder| vec![Database { verb: "", host: "localhost", folder }];
        match layout {
            Layout::Town => vec![
                Database { verb: "library", host: "library.localhost", folder: "data/library" },
                Database { verb: "billing", host: "billing.localhost", folder: "data/billing" },
            ],
            Layout::Cluster | Layout::WithKeyrings | Layout::Placed => only("node-0"),
            Layout::Node
            | Layout::NodeWithWebhook
            | Layout::Filling
            | Layout::ClusterOfFormat1
            | Layout::Archive => only("data"),
        }
    }

    /// Returns all rows and events of all tenants.
    fn read(&self, machine: &Machine, node: &Process) -> Value {
        let client = node.client().with("Host", self.host);
        let usage = client.call("GET /onebox/v1/usage?after=", "");
        let tenants = usage["tenants"].as_array().expect("the response has a list");
        assert!(!tenants.is_empty(), "{usage}");
        let read = |tenant: &Value| {
            let name = tenant["name"].as_str().expect("a name is text");
            let events = read_events(&client.of(name));
            json!({ "tenant": name, "rows": self.export(machine, name), "events": events })
        };
        tenants.iter().map(read).collect()
    }

    fn export(&self, machine: &Machine, tenant: &str) -> Value {
        let Database { verb, folder, .. } = self;
        machine.run(&format!("{verb} export --tenant {tenant} --out rows.sqlite --at {folder}"));
        let tables = read_tables(machine, "rows.sqlite");
        fs::remove_file(machine.path("rows.sqlite")).expect("the file exists");
        tables
    }
}

fn read_events(client: &Client) -> Vec<Value> {
    let mut events = Vec::new();
    let mut after = String::new();
    loop {
        let mut page = client.call(&format!("GET /onebox/v1/events?limit=1000{after}"), "");
        events.append(page["events"].as_array_mut().expect("the response has a list"));
        if page["isAtEnd"] == true {
            return events;
        }
        after = format!("&after={}", page["next"].as_str().expect("a position is text"));
    }
}

/// Returns the sorted rows of each table in an export.
fn read_tables(machine: &Machine, file: &str) -> Value {
    let read = || -> rusqlite::Result<BTreeMap<String, Vec<String>>> {
        let database = Connection::open(machine.path(file))?;
        let mut names = database.prepare("select name from sqlite_master where type = 'table'")?;
        let mut tables = BTreeMap::new();
        for name in names.query_map([], |row| row.get::<_, String>(0))? {
            let name = name?;
            let mut select = database.prepare(&format!("select * from \"{name}\""))?;
            let columns = select.column_count();
            let rows = select.query_map([], |row| {
                (0..columns)
                    .map(|column| Ok(format!("{:?},", row.get::<_, Cell>(column)?)))
                    .collect()
            })?;
            let mut rows = rows.collect::<rusqlite::Result<Vec<String>>>()?;
            rows.sort();
            tables.insert(name, rows);
        }
        Ok(tables)
    };
    json!(read().unwrap_or_else(|error| panic!("cannot read {file}: {error}")))
}

/// The inventory of 9932910 had neither timers nor runs.
fn add_product(machine: &mut Machine) {
    let node = machine.serve("serve");
    let add = || node.client().of("acme").try_call("POST /v1/products", r#"{"skus": ["new"]}"#);
    add().expect("the restored node accepts a write");
    assert!(add().is_err_and(|error| error.contains("ALREADY_EXISTS")));
}
