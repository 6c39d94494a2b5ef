//! Starts the simulator in release builds: runs seeds, detects mutants, and compares traces between
//! builds.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::Path;
use std::process::{self, Command, ExitCode};

use crate::{cargo, exit_code_of, long_test};

/// The number of seeds that `same-trace` compares for each workload.
const SEEDS: usize = 12;

/// Runs `inventory simulate`.
pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    let mut command = cargo();
    command
        .args(["run", "--quiet", "--release", "--package", "inventory", "--", "simulate"])
        .args(arguments);
    // Relative paths in the arguments refer to the caller's folder.
    if let Ok(folder) = env::current_dir() {
        command.current_dir(folder);
    }
    exit_code_of(&mut command)
}

/// Checks that the simulator detects each mutant.
pub(crate) fn mutants(arguments: &[OsString]) -> ExitCode {
    let effort = match Effort::read(arguments) {
        Ok(effort) => effort,
        Err(error) => {
            eprintln!("cargo xtask mutants: {error}");
            return ExitCode::from(2);
        }
    };
    let mut command = long_test("onebox-simulator", "mutants");
    command
        .args(["--", "--nocapture"])
        .env("MUTANT_ALL", "1")
        .env("MUTANT_RUNS", effort.runs.to_string())
        .env("MUTANT_SEEDS", effort.seeds_max.to_string());
    exit_code_of(&mut command)
}

/// Runs the simulator's tests of seeds, with the long ones and without early ends.
pub(crate) fn seeds() -> ExitCode {
    let mut command = long_test("onebox-simulator", "seeds");
    command.args(["--features", "onebox-simulator/long"]).env("ONEBOX_TEST_ALL_SEEDS", "1");
    exit_code_of(&mut command)
}

/// The number of searches for each mutant, and the largest number of seeds of each search.
#[derive(Debug, PartialEq, Eq)]
struct Effort {
    runs: u64,
    seeds_max: u64,
}

impl Effort {
    fn read(arguments: &[OsString]) -> Result<Effort, String> {
        let mut effort = Effort { runs: 20, seeds_max: 2_000 };
        for pair in arguments.chunks(2) {
            let number = pair
                .get(1)
                .and_then(|value| value.to_str()?.parse::<u64>().ok())
                .filter(|number| *number > 0);
            match (pair[0].to_str(), number) {
                (Some("--runs"), Some(number)) => effort.runs = number,
                (Some("--seeds"), Some(number)) => effort.seeds_max = number,
                _ => {
                    let given = pair.join(OsStr::new(" "));
                    return Err(format!(
                        "expected --runs N or --seeds N with N above 0, got {}",
                        given.display()
                    ));
                }
            }
        }
        Ok(effort)
    }
}

/// Checks that debug and release builds, started in different folders, produce the same traces.
pub(crate) fn same_trace(root: &Path) -> ExitCode {
    for flag in [None, Some("--release")] {
        let mut build = cargo();
        build.args(["build", "--quiet", "--package", "inventory"]).args(flag);
        if exit_code_of(&mut build) != ExitCode::SUCCESS {
            return ExitCode::FAILURE;
        }
    }
    let other_folder = env::temp_dir().join(format!("onebox-same-trace-{}", process::id()));
    if let Err(error) = fs::create_dir_all(&other_folder) {
        eprintln!("cannot create the folder {}: {error}", other_folder.display());
        return ExitCode::FAILURE;
    }
    let compared = compare_builds(root, &other_folder);
    if let Err(error) = fs::remove_dir_all(&other_folder) {
        eprintln!("cannot remove the folder {}: {error}", other_folder.display());
    }
    match compared {
        Ok(differing) if differing.is_empty() => {
            println!("{SEEDS} seeds per workload have the same trace in debug and release builds");
            ExitCode::SUCCESS
        }
        Ok(differing) => {
            println!(
                "these seeds have different traces in debug and release builds:\n{}",
                differing.join("\n")
            );
            ExitCode::FAILURE
        }
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Returns the traces that differ.
fn compare_builds(root: &Path, other_folder: &Path) -> Result<Vec<String>, String> {
    // Cargo resolves a relative CARGO_TARGET_DIR against its working directory, the root.
    let target =
        root.join(env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| OsString::from("target")));
    let binary =
        |profile: &str| target.join(profile).join(format!("inventory{}", env::consts::EXE_SUFFIX));
    let mut differing = Vec::new();
    for (workload, flag) in [("inventory", None), ("registers", Some("--registers"))] {
        let debug = traces(&binary("debug"), root, flag)?;
        let release = traces(&binary("release"), other_folder, flag)?;
        differing.extend(
            differences(&debug, &release).into_iter().map(|line| format!("{workload}, {line}")),
        );
    }
    Ok(differing)
}

/// Returns the lines `seed N trace HASH` that a binary prints when started in `folder`.
fn traces(binary: &Path, folder: &Path, flag: Option<&str>) -> Result<String, String> {
    let mut command = Command::new(binary);
    command
        .args(["simulate", "--seed", "1", "--hash", "--seeds"])
        .arg(SEEDS.to_string())
        .args(flag)
        .current_dir(folder);
    let output =
        command.output().map_err(|error| format!("cannot start {}: {error}", binary.display()))?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    if !output.status.success() || printed.lines().count() != SEEDS {
        let errors = String::from_utf8_lossy(&output.stderr);
        return Err(format!(
            "{} did not print {SEEDS} traces ({}):\n{printed}{errors}",
            binary.display(),
            output.status
        ));
    }
    Ok(printed)
}

/// Returns the lines that differ between the builds.
fn differences(debug: &str, release: &str) -> Vec<String> {
    let pairs = debug.lines().zip(release.lines());
    pairs
        .filter(|(debug, release)| debug != release)
        .map(|(debug, release)| format!("debug: {debug}; release: {release}"))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::{Effort, differences};

    fn read(line: &str) -> Result<Effort, String> {
        let arguments: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
        Effort::read(&arguments)
    }

    #[test]
    fn options_have_defaults() {
        assert_eq!(read(""), Ok(Effort { runs: 20, seeds_max: 2_000 }));
        assert_eq!(read("--seeds 9"), Ok(Effort { runs: 20, seeds_max: 9 }));
        assert_eq!(read("--runs 3 --seeds 9"), Ok(Effort { runs: 3, seeds_max: 9 }));
    }

    #[test]
    fn invalid_options_are_rejected() {
        for line in ["--runs", "--runs 0", "--runs many", "--seed 9", "9"] {
            let error = read(line).expect_err("invalid options");
            assert!(error.ends_with(&format!("got {line}")), "{error}");
        }
    }

    #[test]
    fn differing_traces_are_returned() {
        let (debug, release) =
            ("seed 1 trace aa\nseed 2 trace bb\n", "seed 1 trace aa\nseed 2 trace cc\n");
        assert_eq!(differences(debug, debug), [""; 0]);
        assert_eq!(
            differences(debug, release),
            ["debug: seed 2 trace bb; release: seed 2 trace cc"]
        );
    }
}
