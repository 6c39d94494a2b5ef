//! A node of a cluster on this machine: a process with the subcommand `serve`.
//!
//! The process stops by itself when its parent process ends, even if the parent is killed.

use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;

use onebox_node::Settings;
use onebox_node::admin::{self, Address, NewCluster, Operator};
use onebox_service::Schema;

use crate::{Process, Signal, free_addresses, this_program};

/// The configuration of a node, to start and restart it.
#[derive(Debug, Clone)]
pub struct LocalNode {
    /// The number of the node in the cluster, from 1.
    pub number: u16,
    /// The data directory.
    pub data: PathBuf,
    /// Address for clients.
    pub listen: SocketAddr,
    /// Address for the other nodes.
    pub peer_listen: SocketAddr,
    /// Peer addresses of all nodes of the cluster. Empty for a single node.
    pub peers: Vec<SocketAddr>,
}

impl LocalNode {
    /// Returns the nodes of a cluster with these addresses for clients and for nodes. Their data
    /// directories are in `data`.
    pub fn cluster(data: &Path, listen: &[SocketAddr], peers: &[SocketAddr]) -> Vec<LocalNode> {
        let node = |(number, (&listen, &peer_listen))| {
            let data = data.join(format!("node-{number}"));
            LocalNode { number, data, listen, peer_listen, peers: peers.to_vec() }
        };
        (1..).zip(listen.iter().zip(peers)).map(node).collect()
    }

    /// Like [`cluster`](Self::cluster), with free ports. One node is a single node, whose data
    /// directory is `data` itself.
    pub fn on_free_ports(data: &Path, count: usize) -> Result<Vec<LocalNode>, String> {
        let addresses = free_addresses(2 * count)?;
        let mut nodes = LocalNode::cluster(data, &addresses[..count], &addresses[count..]);
        if let [single] = &mut nodes[..] {
            (single.data, single.peers) = (data.to_owned(), Vec::new());
        }
        Ok(nodes)
    }

    /// Returns the name of the node in the output.
    pub fn name(&self) -> String {
        format!("node-{}", self.number)
    }

    /// Returns the command line arguments that start the node.
    pub fn arguments(&self) -> Vec<String> {
        let (data, listen) = (self.data.display().to_string(), self.listen.to_string());
        let peers: Vec<String> = self.peers.iter().map(SocketAddr::to_string).collect();
        let (own, peers) = (self.peer_listen.to_string(), peers.join(","));
        let mut words = vec!["serve", "--dev", "--data", &data, "--listen", &listen];
        if !peers.is_empty() {
            words.extend(["--peer-listen", &own, "--peers", &peers]);
        }
        words.into_iter().map(str::to_owned).collect()
    }

    /// Makes the binary of a service run this node.
    pub(crate) fn serve<'c>(&self, program: &'c mut Command) -> &'c mut Command {
        // In a group of its own, the node does not receive Ctrl-C. The parent process stops it.
        program.process_group(0).stdin(Stdio::piped());
        program.args(self.arguments()).arg("--stop-at-end-of-input")
    }

    /// Returns an operator that uses this node.
    pub fn operator<'o>(&self, schema: &'o Schema, settings: &'o Settings) -> Operator<'o> {
        Operator::new(schema, settings, Address::peer(self.peer_listen.to_string()))
    }

    /// Creates a cluster, which the new peers of this node then join. Does nothing if this node
    /// already belongs to a cluster.
    ///
    /// # Errors
    /// Returns an error while a node is starting, or if a peer already belongs to a cluster. This
    /// node then joins that cluster by itself. The caller should try again.
    pub fn create_cluster(&self, schema: &Schema, settings: &Settings) -> Result<(), String> {
        let operator = self.operator(schema, settings);
        operator
            .status(0)
            .or_else(|_| admin::create_cluster(&operator, NewCluster::default()))
            .map(drop)
    }

    /// Starts the node with this binary. Prefixes its log lines on standard error with its name.
    ///
    /// # Errors
    /// Returns a description if the program cannot be started.
    pub fn spawn(&self, adapt: impl FnOnce(&mut Command)) -> Result<Process, String> {
        let name = self.name();
        self.spawn_with_log(adapt, move |line| drop(writeln!(std::io::stderr(), "{name} | {line}")))
    }

    /// Like [`spawn`](Self::spawn), but passes each log line to a function, on another thread.
    pub fn spawn_with_log(
        &self,
        adapt: impl FnOnce(&mut Command),
        forward: impl FnMut(String) + Send + 'static,
    ) -> Result<Process, String> {
        let mut command = this_program::command();
        adapt(self.serve(&mut command).stderr(Stdio::piped()));
        let mut child = Process::start(&mut command, Signal::TERM)?;
        if let Some(log) = child.stderr.take() {
            thread::spawn(move || {
                BufReader::new(log).lines().map_while(Result::ok).for_each(forward)
            });
        }
        Ok(child)
    }
}
