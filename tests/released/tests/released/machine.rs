//! Runs a service in a temporary folder. Each process ends with its test.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, thread};

pub(crate) use onebox_harness::WAIT_MAX;
use onebox_harness::free_addresses;
use serde_json::Value;
use tempfile::TempDir;
use test_harness::{Server, await_condition, try_run};

use crate::http::Client;
use crate::outside_programs::require;
use crate::release::{R9932910, Release};

const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Returns the folder with the executables of this build.
pub(crate) fn this_build() -> PathBuf {
    Path::new(env!("CARGO_BIN_EXE_released-services")).with_file_name("")
}

/// Opens the file whose lock reserves a port among all processes of the tests.
pub(crate) fn port_file(port: u16) -> File {
    let user = rustix::process::getuid().as_raw();
    let folder = env::temp_dir().join(format!("onebox-released-ports-{user}"));
    fs::create_dir_all(&folder).expect("the temporary folder is writable");
    File::create(folder.join(port.to_string())).expect("the temporary folder is writable")
}

/// Repeats an attempt until it succeeds. Panics with the last error after the time limit.
#[track_caller]
pub(crate) fn eventually<T>(mut attempt: impl FnMut() -> Result<T, String>) -> T {
    let started = Instant::now();
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) if started.elapsed() > WAIT_MAX => panic!("after {WAIT_MAX:?}: {error}"),
            Err(_) => thread::sleep(POLL_INTERVAL),
        }
    }
}

/// Returns a free address for a process whose address must be known before it starts.
pub(crate) fn free_address() -> SocketAddr {
    free_addresses(1).expect("a port is free")[0]
}

/// A temporary folder, and the binary and the environment of the processes that run in it.
pub(crate) struct Machine {
    folder: TempDir,
    pub(crate) release: Release,
    /// The folder with the executables. The variable `PROGRAM` selects one of them.
    pub(crate) binaries: PathBuf,
    variables: BTreeMap<String, String>,
}

