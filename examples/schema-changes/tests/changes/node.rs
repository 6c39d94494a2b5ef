//! Runs commands and nodes of a build.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use onebox_harness::http::{Connection, Request, is_ready};
use onebox_harness::{Log, Process, Signal, WAIT_MAX, retry};

pub(crate) fn command(build: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kiosk"));
    command.env("KIOSK_BUILD", build);
    command
}

/// Returns the standard output of a command that must succeed.
#[track_caller]
pub(crate) fn output(command: &mut Command) -> String {
    let output = command.output().expect("the command starts");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("the output is text")
}

/// A running node. Dropping it stops the node.
#[derive(Debug)]
pub(crate) struct Node {
    build: &'static str,
    data: PathBuf,
    address: SocketAddr,
    _process: Process,
}

impl Node {
    /// Returns the node when it is ready, or its log if it does not start.
    pub(crate) fn start(build: &'static str, data: &Path) -> Result<Node, String> {
        let mut serve = command(build);
        serve.args(["serve", "--listen", "127.0.0.1:0", "--stop-at-end-of-input", "--data"]);
        serve.arg(data).env("ONEBOX_LOG_FORMAT", "json").stdin(Stdio::piped());
        let mut process = Process::start(serve.stderr(Stdio::piped()), Signal::TERM)?;
        let log = Log::follow(process.stderr.take().expect("it is piped"));
        let address = log.await_address().ok_or_else(|| log.text())?;
        let ready = retry(WAIT_MAX, || is_ready(address).then_some(()).ok_or_else(|| log.text()));
        ready.expect("the node becomes ready");
        Ok(Node { build, data: data.to_owned(), address, _process: process })
    }

    /// Returns the status and the body of the response. `line` is the verb and the path.
    pub(crate) fn request(&self, line: &'static str, body: &str) -> (u16, String) {
        let (method, path) = line.split_once(' ').expect("the line has a verb");
        let request = Request { method, ..Request::post_text(path, body) };
        let reply = Connection::open(self.address).expect("the node listens").request(&request);
        (reply.status, String::from_utf8(reply.body).expect("the response is text"))
    }

    pub(crate) fn sell(&self) {
        let (status, body) = self.request("POST /v1/sizes/SIZE_BIG/sales", r#"{"cents":250}"#);
        assert_eq!(status, 200, "{body}");
    }

    /// Returns a command of the build that addresses this node.
    pub(crate) fn command(&self, words: &[&str]) -> Command {
        let mut command = command(self.build);
        command.args(words).arg("--at").arg(&self.data);
        command
    }
}
