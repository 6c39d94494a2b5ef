//! The folder tests/released, and the real binaries of the releases.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The commit of the release from which a rolling upgrade starts.
pub(crate) const PREVIOUS: &str = "f01e182c";

pub(crate) fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released")
}

/// Returns the path of the inventory of a release. The first call builds it.
pub(crate) fn binary(commit: &str) -> String {
    let built = Command::new(folder().join("build")).arg(commit).stderr(Stdio::inherit()).output();
    let built = built.expect("the script can be started");
    assert!(built.status.success(), "cannot build the release {commit}");
    String::from_utf8_lossy(&built.stdout).trim().to_owned()
}
