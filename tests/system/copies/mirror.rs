//! The SQL mirror in PostgreSQL and SQLite, and the export to Parquet.
//! `tests/system/install/postgres` installs the server.

#[path = "../../../crates/onebox-verbs/src/mirror/test_server.rs"]
pub(crate) mod test_server;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant, SystemTime};
use std::{fs, thread};

use onebox_harness::{free_addresses, percentiles};
use rusqlite::types::Value as Cell;
use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition, file_names, number_from, succeed};

use self::test_server::TestServer;
use crate::api::call_streams::Stream;
use crate::capabilities::tenants::tenant_command;
use crate::cluster::membership::SetOnDrop;
use crate::copies::backup::shown;
use crate::setup::client::{Connection, Request, number};
use crate::setup::cluster::three_partitioned_nodes;
use crate::setup::programs;
use crate::setup::server::{InventoryServer, command};
use crate::turn;

const TABLES: [&str; 8] = [
    "balances",
    "location_moves",
    "locations",
    "pending_releases",
    "products",
    "report_totals",
    "reports",
    "reservations",
];
const TENANTS: [&str; 2] = ["default", "acme"];
const PRODUCTS: u64 = 100;
/// The first location. Products have the ids before it.
const SHELF: u64 = PRODUCTS + 1;
const SHELVES: u64 = 20;
const BATCH_INTERVAL: Duration = Duration::from_millis(20);
const COPY: &str = "replacing the rows of tenants";
const HAS_COMMITTED: &str = "lag of the mirror";

/// Each row as its table and a JSON object.
type Rows = BTreeSet<String>;

fn post(connection: &mut Connection, tenant: &str, path: &str, body: Value) -> Value {
    let request = Request::post(path, &body).with("Onebox-Tenant", tenant);
    connection.succeed(&request.with("Onebox-Timeout", "60s"))
}

/// Creates a tenant with rows in all tables, except those of steps.
fn fill(connection: &mut Connection, tenant: &str) {
    if tenant != "default" {
        let created = json!({ "name": tenant, "partition": 0 });
        post(connection, "default", "/onebox/v1/tenants", created);
    }
    let mut post = |path: &str, body| post(connection, tenant, path, body);
    let skus = Value::from_iter((0..PRODUCTS).map(|number| format!("sku '{number}'")));
    post("/v1/products", json!({ "skus": skus }));
    let shelves = Value::from_iter((0..SHELVES).map(|it| json!({ "name": format!("shelf {it}") })));
    post("/v1/locations", json!({ "locations": shelves }));
    post(&format!("/v1/locations/{SHELF}/stock"), json!({ "product": 1, "change": 1 }));
    let lines = json!([{ "sku": "sku '0'", "quantity": 1 }]);
    post("/v1/reservations", json!({ "code": "first", "location": SHELF, "lines": lines }));
    post("/v1/reports", json!({ "name": "weekly", "locations": [SHELF] }));
}

fn normalized(table: &str, mut row: Value) -> String {
    for cell in row.as_object_mut().unwrap().values_mut() {
        match cell {
            Value::Bool(value) => *cell = u8::from(*value).into(),
            Value::String(text) if text.starts_with('[') => *cell = text.parse().unwrap(),
            _ => {}
        }
    }
    row.sort_all_objects();
    format!("{table} {row}")
}

/// Reads a mirror, or the export of a tenant.
fn sqlite_rows(file: &Path, tenant: Option<&str>) -> rusqlite::Result<Rows> {
    let (database, mut all) = (rusqlite::Connection::open(file)?, Rows::new());
    for table in TABLES {
        let mut statement = database.prepare(&format!("SELECT * FROM {table}"))?;
        let names = Vec::from_iter(statement.column_names().map(str::to_owned));
        let mut rows = statement.query([])?;
        while let Some(row) = rows.next()? {
            let mut object = json!({ "tenant": tenant });
            for name in &names {
                object[name] = match row.get(&name[..])? {
                    Cell::Integer(number) => number.into(),
                    Cell::Text(text) => text.into(),
                    Cell::Null => Value::Null,
                    other => panic!("{table}.{name} has {other:?}"),
                };
            }
            all.insert(normalized(table, object));
        }
    }
    Ok(all)
}

