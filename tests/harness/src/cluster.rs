//! The nodes of one cluster, by number. Node N has the data directory `node-N`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use tokio::net::TcpSocket;

use crate::commands::copy_of;
use crate::{Failure, Server, TestFolder, reserve_port, try_run};

/// The number of nodes that [`Cluster::start`] starts.
const NODES: usize = 3;

/// The addresses that a node has at each of its starts.
pub struct NodeAddresses {
    /// The address for clients.
    pub client: SocketAddr,
    /// The address for other nodes.
    pub peer: String,
}

/// The running nodes of a cluster, and all that is necessary to start further ones. Without fixed
/// addresses, a node gets free ports at each start, and its peer is the first running node.
pub struct Cluster {
    /// The first field, so that the nodes end before their folder is removed.
    nodes: BTreeMap<usize, Server>,
    /// The folder with the data directories.
    pub folder: TestFolder,
    binary: Command,
    settings: BTreeMap<String, String>,
    addresses: Vec<NodeAddresses>,
    reservations: Vec<TcpSocket>,
}

impl Cluster {
    /// Returns a cluster without running nodes. Nodes and verbs run copies of `binary`.
    pub fn new(folder: &TestFolder, binary: Command) -> Cluster {
        Cluster {
            nodes: BTreeMap::new(),
            folder: folder.clone(),
            binary,
            settings: BTreeMap::new(),
            addresses: Vec::new(),
            reservations: Vec::new(),
        }
    }

    /// Adds or replaces settings that the nodes get, but not the verbs.
    pub fn with_settings(mut self, settings: &[(&str, &str)]) -> Cluster {
        self.settings.extend(settings.iter().map(|&(name, value)| (name.into(), value.into())));
        self
    }

    /// Gives each node fixed addresses, and all nodes as its peers.
    pub fn with_addresses(self, addresses: impl IntoIterator<Item = NodeAddresses>) -> Cluster {
        Cluster { addresses: Vec::from_iter(addresses), ..self }
    }

    /// Like [`with_addresses`](Self::with_addresses), for three nodes on reserved ports.
    pub fn with_reserved_ports(mut self) -> Cluster {
        for _ in 0..NODES {
            let ports = [reserve_port(), reserve_port()];
            let [client, peer] = ports.each_ref().map(|it| it.local_addr().expect("it is bound"));
            self.addresses.push(NodeAddresses { client, peer: peer.to_string() });
            self.reservations.extend(ports);
        }
        self
    }

    /// Starts three nodes, and waits until all are ready voters. Node 0 creates the cluster.
    pub fn start(mut self) -> Cluster {
        // `cluster init` must reach all peers of node 0.
        let before_init = if self.addresses.is_empty() { 1 } else { NODES };
        (0..before_init).for_each(|number| self.spawn_node(number, self.command()));
        self.server(0).create_cluster(self.command());
        (before_init..NODES).for_each(|number| self.start_node(number));
        self.await_joined();
        self
    }

    /// Starts a node with the data in its directory, and waits until it serves. A node without data
    /// joins the cluster.
    pub fn start_node(&mut self, number: usize) {
        self.start_node_with(number, self.command());
    }

    /// Like [`start_node`](Self::start_node), with another binary or other settings.
    pub fn start_node_with(&mut self, number: usize, binary: Command) {
        self.nodes.insert(number, Server::run_until_it_listens(self.node_command(number, binary)));
    }

    /// Starts a node, and waits only like [`Server::run`], because the cluster may not exist yet.
    pub fn spawn_node(&mut self, number: usize, binary: Command) {
        self.nodes.insert(number, Server::run(self.node_command(number, binary)));
    }

    /// Starts a node without data, which joins the cluster. Returns its number.
    pub fn grow(&mut self) -> usize {
        let mut number = NODES;
        while self.data(number).exists() {
            number += 1;
        }
        self.start_node(number);
        number
    }

