//! Builds the service with cargo.

use std::io::{BufRead, BufReader, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;

use serde_json::Value;

use super::stop::Stop;
use super::{Question, question_for};

/// The result of a build.
pub(super) enum Build {
    Done {
        binary: PathBuf,
        /// The binary is the one of the last build.
        is_unchanged: bool,
    },
    /// Cargo has printed the reason.
    Failed(Option<Question>),
}

/// Builds the binary of the package in a folder. Shows the progress if `with_progress` is set, and
/// otherwise only warnings and errors.
pub(super) fn build(folder: &Path, with_progress: bool, stop: &Stop) -> Result<Build, String> {
    let is_terminal = std::io::stderr().is_terminal();
    let mut command = Command::new("cargo");
    command.args(["build", "--message-format", "json-render-diagnostics"]).current_dir(folder);
    command.args(["--color", if is_terminal { "always" } else { "never" }]);
    match with_progress {
        true if is_terminal => {
            command
                .env("CARGO_TERM_PROGRESS_WHEN", "always")
                .env("CARGO_TERM_PROGRESS_WIDTH", "80");
        }
        true => {}
        false => {
            command.arg("--quiet");
        }
    }
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = child.map_err(|error| format!("cannot start cargo: {error}"))?;
    let messages = child.stdout.take().expect("standard output is piped");
    let errors = child.stderr.take().expect("standard error is piped");
    let printed = thread::spawn(move || print_and_keep(errors));
    let mut built = None;
    for line in BufReader::new(messages).lines().map_while(Result::ok) {
        if stop.check().is_err() {
            // Without a reader of its output, cargo finishes the running jobs and exits.
            break;
        }
        let message: Value = serde_json::from_str(&line).unwrap_or_default();
        let is_binary = message["target"]["kind"][0] == "bin";
        if let Some(path) = message["executable"].as_str().filter(|_| is_binary) {
            let is_unchanged = message["fresh"] == true;
            built.get_or_insert(Build::Done { binary: path.into(), is_unchanged });
        }
    }
    let status = child.wait().map_err(|error| format!("cannot wait for cargo: {error}"))?;
    let printed = printed.join().unwrap_or_default();
    match built {
        Some(built) if status.success() => Ok(built),
        None if status.success() => {
            Err("the package in this folder has no binary; add src/main.rs".to_owned())
        }
        Some(_) | None => Ok(Build::Failed(question_for(&printed))),
    }
}

/// Prints the output of cargo as it comes, with its progress bar. Returns it.
fn print_and_keep(mut from: impl Read) -> String {
    let (mut kept, mut buffer) = (Vec::new(), [0; 4096]);
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        let _ = std::io::stderr().write_all(&buffer[..count]);
        kept.extend_from_slice(&buffer[..count]);
    }
    String::from_utf8_lossy(&kept).into_owned()
}
