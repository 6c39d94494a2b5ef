//! The generated clients after a fork, and with wrong arguments.

use std::fs;

use test_harness::{Server, TestFolder, succeed};

use super::{run, script};
use crate::setup::programs;
use crate::setup::server::InventoryServer;

fn misuse(language: &str, interpreter: &str, name: &str) {
    let folder = TestFolder::new(&format!("world-{language}"));
    let server = Server::start(&folder.join("data"), &[]);
    run(&[], &["client", language, "--out", folder.join("").to_str().unwrap()]).unwrap();
    fs::copy(script(name), folder.join(name)).unwrap();
    succeed(programs::command(interpreter).arg(folder.join(name)).arg(server.url()));
}

#[test]
fn the_python_client_survives_forks_and_rejects_wrong_arguments() {
    misuse("python", "python3", "misuse.py");
}

#[test]
#[ignore = "needs node; run tests/all"]
fn the_javascript_client_rejects_wrong_arguments() {
    misuse("typescript", "node", "misuse.mjs");
}
