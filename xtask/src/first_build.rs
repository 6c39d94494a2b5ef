//! Checks that the README's first command stays cheap, and that the tests reuse its libraries.

use std::collections::BTreeSet;

use crate::cargo;
use crate::dist::output;

/// The libraries that take longest to compile.
const LARGE: [&str; 6] =
    ["libsqlite3-sys", "mlua-sys", "object_store", "parquet", "tokio-postgres", "wasmtime"];

/// Returns the problems.
pub(crate) fn check() -> Result<Vec<String>, String> {
    let first = libraries(&["--package=inventory", "--no-default-features", "--edges=no-dev"])?;
    let tests = libraries(&["--workspace"])?;
    let mut problems = Vec::new();
    for library @ (package, features) in &first {
        if LARGE.iter().any(|name| package.starts_with(&format!("{name} "))) {
            problems.push(format!("the first command compiles {package}; make it optional"));
        }
        if !tests.contains(library) {
            let others = tests.iter().filter(|other| other.0 == *package).map(|other| &other.1);
            problems.push(format!(
                "{package} has the features {features:?} in the first command, and {:?} in the \
                 tests; add the missing ones to xtask/unify/Cargo.toml",
                others.collect::<Vec<_>>()
            ));
        }
    }
    Ok(problems)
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
