//! Failure drills: three nodes on a simulated network, under a load whose history is checked for
//! linearizability.
//!
//! Run them with `cargo xtask drill NAME`. Each drill passes if no request failed, the history of
//! every location is linearizable, and all nodes have the same state.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use fastrand::Rng;
use onebox_harness::Signal;
use serde_json::json;
use test_harness::{
    Cluster, NodeAddresses, Server, TestFolder, await_condition, await_condition_within,
    command_of, file_names, number_from,
};

use crate::drills::balancers::{BALANCERS, Balancer};
use crate::drills::history::{ATTEMPT_TIME_MAX, DEADLINE, Load, Summary};
use crate::drills::network::{Network, address};
use crate::node::endless_requests::{
    ENDLESS_SERVICE, REFUSED, add_product, await_restart, create_tenant,
};
use crate::setup::client::{Connection, Request, text};
use crate::setup::server::{INVENTORY, command};
use crate::upgrades::{next_version, released};

/// The number of machines: three nodes, and one for a node that joins and is removed.
const MACHINES: usize = 4;
const NODES: usize = 3;
/// The duration of the load before the failure, of the failure itself, and of the load afterwards.
const BEFORE: Duration = Duration::from_secs(3);
const FAILURE_LASTS: Duration = Duration::from_secs(5);
const AFTER: Duration = Duration::from_secs(3);
/// The time limit for the detection of corruption. The checkpoint is scrubbed every 12,000
/// heartbeats of 20 ms, the log every 4,800, and a segment when it moves to the history.
const DETECTION_TIME_MAX: Duration = Duration::from_secs(300);
/// The free space in MiB of the disk that the drill fills: more than a node needs to accept writes.
const ROOM_MIB: u64 = 1_000;
/// The time limit for writes to resume after the leader's disk or a request on it begins to hang.
const PAUSE_MAX: Duration = Duration::from_secs(3);
/// The time limit for the refusal of a request that never ends. All nodes refuse it after 2 s.
const REFUSED_WITHIN: Duration = Duration::from_secs(10);
/// An environment variable that marks the process inside the namespaces.
const INSIDE: &str = "ONEBOX_DRILL_INSIDE";
/// An environment variable with the path of the service's next build.
const NEXT: &str = "ONEBOX_DRILL_NEXT";
/// An environment variable with the path of the inventory of the previous release of onebox.
const RELEASED: &str = "ONEBOX_DRILL_RELEASED";
const NAMESPACES: [&str; 4] = ["--user", "--map-root-user", "--net", "--mount"];

type Failure = fn(&mut Machines);

const DRILLS: [(&str, &str, Failure); 12] = [
    ("kill", "the leader is killed (kill -9) and starts again", kill_leader),
    ("stop", "the leader shuts down (SIGTERM) and starts again", stop_leader),
    ("pause", "the leader is paused (SIGSTOP) and continues", pause_leader),
    ("partition", "the leader is cut off from both others", isolate_leader),
    (
        "partition-outbound",
        "packets from the leader to the others are lost",
        drop_packets_from_leader,
    ),
    ("partition-inbound", "packets from the others to the leader are lost", drop_packets_to_leader),
    ("latency", "packets from and to the leader take 200 ms longer", delay_packets_of_leader),
    ("packet-loss", "5 % of all packets are lost", drop_some_packets),
    ("full-disk", "the leader's disk is full", fill_disk_of_leader),
    (
        "rolling-restart",
        "all nodes shut down and start again, one after the other",
        restart_all_nodes,
    ),
    (
        "corrupt-log-running",
        "a follower's log is corrupted while the node runs; the node reports the position and continues, and a new node replaces it",
        corrupt_log_while_running,
    ),
    (
        "corrupt-checkpoint-running",
        "a follower's checkpoint is corrupted while the node runs; the node rebuilds or fetches the checkpoint",
        corrupt_checkpoint_while_running,
    ),
];

/// The number of drills, from the first on, that also run while a fourth node joins and is removed.
/// The others change the membership themselves or take longer.
const MIXED: usize = 10;

