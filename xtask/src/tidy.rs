//! Text rules that neither the compiler, clippy, cargo-deny nor cargo-machete can check, and the
//! checksums of the files that releases have left behind.

mod layers;
mod string_errors;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, ExitCode};
use std::{fs, io};

/// Folders that hold no source files.
const SKIPPED_FOLDERS: [&str; 3] = [".git", "target", "data"];

/// Has a folder for each release, named after its commit. Its subfolder [`FROZEN`] never changes,
/// so the text rules do not apply there. The file [`CHECKSUMS`] beside it lists its files.
const RELEASES: &str = "tests/released";
const FROZEN: &str = "frozen";
/// The output of `find frozen ! -type d | LC_ALL=C sort | xargs sha256sum`.
const CHECKSUMS: &str = "SHA256SUMS";

/// Markers of unfinished work.
const MARKERS: [&str; 2] = ["FIXME", "TODO"];

/// Folders that exist on a developer's machine only.
const MACHINE_FOLDERS: [&str; 3] = ["/home/", "/root/", "/Users/"];

/// Libraries that only some modules may use, and these modules. deny.toml already limits each of
/// them to one crate.
const CONFINED_LIBRARIES: [(&str, &[&str]); 2] = [
    ("raft::", &["crates/onebox-replica/src/consensus"]),
    ("redb::", &["crates/onebox-store/src/legacy/"]),
];

/// Prints each finding as `file:line: problem`.
pub(crate) fn run(root: &Path) -> ExitCode {
    let mut findings = Vec::new();
    match check_folder(root, "", &mut findings) {
        Ok(count) => findings.extend(string_errors::check(count)),
        Err(error) => findings.push(format!("cannot read the workspace: {error}")),
    }
    for finding in &findings {
        println!("{finding}");
    }
    if findings.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Returns the sum of [`string_errors::count`].
fn check_folder(root: &Path, folder: &str, findings: &mut Vec<String>) -> io::Result<usize> {
    let mut count = 0;
    for entry in fs::read_dir(root.join(folder))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = if folder.is_empty() { name } else { format!("{folder}/{name}") };
        if entry.file_type()?.is_dir() {
            if Path::new(folder).parent() == Some(Path::new(RELEASES))
                && entry.file_name() == FROZEN
            {
                continue;
            }
            if folder == RELEASES && is_commit(&entry.file_name().to_string_lossy()) {
                let found = check_release(&entry.path())?.into_iter();
                findings.extend(found.map(|finding| format!("{path}/{finding}")));
            }
            if !SKIPPED_FOLDERS.contains(&path.as_str()) {
                count += check_folder(root, &path, findings)?;
            }
        } else if path == file!() {
            // This file itself contains the markers and paths that it searches for.
        } else if let Ok(text) = fs::read_to_string(entry.path()) {
            if path.ends_with(".rs") && !entry.file_type()?.is_symlink() {
                count += string_errors::count(&text);
            }
            let exists = |link: &str| root.join(folder).join(link).exists();
            let found = check_file(&path, &text, exists).into_iter();
            findings.extend(found.map(|(line, problem)| format!("{path}:{line}: {problem}")));
            if let Some((package, _)) = path.split_once("/src/")
                && let Ok(manifest) = fs::read_to_string(root.join(package).join("Cargo.toml"))
                && has_disabled_tests(&manifest, &text)
            {
                findings.push(format!("{path}: its tests never run; enable them in Cargo.toml"));
            }
            if let Some(file) = path.strip_prefix(layers::SOURCES) {
                let list = fs::read_to_string(root.join(layers::SOURCES).join("lib.rs"))?;
                let found = layers::Layers::of(&list).check(file, &text).into_iter();
                findings.extend(found.map(|problem| format!("{path}: {problem}")));
            }
            if path == "DEPENDENCIES.md" {
                let manifest = fs::read_to_string(root.join("Cargo.toml"))?;
                findings.extend(undocumented_dependencies(&manifest, &text));
            }
        }
    }
    Ok(count)
}

