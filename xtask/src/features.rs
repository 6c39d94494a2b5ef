//! `cargo xtask features`: checks that the code of every cargo feature compiles.
//!
//! The tests build only one set of features. A user can select any feature of `onebox` alone.

use std::fs;
use std::path::Path;
use std::process::ExitCode;

use crate::{cargo, exit_code_of};

/// Checks all features together. This includes the fuzz targets and the long checks.
pub(crate) fn together() -> ExitCode {
    check("--workspace --all-features --lib --bins --test=released --test=seeds --test=system")
}

/// Checks the selections of users one after the other, and stops at the first failure.
pub(crate) fn each(root: &Path) -> ExitCode {
    let manifest = fs::read_to_string(root.join("crates/onebox/Cargo.toml"));
    let manifest = manifest.expect("the workspace has the crate onebox");
    let alone = features_of(&manifest)
        .map(|name| format!("--package=onebox --no-default-features --features=onebox/{name}"));
    let others = [
        "--package=onebox --no-default-features",
        "--package=onebox-cli --no-default-features",
        "--package=onebox-cli",
    ];
    let mut results = alone.chain(others.map(str::to_owned)).map(|selection| check(&selection));
    results.find(|code| *code != ExitCode::SUCCESS).unwrap_or(ExitCode::SUCCESS)
}

fn check(selection: &str) -> ExitCode {
    println!("== cargo check {selection}");
    // With `unify`, the selections share most of their libraries.
    exit_code_of(cargo().args(["check", "--package=unify"]).args(selection.split(' ')))
}

/// Returns the features that a manifest declares, except for `default`.
fn features_of(manifest: &str) -> impl Iterator<Item = &str> {
    let after_heading = manifest.lines().skip_while(|line| *line != "[features]").skip(1);
    let section = after_heading.take_while(|line| !line.starts_with('['));
    let names = section.filter_map(|line| Some(line.split_once(" = [")?.0));
    names.filter(|name| *name != "default" && !name.starts_with('#'))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_features_are_those_of_their_section() {
        let manifest =
            "a = []\n[features]\ndefault = []\n# b = []\nc = [\n]\nd = []\n[e]\nf = []\n";
        assert_eq!(Vec::from_iter(super::features_of(manifest)), ["c", "d"]);
    }
}
