//! `cluster`: starts a cluster on this machine, and shows or changes a running one.

use std::io::Write;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use onebox_harness::{LocalNode, Process};
use onebox_node::Settings;
use onebox_node::admin::{self, ClusterStatus, NewCluster, SameHost};
use onebox_node::backup::RecoveryReason;
use onebox_service::{Format, Schema, Service};

mod format;
mod recover;

/// The maximum number of nodes of a local cluster.
const NODES_MAX: u16 = 9;
/// The interval between two checks of a process or a status.
const POLL_EVERY: Duration = Duration::from_millis(100);

pub(crate) fn command() -> Command {
    let at = || {
        Arg::new("at")
            .long("at")
            .value_name("ADDR")
            .default_value("127.0.0.1:7400")
            .help("Peer address of any node, or data directory of a node on this machine")
    };
    let node = || {
        Arg::new("node")
            .value_name("NODE")
            .required(true)
            .help("Id of the node, as printed by `cluster status`")
    };
    Command::new("cluster")
        .about("Starts a cluster on this machine, or shows and changes a running one")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(local_command())
        .subcommand(init_command().arg(at().help("Peer address of one of the new nodes")))
        .subcommand(
            Command::new("status")
                .about("Shows the nodes, their roles and their progress")
                .arg(at()),
        )
        .subcommand(
            Command::new("transfer")
                .about("Transfers the leadership to another voter; no request fails")
                .arg(node())
                .arg(at()),
        )
        .subcommand(
            Command::new("add")
                .about("Adds a removed node again, as a learner")
                .arg(node())
                .arg(at()),
        )
        .subcommand(
            Command::new("remove")
                .about("Removes a node, if a majority of the others is healthy")
                .arg(node())
                .arg(at()),
        )
        .subcommand(
            Command::new("promote")
                .about("Makes a learner a voter, once it has caught up")
                .arg(node())
                .arg(at())
                .arg(Arg::new("same-host").long("same-host").action(ArgAction::SetTrue).help(
                    "Promotes the node even if another voter is on the same host; both can then \
                     fail together",
                )),
        )
        .subcommand(
            Command::new("replace")
                .about("Replaces a node: removes it as soon as a new node is a voter")
                .arg(node())
                .arg(Arg::new("by").value_name("BY").required(true).help("Id of the new node"))
                .arg(at()),
        )
        .subcommand(
            Command::new("drain")
                .about("Stops a node gracefully, like SIGTERM on its machine")
                .arg(node())
                .arg(at()),
        )
        .subcommand(recover::command())
        .subcommand(recover::reset_time_command())
        .subcommand(
            Command::new("activate")
                .about(
                    "Activates the newest version of apply, once all nodes run a build that has it",
                )
                .arg(at()),
        )
        .subcommand(format::command(&at()))
}

fn init_command() -> Command {
    Command::new("init")
        .about("Creates a cluster of new nodes, once; run it when all of them run")
        .arg(
            Arg::new("partitions")
                .long("partitions")
                .value_name("N")
                .value_parser(value_parser!(u32).range(1..))
                .help(
                    "Number of partitions, which cannot change later [default: the setting \
                     partitions of the node]",
                ),
        )
        .arg(Arg::new("force").long("force").action(ArgAction::SetTrue).help(
            "Creates the cluster even if a peer is unreachable; if that peer already belongs to a \
             cluster, there are two clusters afterwards",
        ))
}

fn local_command() -> Command {
    Command::new("local")
        .about("Starts a cluster on this machine, and stops all its nodes at Ctrl-C")
        .arg(
            Arg::new("nodes")
                .long("nodes")
                .value_name("N")
                .default_value("3")
                .value_parser(value_parser!(u16).range(1..=i64::from(NODES_MAX)))
                .help("Number of nodes, at most 9"),
        )
        .arg(
            Arg::new("data")
                .long("data")
                .value_name("DIR")
                .default_value("./cluster-data")
                .value_parser(value_parser!(PathBuf))
                .help("Directory for the data directories of the nodes"),
        )
        .arg(
            Arg::new("port")
                .long("port")
                .value_name("PORT")
                .default_value("8080")
                .value_parser(value_parser!(u16))
                .help("Port of the first node for clients; the other nodes use the next ports"),
        )
        .arg(
            Arg::new("peer-port")
                .long("peer-port")
                .value_name("PORT")
                .default_value("7400")
                .value_parser(value_parser!(u16))
                .help("Port of the first node for the other nodes, which use the next ports"),
        )
}

