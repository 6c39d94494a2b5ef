//! Runs three nodes on loopback. Dropping the cluster kills its processes,
//! and removes their data.

use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::{NamedTempFile, TempDir, TempPath};

use crate::relay::Links;
use crate::{Result, http, usage};

const NODES: usize = 3;

/// The binary of a service.
pub(crate) struct Program {
    binary: PathBuf,
    bundle: Option<TempPath>,
    /// The variables that differ from the defaults.
    pub(crate) settings: Vec<(&'static str, String)>,
    /// True if the nodes reach each other through relays.
    pub(crate) has_relays: bool,
}

impl Program {
    pub(crate) fn ledger(binaries: &Path) -> Program {
        Program::new(binaries.join("ledger"))
    }

    fn new(binary: PathBuf) -> Program {
        Program { binary, bundle: None, settings: Vec::new(), has_relays: false }
    }

    /// Bundles a project, whose path is relative to the repository.
    pub(crate) fn typescript(binaries: &Path, project: impl AsRef<Path>) -> Result<Program> {
        let server = Program::new(binaries.join("onebox-server"));
        let project = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(project);
        let bundle = NamedTempFile::with_suffix(".onebox")?.into_temp_path();
        output(server.command("build --out").arg(&bundle).env("ONEBOX_SERVICE", project))?;
        Ok(Program { bundle: Some(bundle), ..server })
    }

    pub(crate) fn command(&self, words: &str) -> Command {
        // With an equal priority, the generator would send its requests late.
        let mut command = Command::new("nice");
        command.arg(&self.binary);
        let is_setting = |name: &[u8]| name.starts_with(b"ONEBOX_");
        command.args(words.split(' ')).env_clear().env("ONEBOX_LOG_LEVEL", "error");
        command.envs(std::env::vars_os().filter(|(name, _)| !is_setting(name.as_encoded_bytes())));
        command.envs(self.bundle.iter().map(|bundle| ("ONEBOX_SERVICE", bundle)));
        command.envs(self.settings.iter().cloned());
        command
    }
}

pub(crate) struct Node {
    pub(crate) address: SocketAddr,
    pub(crate) process: Child,
    /// The position of the node in its [`Links`].
    number: usize,
    command: Command,
}

impl Node {
    fn start(mut command: Command, address: SocketAddr, number: usize) -> Result<Node> {
        command.arg(format!("--listen={address}")).stdin(Stdio::piped()).stdout(Stdio::null());
        let process = command.spawn().map_err(|error| failure(&command, &error))?;
        Ok(Node { address, process, number, command })
    }

    pub(crate) fn signal(&self, signal: Signal) -> Result {
        Ok(kill_process(Pid::from_child(&self.process), signal)?)
    }

    /// Returns the cluster as this node sees it.
    pub(crate) async fn overview(&self) -> Result<serde_json::Value> {
        Ok(self.get("/onebox/v1/admin/cluster").await?.parse()?)
    }

    async fn get(&self, path: &str) -> Result<String> {
        retry(async || http::call(self.address, &http::get(path, "*/*")).await).await
    }

    /// Returns the first series of a metric. `name` can have the beginning of its labels.
    pub(crate) async fn gauge(&self, name: &str) -> Result<f64> {
        let metrics = self.get("/metrics").await?;
        let line = metrics.lines().find(|line| {
            line.strip_prefix(name).is_some_and(|rest| rest.starts_with(['{', '}', ' ']))
        });
        let value = line.and_then(|line| line.rsplit(' ').next()?.parse().ok());
        Ok(value.ok_or_else(|| format!("{} has no metric {name}", self.address))?)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}

pub(crate) struct Cluster {
    /// The first node was the leader after the start.
    pub(crate) nodes: Vec<Node>,
    killed: Option<Node>,
    gateway: Option<Node>,
    peers: String,
    /// The peer address of one node.
    pub(crate) at: SocketAddr,
    links: Arc<Links>,
    _data: TempDir,
}

impl Cluster {
    /// Starts the nodes, and waits until all vote.
    pub(crate) async fn start(program: &Program) -> Result<Cluster> {
        let data = TempDir::with_prefix("onebox-surge-")?;
        let addresses = free_addresses(2 * NODES)?;
        let links = Arc::<Links>::default();
        let mut announced = Vec::new();
        for (number, peer) in addresses[NODES..].iter().enumerate() {
            announced.push(
                if program.has_relays { links.relay(number, *peer)? } else { *peer }.to_string(),
            );
        }
        let (peers, mut nodes) = (announced.join(","), Vec::new());
        for (number, (address, peer)) in addresses.iter().zip(&addresses[NODES..]).enumerate() {
            let words =
                format!("serve --stop-at-end-of-input --peer-listen {peer} --peers {peers}");
            let folder = data.path().join(address.port().to_string());
            let mut command = program.command(&words);
            command.arg("--data").arg(folder).env("ONEBOX_PEER_ADDRESS", &announced[number]);
            nodes.push(Node::start(command, *address, number)?);
            links.processes[number].store(nodes[number].process.id(), Ordering::Relaxed);
        }
        let at = addresses[NODES];
        let run = |verb| output(&mut program.command(&format!("cluster {verb} --at {at}")));
        retry(async || run("init")).await?;
        retry(async || require_voters(&run("status")?)).await?;
        for position in 0..NODES {
            nodes[position].get("/health/ready").await?;
            if nodes[position].gauge("onebox_leader").await? > 0.0 {
                nodes.swap(0, position);
            }
        }
        Ok(Cluster { nodes, killed: None, gateway: None, peers, at, links, _data: data })
    }