fn postgres_rows(server: &TestServer) -> Rows {
    let rows = TABLES.into_iter().flat_map(|table| {
        let rows = server.query(&format!("SELECT to_json(t) FROM inventory.{table} t")).unwrap();
        Vec::from_iter(rows.lines().map(|row| normalized(table, row.parse().unwrap())))
    });
    rows.collect()
}

/// Returns the rows of the service. `export` runs the command with further arguments.
fn exported_rows(folder: &TestFolder, tenants: &[&str], export: impl Fn(&[&str])) -> Rows {
    let file = folder.join("export.sqlite");
    let rows = tenants.iter().flat_map(|tenant| {
        export(&["export", "--tenant", tenant, "--out", &shown(&file)]);
        sqlite_rows(&file, Some(tenant)).unwrap()
    });
    rows.collect()
}

#[track_caller]
fn assert_same(mirror: &Rows, service: &Rows) {
    let (lacks, extra) = (service.difference(mirror).next(), mirror.difference(service).next());
    assert!(lacks.is_none() && extra.is_none(), "the mirror lacks {lacks:?}, and has {extra:?}");
}

/// Adds one piece to random balances at a rate. Returns the number of acknowledged writes.
fn write_stock(mut stream: Stream, rate: u64, enough: &AtomicBool) -> u64 {
    let (began, mut writes) = (Instant::now(), 0);
    while !enough.load(SeqCst) {
        thread::sleep(BATCH_INTERVAL);
        let due = ((began.elapsed().as_secs_f64() * rate as f64) as u64 - writes).min(500);
        let line = |_| {
            let (location, product) = (SHELF + fastrand::u64(..SHELVES), fastrand::u64(1..SHELF));
            let request = json!({ "location": location, "product": product, "change": 1 });
            format!("{}\n", json!({ "method": "UpdateStock", "request": request }))
        };
        if due > 0 {
            stream.send(&String::from_iter((0..due).map(line)));
        }
        for line in stream.by_ref().take(due as usize) {
            assert!(number(&line["response"]["onHand"]) > 0, "{line}");
        }
        writes += due;
    }
    writes
}

/// Returns the time before which the mirror has all writes, and its age, in seconds.
fn completeness(postgres: &TestServer) -> Option<(f64, f64)> {
    let sql = "SELECT extract(epoch FROM min(complete_until)), \
               extract(epoch FROM now() - min(complete_until)) FROM inventory.onebox_positions";
    let row = postgres.query(sql).ok()?;
    row.split_once('|').and_then(|(until, lag)| until.parse().ok().zip(lag.parse().ok()))
}

/// Waits until the mirror has all writes before this call. Returns the time of the wait.
fn await_current(postgres: &TestServer) -> Duration {
    let (began, now) = (Instant::now(), SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64());
    await_condition("the mirror is current", || {
        thread::sleep(BATCH_INTERVAL);
        completeness(postgres).is_some_and(|(until, _)| until >= now)
    });
    began.elapsed()
}

fn print_durations(what: &str, mut durations: Vec<Duration>) {
    let count = durations.len();
    let [median, p99, longest] =
        percentiles(&mut durations, [50.0, 99.0, 100.0]).map(|it| it.as_millis());
    eprintln!("{what}: median {median} ms, p99 {p99} ms, longest {longest} ms ({count} samples)");
}

