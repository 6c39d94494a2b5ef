//! Finds the generic server, which has the verbs of a service in TypeScript.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

const NAME: &str = "onebox-server";

/// Returns the server beside this program, or else its name for `PATH`.
pub(crate) fn path() -> PathBuf {
    // On macOS, the path of this program can be a link.
    let beside = env::current_exe().and_then(fs::canonicalize).map(|own| own.with_file_name(NAME));
    beside.ok().filter(|path| path.exists()).unwrap_or_else(|| NAME.into())
}

pub(crate) fn is_typescript(folder: &Path) -> bool {
    folder.join("package.json").exists() && !folder.join("Cargo.toml").exists()
}

/// Replaces this process by the server. Returns only an error.
pub(crate) fn run(arguments: impl Iterator<Item = std::ffi::OsString>) -> String {
    cannot_start(&Command::new(path()).args(arguments).exec())
}

pub(crate) fn cannot_start(error: &io::Error) -> String {
    format!(
        "cannot start {NAME}, which has the verbs of a TypeScript service: {error}; install \
         onebox with its server (see docs/start/install.md). A Rust service runs its verbs with \
         `cargo run -- VERB`"
    )
}