/// The machines, numbered from 1, and the nodes on them.
struct Machines {
    cluster: Cluster,
    /// The binary of each node.
    binaries: Vec<String>,
    network: Network,
    rng: Rng,
}

impl Machines {
    fn start(binary: &str) -> Machines {
        let network = Network::start(MACHINES).unwrap_or_else(|why| panic!("{why}"));
        let addresses = (0..=MACHINES).map(|machine| NodeAddresses {
            client: format!("{}:8080", address(machine)).parse().expect("the address is valid"),
            peer: format!("{}:7400", address(machine)),
        });
        let cluster =
            Cluster::new(&TestFolder::new("drills"), command(&[])).with_addresses(addresses);
        let binaries = vec![binary.to_owned(); MACHINES + 1];
        let rng = Rng::with_seed(number_from("ONEBOX_DRILL_SEED", 1));
        let mut machines = Machines { cluster, binaries, network, rng };
        for machine in 1..=NODES {
            machines.cluster.spawn_node(machine, machines.binary(machine));
        }
        machines.admin(&["init"]);
        machines.cluster.await_joined();
        machines.await_calm();
        machines
    }

    /// Starts a node with the data on its disk. A node without data joins the cluster.
    fn start_node(&mut self, machine: usize) {
        self.cluster.start_node_with(machine, self.binary(machine));
    }

    fn binary(&self, machine: usize) -> Command {
        let peers: Vec<String> =
            (1..=NODES).map(|node| format!("{}:7400", address(node))).collect();
        let peers = peers.join(",");
        let settings = [
            ("ONEBOX_PEER_CLEAR_TEXT", "true"),
            ("ONEBOX_GATEWAY_CLEAR_TEXT", "true"),
            ("ONEBOX_GATEWAY_AUTHENTICATION", "none"),
            ("ONEBOX_PEERS", &peers),
            ("ONEBOX_HEARTBEAT_MS", "20"),
        ];
        command_of(&self.network.on(machine), &self.binaries[machine], &settings)
    }

    /// Runs a `cluster` subcommand and returns its output.
    fn admin(&self, words: &[&str]) -> String {
        self.cluster.admin(words).unwrap_or_else(|error| panic!("cluster {words:?}: {error}"))
    }

    fn admin_at(&self, at: usize, words: &[&str]) -> String {
        self.cluster
            .admin_at(at, words)
            .unwrap_or_else(|error| panic!("cluster {words:?}: {error}"))
    }

    /// Returns the lines of `cluster status`, one per node, split into words.
    fn status(&self) -> Vec<Vec<String>> {
        lines_of(&self.admin(&["status"]))
    }

    /// Returns the id and the role of the node on a machine.
    fn of_machine(&self, machine: usize) -> Option<(String, String)> {
        let at = format!("{}:7400", address(machine));
        self.status()
            .into_iter()
            .find(|words| words[2] == at)
            .map(|words| (words[0].clone(), words[1].clone()))
    }

    fn leader(&self) -> usize {
        let mut leader = None;
        await_condition("a node leads", || {
            leader = (1..=MACHINES)
                .find(|machine| self.of_machine(*machine).is_some_and(|(_, is)| is == "leader"));
            leader.is_some()
        });
        leader.expect("it was waited for")
    }

    fn follower(&mut self) -> usize {
        let leader = self.leader();
        let others: Vec<usize> = (1..=NODES).filter(|machine| *machine != leader).collect();
        others[self.rng.usize(..others.len())]
    }

    /// Waits until all nodes are ready voters with the same state.
    fn await_calm(&self) {
        self.cluster.await_all_ready();
        let running = self.cluster.servers().count();
        await_condition("all nodes vote and show the same state", || {
            let status = self.status();
            let same = |words: &Vec<String>| {
                words[3..] == status[0][3..] && (words[1] == "voter" || words[1] == "leader")
            };
            status.len() == running && status.iter().all(same)
        });
    }

