//! Starts the server as a process, reads its log and sends signals. The process is killed at the
//! end of the test, also if the test fails.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::setup::client::{Connection, Request, text};

/// The binary of the inventory. The binaries of the other services are in the same directory.
pub(crate) const INVENTORY: &str = env!("CARGO_BIN_EXE_inventory-under-test");
/// The time limit for every wait. It is long enough for a busy machine.
const WAIT_MAX: Duration = Duration::from_secs(120);
/// The polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A server process.
pub(crate) struct Server {
    child: Child,
    log: Arc<Log>,
    /// The address for clients, once it is known.
    address: Option<SocketAddr>,
    /// The time between the start of the process and its readiness.
    pub(crate) ready_after: Duration,
}

/// The standard error output of a process.
#[derive(Default)]
struct Log {
    written: Mutex<Written>,
    changed: Condvar,
}

#[derive(Default)]
struct Written {
    lines: Vec<String>,
    ended: bool,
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

    /// Starts a server without waiting.
    pub(crate) fn spawn(data: &Path, listen: &str, settings: &[(&str, &str)]) -> Server {
        let mut command = command(settings);
        command.arg("serve").arg("--data").arg(data).args(["--listen", listen]);
        Server::run(command)
    }

    /// Starts a server with this command line and waits until it listens.
    pub(crate) fn run_until_it_listens(command: Command) -> Server {
        let server = Server::run(command);
        assert!(
            server.await_address().is_some(),
            "the node did not log its address:\n{}",
            server.log()
        );
        server
    }

    /// Starts a server with this command line, without waiting.
    pub(crate) fn run(mut command: Command) -> Server {
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary can be started");
        let log = Arc::new(Log::default());
        let lines = BufReader::new(child.stderr.take().expect("standard error is piped"));
        thread::spawn({
            let log = Arc::clone(&log);
            move || log.follow(lines)
        });
        Server { child, log, address: None, ready_after: Duration::ZERO }
    }

    fn await_ready(&mut self) {
        self.address = self.await_address();
        assert!(self.address.is_some(), "the server does not log its address:\n{}", self.log());
        let ready = self.log.await_line(|line| {
            line.contains("this node is the leader: all log entries are applied")
        });
        assert!(ready.is_some(), "the server did not become ready:\n{}", self.log());
    }

    /// Waits for the log line with the address. Returns `None` if the process exits before.
    pub(crate) fn await_address(&self) -> Option<SocketAddr> {
        self.log.await_line(|line| line.contains("serving "))?;
        self.last_address("serving ")
    }

    /// Starts a cluster node and waits until it listens. If the node restarts by itself, its
    /// address changes.
    pub(crate) fn start_node(data: &Path, settings: &[(&str, &str)]) -> Server {
        let mut command = command(settings);
        command.arg("serve").arg("--data").arg(data).args(["--listen", "127.0.0.1:0"]);
        Server::run_until_it_listens(command)
    }

    /// Creates a cluster on this new node, and waits until the node serves. `settings` are those of
    /// the admin client.
    pub(crate) fn create_cluster(&self, settings: &[(&str, &str)]) {
        self.await_line("listening for other nodes");
        let ran = command(settings)
            .args(["cluster", "init", "--at", &self.peer_address().to_string()])
            .output()
            .expect("the binary can be started");
        assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
        self.await_line("serving ");
    }

    /// Returns true if `/health/ready` returns 200.
    pub(crate) fn is_ready(&self) -> bool {
        Connection::open(self.address())
            .and_then(|mut connection| connection.send(&Request::get("/health/ready")))
            .is_ok_and(|reply| reply.status == 200)
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address.or_else(|| self.last_address("serving ")).expect("the server was waited for")
    }

    /// Returns the address for other nodes.
    pub(crate) fn peer_address(&self) -> SocketAddr {
        self.last_address("listening for other nodes").expect("the node logs its peer address")
    }

