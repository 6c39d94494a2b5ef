//! Recognizes the files in `src` that belong to a test runner, such as vitest.
//!
//! Invariant: the name of a file alone never excludes it, because `pay.test.ts` can hold specs. Only
//! files that could not run in the engine are left out.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::tools;

const RUNNERS: [&str; 5] = ["vitest", "node:test", "bun:test", "@jest/globals", "mocha"];

/// Returns the files with which the bundle begins. `sources` has all files of `src`.
pub(super) fn service_files(
    folder: &Path,
    sources: &BTreeMap<String, PathBuf>,
) -> Result<Vec<String>, String> {
    let (mut files, mut may_have_tests) = (Vec::new(), false);
    for (name, path) in
        sources.iter().filter(|(it, _)| it.ends_with(".ts") && !it.ends_with(".d.ts"))
    {
        let text = onebox_input::text::read(path).map_err(super::unreadable(path))?;
        may_have_tests |= has_test_name(name) || RUNNERS.iter().any(|it| text.contains(it));
        if !(has_test_name(name) && calls_global_of_runner(&text)) {
            files.push(name.clone());
        }
    }
    if may_have_tests {
        let graph = tools::imports(folder, files.iter().cloned(), false)?;
        files.retain(|name| !needs_runner(&graph, name));
    }
    Ok(files)
}

fn has_test_name(name: &str) -> bool {
    let words = ["test", "tests", "spec", "bench", "__tests__", "__mocks__"];
    name.split(['/', '.']).any(|part| words.contains(&part))
}

/// Returns true if the top level calls `describe` or the like, which no line before it declares.
fn calls_global_of_runner(text: &str) -> bool {
    let is_part = |it: char| it.is_alphanumeric() || "_./-".contains(it);
    ["describe", "test", "it"].into_iter().any(|global| {
        let is_call =
            |line: &str| line.strip_prefix(global).is_some_and(|it| it.starts_with(['(', '.']));
        let mut code = text.lines().filter(|line| !line.trim_start().starts_with(['/', '*']));
        let first =
            code.find(|line| is_call(line) || line.split(|it| !is_part(it)).any(|it| it == global));
        first.is_some_and(is_call) && !text.contains(&format!("function {global}"))
    })
}

fn needs_runner(graph: &BTreeMap<String, Vec<String>>, name: &str) -> bool {
    let start = format!("src/{name}");
    let (mut open, mut seen) = (vec![&start], BTreeSet::new());
    while let Some(file) = open.pop() {
        open.extend(graph.get(file).into_iter().flatten().filter(|it| seen.insert(*it)));
    }
    seen.iter().any(|it| RUNNERS.contains(&&it[..]))
}