    /// Adds a node, waits until it is a voter, and removes it.
    fn add_and_remove_node(&mut self, meanwhile: impl FnOnce(&mut Machines)) {
        self.start_node(MACHINES);
        meanwhile(self);
        self.cluster.server(MACHINES).await_voter();
        let mut known = None;
        // The queried node may have just restarted and not have the new membership yet.
        await_condition("the other nodes show the new role", || {
            known = self.of_machine(MACHINES);
            known.is_some()
        });
        let (node, _) = known.expect("it was waited for");
        self.admin(&["remove", &node]);
        self.cluster.take(MACHINES).kill();
        fs::remove_dir_all(self.cluster.data(MACHINES))
            .expect("the data of the node can be removed");
    }
}

fn lines_of(status: &str) -> Vec<Vec<String>> {
    let lines = status.lines().filter(|line| line.contains(":7400"));
    lines.map(|line| line.split_whitespace().map(str::to_owned).collect()).collect()
}

fn kill_leader(machines: &mut Machines) {
    let leader = machines.leader();
    machines.cluster.take(leader).kill();
    thread::sleep(FAILURE_LASTS);
    machines.start_node(leader);
}

fn stop_leader(machines: &mut Machines) {
    let leader = machines.leader();
    machines.cluster.take(leader).stop();
    thread::sleep(FAILURE_LASTS);
    machines.start_node(leader);
}

fn pause_leader(machines: &mut Machines) {
    let leader = machines.leader();
    machines.cluster.server(leader).signal(Signal::STOP);
    thread::sleep(FAILURE_LASTS);
    machines.cluster.server(leader).signal(Signal::CONT);
}

fn cut_links(machines: &mut Machines, to_others: bool, from_others: bool) {
    let leader = machines.leader();
    for other in (1..=MACHINES).filter(|other| *other != leader) {
        if to_others {
            machines.network.cut(leader, other);
        }
        if from_others {
            machines.network.cut(other, leader);
        }
    }
    thread::sleep(FAILURE_LASTS);
    let witness = (1..=NODES).find(|machine| *machine != leader).expect("there are three nodes");
    let seen = lines_of(&machines.admin_at(witness, &["status"]));
    let old = format!("{}:7400", address(leader));
    assert!(
        seen.iter().any(|words| words[1] == "leader" && words[2] != old),
        "the other nodes should elect a new leader: {seen:?}"
    );
    machines.network.heal();
}

fn isolate_leader(machines: &mut Machines) {
    cut_links(machines, true, true);
}

fn drop_packets_from_leader(machines: &mut Machines) {
    cut_links(machines, true, false);
}

fn drop_packets_to_leader(machines: &mut Machines) {
    cut_links(machines, false, true);
}

fn delay_packets_of_leader(machines: &mut Machines) {
    let leader = machines.leader();
    machines.network.slow(leader, 200);
    thread::sleep(FAILURE_LASTS);
    machines.network.heal();
}

fn drop_some_packets(machines: &mut Machines) {
    (1..=MACHINES).for_each(|machine| machines.network.lossy(machine, 5));
    thread::sleep(FAILURE_LASTS);
    machines.network.heal();
}

fn fill_disk_of_leader(machines: &mut Machines) {
    let mount_small = |data: &str, size: &str| {
        execute("mount", &["-t", "tmpfs", "-o", &format!("size={size}"), "none", data]);
    };
    with_own_disk(machines, mount_small, |machines, leader| {
        let ballast = machines.cluster.data(leader).join("ballast");
        // This writes until the disk is full, so it must end with an error.
        let _ = Command::new("dd")
            .args(["if=/dev/zero", &format!("of={}", ballast.display()), "bs=1M", "status=none"])
            .output();
        thread::sleep(FAILURE_LASTS);
        assert_ne!(machines.leader(), leader, "a node with free space should lead");
        machines.cluster.server(leader).await_line("the disk is nearly full");
        fs::remove_file(&ballast).expect("the ballast can be removed");
    });
}

/// A frozen file system: no write returns until this value is dropped.
struct FrozenDisk(String);

impl FrozenDisk {
    fn freeze(folder: &Path) -> FrozenDisk {
        let folder = folder.display().to_string();
        execute("fsfreeze", &["--freeze", &folder]);
        FrozenDisk(folder)
    }
}