    /// Returns the address in the last log line that contains `words`.
    fn last_address(&self, words: &str) -> Option<SocketAddr> {
        let written = self.log.written.lock().expect("no reader panics");
        let line = written
            .lines
            .iter()
            .rfind(|line| line.contains(words) && line.contains("\"address\""))?;
        text(&serde_json::from_str::<Value>(line).ok()?["address"]).parse().ok()
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn connect(&self) -> Connection {
        Connection::open(self.address()).expect("a ready server accepts connections")
    }

    /// Returns the whole standard error output so far.
    pub(crate) fn log(&self) -> String {
        self.log.written.lock().expect("no reader panics").lines.join("\n")
    }

    /// Waits for a log line that contains `words`.
    pub(crate) fn await_line(&self, words: &str) -> String {
        let line = self.log.await_line(|line| line.contains(words));
        line.unwrap_or_else(|| panic!("the server did not log {words:?}:\n{}", self.log()))
    }

    /// Waits until a joining node is a voter of all partitions. Until then, the node can restart
    /// to load the snapshot of a further partition.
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
        self.signal("TERM");
    }

    pub(crate) fn signal(&self, name: &str) {
        // The `kill` of the shell needs no unsafe code.
        let kill =
            Command::new("sh").arg("-c").arg(format!("kill -{name} {}", self.pid())).status();
        assert!(kill.expect("sh can be started").success(), "SIG{name} could not be sent");
    }

    /// Sends SIGTERM and checks that the exit code is 0.
    pub(crate) fn stop(self) {
        self.terminate();
        let (code, log) = self.exit();
        assert_eq!(code, Some(0), "{log}");
    }

    /// Waits until the process exits. Returns its exit code and its standard error output.
    pub(crate) fn exit(mut self) -> (Option<i32>, String) {
        let mut status: Option<ExitStatus> = None;
        await_condition("the process ends", || {
            status = self.child.try_wait().expect("the status of the process can be read");
            status.is_some()
        });
        self.log.await_end();
        (status.and_then(|status| status.code()), self.log())
    }

    /// Returns a value of `/proc/PID/status` in bytes. `VmHWM` is the peak resident memory, `VmRSS`
    /// the current one.
    pub(crate) fn memory(&self, line: &str) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid()))
            .expect("a running process has a status");
        let value = status.lines().find_map(|found| found.strip_prefix(line)?.strip_prefix(':'));
        let value = value.and_then(|value| value.trim().strip_suffix(" kB")?.parse::<u64>().ok());
        value.unwrap_or_else(|| panic!("no {line} in {status}")) * 1024
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // An error means that the process has exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if thread::panicking() {
            eprintln!("log of the failed test's server:\n{}", self.log());
        }
    }
}

impl Log {
    fn follow(&self, lines: impl BufRead) {
        for line in lines.lines() {
            let line =
                line.unwrap_or_else(|error| format!("(a line that cannot be read: {error})"));
            self.written.lock().expect("no reader panics").lines.push(line);
            self.changed.notify_all();
        }
        self.written.lock().expect("no reader panics").ended = true;
        self.changed.notify_all();
    }

    /// Returns the first matching line. Returns `None` if the process closes its standard error
    /// before, or after the time limit.
    fn await_line(&self, fits: impl Fn(&str) -> bool) -> Option<String> {
        let written = self.written.lock().expect("no reader panics");
        let search = |written: &Written| written.lines.iter().find(|line| fits(line)).cloned();
        let waits = |written: &mut Written| search(written).is_none() && !written.ended;
        let (written, _) =
            self.changed.wait_timeout_while(written, WAIT_MAX, waits).expect("no reader panics");
        search(&written)
    }

    fn await_end(&self) {
        let written = self.written.lock().expect("no reader panics");
        let waited = self.changed.wait_timeout_while(written, WAIT_MAX, |written| !written.ended);
        drop(waited.expect("no reader panics"));
    }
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
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("ONEBOX_") {
            command.env_remove(name);
        }
    }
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
    let started = Instant::now();
    while !holds() {
        assert!(started.elapsed() < longest, "not true after {longest:?}: {what}");
        thread::sleep(POLL_INTERVAL);
    }
}
