//! Finds free ports, and starts a new cluster on them.

use std::collections::VecDeque;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use onebox_node::Settings;
use onebox_service::Schema;

use crate::{LocalNode, Process, Signal, WAIT_MAX, http, retry};

/// The ports of nodes. They are below the ephemeral range, so that no outgoing connection takes the
/// port of a node that is down. Browsers and `fetch` refuse port 10080.
const PORTS: Range<usize> = 10_100..20_000;
/// The number of its latest ports that a process keeps claimed. Each takes a file descriptor.
const CLAIMS_MAX: usize = 64;

/// Returns free addresses with consecutive ports on this machine. Each call returns other ports,
/// also in another process.
pub fn free_addresses(count: usize) -> Result<Vec<SocketAddr>, String> {
    static TRIED: AtomicUsize = AtomicUsize::new(0);
    let next_block = |_| -> Vec<SocketAddr> {
        // Processes that start at the same time begin their search at different ports.
        let offset = std::process::id() as usize * 64 + TRIED.fetch_add(count, Ordering::Relaxed);
        let first = PORTS.start + offset % (PORTS.len() - count);
        (first..first + count).map(|port| ([127, 0, 0, 1], port as u16).into()).collect()
    };
    let mut blocks = (0..PORTS.len() / count).map(next_block);
    let free = blocks.find(|block| block.iter().all(claim));
    free.ok_or_else(|| format!("cannot find {count} free ports on 127.0.0.1"))
}

/// Returns true if a TCP port is free, and no other process has claimed it.
///
/// The port of a node looks free while the node starts or is down. The claim is therefore the UDP
/// port of the same number, which does not hinder the node, and which ends with this process.
fn claim(address: &SocketAddr) -> bool {
    static CLAIMS: Mutex<VecDeque<UdpSocket>> = Mutex::new(VecDeque::new());
    let Ok(socket) = UdpSocket::bind(address) else { return false };
    if TcpListener::bind(address).is_err() {
        return false;
    }
    let mut claims = CLAIMS.lock().unwrap_or_else(PoisonError::into_inner);
    claims.push_front(socket);
    claims.truncate(CLAIMS_MAX);
    true
}

/// A single node, or the nodes of a cluster. Dropping it kills them.
#[derive(Debug)]
pub struct LocalCluster {
    /// The processes. The first one was the leader after the start.
    pub processes: Vec<Process>,
    /// The address for clients of the first process.
    pub address: SocketAddr,
}

impl LocalCluster {
    /// Starts nodes, and waits until all are ready and vote. `program` returns the binary of a node
    /// with its environment.
    pub fn start(
        schema: &Schema,
        nodes: &[LocalNode],
        program: impl Fn(&LocalNode) -> Command,
    ) -> Result<LocalCluster, String> {
        let start = |node: &LocalNode| {
            Process::start(node.serve(&mut program(node)).stdout(Stdio::null()), Signal::KILL)
        };
        let mut processes = nodes.iter().map(start).collect::<Result<Vec<_>, _>>()?;
        let leader = retry(WAIT_MAX, || {
            for (process, node) in processes.iter_mut().zip(nodes) {
                if let Ok(Some(status)) = process.try_wait() {
                    // No later attempt can succeed.
                    return Ok(Err(format!("{} exited during its start: {status}", node.name())));
                }
            }
            let leader = if nodes[0].peers.is_empty() { 0 } else { form(schema, nodes)? };
            match nodes.iter().find(|node| !http::is_ready(node.listen)) {
                Some(node) => Err(format!("{} is not ready after {WAIT_MAX:?}", node.name())),
                None => Ok(Ok(leader)),
            }
        })??;
        processes.swap(0, leader);
        Ok(LocalCluster { processes, address: nodes[leader].listen })
    }
}

/// Creates the cluster if necessary. Returns the position of the leader once all nodes vote.
fn form(schema: &Schema, nodes: &[LocalNode]) -> Result<usize, String> {
    let settings = Settings::default();
    nodes[0].create_cluster(schema, &settings)?;
    let leads_all = |node: &LocalNode| {
        node.operator(schema, &settings)
            .status(0)
            .is_ok_and(|it| it.leader == Some(it.node) && it.voters.len() == nodes.len())
    };
    nodes.iter().position(leads_all).ok_or_else(|| "some nodes do not become voters".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_ports_stay_claimed_while_no_node_listens() {
        let address = free_addresses(1).unwrap()[0];
        drop(TcpListener::bind(address).unwrap());
        assert!(!claim(&address));
    }
}