impl Drop for FrozenDisk {
    fn drop(&mut self) {
        // Also after a failed assertion: processes on a frozen file system cannot be killed.
        let _ = Command::new("fsfreeze").args(["--unfreeze", &self.0]).status();
    }
}

fn hang_disk(machines: &mut Machines) {
    let image = machines.cluster.folder.join("disk.img");
    let path = image.display().to_string();
    let mount_loop = |data: &str, size: &str| {
        execute("truncate", &["--size", size, &path]);
        execute("mkfs.ext4", &["-q", "-F", &path]);
        execute("mount", &["-o", "loop", &path, data]);
    };
    with_own_disk(machines, mount_loop, |machines, leader| {
        let frozen = FrozenDisk::freeze(&machines.cluster.data(leader));
        await_condition_within(PAUSE_MAX, "another node leads", || machines.leader() != leader);
        machines.cluster.server(leader).await_line("the disk hangs");
        assert!(
            !machines.cluster.server(leader).is_ready(),
            "the node reports that its disk hangs"
        );
        let status = machines.admin_at(leader, &["status"]);
        assert!(status.contains("the disk hangs"), "{status}");
        thread::sleep(FAILURE_LASTS);
        drop(frozen);
    });
    fs::remove_file(&image).expect("the image can be removed");
}

/// Reads the logs, because a command would take processor time from the nodes.
fn count_elections(machines: &mut Machines) -> usize {
    machines.cluster.servers().map(|it| it.log().matches("this node is the leader").count()).sum()
}

/// A client of another tenant sends a request that never ends. The client repeats the request at one
/// node after the other until it receives the refusal.
fn send_endless_request(machines: &mut Machines) {
    let leader = machines.leader();
    create_tenant(&mut machines.cluster.server(leader).connect());
    let began = Instant::now();
    let mut machine = leader;
    let is_refused = || {
        let reply = Connection::open_within(nodes()[machine - 1], ATTEMPT_TIME_MAX)
            .and_then(|mut connection| connection.send(&add_product("endless")));
        machine = machine % NODES + 1;
        reply.is_ok_and(|reply| reply.to_string().contains(REFUSED))
    };
    thread::scope(|scope| {
        let before = count_elections(machines);
        scope.spawn(|| await_condition_within(REFUSED_WITHIN, "the refusal", is_refused));
        await_condition("a node is elected", || count_elections(machines) > before);
        let pause = began.elapsed();
        eprintln!("another node led after {:.1} s", pause.as_secs_f64());
        assert!(pause < PAUSE_MAX, "the cluster paused for {pause:?}");
    });
    assert_ne!(machines.leader(), leader, "another node should lead");
    assert!(
        !machines.cluster.server(leader).is_ready(),
        "the node should report that it is blocked"
    );
    let status = machines.admin_at(leader, &["status"]);
    assert!(status.contains("does not finish a request of tenant acme"), "{status}");
    await_restart(machines.cluster.server(leader));
    let (node, _) = machines.of_machine(leader).expect("the node is in the cluster status");
    let other = machines.leader();
    await_condition("the restarted node leads again", || {
        machines.cluster.admin_at(other, &["transfer", &node]).is_ok()
    });
    let reply = machines.cluster.server(leader).connect().request(&add_product("endless"));
    assert!(reply.to_string().contains(REFUSED), "{reply}");
    machines.cluster.server(leader).connect().succeed(&add_product("chair"));
}

