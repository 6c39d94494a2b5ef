//! Starts the server as a process, reads its log and sends signals. The process is killed at the
//! end of the test, also if the test fails.
//!
//! Invariant: a test gets a node only after the node listens or has exited, so no test depends on
//! how fast a process starts. The exception is [`Server::launch`].

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use onebox_harness::{Log, Process, Signal, WAIT_MAX, memory_bytes, remove_settings, retry};
use serde_json::Value;

use crate::number_from;
use crate::setup::client::{self, Connection};

/// The binary of the inventory. The binaries of the other services are in the same directory.
pub(crate) const INVENTORY: &str = env!("CARGO_BIN_EXE_inventory-under-test");

/// A server process.
pub(crate) struct Server {
    child: Process,
    log: Arc<Log>,
    /// The address for clients, once it is known.
    address: Option<SocketAddr>,
    /// The time between the start of the process and its readiness.
    pub(crate) ready_after: Duration,
}

impl Server {
    /// Starts a server on a free port and waits until it is ready.
    pub(crate) fn start(data: &Path, settings: &[(&str, &str)]) -> Server {
        let started = Instant::now();
        let mut server = Server::spawn(data, "127.0.0.1:0", settings);
        server.await_ready();
        server.ready_after = started.elapsed();
        server
    }

    /// Starts the inventory, and waits like [`run`](Self::run).
    pub(crate) fn spawn(data: &Path, listen: &str, settings: &[(&str, &str)]) -> Server {
        Server::run(serve_command(data, listen, settings))
    }

    /// Starts a binary as a server on a free port, and waits until it listens.
    pub(crate) fn serve(mut binary: Command, data: impl AsRef<Path>) -> Server {
        binary.args(["serve", "--listen", "127.0.0.1:0", "--data"]).arg(data.as_ref());
        Server::run_until_it_listens(binary)
    }

    /// Starts a server with this command line, and waits until it serves clients.
    pub(crate) fn run_until_it_listens(command: Command) -> Server {
        let server = Server::run(command);
        assert!(
            server.await_address().is_some(),
            "the node did not log its address:\n{}",
            server.log()
        );
        server
    }

    /// Starts a node with this command line. Waits until its ports are open, or until it exits. A
    /// new node of a cluster then still waits for that cluster.
    pub(crate) fn run(command: Command) -> Server {
        let mut server = Server::launch(command);
        if server.log.await_any(&["listening for other nodes", "serving "]).is_none() {
            await_condition("the node listens or exits", || {
                server.child.try_wait().is_ok_and(|status| status.is_some())
            });
        }
        server
    }

    /// Starts a process without waiting: a program that is no node, or a node whose start the test
    /// interrupts.
    pub(crate) fn launch(mut command: Command) -> Server {
        let delay_ms_max = number_from("ONEBOX_TEST_START_DELAY_MS", 0);
        if delay_ms_max > 0 {
            command = delayed(&command, Duration::from_millis(fastrand::u64(..=delay_ms_max)));
        }
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = Process::start(&mut command, Signal::KILL).expect("the binary exists");
        let log = Log::follow(child.stderr.take().expect("standard error is piped"));
        Server { child, log, address: None, ready_after: Duration::ZERO }
    }

    fn await_ready(&mut self) {
        self.address = self.await_address();
        assert!(self.address.is_some(), "the server does not log its address:\n{}", self.log());
        self.await_line("this node is the leader: all log entries are applied");
    }

    /// Waits for the log line with the address. Returns `None` if the process exits before.
    pub(crate) fn await_address(&self) -> Option<SocketAddr> {
        self.log.await_address()
    }

    /// Starts a cluster node and waits until it listens. If the node restarts by itself, its
    /// address changes.
    pub(crate) fn start_node(data: &Path, settings: &[(&str, &str)]) -> Server {
        Server::serve(command(settings), data)
    }

    /// Creates a cluster on this new node, and waits until the node serves. `settings` are those of
    /// the admin client.
    pub(crate) fn create_cluster(&self, settings: &[(&str, &str)]) {
        let ran = command(settings)
            .args(["cluster", "init", "--at", &self.peer_address().to_string()])
            .output()
            .expect("the binary can be started");
        assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
        self.await_line("serving ");
    }

