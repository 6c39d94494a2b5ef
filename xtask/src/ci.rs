//! The checks of `cargo xtask ci`. All of them run, even after a failure, so that one run reports
//! all problems.

use std::env;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

use crate::{cargo, first_build, tidy};

/// Cargo subcommands, with their arguments.
const STEPS: [(&str, &[&str]); 4] = [
    ("fmt", &["--all", "--check"]),
    ("clippy", &["--workspace", "--all-targets", "--", "-D", "warnings"]),
    // Not `advisories`, which need the network.
    ("deny", &["check", "bans", "licenses", "sources"]),
    ("machete", &[]),
];

/// Runs all checks, except for the subcommand `skipped`, and lists those that failed.
pub(crate) fn run(root: &Path, skipped: Option<&str>) -> ExitCode {
    let mut failed = Vec::new();
    println!("== tidy");
    if tidy::run(root) != ExitCode::SUCCESS {
        failed.push("tidy");
    }
    println!("== first build");
    let problems = first_build::check().unwrap_or_else(|error| vec![error]);
    if !problems.is_empty() {
        println!("{}", problems.join("\n"));
        failed.push("first build");
    }
    for (name, arguments) in STEPS {
        if skipped == Some(name) {
            continue;
        }
        println!("== cargo {name}");
        if !is_installed(root, name) {
            println!("cargo-{name} is not installed; run tests/system/install/tools");
            failed.push(name);
        } else if !succeeds(subcommand(root, name).args(arguments)) {
            failed.push(name);
        }
    }
    if failed.is_empty() {
        println!("== all checks passed");
        return ExitCode::SUCCESS;
    }
    println!("== failed: {}", failed.join(", "));
    ExitCode::FAILURE
}

/// Returns a subcommand of cargo. Prefers the programs of tests/system/install/tools.
fn subcommand(root: &Path, name: &str) -> Command {
    let mut path = root.join("target/tools/bin").into_os_string();
    path.push(":");
    path.push(env::var_os("PATH").unwrap_or_default());
    let mut command = cargo();
    command.arg(name).env("PATH", path);
    command
}

fn is_installed(root: &Path, name: &str) -> bool {
    succeeds(subcommand(root, name).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()))
}

fn succeeds(command: &mut Command) -> bool {
    match command.status() {
        Ok(status) => status.success(),
        Err(error) => {
            eprintln!("cannot start {}: {error}", command.get_program().display());
            false
        }
    }
}