/// Runs `failure` while the leader has its data on a file system of its own. `mount` mounts it at a
/// path, with a size that leaves `ROOM_MIB` free.
fn with_own_disk(
    machines: &mut Machines,
    mount: impl FnOnce(&str, &str),
    failure: impl FnOnce(&mut Machines, usize),
) {
    let leader = machines.leader();
    let (data, moved) = (machines.cluster.data(leader), machines.cluster.folder.join("moved"));
    machines.cluster.take(leader).stop();
    fs::rename(&data, &moved).expect("the directory can be moved");
    fs::create_dir(&data).expect("the directory can be created");
    let (data_path, moved_path) = (data.display().to_string(), moved.display().to_string());
    let used = Command::new("du").args(["-sm", &moved_path]).output().expect("du can be started");
    let used = String::from_utf8_lossy(&used.stdout)
        .split_whitespace()
        .next()
        .and_then(|words| words.parse::<u64>().ok());
    mount(&data_path, &format!("{}m", used.expect("du prints a size") + ROOM_MIB));
    execute("cp", &["-a", &format!("{moved_path}/."), &data_path]);
    machines.start_node(leader);
    machines.await_ready(leader);
    let (node, _) = machines.of_machine(leader).expect("the node is in the cluster status");
    machines.admin(&["transfer", &node]);
    failure(machines, leader);
    machines.await_ready(leader);
    machines.cluster.take(leader).stop();
    fs::remove_dir_all(&moved).expect("the old copy can be removed");
    execute("cp", &["-a", &data_path, &moved_path]);
    execute("umount", &[&data_path]);
    fs::remove_dir(&data).expect("the empty directory can be removed");
    fs::rename(&moved, &data).expect("the directory can be moved");
    machines.start_node(leader);
}

/// Runs a program, which must succeed.
fn execute(program: &str, arguments: &[&str]) {
    let status = Command::new(program)
        .args(arguments)
        .status()
        .unwrap_or_else(|error| panic!("{program}: {error}"));
    assert!(status.success(), "{program} {arguments:?}");
}

/// Overwrites a part of a file with random bytes.
fn overwrite(file: &Path, block_bytes: u64, first: u64, blocks: u64) {
    let of = format!("of={}", file.display());
    let words = [format!("bs={block_bytes}"), format!("seek={first}"), format!("count={blocks}")];
    let status = Command::new("dd")
        .args(["if=/dev/urandom", &of, "conv=notrunc", "status=none"])
        .args(words)
        .status();
    assert!(status.expect("dd can be started").success(), "{} can be written", file.display());
}

/// The node reports the corruption and continues.
fn corrupt_log_while_running(machines: &mut Machines) {
    let follower = machines.follower();
    await_corruption_report(machines, follower, "the log is corrupt", corrupt_log);
    machines.cluster.take(follower).stop();
    start_with_an_empty_disk(machines, follower);
}

