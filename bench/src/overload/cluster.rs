//! Runs three nodes on loopback. Dropping the cluster kills its processes,
//! and removes their data.

use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::{NamedTempFile, TempDir, TempPath};

use super::{Result, http, usage};

const NODES: usize = 3;

/// The binary of a service.
pub(super) struct Program {
    binary: PathBuf,
    bundle: Option<TempPath>,
}

impl Program {
    pub(super) fn ledger(binaries: &Path) -> Program {
        Program { binary: binaries.join("ledger"), bundle: None }
    }

    /// Bundles a project, whose path is relative to the repository.
    pub(super) fn typescript(binaries: &Path, project: impl AsRef<Path>) -> Result<Program> {
        let server = Program { binary: binaries.join("onebox-server"), bundle: None };
        let project = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(project);
        let bundle = NamedTempFile::with_suffix(".onebox")?.into_temp_path();
        output(server.command("build --out").arg(&bundle).env("ONEBOX_SERVICE", project))?;
        Ok(Program { bundle: Some(bundle), ..server })
    }

    pub(super) fn command(&self, words: &str) -> Command {
        // With an equal priority, the generator would send its requests late.
        let mut command = Command::new("nice");
        command.arg(&self.binary);
        let is_setting = |name: &[u8]| name.starts_with(b"ONEBOX_");
        command.args(words.split(' ')).env_clear().env("ONEBOX_LOG_LEVEL", "error");
        command.env("ONEBOX_GATEWAY_AUTHENTICATION", "local");
        command.envs(std::env::vars_os().filter(|(name, _)| !is_setting(name.as_encoded_bytes())));
        command.envs(self.bundle.iter().map(|bundle| ("ONEBOX_SERVICE", bundle)));
        command
    }
}

pub(super) struct Node {
    pub(super) address: SocketAddr,
    pub(super) process: Child,
}

impl Node {
    fn start(mut command: Command, address: SocketAddr) -> Result<Node> {
        command.arg(format!("--listen={address}")).stdin(Stdio::piped()).stdout(Stdio::null());
        let process = command.spawn().map_err(|error| failure(&command, &error))?;
        Ok(Node { address, process })
    }

    async fn get(&self, path: &str) -> Result<String> {
        retry(async || http::call(self.address, &http::get(path, "*/*")).await).await
    }

    /// Returns the first series of a metric. `name` can have the beginning of its labels.
    pub(super) async fn gauge(&self, name: &str) -> Result<f64> {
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

pub(super) struct Cluster {
    /// The first node was the leader after the start.
    pub(super) nodes: Vec<Node>,
    killed: Option<Node>,
    gateway: Option<Node>,
    peers: String,
    _data: TempDir,
}

impl Cluster {
    /// Starts the nodes, and waits until all vote.
    pub(super) async fn start(program: &Program) -> Result<Cluster> {
        let data = TempDir::with_prefix("onebox-surge-")?;
        let addresses = free_addresses(2 * NODES)?;
        let peers = Vec::from_iter(addresses[NODES..].iter().map(SocketAddr::to_string)).join(",");
        let mut nodes = Vec::new();
        for (address, peer) in addresses.iter().zip(&addresses[NODES..]) {
            let words =
                format!("serve --stop-at-end-of-input --peer-listen {peer} --peers {peers}");
            let folder = data.path().join(address.port().to_string());
            let mut command = program.command(&words);
            command.arg("--data").arg(folder);
            nodes.push(Node::start(command, *address)?);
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
        Ok(Cluster { nodes, killed: None, gateway: None, peers, _data: data })
    }

    pub(super) async fn add_gateway(&mut self, program: &Program) -> Result {
        let command = program.command(&format!("gateway --peers {}", self.peers));
        let gateway = Node::start(command, free_addresses(1)?[0])?;
        self.gateway.insert(gateway).get("/health/ready").await.map(drop)
    }

    /// Returns the address of the gateway node if there is one, and otherwise those of all nodes.
    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        let nodes = self.gateway.as_ref().map_or(&self.nodes[..], std::slice::from_ref);
        nodes.iter().map(|node| node.address).collect()
    }

    pub(super) fn first_leader(&self) -> &Node {
        &self.nodes[0]
    }

    /// Does not wait for the exit, which would stall the generator.
    pub(super) fn kill_first_leader(&mut self) -> Result {
        Ok(self.killed.insert(self.nodes.remove(0)).process.kill()?)
    }

    /// Returns the highest Raft term of the nodes.
    pub(super) async fn term(&self) -> Result<f64> {
        let mut term = 0.0;
        for node in &self.nodes {
            term = node.gauge("onebox_term").await?.max(term);
        }
        Ok(term)
    }

    /// Returns the resident memory of the largest process.
    pub(super) fn resident_mib(&self) -> f64 {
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