pub(crate) fn run(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let (subcommand, arguments) = arguments.subcommand().expect("clap requires a subcommand");
    if subcommand == "local" {
        return local(service.schema(), settings, arguments);
    }
    if subcommand == "format" {
        return format::run(service.schema(), settings, arguments);
    }
    if subcommand == "recover" {
        return recover::run(service, settings, arguments, RecoveryReason::MajorityLost);
    }
    if subcommand == "reset-time" {
        return recover::run(service, settings, arguments, RecoveryReason::LogTimeAhead);
    }
    let at = &admin::address(arguments.get_one::<String>("at").expect("it has a default"))?;
    let schema = service.schema();
    let command = match subcommand {
        "init" => return init(schema, settings, at, arguments),
        "status" => {
            print(&status_text(schema, settings, at)?);
            return Ok(ExitCode::SUCCESS);
        }
        "replace" => {
            return replace(
                schema,
                settings,
                at,
                node_of(arguments, "node")?,
                node_of(arguments, "by")?,
            );
        }
        "transfer" => admin::Command::Transfer(node_of(arguments, "node")?),
        "add" => admin::Command::Add(node_of(arguments, "node")?),
        "remove" => admin::Command::Remove(node_of(arguments, "node")?),
        "drain" => admin::Command::Drain(node_of(arguments, "node")?),
        "promote" => {
            let allow_same_host =
                if arguments.get_flag("same-host") { SameHost::Allowed } else { SameHost::Refused };
            admin::Command::Promote(node_of(arguments, "node")?, allow_same_host)
        }
        "activate" => admin::Command::Activate,
        subcommand => unreachable!("clap accepts no subcommand {subcommand}"),
    };
    admin::command(schema, settings, at, command)?;
    print("done\n");
    Ok(ExitCode::SUCCESS)
}

fn init(
    schema: &Schema,
    settings: &Settings,
    at: &str,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let partitions = arguments.get_one::<u32>("partitions").copied().unwrap_or(0);
    let new = NewCluster { partitions, force: arguments.get_flag("force") };
    let ClusterStatus { cluster, node, partitions, .. } =
        admin::create_cluster(schema, settings, at, new)?;
    let plural = if partitions == 1 { "" } else { "s" };
    print(&format!(
        "created the cluster {cluster} with {partitions} partition{plural}; its first node is \
         {node:x}, and its peers join by themselves\n"
    ));
    Ok(ExitCode::SUCCESS)
}

fn print(text: &str) {
    // A closed pipe must not stop the nodes.
    let mut output = std::io::stdout();
    let _ = output.write_all(text.as_bytes()).and_then(|()| output.flush());
}

fn node_of(arguments: &ArgMatches, name: &str) -> Result<u64, String> {
    let given = arguments.get_one::<String>(name).expect("clap requires it");
    u64::from_str_radix(given, 16)
        .map_err(|_| format!("{given:?} is not the id of a node; `cluster status` prints the ids"))
}

/// Waits until node `by` is a voter, then removes `node`.
fn replace(
    schema: &Schema,
    settings: &Settings,
    at: &str,
    node: u64,
    by: u64,
) -> Result<ExitCode, String> {
    if node == by {
        return Err("a node cannot replace itself".to_owned());
    }
    // If `by` is a voter already, it may have been added as the replacement. The number of voters
    // is then even, or `node` is unreachable. Otherwise the command would only remove a voter.
    if let Some(ClusterStatus { voters, known, .. }) =
        admin::statuses(schema, settings, at)?.first()
        && known.iter().any(|known| known.node == node && known.is_connected)
        && voters.contains(&node)
        && voters.contains(&by)
        && voters.len() % 2 == 1
    {
        return Err(format!(
            "node {by:x} is a voter already, like node {node:x}: only {} of {} voters would \
             remain. To replace the node, start a new one with an empty --data and --peers {at}. \
             To have fewer voters, use cluster remove {node:x}",
            voters.len() - 1,
            voters.len()
        ));
    }
    let mut reported = String::new();
    loop {
        let statuses = admin::statuses(schema, settings, at)?;
        if statuses.iter().all(|status| status.voters.contains(&by)) {
            break;
        }
        if !statuses.iter().all(|status| status.is_member(by)) {
            return Err(format!(
                "node {by:x} is not in the cluster; start it with an empty --data and --peers \
                 {at}, then check `cluster status`"
            ));
        }
        // The replaced node may be on the same host, and `vote = false` keeps a node from becoming
        // a voter by itself.
        let promoted =
            admin::command(schema, settings, at, admin::Command::Promote(by, SameHost::Allowed));
        let why = promoted.err().unwrap_or_default();
        if !why.is_empty() && why != reported {
            print(&format!("waiting until node {by:x} is a voter: {why}\n"));
            reported = why;
        }
        thread::sleep(POLL_EVERY);
    }
    admin::command(schema, settings, at, admin::Command::Remove(node))?;
    print(&format!("done: node {by:x} replaces node {node:x}\n"));
    Ok(ExitCode::SUCCESS)
}

