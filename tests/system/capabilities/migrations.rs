//! Three nodes replace tables under load: switched, back, cancelled, and for good.
//!
//! Settings: `MIGRATED_RESERVATIONS` of each tenant before the upgrade, and `DRILL_BINARY`, beside
//! which the binaries of `examples/migrations` must be.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use test_harness::{
    Cluster, Server, await_condition, await_condition_within, command_of, number_from, succeed,
    try_run,
};

use crate::api::call_streams;
use crate::capabilities::tenants::tenant_command;
use crate::cluster::gateway_nodes::start_gateway;
use crate::cluster::membership::SetOnDrop;
use crate::setup::client::{Connection, Request, number, text};
use crate::setup::cluster::three_partitioned_nodes;
use crate::setup::server::command;
use crate::turn;

const TENANTS: [&str; 2] = ["acme", "globex"];
const STOCK: &str = "/v1/locations/2/stock";
const FIRST_STOCK: i64 = 1_000_000_000;

fn binary(name: &str) -> PathBuf {
    let path = Path::new(command(&[]).get_program()).with_file_name(name);
    assert!(path.exists(), "build {name} first: cargo build -p migrations");
    path
}

fn of(tenant: &str, request: Request) -> Request {
    request.with("Onebox-Tenant", tenant).with("Onebox-Timeout", "60s")
}

fn reserve(code: &str) -> Value {
    json!({ "code": code, "location": 2, "lines": [{"sku": "GPU", "quantity": 1}] })
}

fn add_stock(tenant: &str, change: i64) -> Request {
    of(tenant, Request::post(STOCK, &json!({ "product": 1, "change": change })))
}

/// The only client of a tenant, with the exact state that the service must have.
struct Customer {
    tenant: &'static str,
    connection: Connection,
    on_hand: i64,
    /// The ids of the open reservations.
    open: Vec<String>,
    /// The reservations so far. Their codes are the numbers below.
    codes: u64,
}

impl Customer {
    fn create(gateway: &Server, tenant: &'static str, partition: usize) -> Customer {
        let mut connection = gateway.connect();
        let mut post = |path, body| connection.succeed(&of(tenant, Request::post(path, &body)));
        post("/onebox/v1/tenants", json!({ "name": tenant, "partition": partition }));
        post("/v1/products", json!({ "skus": ["GPU"] }));
        post("/v1/locations", json!({ "locations": [{"name": "shelf"}] }));
        connection.succeed(&add_stock(tenant, FIRST_STOCK));
        Customer { tenant, connection, on_hand: FIRST_STOCK, open: Vec::new(), codes: 0 }
    }

    fn reserve_many(&mut self, gateway: &Server, count: u64) {
        let header = format!("Onebox-Tenant: {}\r\n", self.tenant);
        let (mut stream, end) = (call_streams::Stream::open(gateway, &header), self.codes + count);
        while self.codes < end {
            let codes = self.codes..end.min(self.codes + 200);
            let line =
                |code: u64| json!({ "method": "Reserve", "request": reserve(&code.to_string()) });
            stream.send(&codes.clone().map(|code| format!("{}\n", line(code))).collect::<String>());
            for _ in codes {
                let reply = stream.next().expect("the stream continues");
                self.open.push(text(&reply["response"]["reservation"]).to_owned());
                self.codes += 1;
            }
        }
    }

    /// Sends one write, and checks one read.
    fn act(&mut self) {
        let post = |path: &str, body| of(self.tenant, Request::post(path, &body));
        match fastrand::u8(..4) {
            0 => {
                self.connection.succeed(&add_stock(self.tenant, 1));
                self.on_hand += 1;
            }
            1 if !self.open.is_empty() => {
                let id = self.open.swap_remove(fastrand::usize(..self.open.len()));
                let cancel = post(&format!("/v1/reservations/{id}:cancel"), json!({}));
                self.connection.succeed(&cancel);
                assert_eq!(self.connection.request(&cancel).code(), "NOT_FOUND");
            }
            2 => {
                let used = reserve(&fastrand::u64(..self.codes).to_string());
                let reply = self.connection.request(&post("/v1/reservations", used));
                assert_eq!(reply.code(), "ALREADY_EXISTS", "{reply}");
            }
            _ => {
                let new = post("/v1/reservations", reserve(&self.codes.to_string()));
                self.open.push(text(&self.connection.succeed(&new)["reservation"]).to_owned());
                self.codes += 1;
            }
        }
        let stock = self.connection.succeed(&of(self.tenant, Request::get(STOCK)));
        let found = ["onHand", "available"].map(|field| number(&stock["items"][0][field]));
        assert_eq!(found, [self.on_hand, self.on_hand - self.open.len() as i64], "{}", self.tenant);
    }
}

#[derive(Default)]
struct Load {
    actions: AtomicU64,
    slowest_micros: AtomicU64,
    enough: AtomicBool,
}

