//! Starts the measured server: this binary with the subcommand `serve`, in a separate process.

use std::path::{Path, PathBuf};
use std::process::Command;

use onebox_harness::http::Connection;
use onebox_harness::{LocalCluster, LocalNode, this_program};
use onebox_service::Service;

/// Starts `nodes` nodes of the inventory with their data in `data`. Runs `program` instead of this
/// binary if it is given.
pub(crate) fn start(
    data: &Path,
    nodes: u8,
    program: Option<&Path>,
) -> Result<LocalCluster, String> {
    let nodes = LocalNode::on_free_ports(data, nodes.into())?;
    LocalCluster::start(inventory::Inventory.schema(), &nodes, |_| {
        let mut command = program.map_or_else(this_program::command, Command::new);
        command.env("ONEBOX_LOG_LEVEL", "warn");
        command
    })
}

/// Opens a connection for the requests outside of the measurement.
pub(crate) fn connect(server: &LocalCluster) -> Result<Connection, String> {
    Connection::open(server.address)
        .map_err(|error| format!("cannot connect to {}: {error}", server.address))
}

/// A temporary folder, which is removed when this value is dropped.
pub(crate) struct TemporaryFolder(pub(crate) PathBuf);

impl TemporaryFolder {
    /// Creates the folder in `parent`.
    ///
    /// # Errors
    /// The folder cannot be created.
    pub(crate) fn create_in(parent: &Path) -> Result<TemporaryFolder, String> {
        let path = parent.join(format!("onebox-bench-{}", std::process::id()));
        let created = std::fs::create_dir_all(parent).and_then(|()| std::fs::create_dir(&path));
        created.map_err(|error| format!("cannot create {}: {error}", path.display()))?;
        Ok(TemporaryFolder(path))
    }
}

impl Drop for TemporaryFolder {
    fn drop(&mut self) {
        // The results are valid even if the folder cannot be removed.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
