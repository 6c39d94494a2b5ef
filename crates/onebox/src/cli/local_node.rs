//! A node of a cluster on this machine: a process of this binary with the subcommand `serve`.
//!
//! The process stops by itself when its parent process ends, even if the parent is killed.

use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread;

use onebox_node::Settings;
use onebox_node::admin::{self, NewCluster};
use onebox_service::Schema;

/// The configuration of a node, to start and restart it.
#[derive(Debug, Clone)]
pub(crate) struct LocalNode {
    /// The number of the node in the cluster, from 1.
    pub(crate) number: u16,
    pub(crate) data: PathBuf,
    /// Address for clients.
    pub(crate) listen: SocketAddr,
    /// Address for the other nodes.
    pub(crate) peer_listen: SocketAddr,
    /// Peer addresses of all nodes of the cluster.
    pub(crate) peers: Vec<SocketAddr>,
}

impl LocalNode {
    /// Returns the name of the node in the output.
    pub(crate) fn name(&self) -> String {
        format!("node-{}", self.number)
    }

    /// Returns the command line arguments that start the node.
    pub(crate) fn arguments(&self) -> Vec<String> {
        let peers: Vec<String> = self.peers.iter().map(SocketAddr::to_string).collect();
        vec![
            "serve".to_owned(),
            "--data".to_owned(),
            self.data.display().to_string(),
            "--listen".to_owned(),
            self.listen.to_string(),
            "--peer-listen".to_owned(),
            self.peer_listen.to_string(),
            "--peers".to_owned(),
            peers.join(","),
        ]
    }

    /// Creates a cluster, which the new peers of this node then join. Does nothing if this node
    /// already belongs to a cluster.
    ///
    /// # Errors
    /// Returns an error while a node is starting, or if a peer already belongs to a cluster. This
    /// node then joins that cluster by itself. The caller should try again.
    pub(crate) fn create_cluster(
        &self,
        schema: &Schema,
        settings: &Settings,
    ) -> Result<(), String> {
        let at = self.peer_listen.to_string();
        admin::status(schema, settings, &at, 0)
            .or_else(|_| admin::create_cluster(schema, settings, &at, NewCluster::default()))
            .map(drop)
    }

    /// Starts the process. Prefixes its log lines on standard error with its name.
    ///
    /// # Errors
    /// Returns a description if the program cannot be started.
    pub(crate) fn spawn(&self, adapt: impl FnOnce(&mut Command)) -> Result<Child, String> {
        let name = self.name();
        let mut command = crate::cli::process::this_program::command();
        // In a group of its own, the node does not receive Ctrl-C. The parent process stops it.
        command
            .process_group(0)
            .args(self.arguments())
            .arg("--stop-at-end-of-input")
            .stdin(Stdio::piped())
            .stdout(Stdio::inherit())
            .stderr(Stdio::piped());
        adapt(&mut command);
        let mut child = command.spawn().map_err(|error| format!("cannot start {name}: {error}"))?;
        if let Some(log) = child.stderr.take() {
            thread::spawn(move || {
                for line in BufReader::new(log).lines().map_while(Result::ok) {
                    let _ = writeln!(std::io::stderr(), "{name} | {line}");
                }
            });
        }
        Ok(child)
    }
}
