//! Starts the measured server: this binary with the subcommand `serve`, in a separate process.
//!
//! Invariant: the server never outlives the benchmark. It is killed when [`Server`] is dropped, and
//! it exits when the pipe to its standard input closes.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use onebox_node::Settings;
use onebox_node::admin::{self, NewCluster};
use onebox_service::Service;

use crate::load::http1;

/// The time that a server may take until it is ready.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval between two checks whether a server is ready.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The timeout of a single request outside of the measurement.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// A running server, with the other nodes of its cluster.
pub(crate) struct Server {
    child: Child,
    pub(crate) address: SocketAddr,
    others: Vec<Server>,
}

/// Runs the binary of the inventory service, with the arguments of this process.
#[expect(
    clippy::disallowed_methods,
    reason = "the benchmark has ended, so the server need not shut down cleanly"
)]
pub(crate) fn serve() -> ExitCode {
    std::thread::spawn(|| {
        // The benchmark writes nothing to the pipe. The read returns when the benchmark has ended.
        let _ = std::io::stdin().read(&mut [0]);
        std::process::exit(1);
    });
    onebox::main(inventory::Inventory)
}

impl Server {
    /// Starts `nodes` nodes with data directories in `data`, and waits until all are ready and are
    /// voters. Runs `program` instead of this binary if it is given.
    ///
    /// # Errors
    /// A node cannot be started, or is not ready in time.
    pub(crate) fn start(data: &Path, nodes: u8, program: Option<&Path>) -> Result<Server, String> {
        if nodes == 1 {
            return Server::start_one(data, &[], program)?.await_ready();
        }
        let peers = (0..nodes)
            .map(|_| free_port().map(|address| address.to_string()))
            .collect::<Result<Vec<String>, String>>()?;
        let start = |(number, peer): (usize, &String)| {
            Server::start_one(
                &data.join(format!("node-{number}")),
                &[("ONEBOX_PEER_LISTEN", peer), ("ONEBOX_PEERS", &peers.join(","))],
                program,
            )
        };
        let servers =
            peers.iter().enumerate().map(start).collect::<Result<Vec<Server>, String>>()?;
        let until = Instant::now() + START_TIMEOUT;
        let (schema, settings) = (inventory::Inventory.schema(), Settings::default());
        // Fails until all nodes listen.
        while let Err(error) =
            admin::create_cluster(schema, &settings, &peers[0], NewCluster::default())
        {
            if Instant::now() > until {
                return Err(format!("cannot create a cluster: {error}"));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        let mut servers = servers
            .into_iter()
            .map(Server::await_ready)
            .collect::<Result<Vec<Server>, String>>()?;
        while admin::status(schema, &settings, &peers[0], 0)?.voters.len() < servers.len() {
            if Instant::now() > until {
                return Err(format!("some nodes are not voters after {START_TIMEOUT:?}"));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        let others = servers.split_off(1);
        let mut first = servers.pop().expect("there is a node");
        first.others = others;
        Ok(first)
    }

    fn start_one(
        data: &Path,
        settings: &[(&str, &str)],
        program: Option<&Path>,
    ) -> Result<Server, String> {
        let describe = |what: &str, error: std::io::Error| format!("{what}: {error}");
        let address = free_port()?;
        let program = match program {
            Some(program) => program.to_owned(),
            None => std::env::current_exe()
                .map_err(|error| describe("cannot find this program", error))?,
        };
        let child = Command::new(program)
            .args(["serve", "--listen", &address.to_string(), "--data"])
            .arg(data)
            .env("ONEBOX_LOG_LEVEL", "warn")
            .envs(settings.iter().copied())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()
            .map_err(|error| describe("cannot start the server", error))?;
        Ok(Server { child, address, others: Vec::new() })
    }

    fn await_ready(mut self) -> Result<Server, String> {
        let until = Instant::now() + START_TIMEOUT;
        loop {
            if matches!(self.send(&http1::request("GET", "/health/ready", None)), Ok((200, _))) {
                return Ok(self);
            }
            if let Ok(Some(status)) = self.child.try_wait() {
                return Err(format!("the server exited during its start: {status}"));
            }
            if Instant::now() > until {
                return Err(format!("the server was not ready after {START_TIMEOUT:?}"));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Returns the id of the server's process.
    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends an HTTP/1.1 request on a new connection. Returns the status and the body.
    ///
    /// # Errors
    /// The connection fails, or the response is invalid.
    pub(crate) fn send(&self, request: &[u8]) -> Result<(u16, Vec<u8>), String> {
        let describe =
            |error: std::io::Error| format!("no response from {}: {error}", self.address);
        let mut stream = TcpStream::connect(self.address).map_err(describe)?;
        stream.set_read_timeout(Some(REQUEST_TIMEOUT)).map_err(describe)?;
        stream.write_all(request).map_err(describe)?;
        let (mut received, mut chunk) = (Vec::new(), [0; 4096]);
        loop {
            match stream.read(&mut chunk).map_err(describe)? {
                0 => return Err("the server closed the connection".to_owned()),
                length => received.extend_from_slice(&chunk[..length]),
            }
            if let Some((status, body)) = http1::parse_response(&received)? {
                return Ok((status, received[body].to_vec()));
            }
        }
    }
}

/// Returns an address with a free port. If another process takes the port before the server does,
/// the server reports an error.
pub(crate) fn free_port() -> Result<SocketAddr, String> {
    let port = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
    port.map_err(|error| format!("cannot find a free port: {error}"))
}

impl Drop for Server {
    fn drop(&mut self) {
        // `kill` fails if the process has already ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A temporary folder, which is removed when this value is dropped.
pub(crate) struct TemporaryFolder(pub(crate) PathBuf);

impl TemporaryFolder {
    /// Creates the folder in `parent`.
    ///
    /// # Errors
    /// The folder cannot be created.
    pub(crate) fn create_in(parent: &Path) -> Result<TemporaryFolder, String> {
        let path = parent.join(format!("onebox-bench-{}", std::process::id()));
        let created = std::fs::create_dir_all(parent).and_then(|()| std::fs::create_dir(&path));
        created.map_err(|error| format!("cannot create {}: {error}", path.display()))?;
        Ok(TemporaryFolder(path))
    }
}

impl Drop for TemporaryFolder {
    fn drop(&mut self) {
        // The results are valid even if the folder cannot be removed.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