    /// Returns true if `/health/ready` returns 200.
    pub(crate) fn is_ready(&self) -> bool {
        client::is_ready(self.address())
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
            .or_else(|| self.log.last_address("serving "))
            .or_else(|| self.await_address())
            .expect("the server logs its address")
    }

    /// Returns the address for other nodes.
    pub(crate) fn peer_address(&self) -> SocketAddr {
        self.log.last_address("listening for other nodes").expect("the node logs its peer address")
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn connect(&self) -> Connection {
        Connection::open(self.address()).expect("a ready server accepts connections")
    }

    /// Returns the whole standard error output so far.
    pub(crate) fn log(&self) -> String {
        self.log.text()
    }

    /// Waits for a log line that contains `words`.
    pub(crate) fn await_line(&self, words: &str) -> String {
        let line = self.log.await_line(words);
        line.unwrap_or_else(|| panic!("the server did not log {words:?}:\n{}", self.log()))
    }

    /// Waits until a joining node is a voter of all partitions.
    pub(crate) fn await_voter(&self) {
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

    /// Sends SIGKILL and waits for the end of the process.
    pub(crate) fn kill(mut self) {
        self.child.kill().expect("the process can be killed");
        self.child.wait().expect("the process can be waited for");
    }

    /// Sends SIGTERM.
    pub(crate) fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    pub(crate) fn signal(&self, signal: Signal) {
        self.child.signal(signal).expect("the process is a child");
    }

    /// Sends SIGTERM and checks that the exit code is 0.
    pub(crate) fn stop(self) {
        self.terminate();
        let (code, log) = self.exit();
        assert_eq!(code, Some(0), "{log}");
    }

    /// Waits until the process exits. Returns its exit code and its standard error output.
    pub(crate) fn exit(mut self) -> (Option<i32>, String) {
        let status = retry(WAIT_MAX, || self.child.try_wait().ok().flatten().ok_or("it runs"));
        let code = status.expect("the process ends").code();
        self.log.await_end();
        (code, self.log())
    }

    /// Returns a value of `/proc/PID/status` in bytes. `VmHWM` is the peak resident memory, `VmRSS`
    /// the current one.
    pub(crate) fn memory(&self, line: &str) -> u64 {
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

/// Returns a command whose process sleeps before it becomes the program, as on a busy machine.
pub(crate) fn delayed(command: &Command, delay: Duration) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"sleep "$0" && exec "$@""#, &delay.as_secs_f64().to_string()]);
    shell.arg(command.get_program()).args(command.get_args());
    shell.current_dir(command.get_current_dir().unwrap_or(Path::new(".")));
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => shell.env(name, value),
            None => shell.env_remove(name),
        };
    }
    shell
}

/// Returns the command that runs the inventory as a node.
pub(crate) fn serve_command(data: &Path, listen: &str, settings: &[(&str, &str)]) -> Command {
    let mut command = command(settings);
    command.arg("serve").arg("--data").arg(data).args(["--listen", listen]);
    command
}

/// Returns the command of the binary with exactly these settings. Removes settings in the
/// environment of the test.
pub(crate) fn command(settings: &[(&str, &str)]) -> Command {
    command_after(&[], settings)
}

/// Like [`command`], with a command prefix that runs it on another machine.
pub(crate) fn command_after(before: &[String], settings: &[(&str, &str)]) -> Command {
    let binary = std::env::var("DRILL_BINARY").unwrap_or(INVENTORY.into());
    command_of(before, &binary, settings)
}

/// Like [`command_after`], for another binary.
pub(crate) fn command_of(before: &[String], binary: &str, settings: &[(&str, &str)]) -> Command {
    let words = before.iter().map(String::as_str).chain([binary]).collect::<Vec<_>>();
    let mut command = Command::new(words[0]);
    command.args(&words[1..]);
    remove_settings(&mut command);
    command.envs(settings.iter().copied());
    command
}

/// Waits until a condition is true. Panics after the time limit.
pub(crate) fn await_condition(what: &str, holds: impl FnMut() -> bool) {
    await_condition_within(WAIT_MAX, what, holds);
}

/// Like [`await_condition`], with a longer time limit.
pub(crate) fn await_condition_within(
    longest: Duration,
    what: &str,
    mut holds: impl FnMut() -> bool,
) {
    let waited = retry(longest, || holds().then_some(()).ok_or(what));
    assert!(waited.is_ok(), "not true after {longest:?}: {what}");
}
