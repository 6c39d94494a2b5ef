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

/// Returns the paragraphs of the server's help that list its verbs, without the verb for shells.
pub(crate) fn verb_lists() -> Option<String> {
    let ran = Command::new(path()).arg("--help").output().ok().filter(|it| it.status.success())?;
    let help = String::from_utf8(ran.stdout).ok()?;
    let lists = help.split("\n\n").filter(|paragraph| {
        let entries = paragraph.split_once(":\n  ").map(|(_, entries)| entries);
        entries.is_some_and(|it| !it.starts_with('-') && !it.starts_with("completions"))
    });
    Some(Vec::from_iter(lists).join("\n\n"))
}

/// Replaces this process by the server. Returns only an error.
pub(crate) fn run(arguments: impl Iterator<Item = std::ffi::OsString>) -> String {
    cannot_start(&Command::new(path()).args(arguments).exec())
}

pub(crate) fn cannot_start(error: &io::Error) -> String {
    format!(
        "cannot start {NAME}, which has the verbs of a TypeScript service: {error}; \
         install onebox with its server (see docs/start/install.md). A Rust service runs its \
         other verbs with `cargo run -- VERB`"
    )
}