/// Each round kills the mirror and PostgreSQL. Every fifth round also kills a node and moves a
/// tenant. Settings: `MIRROR_KILLS`, `MIRROR_RATE` in writes per second, and `DRILL_BINARY`.
#[test]
#[ignore = "needs PostgreSQL; run tests/all"]
fn a_mirror_in_postgres_equals_the_service_after_kills() {
    let (_turn, folder) = (turn(), TestFolder::new("mirror-drill"));
    let mut postgres = TestServer::start("drill", None);
    let (kills, rate) = (number_from("MIRROR_KILLS", 1), number_from("MIRROR_RATE", 200));
    let mut cluster = three_partitioned_nodes("mirror-nodes", "2");
    TENANTS.iter().for_each(|tenant| fill(&mut cluster.server(0).connect(), tenant));
    let (url, at) = (postgres.url(), cluster.server(0).peer_address().to_string());
    let start = || {
        let mut command = command(&[]);
        command.args(["mirror", "--to", &url, "--at", &at, "--data"]).arg(folder.join("data"));
        Server::launch(command)
    };
    let mut mirror = start();
    await_current(&postgres);
    let (enough, began) = (AtomicBool::new(false), Instant::now());
    let [mut lags, mut mirror_waits, mut postgres_waits] = [const { Vec::new() }; 3];
    let mut copies = 0;
    let (writes, mirror): (u64, _) = thread::scope(|scope| {
        let writers = TENANTS.map(|tenant| {
            let stream = Stream::open(cluster.server(0), &format!("Onebox-Tenant: {tenant}\r\n"));
            let enough = &enough;
            scope.spawn(move || write_stock(stream, rate / 2, enough))
        });
        let stop = SetOnDrop(&enough);
        for round in 0..kills as usize {
            for _ in 0..10 {
                thread::sleep(Duration::from_millis(fastrand::u64(..100)));
                lags.extend(completeness(&postgres).map(|it| Duration::from_secs_f64(it.1.abs())));
            }
            let report = if round % 2 == 0 { "/v1/reports/weekly:remove" } else { "/v1/reports" };
            let defined = json!({ "name": "weekly", "locations": [SHELF] });
            let body = if round % 2 == 0 { json!({}) } else { defined };
            post(&mut cluster.server(0).connect(), "default", report, body);
            copies += mirror.log().matches(COPY).count();
            mirror.kill();
            mirror = start();
            mirror_waits.push(await_current(&postgres));
            thread::sleep(Duration::from_millis(fastrand::u64(..100)));
            postgres.restart();
            postgres_waits.push(await_current(&postgres));
            if round % 5 == 0 {
                let (victim, to) = (1 + round / 5 % 2, (1 + round / 5) % 2);
                cluster.take(victim).kill();
                await_condition("the tenant arrives", || {
                    tenant_command(cluster.server(0), &format!("move acme --to-partition {to}"))
                        .ends_with(&format!("acme is in partition {to}\n"))
                });
                cluster.start_node(victim);
                cluster.await_all_ready();
                await_current(&postgres);
            }
        }
        drop(stop);
        (writers.map(|writer| writer.join().expect("no write fails")).iter().sum(), mirror)
    });
    let reached = writes as f64 / began.elapsed().as_secs_f64();
    await_current(&postgres);
    let service = exported_rows(&folder, &TENANTS, |words| drop(cluster.operate(words).unwrap()));
    assert_same(&postgres_rows(&postgres), &service);
    let pieces = postgres.query("SELECT sum(on_hand) FROM inventory.balances").unwrap();
    assert_eq!(pieces, (writes + TENANTS.len() as u64).to_string(), "each write counts once");
    copies += mirror.log().matches(COPY).count();
    assert_eq!(copies as u64, kills.div_ceil(5), "only moves cause copies");
    mirror.stop();
    eprintln!("{writes} writes at {reached:.0}/s; {} rows are equal to the service", service.len());
    eprintln!(
        "{kills} kills each of the mirror and PostgreSQL; {copies} moves and kills of a node"
    );
    print_durations("lag", lags);
    print_durations("current after a kill of the mirror", mirror_waits);
    print_durations("current after the restart of PostgreSQL", postgres_waits);
}

