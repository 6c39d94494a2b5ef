//! Builds the next version of the service, for the upgrade drill. It has one more event, and one
//! more field in a request, a row and a response.
//!
//! The build applies `next_version.patch` to a copy of the service.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The directory that is copied and patched. All others are linked.
const CHANGED: &str = "services";

/// Builds the service in the profile of this test. Returns the path of the binary.
pub(crate) fn build() -> PathBuf {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .expect("the service is in a workspace");
    let made = Path::new(env!("CARGO_TARGET_TMPDIR")).join("next");
    // Remove the copy of an earlier drill without following its links.
    let _ = fs::remove_dir_all(&made);
    fs::create_dir_all(&made).expect("the directory can be created");
    for entry in fs::read_dir(workspace).expect("the workspace can be read") {
        let name = entry.expect("the workspace can be read").file_name();
        let is_left_out =
            name == CHANGED || name == "target" || name.to_string_lossy().starts_with(".git");
        if !is_left_out {
            std::os::unix::fs::symlink(workspace.join(&name), made.join(&name))
                .expect("the link can be created");
        }
    }
    run(Command::new("cp").arg("-R").arg(workspace.join(CHANGED)).arg(&made));
    let patch = workspace.join("tests/system/upgrades/next_version.patch");
    // Without this, git would apply the patch relative to the enclosing repository.
    run(Command::new("git")
        .arg("apply")
        .arg(patch)
        .current_dir(&made)
        .env("GIT_CEILING_DIRECTORIES", env!("CARGO_TARGET_TMPDIR")));
    let target = made.with_file_name("next-target");
    let is_debug =
        Path::new(crate::setup::server::INVENTORY).parent().is_some_and(|it| it.ends_with("debug"));
    let profile = if is_debug { "dev" } else { "release" };
    eprintln!("building the next version of the service ({profile})");
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    run(cargo
        .args([
            "build",
            "--quiet",
            "--package",
            "inventory",
            "--bin",
            "inventory",
            "--profile",
            profile,
        ])
        .current_dir(&made)
        // The build has to add the patch to schema.lock.
        .env_remove("CI")
        .env("CARGO_TARGET_DIR", &target));
    target.join(if is_debug { "debug" } else { "release" }).join("inventory")
}

fn run(command: &mut Command) {
    let status = command.status().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(status.success(), "{command:?}");
}

/// The drill does not run with the other tests, so check here that the patch is up to date.
#[test]
fn the_patch_applies() {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let patch = Path::new(env!("CARGO_MANIFEST_DIR")).join("upgrades/next_version.patch");
    run(Command::new("git").args(["apply", "--check"]).arg(patch).current_dir(workspace));
}
