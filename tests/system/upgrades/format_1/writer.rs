//! Writes data with the binary of the release 9932910, and records what that binary answered.
//!
//! A folder gets the data directories, and for each tenant its requests with their responses in
//! `TENANT.jsonl` and its exported rows in `TENANT.sqlite`.

use std::fs::{self, File};
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::thread;

use serde_json::{Value, json};
use test_harness::{Server, await_condition, command_of, succeed};

use super::{RETENTION, TENANTS, request_of};
use crate::setup::client::{Connection, Request, text};

/// A node that joins gets the last checkpoint, and no older entries.
const FLUSH: (&str, &str) = ("ONEBOX_FLUSH_BYTES", "1024");

pub(super) struct Writer<'a> {
    pub(super) binary: &'a str,
    pub(super) folder: &'a Path,
    /// The size of a tag of each reservation. Only the log has it, and it compresses well.
    pub(super) tag_bytes: usize,
    /// The products that each round of requests adds.
    pub(super) products: usize,
}

impl Writer<'_> {
    /// Writes `data`: a node without peers that is stopped once, and killed at the end.
    pub(super) fn write_single_node(&self, log_bytes_min: u64) {
        let (node, mut batches) = (self.start("data", &[], &[]), 0..);
        create_tenants(&node, None);
        while self.log_bytes("data") < log_bytes_min {
            self.send_rounds(&node, batches.next().unwrap());
        }
        node.stop();
        let node = self.start("data", &[], &[]);
        self.send_rounds(&node, batches.next().unwrap());
        node.kill();
        let copy = self.folder.join("copy");
        succeed(Command::new("cp").arg("-R").arg(self.folder.join("data")).arg(&copy));
        self.export(&self.start("copy", &["--peer-listen", "127.0.0.1:0"], &[]));
        fs::remove_dir_all(copy).unwrap();
    }

    /// Writes a cluster with two partitions. `node-1` founded it and is lost. `node-4` replaced
    /// it, and lacks the first entries. `node-2` lacks the last entries. `node-3` was down while
    /// `node-4` joined, and has only what it fetched from `node-4` later.
    pub(super) fn write_cluster(&self, batches: u64) {
        let peer = ["--peer-listen", "127.0.0.1:0"];
        let first = self.start("node-1", &peer, &[FLUSH, ("ONEBOX_PARTITIONS", "2")]);
        let join = |name| {
            let node =
                self.start(name, &[peer, ["--join", &peer_address(&first)]].concat(), &[FLUSH]);
            await_condition("the node is a voter", || {
                let status = self.cluster(&first, &["status"]);
                let lines = status.lines().filter(|line| line.contains(&peer_address(&node)));
                lines.filter(|line| line.contains("voter") || line.contains("leader")).count() == 2
            });
            node
        };
        let (second, third) = (join("node-2"), join("node-3"));
        create_tenants(&second, Some(1));
        let send = |node: &Server, phase| {
            (0..batches).for_each(|it| self.send_rounds(node, phase * batches + it));
        };
        send(&second, 0);
        let third_address = peer_address(&third);
        third.kill();
        send(&second, 1);
        let fourth = join("node-4");
        self.cluster(&second, &["replace", &logged(&first, "node"), &logged(&fourth, "node")]);
        first.kill();
        fs::remove_dir_all(self.folder.join("node-1")).unwrap();
        send(&second, 2);
        second.stop();
        let third = self.start("node-3", &["--peer-listen", &third_address], &[FLUSH]);
        await_condition("the two nodes have a leader", || fourth.is_ready());
        send(&fourth, 3);
        self.export(&fourth);
        third.kill();
        fourth.kill();
    }

    fn start(&self, name: &str, flags: &[&str], settings: &[(&str, &str)]) -> Server {
        let mut command = command_of(&[], self.binary, &[&[RETENTION], settings].concat());
        command.args(["serve", "--listen", "127.0.0.1:0", "--data", name]).args(flags);
        command.current_dir(self.folder);
        Server::run(command).until_ready()
    }

    fn cluster(&self, node: &Server, words: &[&str]) -> String {
        let mut command = command_of(&[], self.binary, &[]);
        command.arg("cluster").args(words).args(["--at", &peer_address(node)]);
        succeed(command.current_dir(self.folder))
    }

    fn export(&self, node: &Server) {
        for tenant in TENANTS {
            self.cluster(
                node,
                &["export", "--tenant", tenant, "--out", &format!("{tenant}.sqlite")],
            );
        }
    }

    /// Returns the size of the full segments.
    fn log_bytes(&self, name: &str) -> u64 {
        let files = ["history", "log"].map(|it| fs::read_dir(self.folder.join(name).join(it)));
        let segments = files.into_iter().flatten().flatten().flatten();
        let segments = segments.filter(|it| it.path().extension().is_some_and(|it| it == "seg"));
        let sizes: Vec<u64> = segments.flat_map(|it| it.metadata()).map(|it| it.len()).collect();
        sizes.iter().sum::<u64>() - sizes.iter().max().unwrap_or(&0)
    }

    /// Sends five rounds of requests for each tenant.
    fn send_rounds(&self, node: &Server, batch: u64) {
        let address = node.address();
        thread::scope(|scope| {
            for tenant in TENANTS {
                scope.spawn(move || {
                    let mut client = Client::open(address, self.folder, tenant);
                    (batch * 5..batch * 5 + 5).for_each(|round| client.round(round, self));
                });
            }
        });
    }
}