#[test]
#[ignore = "needs PostgreSQL; run tests/all"]
fn a_mirror_verifies_the_certificate_and_logs_no_password() {
    let (_turn, folder) = (turn(), TestFolder::new("mirror-tls"));
    let certify = || rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let (own, other) = (certify(), certify());
    fs::write(folder.join("own.pem"), own.cert.pem()).unwrap();
    fs::write(folder.join("other.pem"), other.cert.pem()).unwrap();
    let port = free_addresses(1).unwrap()[0].port();
    let tls = (port, &own.cert.pem()[..], &own.signing_key.serialize_pem()[..]);
    let postgres = TestServer::start("tls", Some(tls));
    let role = "CREATE ROLE mirror LOGIN PASSWORD 'sesame'; CREATE SCHEMA bi AUTHORIZATION mirror";
    postgres.query(role).unwrap();
    let node = Server::start(&folder.join("node"), &[]);
    fill(&mut node.connect(), "default");
    let url = |password: &str, options: &str| {
        format!("postgres://mirror{password}@127.0.0.1:{port}/postgres?{options}")
    };
    for (url, expected) in [
        (url(":sesame2", "sslmode=require"), "password authentication failed"),
        (url(":sesame", "sslmode=verify-full&sslrootcert=other.pem"), "invalid peer certificate"),
        // The server offers no TLS on its Unix socket.
        (postgres.url() + "&sslrootcert=own.pem", "server does not support TLS"),
        (url("", "sslmode=verify-full&sslrootcert=own.pem"), HAS_COMMITTED),
    ] {
        let mut command = command(&[("PGPASSWORD", "sesame")]);
        command.current_dir(folder.join("")).args(["mirror", "--to", &url, "--at", "node"]);
        command.args(["--schema", "bi"]);
        let mirror = Server::launch(command);
        mirror.await_line(expected);
        assert!(!mirror.log().contains("sesame"), "{}", mirror.log());
    }
    assert_eq!(postgres.query("SELECT count(*) FROM bi.products"), Ok(PRODUCTS.to_string()));
}

#[test]
#[ignore = "needs PostgreSQL and openssl; run tests/all"]
fn a_mirror_connects_to_a_server_with_a_certificate_of_version_1() {
    let (_turn, folder) = (turn(), TestFolder::new("mirror-v1"));
    let script = "openssl req -new -newkey rsa:2048 -nodes -keyout key -subj /CN=db -out request && \
                  openssl x509 -req -in request -signkey key -out pem && openssl x509 -in pem -text";
    let made =
        std::process::Command::new("sh").args(["-c", script]).current_dir(folder.join("")).output();
    let made = made.unwrap();
    let is_version_1 = String::from_utf8_lossy(&made.stdout).contains("Version: 1");
    assert!(is_version_1, "the test needs an openssl before 3.2, which writes version 1: {made:?}");
    let [pem, key] = ["pem", "key"].map(|name| fs::read_to_string(folder.join(name)).unwrap());
    let port = free_addresses(1).unwrap()[0].port();
    let postgres = TestServer::start("v1", Some((port, &pem, &key)));
    postgres.query("CREATE ROLE mirror SUPERUSER LOGIN PASSWORD 'sesame'").unwrap();
    let _node = Server::start(&folder.join("node"), &[]);
    let start = |options: &str| {
        let url = format!("postgres://mirror:sesame@127.0.0.1:{port}/postgres?{options}");
        let mut command = command(&[]);
        command.current_dir(folder.join("")).args(["mirror", "--to", &url, "--at", "node"]);
        Server::launch(command)
    };
    let (code, log) = start("sslrootcert=pem").exit();
    assert!(code == Some(1) && log.contains("X.509 version 1"), "{log}");
    start("sslmode=require").await_line(HAS_COMMITTED);
}