    /// Makes `binary` run a node. The settings of `binary` override those of the cluster.
    pub fn node_command(&self, number: usize, mut binary: Command) -> Command {
        binary.arg("serve").arg("--data").arg(self.data(number));
        let peers = if self.addresses.is_empty() {
            binary.args(["--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"]);
            self.servers().next().map(|it| it.peer_address().to_string()).unwrap_or_default()
        } else {
            let NodeAddresses { client, peer } = self.addresses(number);
            binary.args(["--listen", &client.to_string(), "--peer-listen", peer]);
            Vec::from_iter(self.addresses.iter().map(|it| it.peer.as_str())).join(",")
        };
        for (name, value) in self.settings.iter().chain([(&"ONEBOX_PEERS".to_owned(), &peers)]) {
            if !binary.get_envs().any(|(own, value)| own == name.as_str() && value.is_some()) {
                binary.env(name, value);
            }
        }
        binary
    }

    /// Returns the command of the cluster's binary, without a verb.
    pub fn command(&self) -> Command {
        copy_of(&self.binary)
    }

    /// Returns the data directory of a node.
    pub fn data(&self, number: usize) -> PathBuf {
        self.folder.join(&format!("node-{number}"))
    }

    /// Returns the fixed addresses of a node.
    pub fn addresses(&self, number: usize) -> &NodeAddresses {
        &self.addresses[number]
    }

    /// Returns a running node.
    pub fn server(&self, number: usize) -> &Server {
        self.nodes.get(&number).expect("the node runs")
    }

    /// Returns the running nodes, in the order of their numbers.
    pub fn servers(&self) -> impl Iterator<Item = &Server> {
        self.nodes.values()
    }

    /// Hands a running node to the test, for example to stop it.
    pub fn take(&mut self, number: usize) -> Server {
        self.nodes.remove(&number).expect("the node runs")
    }

    /// Hands the first three nodes to the test.
    pub fn take_all(&mut self) -> [Server; NODES] {
        std::array::from_fn(|number| self.take(number))
    }

    /// Waits until the nodes after the first one have become voters, and all nodes are ready.
    pub fn await_joined(&self) {
        self.servers().skip(1).for_each(Server::await_voter);
        self.await_all_ready();
    }

    /// Waits until all running nodes are ready.
    pub fn await_all_ready(&self) {
        self.servers().for_each(Server::await_ready);
    }

    /// Runs a verb at the first running node, and returns its standard output.
    pub fn operate(&self, words: &[&str]) -> Result<String, Failure> {
        let at = self.servers().next().expect("a node runs").peer_address().to_string();
        try_run(self.command().args(words).args(["--at", &at]))
    }

    /// Like [`operate`](Self::operate), for a `cluster` subcommand.
    pub fn admin(&self, words: &[&str]) -> Result<String, Failure> {
        self.operate(&[&["cluster"], words].concat())
    }

    /// Like [`admin`](Self::admin), at the fixed address of a node.
    pub fn admin_at(&self, number: usize, words: &[&str]) -> Result<String, Failure> {
        let at = &self.addresses(number).peer;
        try_run(self.command().arg("cluster").args(words).args(["--at", at]))
    }

    /// Returns the id of a node as `cluster status` shows it.
    pub fn name(&self, number: usize) -> String {
        self.status_line(&self.server(number).peer_address().to_string()).remove(0)
    }

    /// Returns the id of the leader according to `cluster status`.
    pub fn leader(&self) -> String {
        self.status_line("leader").remove(0)
    }

    /// Returns the number of the leader according to `cluster status`.
    pub fn leading(&self) -> usize {
        let line = self.status_line("leader");
        let leader =
            self.nodes.iter().find(|(_, it)| line.contains(&it.peer_address().to_string()));
        *leader.expect("a running node is the leader").0
    }

    /// Returns the words of the first line of `cluster status` that contains `word`.
    fn status_line(&self, word: &str) -> Vec<String> {
        let status = self.admin(&["status"]).expect("a node responds to the admin command");
        let line = status.lines().find(|line| line.contains(&format!(" {word} ")));
        let line = line.unwrap_or_else(|| panic!("the status has no {word}:\n{status}"));
        line.split(' ').map(str::to_owned).collect()
    }
}