impl Machine {
    pub(crate) fn new(release: Release, program: &str) -> Machine {
        let folder = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).expect("the folder is writable");
        let variables = BTreeMap::new();
        let mut machine = Machine { folder, release, binaries: this_build(), variables };
        machine.set("RELEASE", release.commit);
        machine.set("PROGRAM", program);
        machine.set("ONEBOX_LISTEN", "127.0.0.1:0");
        machine.set("ONEBOX_LOG_FORMAT", "json");
        machine
    }

    /// Selects the frozen service in Rust, for a new node whose personal values need no protection.
    pub(crate) fn without_keyring(release: Release) -> Machine {
        let mut machine = Machine::new(release, "rental");
        machine.set("ONEBOX_WITHOUT_KEYRING", "true");
        machine
    }

    /// Unpacks a fixture, and selects the settings, the keys and the archive that it has.
    pub(crate) fn open(release: Release, program: &str, fixture: &str) -> Machine {
        let mut machine = Machine::new(release, program).with_fixture(fixture);
        machine.use_keyring_and_archive();
        if machine.path("settings.toml").exists() {
            machine.set("ONEBOX_SETTINGS", "settings.toml");
        }
        if machine.path("keys.json").exists() {
            let keys = machine.read_json("keys.json");
            machine.set("ONEBOX_GATEWAY_AUTHENTICATION", "required");
            machine.set("ONEBOX_TOKEN", keys["root"].as_str().expect("a key is text"));
        }
        machine
    }

    /// Like [`Machine::open`], for the generic server with a frozen bundle.
    pub(crate) fn open_with_bundle(release: Release, bundle: &str, fixture: &str) -> Machine {
        let mut machine = Machine::open(release, "onebox", fixture);
        machine.copy_frozen("bundles", "bundles");
        machine.set("ONEBOX_SERVICE", &format!("bundles/{bundle}.onebox"));
        machine
    }

    /// Adds the files of a fixture. They belong to the user who runs the test.
    pub(crate) fn with_fixture(self, name: &str) -> Machine {
        let folder = if self.release.commit == R9932910.commit { "" } else { "fixtures" };
        let mut tar = Command::new("tar");
        tar.args(["--no-same-owner", "-xzf"])
            .arg(self.release.frozen(folder).join(format!("{name}.tar.gz")));
        output_of(tar.current_dir(self.path("")))
            .unwrap_or_else(|error| panic!("cannot unpack the fixture {name}: {error}"));
        self
    }

    /// Selects the keyring and the archive of a fixture, if it has them.
    pub(crate) fn use_keyring_and_archive(&mut self) {
        if self.path("master.key").exists() {
            self.set("ONEBOX_KEYRING", "keys");
            self.set("ONEBOX_MASTER_KEY", "file:master.key");
        }
        if self.path("archive").exists() {
            self.set("ONEBOX_ARCHIVE", "ARCHIVE");
        }
    }

    /// Lets the processes find Node, esbuild and tsc.
    pub(crate) fn use_typescript_tools(&mut self) {
        let tools = require("typescript", this_build().join("../node_modules/.bin"));
        self.set("PATH", &format!("{}:{}", tools.display(), env::var("PATH").unwrap_or_default()));
    }

    /// Copies a frozen file or folder. A project also gets the upgrade steps of the changelog.
    pub(crate) fn copy_frozen(&self, name: &str, to: &str) {
        self.copy(&self.release.frozen(name), to);
        let steps = self.release.frozen(&format!("../upgrade/{name}.patch"));
        if steps.exists() {
            let mut patch = Command::new("patch");
            output_of(patch.args(["-p0", "-i"]).arg(steps).current_dir(self.path(to)))
                .expect("it applies");
        }
    }

    /// Makes a copy of `typescript/NAME` the service of all later processes.
    pub(crate) fn use_upgraded_project(&mut self, name: &str) {
        self.copy(&Path::new(env!("CARGO_MANIFEST_DIR")).join("typescript").join(name), "project");
        self.set("ONEBOX_SERVICE", "project");
        self.use_typescript_tools();
    }

    fn copy(&self, from: &Path, to: &str) {
        output_of(Command::new("cp").arg("-R").arg(from).arg(self.path(to))).expect("cp runs");
    }

    /// Gives free peer addresses to the three nodes of a fixture. Other programs may have the
    /// stored ports, so the nodes must not connect to them.
    pub(crate) fn replace_peers(&self) -> [String; 3] {
        let peers = [0; 3].map(|_| free_address().to_string());
        for node in 0..3 {
            let name = format!("node-{node}/peers");
            let replace =
                |text: String, (port, new)| text.replace(&format!("127.0.0.1:{port}"), new);
            let stored = (24085..).zip(peers.iter().map(String::as_str));
            let text = stored.fold(self.read(&name), replace);
            fs::write(self.path(&name), text).expect("the folder is writable");
        }
        peers
    }

    /// Starts the three nodes of a fixture, and waits until they are ready. `configure` precedes
    /// the start of each node.
    pub(crate) fn serve_cluster(&mut self, configure: fn(&mut Machine, usize)) -> [Process; 3] {
        let peers = self.replace_peers();
        let all = peers.join(",");
        let mut nodes = [0, 1, 2].map(|node| {
            configure(self, node);
            let own = &peers[node];
            self.start(&format!("serve --data node-{node} --peer-listen {own} --peers {all}"))
        });
        nodes.iter_mut().for_each(Process::await_ready);
        nodes
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    pub(crate) fn read_json(&self, name: &str) -> Value {
        serde_json::from_str(&self.read(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    /// Sets an environment variable of all later processes.
    pub(crate) fn set(&mut self, name: &str, value: &str) {
        self.variables.insert(name.to_owned(), value.to_owned());
    }

    /// Returns a command whose arguments are the words of `line`. `ARCHIVE` stands for the URL of
    /// the folder `archive`.
    pub(crate) fn command(&self, line: &str) -> Command {
        let binary = self.binaries.join(match &self.variables["PROGRAM"][..] {
            command @ ("onebox" | "onebox-server") => command,
            _ => "released-services",
        });
        assert!(binary.exists(), "{binary:?} is not built; run `cargo test --workspace`");
        let mut command = Command::new(binary);
        let archive = format!("file://{}", self.path("archive").display());
        let expand = |word: &str| if word == "ARCHIVE" { archive.clone() } else { word.to_owned() };
        command.args(line.split_whitespace().map(expand)).current_dir(self.path(""));
        command.env_clear();
        // Earlier releases need no token on loopback by default, and lack this value.
        if self.binaries == this_build() {
            command.env("ONEBOX_GATEWAY_AUTHENTICATION", "local");
        }
        command.envs(self.variables.iter().map(|(name, value)| (name, expand(value))));
        command
    }

    /// Runs a command to its end. Returns its output, or all its output as the error.
    pub(crate) fn try_run(&self, line: &str) -> Result<String, String> {
        output_of(&mut self.command(line))
    }

    #[track_caller]
    pub(crate) fn run(&self, line: &str) -> String {
        match self.try_run(line) {
            Ok(output) => output,
            Err(error) => panic!("`{line}` has failed: {error}"),
        }
    }

    /// Starts a process without waiting.
    pub(crate) fn start(&self, line: &str) -> Process {
        let token = self.variables.get("ONEBOX_TOKEN").cloned();
        Process { server: Server::launch(self.command(line)), token }
    }

    /// Starts a server, and waits until it is ready.
    pub(crate) fn serve(&self, line: &str) -> Process {
        let mut server = self.start(line);
        server.await_ready();
        server
    }
}

/// Runs a command to its end. Returns its output, or all its output as the error.
pub(crate) fn output_of(command: &mut Command) -> Result<String, String> {
    try_run(command.stdin(Stdio::null())).map_err(|it| it.stderr + &it.stdout[..])
}

/// A running process, with the token of its machine.
pub(crate) struct Process {
    server: Server,
    token: Option<String>,
}

impl Process {
    pub(crate) fn log(&self) -> String {
        self.server.log()
    }

    /// Returns the address for clients, which changes when the process restarts by itself.
    fn find_address(&self) -> Option<SocketAddr> {
        // A process with several services logs a host name for each.
        self.log().lines().rev().find_map(|line| {
            let line: Value = serde_json::from_str(line).ok()?;
            line["message"].as_str().filter(|message| message.starts_with("serving"))?;
            let (_, port) = line["address"].as_str()?.rsplit_once(':')?;
            Some(SocketAddr::from(([127, 0, 0, 1], port.parse().ok()?)))
        })
    }

    /// Waits until the process listens.
    pub(crate) fn await_address(&mut self) -> SocketAddr {
        await_condition("the process listens", || {
            assert!(self.is_running(), "the process has ended");
            self.find_address().is_some()
        });
        self.client().address
    }

    pub(crate) fn await_ready(&mut self) {
        eventually(|| {
            self.await_address();
            self.client().try_get("/health/ready")
        });
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.server.is_running()
    }

    /// Returns a client for the tenant `default`, with the token of the machine.
    pub(crate) fn client(&self) -> Client {
        let client = Client::new(self.find_address().expect("the process listens"));
        match &self.token {
            Some(token) => client.with("Authorization", &format!("Bearer {token}")),
            None => client,
        }
    }

    /// Sends SIGTERM, and checks that the process ends without an error.
    pub(crate) fn stop(self) {
        self.server.stop();
    }

    /// Waits until the process fails, and returns its log.
    #[track_caller]
    pub(crate) fn await_failure(self) -> String {
        let (code, log) = self.server.exit();
        assert_ne!(code, Some(0), "{log}");
        log
    }
}