/// Waits until the node reports the corruption with the name of the file, at the latest after the
/// next scrub.
fn await_corruption_report(
    machines: &Machines,
    machine: usize,
    words: &str,
    corrupt: fn(&Machines, usize) -> String,
) {
    // The log may contain reports from an earlier drill.
    let lines = || {
        machines
            .cluster
            .server(machine)
            .log()
            .lines()
            .filter(|line| line.contains(words))
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let before = lines().len();
    let file = corrupt(machines, machine);
    let began = Instant::now();
    await_condition_within(DETECTION_TIME_MAX, "the node reports the corruption", || {
        lines().len() > before
    });
    eprintln!("the node reported the corruption after {:.0} s", began.elapsed().as_secs_f64());
    let line = lines().swap_remove(before);
    assert!(line.contains(&file), "{line}");
}

/// Corrupts the middle of the newest segment. Returns its name.
fn corrupt_log(machines: &Machines, machine: usize) -> String {
    let log = machines.cluster.data(machine).join("log");
    let newest = file_names(&log)
        .into_iter()
        .rfind(|name| name.ends_with(".seg"))
        .expect("a log has a segment");
    let segment = fs::read(log.join(&newest)).expect("a segment can be read");
    let written =
        segment.iter().rposition(|byte| *byte != 0).expect("the file is not empty") as u64;
    overwrite(&log.join(&newest), 512, written / 1_024, 4);
    newest
}

/// Corrupts the whole checkpoint except its first pages, which every start reads. Returns its name.
fn corrupt_checkpoint(machines: &Machines, machine: usize) -> String {
    let name = "checkpoint.redb";
    let checkpoint = machines.cluster.data(machine).join(name);
    let bytes = fs::metadata(&checkpoint).expect("there is a checkpoint").len();
    overwrite(&checkpoint, 4096, 1, bytes / 4096 - 1);
    name.to_owned()
}

/// Waits until the node has replaced its checkpoint, from its log or from a peer, and has restarted
/// by itself.
fn heal_checkpoint(machines: &mut Machines, machine: usize) {
    machines.cluster.server(machine).await_line("the checkpoint is corrupt");
    await_condition("the node is ready again", || {
        let log = machines.cluster.server(machine).log();
        log.rsplit("the checkpoint is corrupt").next().unwrap_or_default().contains("serving ")
    });
    machines.await_ready(machine);
}

fn corrupt_checkpoint_while_running(machines: &mut Machines) {
    let follower = machines.follower();
    await_corruption_report(machines, follower, "the checkpoint is corrupt", corrupt_checkpoint);
    heal_checkpoint(machines, follower);
}

/// Starts a machine with its usual command line on an empty disk. The new node replaces the old
/// one.
fn start_with_an_empty_disk(machines: &mut Machines, machine: usize) {
    fs::remove_dir_all(machines.cluster.data(machine)).expect("the data directory can be removed");
    machines.start_node(machine);
    machines.cluster.server(machine).await_line("removed the node that this node replaces");
}

/// Upgrades all nodes, downgrades them, and upgrades them again. Then activates the new version,
/// after which the old build must refuse to start.
fn upgrade(machines: &mut Machines) {
    let before = machines.binaries[1].clone();
    let next = std::env::var(NEXT).expect("the next version was built");
    roll(machines, &next);
    assert_eq!(machines.supplier_of("early", 1), "", "nobody may record the new event yet");
    roll(machines, &before);
    roll(machines, &next);
    machines.admin(&["activate"]);
    assert_eq!(
        machines.supplier_of("late", 2),
        "ACME",
        "every node shows the row of the new event"
    );
    machines.cluster.take(3).stop();
    machines.binaries[3] = before;
    let (code, log) = Server::run(machines.cluster.node_command(3, machines.binary(3))).exit();
    assert!(code == Some(1) && log.contains("version"), "{log}");
    machines.binaries[3] = next;
    machines.start_node(3);
}

/// Upgrades onebox itself. The nodes run the previous release at first.
fn upgrade_onebox(machines: &mut Machines) {
    let (previous, this) = (machines.binaries[1].clone(), INVENTORY);
    let refuses_activation = |machines: &Machines| {
        let refusal = machines.cluster.admin_at(1, &["format", "activate"]).unwrap_err();
        assert!(refusal.contains("upgrade"), "{refusal}");
    };
    refuses_activation(machines);
    roll(machines, this);
    // Both releases load a snapshot of the other one.
    machines.binaries[MACHINES] = previous.clone();
    machines.add_and_remove_node(|machines| {
        machines.cluster.server(MACHINES).await_voter();
        refuses_activation(machines);
    });
    roll(machines, &previous);
    machines.binaries[MACHINES] = this.to_owned();
    machines.add_and_remove_node(|_| {});
    roll(machines, this);
    eprint!("{}", machines.admin(&["format", "activate"]));
    machines.cluster.take(3).stop();
    machines.binaries[3] = previous;
    let (code, log) = Server::run(machines.cluster.node_command(3, machines.binary(3))).exit();
    assert_eq!(code, Some(1), "{log}");
    eprintln!("the previous release refuses the activated data: {}", log.lines().last().unwrap());
    machines.binaries[3] = this.to_owned();
    machines.start_node(3);
}

/// Restarts every node with another build, one after the other.
fn roll(machines: &mut Machines, binary: &str) {
    machines.binaries.fill(binary.to_owned());
    restart_all_nodes(machines);
}

fn restart_all_nodes(machines: &mut Machines) {
    for machine in 1..=NODES {
        machines.cluster.take(machine).stop();
        machines.start_node(machine);
        machines.await_ready(machine);
        // Wait as a load balancer would, until it has noticed the restart.
        thread::sleep(Duration::from_secs(2));
    }
}

impl Machines {
    /// Adds a product with a supplier on one node, and returns the supplier that another node
    /// shows.
    fn supplier_of(&self, name: &str, machine: usize) -> String {
        let mut connection =
            Connection::open(nodes()[machine - 1]).expect("a ready node accepts connections");
        let products = json!({ "skus": [name], "supplier": "ACME" });
        let product =
            connection.succeed(&Request::post("/v1/products", &products))["products"][0].clone();
        let location = connection
            .succeed(&Request::post("/v1/locations", &json!({ "locations": [{ "name": name }] })));
        let stock = format!("/v1/locations/{}/stock", text(&location["locations"][0]["id"]));
        connection.succeed(&Request::post(&stock, &json!({ "product": product, "change": "1" })));
        let mut other =
            Connection::open(nodes()[machine]).expect("a ready node accepts connections");
        text(&other.succeed(&Request::get(&stock))["items"][0]["supplier"]).to_owned()
    }

    fn await_ready(&self, machine: usize) {
        self.cluster.server(machine).await_ready();
    }
}

/// Returns the addresses of the nodes for clients.
fn nodes() -> Vec<SocketAddr> {
    (1..=NODES)
        .map(|machine| format!("{}:8080", address(machine)).parse().expect("the address is valid"))
        .collect()
}

/// Runs a load during a failure and checks its history.
fn run_drill(
    machines: &mut Machines,
    load: &Load,
    at: &[SocketAddr],
    stock: &mut Vec<i64>,
    failure: impl FnOnce(&mut Machines),
) -> Summary {
    let ended = AtomicBool::new(false);
    thread::scope(|scope| {
        let running = scope.spawn(|| load.run(at, &ended));
        let happening = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            thread::sleep(BEFORE);
            failure(machines);
            for server in machines.cluster.servers() {
                server.await_ready();
            }
            thread::sleep(AFTER);
        }));
        ended.store(true, Ordering::Relaxed);
        running.join().expect("no client panics");
        if let Err(panic) = happening {
            std::panic::resume_unwind(panic);
        }
    });
    machines.await_calm();
    nodes().iter().for_each(|node| load.read_all(*node));
    load.check_history(stock)
}

