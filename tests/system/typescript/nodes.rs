//! Three nodes with two partitions, and clients that retry as the manual asks.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::Mutex;

use serde_json::{Value, json};
use test_harness::{Cluster, Server, await_condition};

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
    pub(super) cluster: Cluster,
}

impl<'n> Nodes<'n> {
    pub(super) fn start(project: &'n Project, addresses: &'n Addresses) -> Nodes<'n> {
        project.run("build --out first.onebox").unwrap();
        let archive = project.0.url("archive");
        let settings = [
            ("ONEBOX_PARTITIONS", "2"),
            ("ONEBOX_ARCHIVE", &archive),
            ("ONEBOX_WITHOUT_KEYRING", "true"),
        ];
        let binary = project.command(&[("ONEBOX_SERVICE", "first.onebox")]);
        let cluster = Cluster::new(&project.0, binary).with_settings(&settings).start();
        *addresses.0.lock().unwrap() = [0, 1, 2].map(|it| Some(cluster.server(it).address()));
        addresses.send(
            0,
            &Request::post("/onebox/v1/tenants", &json!({ "name": TENANTS[1], "partition": 1 })),
        );
        Nodes { project, addresses, cluster }
    }

    /// Each node starts with the first version, however many have followed.
    pub(super) fn generic_server(&self) -> Command {
        self.cluster.command()
    }

    pub(super) fn archive(&self) -> String {
        self.project.0.url("archive")
    }

    pub(super) fn start_node(&mut self, number: usize, mut command: Command) {
        let peers = Vec::from_iter(self.cluster.servers().map(|it| it.peer_address().to_string()));
        command.env("ONEBOX_PEERS", peers.join(","));
        self.cluster.start_node_with(number, command);
        self.addresses.0.lock().unwrap()[number] = Some(self.server(number).address());
        self.server(number).await_ready();
    }

    pub(super) fn server(&self, number: usize) -> &Server {
        self.cluster.server(number % 3)
    }

    pub(super) fn take(&mut self, number: usize) -> Server {
        self.addresses.0.lock().unwrap()[number] = None;
        self.cluster.take(number)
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
        for server in self.cluster.servers() {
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