fn is_commit(name: &str) -> bool {
    name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Compares the frozen files of a release with their checksums.
fn check_release(release: &Path) -> io::Result<Vec<String>> {
    let (Ok(listed), true) =
        (fs::read_to_string(release.join(CHECKSUMS)), release.join(FROZEN).is_dir())
    else {
        return Ok(vec![format!("{CHECKSUMS}: a release needs this file and the folder {FROZEN}")]);
    };
    let mut files = Vec::new();
    list_files(release, FROZEN, &mut files)?;
    let hash = |program: &[&str]| {
        Command::new(program[0]).args(&program[1..]).args(&files).current_dir(release).output()
    };
    // macOS has only the second program.
    let output = hash(&["sha256sum"]).or_else(|_| hash(&["shasum", "-a", "256"]));
    let output = output.map_err(|error| io::Error::other(format!("sha256sum: {error}")))?;
    Ok(changed_files(&listed, &String::from_utf8_lossy(&output.stdout)))
}

fn list_files(root: &Path, folder: &str, files: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(root.join(folder))? {
        let entry = entry?;
        let path = format!("{folder}/{}", entry.file_name().to_string_lossy());
        if entry.file_type()?.is_dir() { list_files(root, &path, files)? } else { files.push(path) }
    }
    Ok(())
}

/// Describes each difference between two outputs of `sha256sum`.
fn changed_files(listed: &str, found: &str) -> Vec<String> {
    let [listed, found] = [listed, found].map(|text| -> BTreeMap<&str, &str> {
        text.lines()
            .filter_map(|line| line.split_once("  "))
            .map(|(sum, file)| (file, sum))
            .collect()
    });
    let files: BTreeSet<&str> = listed.keys().chain(found.keys()).copied().collect();
    let describe = |file| {
        let change = match (listed.get(file), found.get(file)) {
            (None, _) => "added",
            (_, None) => "removed",
            (old, new) if old != new => "changed",
            _ => return None,
        };
        Some(format!(
            "{file}: the file was {change}, but the files of a release never change; undo it"
        ))
    };
    files.into_iter().filter_map(describe).collect()
}

/// Returns line numbers and problems. `exists` resolves a link relative to the file's folder.
fn check_file(path: &str, text: &str, exists: impl Fn(&str) -> bool) -> Vec<(usize, String)> {
    let mut findings = Vec::new();
    let is_rust = path.ends_with(".rs");
    if is_rust && !text.starts_with("//! ") && !text.starts_with("// Generated") {
        findings.push((1, "the module header is missing; start the file with `//! `".into()));
    }
    let mut in_code_block = false;
    for (number, line) in (1..).zip(text.lines()) {
        for marker in MARKERS.iter().filter(|marker| line.contains(**marker)) {
            findings.push((number, format!("{marker} marks unfinished work; finish or delete it")));
        }
        let mut words = line.split([' ', '"', '\'', '`', '(', '=']);
        if words.any(|word| MACHINE_FOLDERS.iter().any(|folder| word.starts_with(folder))) {
            findings
                .push((number, "the path exists on one machine only; use a relative one".into()));
        }
        for (library, modules) in CONFINED_LIBRARIES {
            if is_rust && uses(line, library) && !modules.iter().any(|it| path.starts_with(it)) {
                findings.push((number, format!("only {}.rs may use {library}", modules[0])));
            }
        }
        if path.ends_with(".md") {
            in_code_block ^= line.trim_start().starts_with("```");
            for link in links(line).filter(|link| !in_code_block && !exists(link)) {
                findings.push((number, format!("the linked file {link} does not exist")));
            }
        }
    }
    findings
}

/// Returns true if a source file has tests or examples, although its library does not run them.
fn has_disabled_tests(manifest: &str, text: &str) -> bool {
    let lines = text.lines().map(str::trim_start);
    let fences = lines.filter_map(|it| it.strip_prefix("/// ```").or(it.strip_prefix("//! ```")));
    let has_example = fences.step_by(2).any(|language| ["", "rust", "no_run"].contains(&language));
    (manifest.contains("[lib]\ntest = false") && text.contains("#[test]"))
        || (manifest.contains("doctest = false") && has_example)
}

/// Returns true if the line is code, and contains a path that starts with `library`.
fn uses(line: &str, library: &str) -> bool {
    let code = line.trim_start();
    let mut places = code.match_indices(library);
    !code.starts_with("//")
        && places.any(|(at, _)| !code[..at].ends_with(|c: char| c.is_alphanumeric() || c == '_'))
}

/// Returns the files that the Markdown links of a line name.
fn links(line: &str) -> impl Iterator<Item = &str> {
    let targets = line.split("](").skip(1).filter_map(|rest| rest.split([')', ' ', '#']).next());
    targets.filter(|target| !target.is_empty() && !target.contains(':'))
}

/// Compares the external dependencies of the workspace with the table in DEPENDENCIES.md.
fn undocumented_dependencies(manifest: &str, page: &str) -> Vec<String> {
    let (_, section) = manifest.split_once("[workspace.dependencies]\n").unwrap_or_default();
    let section = section.split("\n[").next().unwrap_or_default();
    let external = section.lines().filter(|line| !line.contains("path = "));
    let declared: BTreeSet<&str> =
        external.filter_map(|line| Some(line.split_once(" = ")?.0)).collect();
    let documented: BTreeSet<&str> = page
        .lines()
        .filter_map(|line| Some(line.strip_prefix("| `")?.split_once('`')?.0))
        .collect();
    let differing = declared.symmetric_difference(&documented);
    differing.map(|name| format!("Cargo.toml and DEPENDENCIES.md differ in {name}")).collect()
}

#[cfg(test)]
mod tests {
    use super::{changed_files, check_file, undocumented_dependencies};

    #[track_caller]
    fn check(path: &str, text: &str, expected: &[(usize, &str)]) {
        let findings = check_file(path, text, |link| link == "here.md");
        let matches = findings.len() == expected.len()
            && findings.iter().zip(expected).all(|((line, problem), (expected_line, part))| {
                line == expected_line && problem.contains(part)
            });
        assert!(matches, "expected {expected:?}, found {findings:?}");
    }

    #[test]
    fn each_rule_reports_its_line() {
        check("a.rs", "//! Adds.\n", &[]);
        check("a.rs", "fn a() {}\n", &[(1, "module header")]);
        check("a.toml", "a\n# FIXME b", &[(2, "unfinished work")]);
        check("a.toml", "a = \"/home/b\"\nb = \"c/home/\"", &[(1, "one machine")]);
        check("a.rs", "//! A.\nuse raft::B;\n// raft::C\nuse craft::D;\n", &[(2, "raft::")]);
        check("crates/onebox-replica/src/consensus/a.rs", "//! A.\nuse raft::B;\n", &[]);
    }

    #[test]
    fn links_to_missing_files_are_reported() {
        let page = "[a](here.md#b) [c](https://d.e) [f](#g)\n[h](gone.md)\n```\n[i](code)\n```\n";
        check("a.md", page, &[(2, "gone.md")]);
    }

    #[test]
    fn a_changed_an_added_and_a_removed_frozen_file_are_reported() {
        let findings = changed_files("1  a\n2  b\n3  c\n", "4  d\n1  a\n5  b\n");
        let starts: Vec<&str> = findings.iter().filter_map(|it| it.split(',').next()).collect();
        let expected =
            ["b: the file was changed", "c: the file was removed", "d: the file was added"];
        assert_eq!(starts, expected);
    }

    #[test]
    fn dependencies_and_their_table_must_match() {
        let manifest =
            "[workspace.dependencies]\na = { path = \"a\" }\nb = \"1\"\nc = \"1\"\n\n[x]\ny = 1\n";
        let page = "| dependency | purpose |\n| `b` | x |\n| `d` | x |\n";
        let findings = undocumented_dependencies(manifest, page);
        assert_eq!(findings.len(), 2, "{findings:?}");
        assert!(findings[0].ends_with(" c") && findings[1].ends_with(" d"), "{findings:?}");
    }
}