pub(crate) fn print_head(per_second: u64) {
    eprintln!(
        "{per_second} requests/s; clients retry on other nodes with the same key, for up to {} s",
        DEADLINE.as_secs()
    );
    eprintln!(
        "| drill | failure | requests | retried | errors | median ms | p99 ms | max ms |\n|---|---|---|---|---|---|---|---|"
    );
}

pub(crate) fn print_result(name: &str, what: &str, summary: &Summary) {
    let Summary { requests, retried, why, errors, waits } = summary;
    let [median, most, longest] = waits.map(|wait| wait.as_secs_f64() * 1e3);
    eprintln!(
        "| {name} | {what} | {requests} | {retried} | {} | {median:.1} | {most:.0} | {longest:.0} |",
        errors.len()
    );
    for error in errors
        .iter()
        .take(3)
        .chain(why.as_ref().filter(|_| std::env::var_os("ONEBOX_DRILL_WHY").is_some()))
    {
        eprintln!("{error}");
    }
}

fn check_longest_pause(summary: &Summary, limit: Duration) {
    let longest = summary.waits[2];
    eprintln!("the longest pause of a client was {:.2} s", longest.as_secs_f64());
    assert!(longest < limit, "a request took {longest:?}");
}

#[cfg_attr(feature = "long", test)]
#[cfg_attr(not(feature = "long"), allow(dead_code))]
fn drills_on_a_network() {
    let wanted = std::env::var("ONEBOX_DRILL").unwrap_or_else(|_| "all".to_owned());
    if std::env::var_os(INSIDE).is_none() {
        let this = std::env::current_exe().expect("the path of the test binary is known");
        let mut command = Command::new("unshare");
        if wanted == "upgrade" {
            command.env(NEXT, next_version::build());
        }
        if wanted == "release" {
            command.env(RELEASED, released::binary(released::PREVIOUS));
        }
        // Only root outside of a user namespace can mount and freeze a disk.
        let namespaces = if wanted == "hang" { &NAMESPACES[2..] } else { &NAMESPACES[..] };
        command.args(namespaces).arg(this).args([
            "--exact",
            "--nocapture",
            "drills::failures::drills_on_a_network",
        ]);
        let status = command.env(INSIDE, "1").status().expect("unshare can be started");
        assert!(status.success(), "a drill failed; the reason is above");
        return;
    }
    let known: Vec<&str> = DRILLS
        .iter()
        .map(|(name, ..)| *name)
        .chain(["all", "mixed", "balancers", "upgrade", "release", "hang", "slow-request"])
        .chain(BALANCERS)
        .collect();
    assert!(
        known.contains(&wanted.as_str()),
        "there is no drill {wanted:?}; there are: {}",
        known.join(", ")
    );
    let binary = if wanted == "slow-request" { ENDLESS_SERVICE } else { INVENTORY };
    let mut machines = Machines::start(&std::env::var(RELEASED).unwrap_or(binary.to_owned()));
    let per_second = number_from("ONEBOX_DRILL_RATE", 2_000);
    let load = Load::prepare(machines.cluster.server(1).address(), per_second);
    let mut stock = Vec::new();
    let mut errors = 0;
    print_head(per_second);
    for (name, what, failure) in
        DRILLS.iter().filter(|(name, ..)| wanted == "all" || wanted == *name)
    {
        let summary = run_drill(&mut machines, &load, &nodes(), &mut stock, failure);
        print_result(name, what, &summary);
        errors += summary.errors.len();
    }
    if wanted == "upgrade" {
        let summary = run_drill(&mut machines, &load, &nodes(), &mut stock, upgrade);
        print_result(
            &wanted,
            "all nodes are upgraded, downgraded and upgraded again, and the new version is activated",
            &summary,
        );
        errors += summary.errors.len();
    }
    if wanted == "release" {
        let summary = run_drill(&mut machines, &load, &nodes(), &mut stock, upgrade_onebox);
        let what = "onebox is upgraded, downgraded and upgraded again, and its format is activated";
        print_result(&wanted, what, &summary);
        errors += summary.errors.len();
    }
    if wanted == "hang" {
        let summary = run_drill(&mut machines, &load, &nodes(), &mut stock, hang_disk);
        print_result(&wanted, "no write to the leader's disk returns (fsfreeze)", &summary);
        errors += summary.errors.len();
        check_longest_pause(&summary, PAUSE_MAX);
    }
    if wanted == "slow-request" {
        let summary = run_drill(&mut machines, &load, &nodes(), &mut stock, send_endless_request);
        print_result(&wanted, "a request of another tenant never ends", &summary);
        errors += summary.errors.len();
        // After the election, a client can lose the attempt that it has begun, and one more at the
        // blocked node.
        check_longest_pause(&summary, PAUSE_MAX + 2 * ATTEMPT_TIME_MAX);
    }
    for name in BALANCERS
        .into_iter()
        .filter(|name| wanted == "all" || wanted == "balancers" || wanted == *name)
    {
        let _balancer = Balancer::start(name, &machines.cluster.folder);
        for (_, what, failure) in
            DRILLS.into_iter().filter(|(drill, ..)| ["rolling-restart", "kill"].contains(drill))
        {
            let summary =
                run_drill(&mut machines, &load, &[Balancer::address()], &mut stock, failure);
            print_result(name, &format!("through the load balancer {name}: {what}"), &summary);
            errors += summary.errors.len();
        }
    }
    if wanted == "all" || wanted == "mixed" {
        let mut left = Vec::new();
        for round in 1..=number_from("ONEBOX_DRILL_ROUNDS", 10) {
            if left.is_empty() {
                left = DRILLS[..MIXED].to_vec();
            }
            let (name, what, failure) = left.swap_remove(machines.rng.usize(..left.len()));
            let summary = run_drill(&mut machines, &load, &nodes(), &mut stock, |machines| {
                machines.add_and_remove_node(failure)
            });
            print_result(
                &format!("mixed {round}: {name}"),
                &format!("{what}, while a fourth node joins and is removed"),
                &summary,
            );
            errors += summary.errors.len();
        }
    }
    assert_eq!(errors, 0, "some requests failed");
    eprintln!("no request failed, every history is linearizable, and all nodes have equal states");
}
