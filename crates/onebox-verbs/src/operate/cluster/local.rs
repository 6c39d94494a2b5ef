//! `cluster local`: runs a cluster on this machine.

mod isolation;
mod problems;

use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use clap::value_parser;
use onebox_admin::{Empty, GetPlan};
use onebox_api::http_client::{HttpClient, HttpRequest};
use onebox_harness::{LocalNode, Process};
use onebox_node::directory::own_keyring;
use onebox_node::{Settings, erased};
use onebox_service::Schema;

use self::problems::Problems;
use super::{POLL_EVERY, print};
use crate::context::{Context, read_settings};
use crate::terminal::table;
use crate::values;

/// The maximum number of nodes of a local cluster.
const NODES_MAX: u16 = 9;
/// The duration of a start after which the warnings of the nodes appear.
const START_TIME_MAX: Duration = Duration::from_secs(15);

/// Starts a cluster on this machine, and stops all its nodes at Ctrl-C
#[derive(clap::Args)]
#[command(
    after_help = "The command prints the warnings and errors of the nodes. With the setting \
                        log_level or log_format, it prints their whole logs."
)]
pub(super) struct Args {
    /// Number of nodes, at most 9
    #[arg(long, value_name = "N", default_value_t = 3)]
    #[arg(value_parser = value_parser!(u16).range(1..=i64::from(NODES_MAX)))]
    nodes: u16,
    /// Directory for the data directories of the nodes
    #[arg(long, value_name = "DIR", default_value = "./cluster-data", value_parser = values::path())]
    data: PathBuf,
    /// Port of the first node for clients; the other nodes use the next ports
    #[arg(long, default_value_t = 8080)]
    port: u16,
    /// Port of the first node for the other nodes, which use the next ports
    #[arg(long, value_name = "PORT", default_value_t = 7400)]
    peer_port: u16,
}

struct RunningNode {
    node: LocalNode,
    process: Process,
}

