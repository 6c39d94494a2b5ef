//! onebox where it meets other programs and people: their spellings, files, signals, proxies,
//! identity providers, webhook receivers and object stores.

mod calls;
mod clients;
mod process;
mod protocols;
mod providers;
mod proxies;
mod receivers;
mod values;

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use test_harness::{Server, try_run};

use crate::setup::server::command;

/// Runs the inventory. Returns its output, or its standard error if it fails.
pub(crate) fn run(
    settings: &[(&str, &str)],
    words: &[impl AsRef<OsStr>],
) -> Result<String, String> {
    try_run(command(settings).args(words)).map_err(|it| it.stderr)
}

/// Runs a verb at a server.
fn run_at(server: &Server, words: &[&str]) -> Result<String, String> {
    run(&[("ONEBOX_URL", &server.url())], words)
}

#[track_caller]
pub(crate) fn assert_contains(text: impl ToString, words: &str) {
    assert!(text.to_string().contains(words), "{words:?} is not in: {}", text.to_string());
}

/// Returns the path of a file in this folder.
fn script(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("world").join(name)
}
