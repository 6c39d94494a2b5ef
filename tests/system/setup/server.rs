//! The binaries of the system tests, and nodes of the inventory.

use std::path::{Path, PathBuf};
use std::process::Command;

use test_harness::{Server, command_of};

/// The binary of the inventory. The binaries of the other services are in the same directory.
pub(crate) const INVENTORY: &str = env!("CARGO_BIN_EXE_inventory-under-test");

/// The constructors of a [`Server`] that runs the inventory.
pub(crate) trait InventoryServer {
    /// Starts a server on a free port and waits until it is ready.
    fn start(data: &Path, settings: &[(&str, &str)]) -> Server {
        Server::run_until_it_leads(serve_command(data, "127.0.0.1:0", settings))
    }

    /// Starts the inventory, and waits like [`Server::run`].
    fn spawn(data: &Path, listen: &str, settings: &[(&str, &str)]) -> Server {
        Server::run(serve_command(data, listen, settings))
    }

    /// Starts a cluster node and waits until it listens. If the node restarts by itself, its
    /// address changes.
    fn start_node(data: &Path, settings: &[(&str, &str)]) -> Server {
        Server::serve(command(settings), data)
    }
}

impl InventoryServer for Server {}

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

/// Returns the path of the binary of another example service.
pub(crate) fn example_binary(name: &str) -> PathBuf {
    let binary = Path::new(INVENTORY).with_file_name(name);
    assert!(binary.exists(), "build the service first: cargo build -p {name}");
    binary
}

/// Like [`command`], for another example service.
pub(crate) fn example(name: &str, settings: &[(&str, &str)]) -> Command {
    command_of(&[], &example_binary(name).to_string_lossy(), settings)
}