#[test]
fn a_mirror_in_sqlite_follows_an_erasure_and_a_restore_of_an_encrypted_node() {
    let (_turn, folder) = (turn(), TestFolder::new("mirror"));
    fs::write(folder.join("master"), "b2xkIG9sZCBvbGQgb2xkIG9sZCBvbGQgb2xkIG9sZCA=").unwrap();
    let command = |keyring: &str, line: &str| {
        let mut command = command(&[("ONEBOX_KEYRING", keyring), ("ONEBOX_PARTITIONS", "2")]);
        command.env("ONEBOX_MASTER_KEY", "file:master").current_dir(folder.join(""));
        command.args(line.split(' '));
        command
    };
    let run = |keyring: &str, line: &str| succeed(&mut command(keyring, line));
    let serve = || Server::run(command("keys", "serve --listen 127.0.0.1:0")).until_ready();
    let file = folder.join("bi.sqlite");
    let await_equal = |tenants: &[&str]| {
        let service = exported_rows(&folder, tenants, |words| drop(run("keys", &words.join(" "))));
        await_condition("the rows are equal", || {
            sqlite_rows(&file, None).is_ok_and(|it| it == service)
        });
        service.len()
    };
    run("keys", "keyring create");
    fs::create_dir(folder.join("own")).unwrap();
    fs::copy(folder.join("keys/inventory.keyring"), folder.join("own/inventory.keyring")).unwrap();
    let node = serve();
    let first = Server::launch(command("own", "mirror --to bi.sqlite"));
    let connection = &mut node.connect();
    ["default", "acme", "gone"].iter().for_each(|tenant| fill(connection, tenant));
    first.await_line(HAS_COMMITTED);
    post(connection, "acme", "/v1/reports", json!({ "name": "a\0b", "locations": [SHELF] }));
    tenant_command(&node, "move acme --to-partition 1");
    run("keys", "tenant erase gone --yes");
    let rows = await_equal(&TENANTS);
    await_condition("the key is gone", || run("own", "keyring show").contains("destroyed keys: 1"));
    run("keys", "person erase 7 --tenant acme --yes");
    await_condition("its key is gone", || run("own", "keyring show").contains("erased persons: 1"));

    let exported = run("keys", "export --parquet --all-tenants --out lake/");
    assert_eq!(exported, format!("wrote lake: {rows} rows of 2 tenants\n"));
    assert_eq!(file_names(&folder.join("lake")), TABLES.map(|table| format!("{table}.parquet")));

    run("keys", "backup --to backup");
    fill(connection, "late");
    post(connection, "acme", "/v1/reports/a%00b:remove", json!({}));
    await_equal(&["default", "acme", "late"]);
    node.kill();
    fs::remove_dir_all(folder.join("data")).unwrap();
    run("keys", "restore --from backup --data data");
    let _node = serve();
    assert_eq!(await_equal(&TENANTS), rows);

    let second = Server::launch(command("own", "mirror --to bi.sqlite --data second"));
    let (code, log) = first.exit();
    assert!(code == Some(1) && log.contains("another mirror has taken over"), "{log}");
    second.await_line(HAS_COMMITTED);
    assert_eq!(await_equal(&TENANTS), rows);
    second.stop();
}

#[test]
fn a_mirror_does_not_return_to_the_timeline_before_a_restore() {
    let (_turn, folder) = (turn(), TestFolder::new("mirror-timelines"));
    let command = |line: &str| {
        let mut command = command(&[]);
        command.current_dir(folder.join("")).args(line.split(' '));
        command
    };
    let run = |line: &str| succeed(&mut command(line));
    let start = |name: &str| Server::start(&folder.join(name), &[]);
    let has_rows = || sqlite_rows(&folder.join("bi.sqlite"), None).is_ok_and(|it| !it.is_empty());
    let old = start("old");
    run("backup --at old --to backup");
    run("restore --from backup --data new");
    fill(&mut old.connect(), "default");
    let mirror = Server::launch(command("mirror --to bi.sqlite --at old,new"));
    await_condition("the mirror has the rows of the old node", has_rows);
    old.kill();
    let new = start("new");
    await_condition("the mirror follows the restored node", || !has_rows());
    new.kill();
    let _old = start("old");
    mirror.await_line("belongs to a timeline that has ended");
    mirror.kill();
    let mirror = Server::launch(command("mirror --to bi.sqlite --at old,new"));
    mirror.await_line("belongs to a timeline that has ended");
    assert!(!has_rows());
}
