//! Keeps `onebox dev` away from production, whose settings the same shell often has.

use std::fs;
use std::path::Path;
use std::process::Command;

use onebox_input::DEVELOPMENT_MARK;

/// With these settings, the node would join a cluster, or add a timeline to its archive. An empty
/// variable also overrides the file of settings.
const CLUSTER_SETTINGS: [&str; 8] = [
    "ONEBOX_PEERS",
    "ONEBOX_PEER_LISTEN",
    "ONEBOX_PEER_ADDRESS",
    "ONEBOX_PEER_TLS_AUTHORITY",
    "ONEBOX_PEER_TLS_CERTIFICATE",
    "ONEBOX_PEER_TLS_KEY",
    "ONEBOX_PEER_TLS_NAMES",
    "ONEBOX_ARCHIVE",
];

/// With these settings, the erasure of an invented person would destroy the key of a real one.
const KEYRING_SETTINGS: [&str; 3] = ["ONEBOX_KEYRING", "ONEBOX_MASTER_KEY", "ONEBOX_KEYRING_FIRST"];

/// Returns a command that uses only the project and the node of this folder.
pub(super) fn command(binary: &Path) -> Command {
    let mut command = Command::new(binary);
    command.envs(CLUSTER_SETTINGS.map(|name| (name, "")));
    command.env_remove("ONEBOX_SERVICE").env_remove("ONEBOX_URL").env_remove("ONEBOX_TOKEN");
    if !may_be_real(Path::new(super::DATA)) {
        command.envs(KEYRING_SETTINGS.map(|name| (name, "")));
    }
    command
}

/// Returns true if new data would get the keyring that `keyring setup` has created for other data.
pub(super) fn has_foreign_keyring(data: &Path) -> bool {
    !data.exists() && data.with_file_name("data-keys").exists()
}

/// Notes that `onebox dev` has created the data.
pub(super) fn mark_as_disposable(data: &Path) {
    // Without the mark, a push only asks for more.
    let _ = fs::write(data.join(DEVELOPMENT_MARK), "");
}

/// Returns true for data that another command has created or served.
pub(super) fn may_be_real(data: &Path) -> bool {
    data.exists() && !data.join(DEVELOPMENT_MARK).exists()
}