/// Formats the status of every partition.
fn status_text(schema: &Schema, settings: &Settings, at: &str) -> Result<String, String> {
    let statuses = admin::statuses(schema, settings, at)?;
    let partitions = statuses.len();
    let shown = (0..).zip(statuses).map(|(partition, status)| {
        let title = if partitions == 1 {
            String::new()
        } else {
            format!("\npartition {partition} of {partitions}\n")
        };
        format!("{title}{}", partition_text(schema, settings, partition, &status))
    });
    Ok(shown.collect())
}

/// Formats the status of a partition, with one line for each node.
fn partition_text(
    schema: &Schema,
    settings: &Settings,
    partition: u32,
    first: &ClusterStatus,
) -> String {
    let mut text =
        format!("cluster {}, seen from node {:x}: {}\n", first.cluster, first.node, first.health);
    if first.is_changing {
        text.push_str("a membership change is in progress\n");
    }
    if first.format < Format::NEWEST {
        let format = first.format;
        text.push_str(&format!("format {format} is not the newest; see `cluster format status`\n"));
    }
    if first.is_paused {
        text.push_str(
            "outgoing work is paused; to resume it, run `resume --at` with the address of a node\n",
        );
    }
    text.push_str(
        "node              role        address                state digest      entries \
         applied/committed/in log, events\n",
    );
    let mut nodes: Vec<u64> = first.voters.iter().chain(&first.learners).copied().collect();
    nodes.extend(first.known.iter().map(|known| known.node));
    nodes.sort_unstable();
    nodes.dedup();
    let mut members = Vec::new();
    for node in nodes {
        let address =
            first.known.iter().find(|known| known.node == node).map(|known| known.address.clone());
        let status = if node == first.node {
            Some(first.clone())
        } else {
            address.as_ref().and_then(|at| admin::status(schema, settings, at, partition).ok())
        };
        members.push((node, address, status.filter(|status| status.node == node)));
    }
    // A blocked node does not know that another node has become leader.
    let statuses = members.iter().filter_map(|(_, _, status)| status.as_ref());
    let latest = statuses.filter(|status| status.leader.is_some()).max_by_key(|status| status.term);
    let leader = latest.and_then(|status| status.leader);
    let statuses = members.iter().filter_map(|(_, _, status)| status.as_ref());
    let archive = archive_text(&statuses.collect::<Vec<_>>());
    for (node, address, status) in members {
        let progress = match status {
            Some(status) => {
                let ClusterStatus { digest, applied, committed, last, .. } = status;
                format!("{digest:016x}  {applied}/{committed}/{last}  {}", events_text(&status))
            }
            // Another node reported the address, but there is no such member.
            None if !first.is_member(node) => continue,
            None => "unreachable".to_owned(),
        };
        let role = if leader == Some(node) {
            "leader"
        } else if first.voters.contains(&node) {
            "voter"
        } else if first.learners.contains(&node) {
            "learner"
        } else {
            "not a member"
        };
        text.push_str(&format!(
            "{node:<16x}  {role:<11} {:<22} {progress}\n",
            address.unwrap_or_else(|| "unknown".to_owned())
        ));
    }
    text + &archive
}

/// Describes the archive, if a node has one.
fn archive_text(nodes: &[&ClusterStatus]) -> String {
    let Some(end) = nodes.iter().filter_map(|node| node.archived).max() else {
        return String::new();
    };
    let mut text = format!("archive: up to entry {end}\n");
    for ClusterStatus { node, archived, archive_failures, .. } in nodes {
        if archived.is_none() {
            text += &format!("archive: node {node:x} lacks the setting archive; set it\n");
        } else if *archive_failures > 0 {
            text += &format!("archive: FAILING on node {node:x}; its log has the reason\n");
        }
    }
    text
}

/// Describes which events a node has.
fn events_text(status: &ClusterStatus) -> String {
    let ClusterStatus { events_from: from, events_missing: missing, .. } = status;
    if status.applied == 0 {
        "none yet".to_owned()
    } else if *missing == 0 && *from <= 1 {
        "all".to_owned()
    } else {
        format!("from entry {from}; fetching {missing} older entries")
    }
}

struct RunningNode {
    name: String,
    process: Process,
    /// The command line that restarts the node, for the user.
    restart: String,
}

/// Starts the nodes, forwards their log lines, and stops all of them at Ctrl-C.
fn local(schema: &Schema, settings: &Settings, arguments: &ArgMatches) -> Result<ExitCode, String> {
    let nodes = *arguments.get_one::<u16>("nodes").expect("it has a default");
    let data = arguments.get_one::<PathBuf>("data").expect("it has a default");
    let port = *arguments.get_one::<u16>("port").expect("it has a default");
    let peer_port = *arguments.get_one::<u16>("peer-port").expect("it has a default");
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
