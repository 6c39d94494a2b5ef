//! Three nodes with two partitions, and clients that retry as the manual asks.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::Mutex;

use serde_json::{Value, json};
use test_harness::{Server, await_condition};

use super::Project;
use crate::setup::client::{Connection, Request};

/// One tenant of each partition.
pub(super) const TENANTS: [&str; 2] = ["default", "other"];

/// The current addresses for clients. A restarted node has a new one.
#[derive(Default)]
pub(super) struct Addresses(Mutex<[Option<SocketAddr>; 3]>);

pub(super) struct Nodes<'n> {
    project: &'n Project,
    addresses: &'n Addresses,
    servers: [Option<Server>; 3],
}

impl<'n> Nodes<'n> {
    pub(super) fn start(project: &'n Project, addresses: &'n Addresses) -> Nodes<'n> {
        project.run("build --out first.onebox").unwrap();
        let mut nodes = Nodes { project, addresses, servers: Default::default() };
        (0..3).for_each(|number| nodes.start_node(number, nodes.generic_server()));
        (1..3).for_each(|number| nodes.server(number).await_voter());
        addresses.send(
            0,
            &Request::post("/onebox/v1/tenants", &json!({ "name": TENANTS[1], "partition": 1 })),
        );
        nodes
    }

    /// Each node starts with the first version, however many have followed.
    pub(super) fn generic_server(&self) -> Command {
        self.project.command(&[("ONEBOX_SERVICE", "first.onebox")])
    }

    pub(super) fn archive(&self) -> String {
        self.project.0.url("archive")
    }

    pub(super) fn command_of(&self, number: usize, mut command: Command) -> Command {
        let peers =
            Vec::from_iter(self.servers.iter().flatten().map(|it| it.peer_address().to_string()));
        command.envs([
            ("ONEBOX_PARTITIONS", "2"),
            ("ONEBOX_ARCHIVE", &self.archive()),
            ("ONEBOX_PEERS", &peers.join(",")),
        ]);
        command.args([
            "serve",
            "--listen",
            "127.0.0.1:0",
            "--peer-listen",
            "127.0.0.1:0",
            "--data",
        ]);
        command.arg(self.project.0.join(&format!("node-{number}")));
        command
    }

    pub(super) fn start_node(&mut self, number: usize, command: Command) {
        let server = Server::run(self.command_of(number, command));
        if self.servers.iter().all(Option::is_none) {
            self.project.run(&format!("cluster init --at {}", server.peer_address())).unwrap();
        }
        self.addresses.0.lock().unwrap()[number] = server.await_address();
        server.await_ready();
        self.servers[number] = Some(server);
    }

    pub(super) fn server(&self, number: usize) -> &Server {
        self.servers[number % 3].as_ref().unwrap()
    }

    pub(super) fn take(&mut self, number: usize) -> Server {
        self.addresses.0.lock().unwrap()[number] = None;
        self.servers[number].take().unwrap()
    }

    pub(super) fn await_equal_digests(&self) {
        for partition in 0..2 {
            await_condition("the digests are equal", || {
                let status = self.project.run_at(self.server(0), "cluster status --json");
                let status: Value = status.unwrap().parse().unwrap();
                let digests = [0, 1, 2].map(|node| {
                    &status["partitions"][partition]["nodes"][node]["progress"]["digest"]
                });
                digests[0].is_string() && digests == [digests[0]; 3]
            });
        }
        for server in self.servers.iter().flatten() {
            assert!(!server.log().contains("\"ERROR\""), "{}", server.log());
        }
    }
}

impl Addresses {
    /// Sends a request that must succeed. Only a lost connection, 503 and 504 lead to a retry.
    pub(super) fn send(&self, mut node: usize, request: &Request) -> Value {
        let mut reply = None;
        await_condition("a node responds", || {
            let address = self.0.lock().unwrap()[node % 3];
            node += 1;
            reply = address
                .and_then(|it| Connection::open(it).and_then(|mut it| it.send(request)).ok());
            reply.as_ref().is_some_and(|reply| ![503, 504].contains(&reply.status))
        });
        let reply = reply.unwrap();
        assert!(reply.status < 300, "{reply}");
        reply.json()
    }
}
