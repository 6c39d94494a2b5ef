//! Development commands: checks, benchmarks, simulation and failure drills.
//!
//! This program depends only on the standard library, so that it compiles in a second.

#![expect(clippy::print_stdout, reason = "the output of a command line tool")]

mod ci;
mod dist;
mod features;
mod first_build;
mod simulate;
mod tidy;

use std::env;
use std::ffi::OsString;
use std::path::Path;
use std::process::{Command, ExitCode};

const HELP: &str = "\
Usage: cargo xtask COMMAND [ARGUMENTS]

Checks
  ci          Run tidy, cargo fmt, cargo clippy, cargo-deny and cargo-machete.
              Check that the commands of the README share their libraries, and omit the large ones.
              --no-clippy omits clippy. The complete check, tests included, is .ci/run.
  features    Check that all cargo features, and the fuzz targets, compile. --each checks each
              feature of the crate onebox alone.
  tidy        Check module headers, links, DEPENDENCIES.md and markers of unfinished work, and that
              no new code has a String as its error.

Releases
  dist [--profile NAME | --binaries FOLDER] [--out FOLDER]
              Build the archive and the npm packages for this platform (docs/start/install.md), in
              a profile [dist], into a folder [target/dist]. Run deploy/install-dist-tools first.
              --binaries packs existing binaries for a test, whichever libraries they need. Without
              `inventory` among them, it omits the archive.

Benchmarks
  bench [SECTION [ARGUMENTS]]
              Run all benchmarks in a release build, and write bench/RESULTS.md (bench/README.md).
              With a section, only print its results. `bench --help` lists the sections.

Simulation (docs/build/simulation.md)
  simulate [ARGUMENTS]
              Run `inventory simulate` in a release build.
  mutants [--runs N] [--seeds N]
              Check that the simulator detects each mutant (a deliberate bug). --runs sets how often
              it must detect each mutant [20], --seeds the largest number of seeds per run [2000].
              MUTANT=NAME selects one mutant.
  seeds       Run the simulator's tests of single faults with all their seeds, and its long tests.
  same-trace  Check that seeds produce the same trace in debug and release builds.