/// Starts the nodes, reports their problems, and stops all of them at Ctrl-C.
pub(super) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (schema, nodes) = (context.schema(), nodes(arguments)?);
    let given = Settings { data: nodes[0].data.clone(), ..read_settings(None)? };
    if !given.data.exists() {
        let archive = context.settings()?.archive.clone();
        isolation::check(&Settings { archive, ..given.clone() })?;
    }
    if context.position.is_none() {
        let others = Vec::from_iter(nodes[1..].iter().map(|it| it.data.as_path()));
        own_keyring::set_up_for_all(&*context.service, &given, &others).map_err(|it| it.0)?;
    }
    let settings = &context.own_settings(given)?;
    let program =
        std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
    let is_stopped = Arc::new(AtomicBool::new(false));
    set_at_signal(&is_stopped)?;
    let (problems, mut running) = (Arc::new(Problems::at_start()), Vec::new());
    let cache_percent = settings.cache_percent / nodes.len() as u8;
    let shared = Settings { cache_percent, ..settings.clone() };
    for node in nodes {
        let process = spawn(&node, &shared, &problems).inspect_err(|_| stop(&mut running))?;
        running.push(RunningNode { node, process });
    }
    print(&describe(&running, settings));
    let (started, mut is_overdue) = (Instant::now(), false);
    let (mut is_ready, mut failed) = (false, false);
    while !is_stopped.load(Ordering::Acquire) && !running.is_empty() {
        if !is_ready {
            match check_ready(schema, settings, &running, is_overdue) {
                Ok(()) => {
                    is_ready = true;
                    problems.note_ready();
                    print(
                        "ready\nCtrl-C stops all nodes. Try: kill -9 one of them, and send requests to the others.\n",
                    );
                }
                Err(why) if !is_overdue && started.elapsed() > START_TIME_MAX => {
                    is_overdue = true;
                    problems.note_overdue();
                    print(&format!("still waiting: {why}\n"));
                }
                Err(_) => {}
            }
        }
        running.retain_mut(|RunningNode { node, process }| {
            let Ok(Some(status)) = process.try_wait() else { return true };
            failed |= !status.success();
            print(&format!(
                "{} ended: {status}. Start it again, with the same ONEBOX_ variables:\n  {} {}\n",
                node.name(),
                program.display(),
                node.arguments().join(" ")
            ));
            false
        });
        thread::sleep(POLL_EVERY);
    }
    let all_ended = running.is_empty();
    problems.note_stopping();
    stop(&mut running);
    print("stopped\n");
    Ok(if all_ended && failed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Returns the nodes, after checking that their ports are free.
fn nodes(arguments: &Args) -> Result<Vec<LocalNode>, String> {
    let port_max = u16::MAX - NODES_MAX;
    if arguments.port > port_max || arguments.peer_port > port_max {
        return Err(format!(
            "--port and --peer-port must be at most {port_max}: the other nodes use the next ports"
        ));
    }
    let [listen, peers] = [arguments.port, arguments.peer_port].map(|first| {
        let ports = first..first + arguments.nodes;
        Vec::from_iter(ports.map(|port| SocketAddr::from(([127, 0, 0, 1], port))))
    });
    for address in listen.iter().chain(&peers) {
        TcpListener::bind(address).map_err(|error| {
            format!(
                "cannot listen on {address}: {error}; stop the other program (`onebox dev`?), or use \
                 other ports with --port and --peer-port"
            )
        })?;
    }
    Ok(LocalNode::cluster(&arguments.data, &listen, &peers))
}

fn spawn(
    node: &LocalNode,
    settings: &Settings,
    problems: &Arc<Problems>,
) -> Result<Process, String> {
    let share_memory = |command: &mut std::process::Command| {
        command.env("ONEBOX_CACHE_PERCENT", settings.cache_percent.to_string());
    };
    let default = Settings::default();
    if settings.log_level != default.log_level || settings.log_format != default.log_format {
        return node.spawn(share_memory);
    }
    // Without a terminal, the default format is JSON.
    let (name, problems) = (node.name(), Arc::clone(problems));
    node.spawn_with_log(share_memory, move |line| problems.forward(&name, &line))
}

fn describe(running: &[RunningNode], settings: &Settings) -> String {
    let scheme = if has_tls(settings) { "https" } else { "http" };
    let rows = running.iter().map(|RunningNode { node, process }| {
        let (url, data) = (format!("{scheme}://{}", node.listen), node.data.display().to_string());
        [node.name(), url, node.peer_listen.to_string(), process.id().to_string(), data]
    });
    table(["node", "clients", "peers", "process", "data"], rows)
}

fn has_tls(settings: &Settings) -> bool {
    !settings.gateway.tls_certificate.is_empty()
}

/// Creates the cluster if necessary. Succeeds if all nodes serve and vote.
/// An overdue start does not wait for voters, because settings or an operator may have limited
/// them.
fn check_ready(
    schema: &Schema,
    settings: &Settings,
    running: &[RunningNode],
    is_overdue: bool,
) -> Result<(), String> {
    let first = &running[0].node;
    first.create_cluster(schema, settings)?;
    let operator = first.operator(schema, settings);
    for status in operator.statuses()? {
        if status.leader.is_none() {
            return Err("the cluster has no leader".to_owned());
        }
        if !status.is_placed && status.voters.len() < running.len() && !is_overdue {
            return Err(format!("only {} of the nodes vote", status.voters.len()));
        }
    }
    if settings.replicas > 0 && !is_overdue {
        let plan = operator.call(GetPlan, Empty {})?;
        if plan.nodes.len() < running.len() || !plan.moves.is_empty() {
            return Err(format!("{} replicas still have to move", plan.moves.len()));
        }
    }
    if has_tls(settings) { Ok(()) } else { check_health(running) }
}

fn check_health(running: &[RunningNode]) -> Result<(), String> {
    let client = HttpClient::new(running.iter().map(|it| it.node.listen).collect());
    let request = HttpRequest::get("/health/ready".to_owned());
    erased::block_on(&crate::process::runtime()?, async {
        for (position, RunningNode { node, .. }) in running.iter().enumerate() {
            let client = client.beginning_at(position);
            let response = tokio::time::timeout(START_TIME_MAX, client.send_once(&request)).await;
            if !matches!(response, Ok(Ok(_))) {
                return Err(format!("{} is not ready", node.name()));
            }
        }
        Ok(())
    })
}

/// Closes the standard input of each node, so that all stop at the same time, and waits for them.
fn stop(running: &mut Vec<RunningNode>) {
    running.iter_mut().for_each(|it| drop(it.process.stdin.take()));
    for RunningNode { node, mut process } in running.drain(..) {
        if let Some(status) = process.wait().ok().filter(|status| !status.success()) {
            print(&format!("{} ended: {status}\n", node.name()));
        }
    }
}

/// Sets a flag at SIGTERM or Ctrl-C.
fn set_at_signal(is_stopped: &Arc<AtomicBool>) -> Result<(), String> {
    let is_stopped = Arc::clone(is_stopped);
    let runtime = crate::process::runtime()?;
    let stop = crate::process::signals::stop_signal();
    thread::spawn(move || {
        erased::block_on(&runtime, stop);
        is_stopped.store(true, Ordering::Release);
    });
    Ok(())
}
