//! The checks of `cargo xtask ci`. All of them run, even after a failure, so that one run reports
//! all problems.

use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

use crate::{cargo, first_build, tidy};

/// Cargo subcommands: name, arguments, and whether the step is skipped if the subcommand is not
/// installed.
const STEPS: [(&str, &[&str], bool); 4] = [
    ("fmt", &["--all", "--check"], false),
    ("clippy", &["--workspace", "--all-targets", "--", "-D", "warnings"], false),
    // Not `advisories`, which need the network.
    ("deny", &["check", "bans", "licenses", "sources"], true),
    ("machete", &[], true),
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
    for (name, arguments, optional) in STEPS {
        if skipped == Some(name) {
            continue;
        }
        if optional && !is_installed(name) {
            println!("== cargo {name}: skipped (install it with `cargo install cargo-{name}`)");
            continue;
        }
        println!("== cargo {name}");
        if !succeeds(cargo().arg(name).args(arguments)) {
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

fn is_installed(subcommand: &str) -> bool {
    let mut command = cargo();
    succeeds(command.args([subcommand, "--version"]).stdout(Stdio::null()).stderr(Stdio::null()))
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
