//! `cluster local`: runs a cluster on this machine.

use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use clap::value_parser;
use onebox_harness::{LocalNode, Process};
use onebox_node::Settings;
use onebox_service::Schema;

use super::{POLL_EVERY, print};

/// The maximum number of nodes of a local cluster.
const NODES_MAX: u16 = 9;

/// Starts a cluster on this machine, and stops all its nodes at Ctrl-C
#[derive(clap::Args)]
pub(super) struct Args {
    /// Number of nodes, at most 9
    #[arg(long, value_name = "N", default_value_t = 3)]
    #[arg(value_parser = value_parser!(u16).range(1..=i64::from(NODES_MAX)))]
    nodes: u16,
    /// Directory for the data directories of the nodes
    #[arg(long, value_name = "DIR", default_value = "./cluster-data")]
    data: PathBuf,
    /// Port of the first node for clients; the other nodes use the next ports
    #[arg(long, default_value_t = 8080)]
    port: u16,
    /// Port of the first node for the other nodes, which use the next ports
    #[arg(long, value_name = "PORT", default_value_t = 7400)]
    peer_port: u16,
}

struct RunningNode {
    name: String,
    process: Process,
    /// The command line that restarts the node, for the user.
    restart: String,
}

/// Starts the nodes, forwards their log lines, and stops all of them at Ctrl-C.
pub(super) fn run(
    schema: &Schema,
    settings: &Settings,
    arguments: &Args,
) -> Result<ExitCode, String> {
    let Args { nodes, ref data, port, peer_port } = *arguments;
    let port_max = u16::MAX - NODES_MAX;
    if port > port_max || peer_port > port_max {
        return Err(format!(
            "--port and --peer-port must be at most {port_max}: the other nodes use the next ports"
        ));
    }
    let program =
        std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
    let is_stopped = Arc::new(AtomicBool::new(false));
    set_at_signal(&is_stopped)?;
    let address = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
    let peers: Vec<SocketAddr> = (0..nodes).map(|node| address(peer_port + node)).collect();
    let local_nodes: Vec<LocalNode> = (1..=nodes)
        .map(|number| LocalNode {
            number,
            data: data.join(format!("node-{number}")),
            listen: address(port + number - 1),
            peer_listen: address(peer_port + number - 1),
            peers: peers.clone(),
        })
        .collect();
    for address in local_nodes.iter().flat_map(|node| [node.listen, node.peer_listen]) {
        TcpListener::bind(address).map_err(|error| {
            format!(
                "cannot listen on {address}: {error}; stop the other program (`onebox dev`?), or use \
                 other ports with --port and --peer-port"
            )
        })?;
    }
    let (mut running, mut failed, mut has_cluster) = (Vec::new(), false, false);
    for node in &local_nodes {
        let process = node.spawn(|_| {}).inspect_err(|_| stop(&mut running))?;
        let restart = format!("{} {}", program.display(), node.arguments().join(" "));
        print(&format!(
            "{}  http://{}  (process {}; restart: {restart})\n",
            node.name(),
            node.listen,
            process.id()
        ));
        running.push(RunningNode { name: node.name(), process, restart });
    }
    print(
        "Ctrl-C stops all nodes. Try: kill -9 one of the processes, and send requests to the \
         others.\nA restart needs the same ONEBOX_ variables as this command.\n",
    );
    while !is_stopped.load(Ordering::Acquire) && !running.is_empty() {
        // Fails while the nodes start. Their log lines have the reason.
        has_cluster = has_cluster || local_nodes[0].create_cluster(schema, settings).is_ok();
        running.retain_mut(|node| match node.process.try_wait() {
            Ok(Some(status)) => {
                failed |= !status.success();
                print(&format!(
                    "{} ended: {status}. Start it again: {}\n",
                    node.name, node.restart
                ));
                false
            }
            Ok(None) | Err(_) => true,
        });
        thread::sleep(POLL_EVERY);
    }
    let all_ended = running.is_empty();
    stop(&mut running);
    Ok(if all_ended && failed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Closes the standard input of each node, so that all stop at the same time, and waits for them.
fn stop(running: &mut Vec<RunningNode>) {
    running.iter_mut().for_each(|node| drop(node.process.stdin.take()));
    for node in running.iter_mut() {
        if let Ok(status) = node.process.wait() {
            print(&format!("{} ended: {status}\n", node.name));
        }
    }
    running.clear();
}

/// Sets a flag at SIGTERM or Ctrl-C.
fn set_at_signal(is_stopped: &Arc<AtomicBool>) -> Result<(), String> {
    let is_stopped = Arc::clone(is_stopped);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start a thread: {error}"))?;
    thread::spawn(move || {
        runtime.block_on(crate::cli::process::signals::stop_signal());
        is_stopped.store(true, Ordering::Release);
    });
    Ok(())
}
