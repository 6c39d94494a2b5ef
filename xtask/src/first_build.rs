//! Checks that the commands of the README stay cheap, and that all tests reuse their libraries.

use std::collections::BTreeSet;

use crate::cargo;
use crate::dist::output;

/// The libraries that take longest to compile.
const LARGE: [&str; 6] =
    ["mlua-sys", "object_store", "parquet", "rdkafka-sys", "tokio-postgres", "wasmtime"];
/// Large, too, but the generic server needs them for SQL queries and for `Intl`.
const OF_SERVER: [&str; 2] = ["libsqlite3-sys", "icu_provider"];

/// Returns the problems.
pub(crate) fn check() -> Result<Vec<String>, String> {
    let first = libraries(&["--edges=no-dev"])?;
    let quick = libraries(&[])?;
    let installed = libraries(&["--package=onebox-cli", "--edges=no-dev"])?;
    let tests = libraries(&["--workspace"])?;
    let mut problems = Vec::from_iter(compiled("`cargo install`", &installed, &LARGE));
    for (command, own) in [("the first command", &first), ("`cargo test`", &quick)] {
        problems.extend(compiled(command, own, &LARGE).chain(compiled(command, own, &OF_SERVER)));
        for (package, features) in own.difference(&tests) {
            let others = tests.iter().filter(|other| other.0 == *package).map(|other| &other.1);
            problems.push(format!(
                "{package} has the features {features:?} in {command}, and {:?} in the whole \
                 workspace; add the missing ones to xtask/unify/Cargo.toml",
                others.collect::<Vec<_>>()
            ));
        }
    }
    Ok(problems)
}

/// Returns a problem for each unwanted library that a command compiles.
fn compiled(
    command: &str,
    libraries: &BTreeSet<(String, String)>,
    unwanted: &[&str],
) -> impl Iterator<Item = String> {
    let names = libraries.iter().filter_map(|(package, _)| package.split(' ').next());
    let found = names.filter(|name| unwanted.contains(name));
    found.map(move |name| format!("{command} compiles {name}; make it optional"))
}

/// Returns the packages from outside the workspace, each with its features.
fn libraries(selection: &[&str]) -> Result<BTreeSet<(String, String)>, String> {
    let tree = output(
        cargo()
            .args(["tree", "--color=never", "--prefix=none", "--format={p}|{f}"])
            .args(selection),
    )?;
    let lines = tree.lines().filter_map(|line| line.trim_end_matches(" (*)").split_once('|'));
    let external = lines.filter(|(package, _)| !package.contains("(/"));
    Ok(external.map(|(package, features)| (package.to_owned(), features.to_owned())).collect())
}
