//! Starts the build that is running, also after a deployment has replaced its file.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

/// Returns a command without arguments.
pub fn command() -> Command {
    let name = env::args_os().next().unwrap_or_default();
    // Linux appends " (deleted)" to the path of a replaced file, and keeps the file at this link.
    let mut paths = env::current_exe().into_iter().chain([PathBuf::from("/proc/self/exe")]);
    let path = paths.find(|path| path.exists());
    let mut command = Command::new(path.unwrap_or_else(|| name.clone().into()));
    command.arg0(name);
    command
}

/// Gives a process that was started through the link its usual name again, for `ps` and monitoring.
pub fn restore_name() {
    const NAME: &str = "/proc/self/comm";
    let path = PathBuf::from(env::args_os().next().unwrap_or_default());
    if let Some(name) = path.file_name().filter(|_| fs::read(NAME).is_ok_and(|it| it == b"exe\n")) {
        let _ = fs::write(NAME, name.as_encoded_bytes());
    }
}