    /// Sets the delay between the nodes at two positions.
    pub(crate) fn set_round_trip(&self, one: usize, other: usize, time: Duration) {
        self.links.set_round_trip(self.nodes[one].number, self.nodes[other].number, time);
    }

    /// Stops the node at a position gracefully, starts it again, and waits until it is ready.
    pub(crate) async fn restart(&mut self, position: usize) -> Result {
        let node = &mut self.nodes[position];
        node.signal(Signal::TERM)?;
        while node.process.try_wait()?.is_none() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        node.process = node.command.spawn()?;
        self.links.processes[node.number].store(node.process.id(), Ordering::Relaxed);
        node.get("/health/ready").await.map(drop)
    }

    pub(crate) async fn add_gateway(&mut self, program: &Program) -> Result {
        let command = program.command(&format!("gateway --peers {}", self.peers));
        let gateway = Node::start(command, free_addresses(1)?[0], NODES)?;
        self.gateway.insert(gateway).get("/health/ready").await.map(drop)
    }

    /// Returns the address of the gateway node if there is one, and otherwise those of all nodes.
    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        let nodes = self.gateway.as_ref().map_or(&self.nodes[..], std::slice::from_ref);
        nodes.iter().map(|node| node.address).collect()
    }

    pub(crate) fn first_leader(&self) -> &Node {
        &self.nodes[0]
    }

    /// Does not wait for the exit, which would stall the generator.
    pub(crate) fn kill_first_leader(&mut self) -> Result {
        Ok(self.killed.insert(self.nodes.remove(0)).process.kill()?)
    }

    /// Returns the highest Raft term of the nodes.
    pub(crate) async fn term(&self) -> Result<f64> {
        let mut term = 0.0;
        for node in &self.nodes {
            term = node.gauge("onebox_term").await?.max(term);
        }
        Ok(term)
    }

    /// Returns the resident memory of the largest process.
    pub(crate) fn resident_mib(&self) -> f64 {
        let nodes = self.nodes.iter().chain(&self.gateway);
        nodes.map(|node| usage::resident_mib(node.process.id())).fold(0.0, f64::max)
    }
}

fn require_voters(status: &str) -> Result {
    let roles = status.lines().filter_map(|line| line.split_whitespace().nth(1));
    match roles.filter(|role| ["leader", "voter"].contains(role)).count() {
        NODES => Ok(()),
        _ => Err(format!("some nodes do not become voters:\n{status}").into()),
    }
}

/// Returns ports below the ephemeral range, so that no outgoing connection takes them.
fn free_addresses(count: usize) -> Result<Vec<SocketAddr>> {
    let first = 20_000 + (std::process::id() % 1_000 * 10) as u16;
    let addresses = (first..32_000).map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let free = Vec::from_iter(addresses.filter(|it| TcpListener::bind(it).is_ok()).take(count));
    if free.len() == count { Ok(free) } else { Err("cannot find free ports on 127.0.0.1".into()) }
}

async fn retry<T>(attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
    let started = Instant::now();
    loop {
        let result = attempt().await;
        if result.is_ok() || started.elapsed() > http::SETUP_TIME_MAX {
            return result;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Runs a command while the generator continues.
pub(crate) async fn run_beside(mut command: Command) -> Result {
    let run = move || output(&mut command).map(drop).map_err(|error| error.to_string());
    Ok(tokio::task::spawn_blocking(run).await??)
}

fn output(command: &mut Command) -> Result<String> {
    let output = command.output().map_err(|error| failure(command, &error))?;
    if !output.status.success() {
        return Err(failure(command, &String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

fn failure(command: &Command, reason: &dyn std::fmt::Display) -> String {
    format!("cannot run {}: {reason}", command.get_program().display())
}
