//! Compares a converted node with what the binary of the release 9932910 answered.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::thread;

use rusqlite::Connection as Database;
use serde_json::{Value, json};
use test_harness::{Server, succeed};

use super::writer::create_tenants;
use super::{TENANTS, request_of};
use crate::setup::client::{Connection, Request, text};
use crate::setup::server::{InventoryServer, command};

/// Checks the rows, the idempotency keys and the events of all tenants, and then writes. `folder`
/// has the files of the writer.
pub(super) fn check_everything(node: &Server, data: &Path, folder: &Path) {
    let reference = Server::start(&folder.join("reference"), &[]);
    create_tenants(&reference, None);
    thread::scope(|scope| {
        for tenant in TENANTS {
            let reference = &reference;
            scope.spawn(move || {
                let rows = compare_rows(data, folder, tenant);
                let keys = repeat_requests(node, reference, folder, tenant);
                let events = compare_events(node, reference, tenant);
                assert!(rows > 0 && keys > 0 && events > 0);
                eprintln!(
                    "{tenant}: {rows} rows, {keys} idempotency keys and {events} events are equal"
                );
                let add = Request::post("/v1/products", &json!({"skus": ["new"]}));
                let add = add.with("Onebox-Tenant", tenant);
                assert_eq!(node.connect().succeed(&add), reference.connect().succeed(&add));
            });
        }
    });
    reference.stop();
    fs::remove_dir_all(folder.join("reference")).unwrap();
}

/// Compares the export of the old binary with that of this build. Returns the number of rows.
fn compare_rows(data: &Path, folder: &Path, tenant: &str) -> i64 {
    let new = folder.join(format!("{tenant}-new.sqlite"));
    succeed(
        command(&[]).args(["export", "--tenant", tenant, "--at"]).arg(data).arg("--out").arg(&new),
    );
    let old = Database::open(folder.join(format!("{tenant}.sqlite"))).unwrap();
    old.execute("ATTACH ? AS new", [new.to_str()]).unwrap();
    let number = |query: String| old.query_row(&query, [], |row| row.get::<_, i64>(0)).unwrap();
    let mut tables =
        old.prepare("SELECT name FROM main.sqlite_master WHERE type = 'table'").unwrap();
    let mut rows = 0;
    for table in tables.query_map([], |row| row.get::<_, String>(0)).unwrap().map(Result::unwrap) {
        for (a, b) in [("main", "new"), ("new", "main")] {
            let only =
                format!("SELECT * FROM {a}.\"{table}\" EXCEPT SELECT * FROM {b}.\"{table}\"");
            assert_eq!(number(format!("SELECT count(*) FROM ({only})")), 0, "{tenant}: {only}");
        }
        rows += number(format!("SELECT count(*) FROM main.\"{table}\""));
    }
    rows
}

/// Sends all requests again: the converted node must repeat the old responses, and the empty
/// reference executes them. Returns the number of repeated responses.
fn repeat_requests(node: &Server, reference: &Server, folder: &Path, tenant: &str) -> u64 {
    let (mut node, mut reference, mut repeated) = (node.connect(), reference.connect(), 0);
    for line in BufReader::new(File::open(folder.join(format!("{tenant}.jsonl"))).unwrap()).lines()
    {
        let line: Value = serde_json::from_str(&line.unwrap()).unwrap();
        let request = request_of(tenant, &line);
        assert_eq!(reference.request(&request).status, line["status"], "{request:?}");
        // A refusal does not use up its key.
        if line["status"] == 200 {
            let reply = node.request(&request);
            assert!(
                reply.repeated() && contains(&reply.json(), &line["response"]),
                "{request:?}: {reply}"
            );
            repeated += 1;
        }
    }
    repeated
}

/// The release omitted fields with default values.
fn contains(new: &Value, old: &Value) -> bool {
    match (new, old) {
        (Value::Object(_), Value::Object(old)) => {
            old.iter().all(|(key, it)| contains(&new[key], it))
        }
        (Value::Array(new), Value::Array(old)) => {
            new.len() == old.len() && new.iter().zip(old).all(|(new, old)| contains(new, old))
        }
        _ => new == old,
    }
}

/// Returns the number of events.
fn compare_events(node: &Server, reference: &Server, tenant: &'static str) -> u64 {
    let (mut converted, mut count) = (events(node.connect(), tenant), 0);
    for expected in events(reference.connect(), tenant) {
        assert_eq!(converted.next(), Some(expected), "{tenant}");
        count += 1;
    }
    assert_eq!(converted.next(), None, "{tenant}");
    count
}

/// Reads the events of a tenant, without their ids and times.
fn events(mut connection: Connection, tenant: &'static str) -> impl Iterator<Item = [Value; 4]> {
    let mut after = Some(String::new());
    let pages = std::iter::from_fn(move || {
        let request = Request::get(format!("/onebox/v1/events?limit=1000{}", after.take()?));
        let mut page = connection.succeed(&request.with("Onebox-Tenant", tenant));
        after = (page["isAtEnd"] == false).then(|| format!("&after={}", text(&page["next"])));
        page["events"].as_array_mut().map(std::mem::take)
    });
    pages.flatten().map(|mut it| ["sequence", "type", "method", "data"].map(|key| it[key].take()))
}
