//! Functions on real nodes: pushes and rollbacks under load while nodes are killed, the examples
//! of the documentation, and batch functions.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;
use test_harness::{Server, TestFolder, await_condition, number_from, try_run};

use crate::cluster::gateway_nodes::start_gateway;
use crate::cluster::membership::SetOnDrop;
use crate::setup::client::{Connection, Request, number};
use crate::setup::cluster::three_partitioned_nodes;
use crate::setup::server::{InventoryServer, command};
use crate::turn;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/functions/modules");
const TENANTS: [&str; 2] = ["a", "b"];
const STOCK: i64 = 1 << 40;

/// Runs the command `function` in the folder of the examples. Returns its output or its error.
fn function(words: &str, at: &str) -> Result<String, String> {
    let mut run = command(&[]);
    run.current_dir(EXAMPLES).arg("function").args(words.split(' '));
    try_run(run.args(["--at", at])).map_err(|it| it.stderr)
}

pub(crate) fn on(server: &Server, words: &str) -> Result<String, String> {
    function(words, &server.address().to_string())
}

fn post(tenant: &str, path: &str, body: serde_json::Value) -> Request {
    Request::post(path, &body).with("Onebox-Tenant", tenant).with("Onebox-Timeout", "60s")
}

/// Creates the product 1 with stock in the location 2.
fn add_stock(connection: &mut Connection, tenant: &str) {
    for (path, body) in [
        ("/v1/products", json!({ "skus": ["GPU"] })),
        ("/v1/locations", json!({ "locations": [{"name": "shelf"}] })),
        ("/v1/locations/2/stock", json!({ "product": 1, "change": STOCK })),
    ] {
        connection.succeed(&post(tenant, path, body));
    }
}

fn reserve(tenant: &str, code: &str, quantity: i64) -> Request {
    let lines = json!([{ "sku": "GPU", "quantity": quantity }]);
    post(tenant, "/v1/reservations", json!({ "code": code, "lines": lines }))
}

pub(crate) fn quote(tenant: &str) -> Request {
    post(tenant, "/v1/quotes", json!({ "lines": [{ "sku": "GPU", "quantity": 10 }] }))
}

/// Writes a module that quotes its version as the price, and passes reservations to Rust.
pub(crate) fn write_module(folder: &TestFolder, version: u64) -> PathBuf {
    let zigzag = 2 * version;
    let (low, high) = (zigzag & 0x7f | 0x80, zigzag >> 7);
    let text = format!(
        r#"(module (import "onebox" "output" (func $output (param i32 i32)))
           (import "onebox" "builtin" (func $builtin))
           (memory (export "memory") 1) (data (i32.const 0) "\08\{low:02x}\{high:02x}")
           (func (export "QuotePrice") (param i32) (call $output (i32.const 0) (i32.const 3)))
           (func (export "Reserve") (param i32) (call $builtin)))"#
    );
    let file = folder.join(&format!("v{version}.wasm"));
    std::fs::write(&file, wat::parse_str(text).expect("the module is valid")).expect("writable");
    file
}

#[derive(Default)]
struct Load {
    reservations: AtomicU64,
    slowest_micros: AtomicU64,
    enough: AtomicBool,
}

impl Load {
    /// Reserves and quotes until the end. Returns the number of reservations.
    fn run(&self, mut connection: Connection, tenant: &str) -> i64 {
        let mut ids = BTreeSet::new();
        while !self.enough.load(SeqCst) {
            let began = Instant::now();
            let reserved = connection.succeed(&reserve(tenant, &ids.len().to_string(), 1));
            self.slowest_micros.fetch_max(began.elapsed().as_micros() as u64, SeqCst);
            assert!(ids.insert(number(&reserved["reservation"])));
            connection.succeed(&quote(tenant));
            self.reservations.fetch_add(1, SeqCst);
        }
        ids.len() as i64
    }

    fn await_progress(&self) {
        let wanted = self.reservations.load(SeqCst) + 10;
        await_condition("the load continues", || self.reservations.load(SeqCst) >= wanted);
    }
}

