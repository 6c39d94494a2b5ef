//! A node serves and stops as usual, whatever happens to its standard error.

use std::fs::File;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;

use onebox_harness::{Process, Signal};
use serde_json::json;
use test_harness::{TestFolder, await_condition};

use crate::setup::client::{Connection, Request};
use crate::setup::server::command;

fn check(number: u8, output: impl Into<Stdio>) {
    let folder = TestFolder::new(&format!("log-output-{number}"));
    // The log cannot tell a free port, so each node has an address of its own on loopback.
    let [_, low, high, _] = std::process::id().to_le_bytes();
    let address = SocketAddr::from((Ipv4Addr::new(127, 170 + high, low, number), 8080));
    let mut serve = command(&[("ONEBOX_LOG_LEVEL", "debug")]);
    serve.args(["serve", "--listen", &address.to_string(), "--data"]).arg(folder.join("data"));
    let mut node = Process::start(serve.stderr(output), Signal::KILL).expect("the binary exists");
    let write = Request::post("/v1/products", &json!({ "skus": ["GPU"] })).keyed("once");
    await_condition("the node serves", || {
        assert_eq!(node.try_wait().ok(), Some(None), "the node has ended");
        Connection::open(address)
            .and_then(|mut it| it.send(&write))
            .is_ok_and(|it| it.status == 200)
    });
    node.signal(Signal::TERM).expect("the node is a child");
    await_condition("the node stops", || node.try_wait().is_ok_and(|status| status.is_some()));
    assert_eq!(node.wait().ok().and_then(|status| status.code()), Some(0));
}

#[test]
fn the_reader_of_the_log_has_gone() {
    let (_, writer) = io::pipe().expect("a pipe can be created");
    check(1, writer);
}

#[test]
fn the_disk_of_the_log_is_full() {
    check(2, File::options().write(true).open("/dev/full").expect("Linux has this device"));
}

#[test]
fn the_reader_of_the_log_hangs() {
    let (_reader, mut writer) = UnixStream::pair().expect("a socket can be created");
    writer.set_nonblocking(true).expect("the socket is open");
    while writer.write(b"full").is_ok() {}
    writer.set_nonblocking(false).expect("the socket is open");
    check(3, OwnedFd::from(writer));
}