impl Load {
    fn run(&self, mut customer: Customer) {
        while !self.enough.load(SeqCst) {
            let began = Instant::now();
            customer.act();
            self.slowest_micros.fetch_max(began.elapsed().as_micros() as u64, SeqCst);
            self.actions.fetch_add(1, SeqCst);
        }
    }

    /// Runs a step and some further actions of the customers. Prints the durations.
    fn measure<T>(&self, name: &str, step: impl FnOnce() -> T) -> T {
        let (began, result) = (Instant::now(), step());
        let (duration, wanted) = (began.elapsed(), self.actions.load(SeqCst) + 30);
        await_condition("the customers are served", || self.actions.load(SeqCst) >= wanted);
        let slowest = Duration::from_micros(self.slowest_micros.swap(0, SeqCst));
        eprintln!("{name:<28} {duration:>8.1?}; slowest write and read {slowest:.1?}");
        result
    }
}

struct Drill<'l> {
    cluster: Cluster,
    load: &'l Load,
    new: PathBuf,
    /// The build of the nodes that start from now on, if it is not the inventory.
    binary: Option<PathBuf>,
}

impl Drill<'_> {
    fn migrate(&self, words: &str) -> Result<String, String> {
        let mut migrate = command_of(&[], &self.new.to_string_lossy(), &[]);
        let at = self.cluster.server(0).peer_address().to_string();
        try_run(migrate.arg("migrate").args(words.split(' ')).args(["--at", &at]))
            .map_err(|it| it.stderr)
    }

    #[track_caller]
    fn check(&self, words: &str, expected: Result<&str, &str>) {
        let result =
            self.load.measure(words.split(" file:").next().unwrap(), || self.migrate(words));
        let is_expected = match (&result, expected) {
            (Ok(text), Ok(part)) | (Err(text), Err(part)) => text.contains(part),
            (Ok(_), Err(_)) | (Err(_), Ok(_)) => false,
        };
        assert!(is_expected, "{words}: {result:?}");
        let lines = result.iter().flat_map(|text| text.lines());
        let is_figure = |line: &&str| line.starts_with(|first: char| first.is_ascii_digit());
        lines.filter(is_figure).for_each(|line| eprintln!("    {line}"));
    }

    fn start_node(&mut self, number: usize) {
        let other = self.binary.as_ref().map(|it| command_of(&[], &it.to_string_lossy(), &[]));
        self.cluster.start_node_with(number, other.unwrap_or_else(|| command(&[])));
    }

    fn install(&mut self, nodes: &[usize], binary: Option<PathBuf>) {
        self.binary = binary;
        self.load.measure("restarts with another build", || {
            for node in nodes {
                self.cluster.take(*node).stop();
                self.start_node(*node);
                self.cluster.await_all_ready();
            }
        });
    }

    /// Runs a command at a low rate. Kills it after its first line of progress, and the leader.
    fn interrupt(&mut self, words: &str) {
        let mut migrate = command_of(&[], &self.new.to_string_lossy(), &[]);
        let at = self.cluster.server(0).peer_address().to_string();
        migrate.arg("migrate").args(words.split(' ')).args(["--at", &at]).stderr(Stdio::piped());
        let mut child = migrate.stdout(Stdio::null()).spawn().expect("it starts");
        let line = child.stderr.as_mut().and_then(|out| BufReader::new(out).lines().next());
        child.kill().and_then(|()| child.wait()).expect("the command can be killed");
        assert!(format!("{line:?}").contains("tables"), "{line:?}");
        self.load.measure("kill of the leader", || {
            let leader = self.cluster.leading();
            self.cluster.take(leader).kill();
            self.start_node(leader);
            self.cluster.await_all_ready();
        });
    }

    /// Checks that a build with another migration to the same version does not start.
    fn refuse_build(&mut self, name: &str) {
        self.cluster.take(0).stop();
        let settings = [("ONEBOX_PEER_LISTEN", "127.0.0.1:0"), ("ONEBOX_PARTITIONS", "2")];
        let data = self.cluster.data(0);
        let refuse = |reason: &str| {
            let serve = command_of(&[], &binary(name).to_string_lossy(), &settings);
            let (code, log) = Server::try_serve(serve, &data).exit();
            assert!(code != Some(0) && log.contains(reason), "{log}");
        };
        refuse("was written with an unreleased schema");
        // A restored node lacks this file.
        let (file, aside) = (data.join("unreleased"), data.with_extension("unreleased"));
        let remove_copies = || {
            for copy in ["small-files.1", "small-files.2"] {
                std::fs::remove_file(data.join(copy)).expect("the copy exists");
            }
        };
        std::fs::rename(&file, &aside).expect("the file exists");
        remove_copies();
        refuse("this build replaces table");
        std::fs::rename(&aside, &file).expect("the file can be restored");
        remove_copies();
        self.start_node(0);
        self.cluster.await_all_ready();
    }

    /// Checks whether SQL finds a row of a table, or the error.
    #[track_caller]
    fn check_sql(&self, table: &str, expected: &str) {
        let query = json!({ "query": format!("select 'found' as result from {table} limit 1") });
        let request = of("acme", Request::post("/onebox/v1/admin/sql", &query));
        let response = self.cluster.server(0).connect().request(&request).json().to_string();
        assert!(response.contains(expected), "{response}");
    }

    fn run(&mut self, is_rebuild: bool) {
        let started = if is_rebuild { "ready to switch: " } else { "old tables: " };
        self.install(&[0, 1], Some(self.new.clone()));
        self.check("start", Err("upgrade"));
        self.check("switch", Err("run `migrate start`"));
        self.install(&[2], Some(self.new.clone()));
        let activated = self.cluster.admin(&["activate"]).map_err(|it| it.stderr);
        assert!(format!("{activated:?}").contains("`migrate finish` activates"), "{activated:?}");
        if is_rebuild {
            self.check_sql("stock", "begins in version");
            self.interrupt("start --rate 100");
        } else {
            self.check_sql("open_reservations", r#"[["found"]]"#);
            self.check("start --rate 100", Ok(started));
            self.interrupt("switch --tenant acme");
        }
        self.check("start --rate 20000", Ok("up to 20,000 rows"));
        self.check("switch --tenant nobody", Err("no tenant \"nobody\""));
        self.check("switch --tenant acme", Ok("new tables: acme\n"));
        self.check_sql(if is_rebuild { "balances" } else { "reservations" }, "is replaced");
        self.check("finish --wipe-after 7", Err("with its unit"));
        self.check("finish --wipe-after 1s", Err("has not switched all tenants"));
        let moved = tenant_command(self.cluster.server(0), "move acme --to-partition 0");
        assert!(moved.contains("retry after `migrate finish`"), "{moved}");
        self.check("switch", Ok("new tables: globex, acme\n"));
        self.check("back", Ok(started));
        self.check("cancel", Ok("is not started"));
        self.install(&[0], None);
        self.install(&[0], Some(self.new.clone()));
        let archive =
            format!("file://{}", self.cluster.data(0).with_file_name("archive").display());
        self.cluster.operate(&["backup", "--to", &archive]).expect("the backup succeeds");
        let from_compacted = format!("start --compacted {archive}");
        let reason = if is_rebuild { "no compacted stream" } else { "omit --compacted" };
        self.check(&from_compacted, Err(reason));
        self.check("status", Ok("is not started"));
        succeed(command(&[]).args(["archive", "compact", "--from", &archive]));
        self.check(if is_rebuild { &from_compacted } else { "start" }, Ok(started));
        self.check("switch", Ok(if is_rebuild { "compared, 0 differ" } else { "rows converted" }));
        self.check("finish --wipe-after 1d", Ok("version 3 is active; the old rows are sealed"));
        self.check("back", Err("has no way back"));
        self.refuse_build(if is_rebuild { "inventory-converted" } else { "inventory-rebuilt" });
        self.check("finish --wipe-after 1s", Ok("version 3 is active"));
        let is_wiped = || self.migrate("status").unwrap().matches("no migration is").count() == 2;
        let limit = Duration::from_secs(600);
        self.load.measure("wipe", || await_condition_within(limit, "the wipe ends", is_wiped));
    }
}