/// The connection of one tenant.
struct Client {
    connection: Connection,
    tenant: &'static str,
    file: File,
}

impl Client {
    fn open(address: SocketAddr, folder: &Path, tenant: &'static str) -> Client {
        let path = folder.join(format!("{tenant}.jsonl"));
        let file = File::options().create(true).append(true).open(path).unwrap();
        Client { connection: Connection::open(address).unwrap(), tenant, file }
    }

    /// Uses every method that writes, and causes one refusal.
    fn round(&mut self, round: u64, writer: &Writer) {
        let place = json!({"name": format!("Hall {round}"), "children": [{"name": "Regal ü"}]});
        let added = self.post("/v1/locations", json!({"locations": [place]}), round);
        let (hall, shelf) =
            (&added["locations"][0]["id"], &added["locations"][0]["children"][0]["id"]);
        let sku = |number| format!("{}-{round:012}-{number:012}", self.tenant);
        let skus: Vec<String> = (0..writer.products).map(sku).collect();
        let product = self.post("/v1/products", json!({"skus": skus}), round)["products"][0].take();
        let stock = format!("/v1/locations/{}/stock", text(shelf));
        self.post(&stock, json!({"product": product, "change": 10 + round}), round);
        self.post(&stock, json!({"product": product, "change": -1_000_000_000}), round);
        let tags = json!({"note": "x".repeat(writer.tag_bytes)});
        let lines = json!([{"sku": skus[0], "quantity": 3}]);
        let reserve =
            json!({"code": format!("R{round}"), "location": hall, "lines": lines, "tags": tags});
        let reserved = self.post("/v1/reservations", reserve, round);
        let reservation = format!("/v1/reservations/{}", text(&reserved["reservation"]));
        let picks = json!([{"product": product, "location": shelf, "quantity": 2}]);
        match round % 3 {
            0 => self.post(&format!("{reservation}:fulfill"), json!({"picks": picks}), round),
            1 => self.post(&format!("{reservation}:cancel"), json!({}), round),
            _ => self.post(
                &format!("/v1/locations/{}:move", text(hall)),
                json!({"newParent": 1}),
                round,
            ),
        };
    }

    fn post(&mut self, path: &str, body: Value, round: u64) -> Value {
        let key = format!("{round}{path}{}", body["change"]);
        let mut line = json!({"path": path, "body": body, "key": key});
        let reply = self.connection.request(&request_of(self.tenant, &line));
        assert!(reply.status < 500, "{reply}");
        (line["status"], line["response"]) = (reply.status.into(), reply.json());
        self.file.write_all(format!("{line}\n").as_bytes()).unwrap();
        reply.json()
    }
}

/// Creates the tenants, the last of them in a partition of our choice.
pub(super) fn create_tenants(node: &Server, partition: Option<u32>) {
    let last = match partition {
        Some(partition) => json!({"name": TENANTS[2], "partition": partition}),
        None => json!({"name": TENANTS[2]}),
    };
    for tenant in [json!({"name": TENANTS[1]}), last] {
        node.connect().succeed(&Request::post("/onebox/v1/tenants", &tenant));
    }
}

fn peer_address(node: &Server) -> String {
    logged(node, "address")
}

/// Returns a field of the line in which a node introduces itself.
fn logged(node: &Server, field: &str) -> String {
    let log = node.log();
    let line = log.lines().rfind(|line| line.contains("other nodes reach this one here")).unwrap();
    text(&serde_json::from_str::<Value>(line).unwrap()[field]).to_owned()
}
