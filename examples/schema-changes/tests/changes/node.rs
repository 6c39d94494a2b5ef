//! Runs commands and nodes of a build.

use std::path::{Path, PathBuf};
use std::process::Command;

use onebox_harness::http::Request;
use test_harness::{Server, command_of};

pub(crate) fn command(build: &str) -> Command {
    command_of(&[], env!("CARGO_BIN_EXE_kiosk"), &[("KIOSK_BUILD", build)])
}

/// A running node. Dropping it stops the node.
#[derive(Debug)]
pub(crate) struct Node {
    build: &'static str,
    data: PathBuf,
    server: Server,
}

impl Node {
    /// Returns the node when it is ready, or its log if it does not start.
    pub(crate) fn start(build: &'static str, data: &Path) -> Result<Node, String> {
        Node::accepting("", build, data)
    }

    /// Like [`Node::start`], with consent to the losses with these names.
    pub(crate) fn accepting(names: &str, build: &'static str, data: &Path) -> Result<Node, String> {
        let mut serve = command(build);
        serve.env("ONEBOX_LOG_FORMAT", "json").env("ONEBOX_ACCEPT_LOSS", names);
        let mut server = Server::try_serve(serve, data);
        server.terminate_on_drop();
        server.await_address().ok_or_else(|| server.log())?;
        Ok(Node { build, data: data.to_owned(), server: server.until_ready() })
    }

    /// Returns the status and the body of the response. `line` is the verb and the path.
    pub(crate) fn request(&self, line: &'static str, body: &str) -> (u16, String) {
        let (method, path) = line.split_once(' ').expect("the line has a verb");
        let request = Request { method, ..Request::post_text(path, body) };
        let reply = self.server.connect().request(&request);
        (reply.status, String::from_utf8(reply.body).expect("the response is text"))
    }

    pub(crate) fn kill(self) {
        self.server.kill();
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
