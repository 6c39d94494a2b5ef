//! Runs commands and nodes of a build.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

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
    address: String,
    process: Child,
}

impl Node {
    /// Returns the node when it is ready, or its log if it does not start.
    pub(crate) fn start(build: &'static str, data: &Path) -> Result<Node, String> {
        let mut serve = command(build);
        serve.args(["serve", "--listen", "127.0.0.1:0", "--stop-at-end-of-input", "--data"]);
        serve.arg(data).env("ONEBOX_LOG_FORMAT", "json").stdin(Stdio::piped());
        let mut process = serve.stderr(Stdio::piped()).spawn().expect("the node starts");
        let mut lines = BufReader::new(process.stderr.take().expect("it is piped")).lines();
        let mut node = Node { build, data: data.to_owned(), address: String::new(), process };
        let mut log = String::new();
        while node.address.is_empty() {
            let Some(Ok(line)) = lines.next() else { return Err(log) };
            let entry: Value = serde_json::from_str(&line).unwrap_or_default();
            if entry["message"].as_str().is_some_and(|text| text.starts_with("serving ")) {
                node.address = entry["address"].as_str().expect("it is text").to_owned();
            }
            log.push_str(&line);
        }
        thread::spawn(move || lines.count());
        let deadline = Instant::now() + Duration::from_secs(60);
        while node.request("GET /health/ready", "").0 != 200 {
            assert!(Instant::now() < deadline, "the node does not become ready");
            thread::sleep(Duration::from_millis(10));
        }
        Ok(node)
    }

    /// Returns the status and the body of the response. `line` is the verb and the path.
    pub(crate) fn request(&self, line: &str, body: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.address).expect("the node listens");
        let headers = format!("Content-Type: application/json\r\nContent-Length: {}", body.len());
        write!(stream, "{line} HTTP/1.0\r\nHost: 127.0.0.1\r\n{headers}\r\n\r\n{body}").unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("the node responds");
        let (head, body) = response.split_once("\r\n\r\n").expect("the response has a head");
        (head[9..12].parse().expect("the head has a status"), body.to_owned())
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

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.process.stdin.take());
        self.process.wait().expect("the node is a child of this process");
    }
}