Drills: real nodes on this machine, in a release build
  drill pauses
              Measure how long writes pause when the leader stops or is killed.
              ONEBOX_DRILL_TRIALS sets the number of trials [30].
  drill join  Add a fourth node to a loaded cluster. ONEBOX_DRILL_ROWS sets the number of rows
              [5000000], ONEBOX_DRILL_RATE the requests per second [2000].
  drill tenants
              Measure quiet tenants beside a hot one, and the cost of DRILL_TENANTS tenants [10000].
  drill format-1
              Write a large log and a cluster with the release 9932910, and convert them.
              ONEBOX_DRILL_LOG_MB sets the size of the log [300].
  drill [NAME | mixed | all]
              Cause failures under load, then check that no request failed, that all histories are
              linearizable and that all replicas are equal. `mixed` combines a failure with a
              membership change, ONEBOX_DRILL_ROUNDS times [10].
              Needs root or user namespaces, ip, python3 and /dev/net/tun.
              Names: kill, stop, pause, partition, partition-outbound, partition-inbound, latency,
              packet-loss, full-disk, rolling-restart, corrupt-log-running,
              corrupt-checkpoint-running.
              Also haproxy, nginx and balancers (both), which need tests/system/install/balancers.
              Not part of `all`: upgrade (each node changes to a newer build and back), release (the
              same from the previous release of onebox), slow-request (a request never ends), and
              hang (the leader's disk hangs; needs root, mkfs.ext4 and fsfreeze).

ONEBOX_LONG_PROFILE sets the cargo profile of mutants, seeds and drill [release].

Exit codes: 0 success, 1 failure, 2 unknown command.";

fn main() -> ExitCode {
    let mut arguments = env::args_os().skip(1);
    let command = arguments.next().unwrap_or_default();
    let rest: Vec<OsString> = arguments.collect();
    match (command.to_str(), rest.as_slice()) {
        (Some("ci"), []) => ci::run(root(), None),
        (Some("ci"), [flag]) if flag == "--no-clippy" => ci::run(root(), Some("clippy")),
        (Some("features"), []) => features::together(),
        (Some("features"), [flag]) if flag == "--each" => features::each(root()),
        (Some("tidy"), []) => tidy::run(root()),
        (Some("dist"), rest) => dist::run(rest),
        (Some("bench"), rest) => bench(rest),
        (Some("simulate"), rest) => simulate::run(rest),
        (Some("mutants"), rest) => simulate::mutants(rest),
        (Some("seeds"), []) => simulate::seeds(),
        (Some("drill"), []) => drill("all"),
        (Some("drill"), [name]) => drill(&name.to_string_lossy()),
        (Some("same-trace"), []) => simulate::same_trace(root()),
        (Some("help" | "--help" | "-h"), _) => {
            println!("{HELP}");
            ExitCode::SUCCESS
        }
        _ => {
            eprintln!("{HELP}");
            ExitCode::from(2)
        }
    }
}

fn bench(arguments: &[OsString]) -> ExitCode {
    // One build has the harness and all measured binaries, so they share their libraries.
    let packages = ["onebox-bench", "onebox-cli", "ledger", "wholesale", "payments", "inventory"];
    let mut build = cargo();
    build.args(["build", "--release"]).args(packages.map(|name| format!("--package={name}")));
    let built = exit_code_of(&mut build);
    if built != ExitCode::SUCCESS {
        return built;
    }
    let target = root().join(env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()));
    // The servers of TypeScript need esbuild and tsc.
    let mut path = root().join("target/node_modules/.bin:").into_os_string();
    path.push(env::var_os("PATH").unwrap_or_default());
    let mut harness = Command::new(target.join("release/onebox-bench"));
    exit_code_of(harness.args(arguments).current_dir(root()).env("PATH", path))
}

fn drill(name: &str) -> ExitCode {
    let test = match name {
        "pauses" => "drills::pauses::pauses_of_a_writing_client",
        "join" => "drills::join::a_node_joins_a_loaded_cluster",
        "tenants" => "capabilities::tenants::drill_a_hot_tenant_and_many_tenants",
        "format-1" => "upgrades::format_1::a_large_log_and_a_cluster_are_converted",
        _ => "drills::failures::drills_on_a_network",
    };
    let mut command = long_test("system-tests", "system");
    command.args(["--features", "system-tests/long", "--", "--exact", test, "--nocapture"]);
    exit_code_of(command.env("ONEBOX_DRILL", name))
}

/// Returns the command that runs a test target in the profile of the long checks.
fn long_test(package: &str, target: &str) -> Command {
    let profile = env::var("ONEBOX_LONG_PROFILE").unwrap_or_else(|_| "release".to_owned());
    let mut command = cargo();
    command.args(["test", "--quiet", "--profile", &profile, "--test", target]);
    // With the features of the whole workspace, cargo reuses the build of the other tests.
    if profile == "test" {
        command.arg("--workspace");
    } else {
        command.args(["--package", package]);
    }
    command
}

/// Runs a command and converts its exit status.
fn exit_code_of(command: &mut Command) -> ExitCode {
    match command.status() {
        Ok(status) if status.success() => ExitCode::SUCCESS,
        Ok(_) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("cannot start {}: {error}", command.get_program().display());
            ExitCode::FAILURE
        }
    }
}

/// Returns a command that runs Cargo in the workspace root.
fn cargo() -> Command {
    let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| OsString::from("cargo")));
    command.current_dir(root());
    // `cargo run` has set these for xtask. The build script of ring watches them, so each change
    // would compile most crates again. cargo-machete reads its arguments differently with them.
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
    command
}

/// Returns the workspace root.
fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask is a folder of the workspace root")
}
