//! Finds the outside programs of tests, and panics if one is missing. A test that calls this module
//! has the attribute `#[ignore = "needs PROGRAM; run tests/all"]`.
//!
//! Other packages link to this file, so it depends only on the standard library.

#![allow(dead_code, reason = "each package needs other programs")]

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns a file in `target/PART`, which the script `tests/system/install/PART` creates.
#[track_caller]
pub(crate) fn installed(part: &str, file: &str) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("it is a workspace");
    require(part, root.join("target").join(part).join(file))
}

/// Returns the path if it exists. The script `tests/system/install/PART` creates it.
#[track_caller]
pub(crate) fn require(part: &str, path: PathBuf) -> PathBuf {
    assert!(path.exists(), "{} is missing; run tests/system/install/{part}", path.display());
    path
}

/// Returns the path of a program in `PATH`.
#[track_caller]
pub(crate) fn find(name: &str) -> PathBuf {
    let folders = env::var_os("PATH").unwrap_or_default();
    match env::split_paths(&folders).map(|folder| folder.join(name)).find(|path| path.is_file()) {
        Some(path) => path,
        None => panic!("the program {name} is missing; run tests/system/install/all"),
    }
}

/// Returns the command of a program in `PATH`.
#[track_caller]
pub(crate) fn command(name: &str) -> Command {
    Command::new(find(name))
}

/// Returns the command of a Playwright script in this package. Its first argument is the browser,
/// which the variable `CHROMIUM` can name.
#[track_caller]
pub(crate) fn in_chromium(script: &str) -> Command {
    let mut node = command("node");
    node.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(script));
    node.arg(find(&env::var("CHROMIUM").unwrap_or_else(|_| "chromium".to_owned())));
    node.env("NODE_PATH", installed("playwright", "node_modules"));
    node
}