/// Returns the number of rows on the first page of a table.
fn rows_of(server: &Server, table: &str) -> usize {
    let rows = of("acme", Request::get(format!("/onebox/v1/admin/rows?table={table}")));
    server.connect().succeed(&rows)["rows"].as_array().expect("it is a list").len()
}

fn migrate_under_load(name: &str, (old_table, new_table): (&str, &str)) {
    let (_turn, load) = (turn(), Load::default());
    let cluster = three_partitioned_nodes(name, "2");
    let gateway = start_gateway(cluster.server(0), &[]).until_ready();
    let mut customers = TENANTS.map(|tenant| Customer::create(&gateway, tenant, 0));
    let half = number_from("MIGRATED_RESERVATIONS", 600) / 2;
    customers.iter_mut().for_each(|customer| customer.reserve_many(&gateway, half));
    // The events of this tenant are then in two logs.
    tenant_command(cluster.server(0), "move acme --to-partition 1");
    customers.iter_mut().for_each(|customer| customer.reserve_many(&gateway, half));
    let mut drill =
        Drill { cluster, load: &load, binary: None, new: binary(&format!("inventory-{name}")) };
    thread::scope(|scope| {
        let _stop = SetOnDrop(&load.enough);
        for customer in customers {
            scope.spawn(|| load.run(customer));
        }
        load.measure("before the migration", || ());
        drill.run(name == "rebuilt");
    });
    let server = drill.cluster.server(0);
    await_condition("the old rows are gone", || rows_of(server, old_table) == 0);
    assert!(rows_of(server, new_table) > 0);
    eprintln!("{} writes, each followed by a read: no error, none lost", load.actions.load(SeqCst));
}

#[test]
fn a_table_is_rebuilt_beside_the_old_one() {
    migrate_under_load("rebuilt", ("balances", "stock"));
}

#[test]
fn a_table_is_converted_in_place() {
    migrate_under_load("converted", ("reservations", "open_reservations"));
}
