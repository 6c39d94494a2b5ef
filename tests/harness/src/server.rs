//! Starts the server as a process, reads its log and sends signals. The process is killed at the
//! end of the test, also if the test fails.
//!
//! Invariant: a test gets a node only after the node listens or has exited, so no test depends on
//! how fast a process starts. The exception is [`Server::launch`].

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use onebox_harness::http::{self, Connection};
use onebox_harness::{Log, Process, Signal, WAIT_MAX, memory_bytes, retry};
use serde_json::Value;

use crate::{await_condition, delayed, number_from, succeed};

/// A server process.
#[derive(Debug)]
pub struct Server {
    child: Process,
    log: Arc<Log>,
    /// The address for clients, once it is known.
    address: Option<SocketAddr>,
    /// The time between the start of the process and its readiness.
    pub ready_after: Duration,
}

impl Server {
    /// Starts a node, and waits until it leads and has applied its log.
    pub fn run_until_it_leads(command: Command) -> Server {
        let started = Instant::now();
        let mut server = Server::run_until_it_listens(command);
        server.address = server.await_address();
        server.await_line("this node is the leader: all log entries are applied");
        server.ready_after = started.elapsed();
        server
    }

    /// Starts a binary as a server on a free port, and waits until it listens.
    pub fn serve(binary: Command, data: impl AsRef<Path>) -> Server {
        Server::try_serve(binary, data).until_it_listens()
    }

    /// Like [`serve`](Self::serve), but waits only like [`run`](Self::run): the node may exit, or
    /// may have no cluster yet.
    pub fn try_serve(mut binary: Command, data: impl AsRef<Path>) -> Server {
        binary.args(["serve", "--listen", "127.0.0.1:0", "--data"]).arg(data.as_ref());
        Server::run(binary)
    }

    /// Starts a binary as a gateway node for the cluster of `peer`, and waits until it listens.
    pub fn gateway(mut binary: Command, peer: &Server) -> Server {
        binary.args(["gateway", "--listen", "127.0.0.1:0", "--peers"]);
        binary.arg(peer.peer_address().to_string());
        Server::run_until_it_listens(binary)
    }

    /// Starts a server with this command line, and waits until it serves clients.
    pub fn run_until_it_listens(command: Command) -> Server {
        Server::run(command).until_it_listens()
    }

    /// Starts a node with this command line. Waits until its ports are open, or until it exits. A
    /// new node of a cluster then still waits for that cluster.
    pub fn run(command: Command) -> Server {
        let mut server = Server::launch(command);
        if server.log.await_any(&["listening for other nodes", "serving "]).is_none() {
            await_condition("the node listens or exits", || !server.is_running());
        }
        server
    }

    /// Starts a process without waiting: a program that is no node, or a node whose start the test
    /// interrupts.
    pub fn launch(mut command: Command) -> Server {
        let delay_ms_max = number_from("ONEBOX_TEST_START_DELAY_MS", 0);
        if delay_ms_max > 0 {
            let delay_ms = RandomState::new().hash_one(()) % (delay_ms_max + 1);
            command = delayed(&command, Duration::from_millis(delay_ms));
        }
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = Process::start(&mut command, Signal::KILL).expect("the binary exists");
        let log = Log::follow(child.stderr.take().expect("standard error is piped"));
        Server { child, log, address: None, ready_after: Duration::ZERO }
    }

    fn until_it_listens(self) -> Server {
        assert!(self.await_address().is_some(), "the node did not log its address");
        self
    }

    /// Returns the node once it is ready.
    pub fn until_ready(self) -> Server {
        self.await_ready();
        self
    }

    /// Waits until `/health/ready` returns 200.
    pub fn await_ready(&self) {
        await_condition("the node is ready", || self.is_ready());
    }

    /// Waits for the log line with the address. Returns `None` if the process exits before.
    pub fn await_address(&self) -> Option<SocketAddr> {
        self.log.await_address()
    }

    /// Creates a cluster on this new node, and waits until the node serves. `admin` is the binary
    /// with the settings of the admin client.
    pub fn create_cluster(&self, mut admin: Command) {
        succeed(admin.args(["cluster", "init", "--at", &self.peer_address().to_string()]));
        self.await_line("serving ");
    }

    /// Returns true if `/health/ready` returns 200.
    pub fn is_ready(&self) -> bool {
        http::is_ready(self.address())
    }

    /// Returns the address for clients. Waits until the node serves.
    pub fn address(&self) -> SocketAddr {
        self.logged_address().or_else(|| self.await_address()).expect("the server logs its address")
    }

    /// Like [`address`](Self::address), without waiting.
    pub fn logged_address(&self) -> Option<SocketAddr> {
        self.address.or_else(|| self.log.last_address("serving "))
    }

    /// Returns the URL for clients, without TLS.
    pub fn url(&self) -> String {
        format!("http://{}", self.address())
    }

    /// Returns the address for other nodes.
    pub fn peer_address(&self) -> SocketAddr {
        self.log.last_address("listening for other nodes").expect("the node logs its peer address")
    }

    /// Returns the id of the process.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Opens a connection to the address for clients.
    pub fn connect(&self) -> Connection {
        Connection::open(self.address()).expect("a ready server accepts connections")
    }

    /// Returns the whole standard error output so far.
    pub fn log(&self) -> String {
        self.log.text()
    }

    /// Waits for a log line that contains `words`.
    pub fn await_line(&self, words: &str) -> String {
        let line = self.log.await_line(words);
        line.unwrap_or_else(|| panic!("the server did not log {words:?}:\n{}", self.log()))
    }

    /// Waits until a joining node is a voter of all partitions.
    pub fn await_voter(&self) {
        const IS_VOTER: &str = "is a voter of its cluster";
        let partitions = |words| -> BTreeSet<Option<u64>> {
            let log = self.log();
            let lines = log.lines().filter(|line| line.contains(words));
            let lines = lines.map(|line| serde_json::from_str::<Value>(line).unwrap_or_default());
            lines.map(|line| line["span"]["number"].as_u64()).collect()
        };
        self.await_line(IS_VOTER);
        let opened = partitions("opened the partition");
        await_condition("the node is a voter of all partitions", || partitions(IS_VOTER) == opened);
    }

    /// Returns false once the process has exited.
    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("the process is a child").is_none()
    }

    /// Makes dropping the server send SIGTERM instead of SIGKILL.
    pub fn terminate_on_drop(&mut self) {
        self.child.stop = Signal::TERM;
    }

    /// Sends SIGKILL and waits for the end of the process.
    pub fn kill(mut self) {
        self.child.kill().expect("the process can be killed");
        self.child.wait().expect("the process can be waited for");
    }

    /// Sends SIGTERM.
    pub fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) {
        self.child.signal(signal).expect("the process is a child");
    }

    /// Sends SIGTERM and checks that the exit code is 0.
    pub fn stop(self) {
        self.terminate();
        let (code, log) = self.exit();
        assert_eq!(code, Some(0), "{log}");
    }

    /// Waits until the process exits. Returns its exit code and its standard error output.
    pub fn exit(mut self) -> (Option<i32>, String) {
        let status = retry(WAIT_MAX, || self.child.try_wait().ok().flatten().ok_or("it runs"));
        let code = status.expect("the process ends").code();
        self.log.await_end();
        (code, self.log())
    }

    /// Returns a value of `/proc/PID/status` in bytes. `VmHWM` is the peak resident memory, `VmRSS`
    /// the current one.
    pub fn memory(&self, line: &str) -> u64 {
        memory_bytes(self.pid(), line).expect("a running process has a status")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("log of the failed test's server:\n{}", self.log());
        }
    }
}