/// Settings: `PUSHES` and `DRILL_BINARY`.
#[test]
fn functions_are_pushed_and_rolled_back_under_load_and_kills() {
    let _turn = turn();
    let (folder, mut cluster) = (TestFolder::new("modules"), three_partitioned_nodes("push", "2"));
    let gateway = start_gateway(cluster.server(0), &[]).until_ready();
    let mut connection = gateway.connect();
    for (partition, name) in TENANTS.into_iter().enumerate() {
        let tenant = json!({ "name": name, "partition": partition });
        connection.succeed(&Request::post("/onebox/v1/tenants", &tenant));
        add_stock(&mut connection, name);
    }
    let push = |version| format!("push {}", write_module(&folder, version).display());
    on(cluster.server(0), &push(1)).unwrap();
    let (load, pushes) = (Load::default(), number_from("PUSHES", 3));
    let reserved = thread::scope(|scope| {
        let (load, _stop) = (&load, SetOnDrop(&load.enough));
        let writers = TENANTS.map(|tenant| {
            let connection = gateway.connect();
            scope.spawn(move || load.run(connection, tenant))
        });
        let mut expect = |version| {
            for tenant in TENANTS {
                assert_eq!(number(&connection.succeed(&quote(tenant))["cents"]), version as i64);
            }
        };
        let mut serving = 1;
        for version in 2..2 + pushes {
            let victim = if version % 2 == 0 { cluster.leading() } else { fastrand::usize(..3) };
            let (survivor, words) = (cluster.server((victim + 1) % 3).address(), push(version));
            let pushing = scope.spawn(move || function(&words, &survivor.to_string()));
            // The delay selects the step of the push that the kill interrupts.
            thread::sleep(Duration::from_millis(fastrand::u64(..150)));
            cluster.take(victim).kill();
            pushing.join().unwrap().unwrap();
            expect(version);
            load.await_progress();
            cluster.start_node(victim);
            cluster.await_all_ready();
            if version % 3 == 0 {
                on(cluster.server(victim), "rollback").unwrap();
            } else {
                serving = version;
            }
            expect(serving);
        }
        load.enough.store(true, SeqCst);
        writers.map(|writer| writer.join().expect("no request fails"))
    });
    for (tenant, reserved) in TENANTS.into_iter().zip(reserved) {
        let read = Request::get("/v1/locations/0/stock").with("Onebox-Tenant", tenant);
        assert_eq!(number(&connection.succeed(&read)["items"][0]["available"]), STOCK - reserved);
    }
    let is_compiled = || !on(cluster.server(0), "list").unwrap().contains("  node");
    await_condition("all nodes have compiled all modules", is_compiled);
    let slowest = Duration::from_micros(load.slowest_micros.load(SeqCst));
    eprintln!("{pushes} pushes and kills, {reserved:?} reservations, longest pause {slowest:?}");
}

#[test]
fn the_examples_run_on_a_node() {
    let _turn = turn();
    let folder = TestFolder::new("functions");
    let (data, settings) = (folder.join("data"), [("ONEBOX_INTERPRET_FUNCTIONS", "true")]);
    let server = Server::start(&data, &settings);
    let mut connection = server.connect();
    add_stock(&mut connection, "default");
    assert_eq!(connection.request(&quote("default")).code(), "UNIMPLEMENTED");
    let pushed = on(&server, "push pricing.wasm").unwrap();
    assert!(pushed.contains("compiled on 1 of 1 nodes") && pushed.contains("QuotePrice runs"));
    let pushed = on(&server, "push limit.wasm").unwrap();
    let limit = pushed.split_whitespace().nth(4).expect("the first line ends with the id");
    assert_eq!(connection.request(&reserve("default", "a", 101)).code(), "FAILED_PRECONDITION");
    assert!(on(&server, "rollback").unwrap().contains("Reserve runs its code in Rust"));
    connection.succeed(&reserve("default", "a", 101));
    for (words, error) in [
        ("push queue.wasm", "exports no method of inventory"),
        ("push ../README.md", "not a binary WebAssembly module"),
        ("push limit.wasm --tenant a", "serves all tenants"),
        ("rollback limit.wasm", "no active module"),
        ("run limit.wasm", "does not export `run`"),
        ("run report.wasm --fuel 100", "limit of 100 units of fuel"),
        ("run report.wasm --fuel 20000000001", "use --offline"),
    ] {
        assert!(on(&server, words).unwrap_err().contains(error), "{words}");
    }
    check_name_limit(&server, &folder);
    check_report(&server, &data);
    check_run_belongs_to_its_tenant(&mut connection);
    let late = json!({ "action": "activate", "module": limit, "revisions": "1" });
    let late = connection.request(&Request::post("/onebox/v1/admin/functions", &late));
    assert_eq!(late.code(), "ABORTED", "a late activation does not undo the rollback");

    // The first request after a restart arrives before the compilation has ended.
    server.kill();
    let server = Server::start(&data, &settings);
    assert_eq!(number(&server.connect().succeed(&quote("default"))["cents"]), 9_000);
    server.await_line("read products.by_sku");
}

fn check_name_limit(server: &Server, folder: &TestFolder) {
    let file = folder.join(&format!("{}.wasm", "n".repeat(96)));
    std::fs::rename(write_module(folder, 1), &file).expect("the folder is writable");
    let rejected = on(server, &format!("push {}", file.display())).unwrap_err();
    assert!(rejected.contains("up to 100 bytes"), "{rejected}");
}

fn check_run_belongs_to_its_tenant(connection: &mut Connection) {
    // The module has a memory and an empty function `run`.
    let code = "AGFzbQEAAAABBQFgAX8AAwIBAAUDAQABBxACBm1lbW9yeQIAA3J1bgAACgQBAgAL";
    let start = json!({ "run": "r", "code": code });
    let start = |tenant| post(tenant, "/onebox/v1/admin/batch", start.clone());
    connection.succeed(&start("default"));
    assert_eq!(connection.request(&start("other")).code(), "NOT_FOUND");
    let poll = || Request::get("/onebox/v1/admin/batch?run=r");
    connection.succeed(&poll());
    assert_eq!(connection.request(&poll().with("Onebox-Tenant", "other")).code(), "NOT_FOUND");
}

fn check_report(server: &Server, data: &Path) {
    let report = Ok(format!("product,sku,on_hand,reserved,locations\n1,GPU,{STOCK},101,1\n"));
    assert_eq!(on(server, "run report.wasm"), report);
    for words in ["run report.wasm --offline", "run report.wasm --offline --all-tenants"] {
        assert_eq!(function(words, &data.to_string_lossy()), report);
    }
}
