//! Collects the licenses of the code in a release's binaries.
//!
//! The manifest of a crate does not state the license of a C library that the crate bundles, such
//! as librdkafka or QuickJS. This module therefore copies all license files in each crate.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Outcome, SELECTION, output};
use crate::cargo;

const FILE_PREFIXES: [&str; 5] = ["copying", "copyright", "licen", "notice", "unlicense"];
const INTRODUCTION: &str = "\
Third-party notices of onebox

The binaries contain these packages, or were built with them. Their license files follow the list,
with those of the C and C++ libraries that they bundle. For a package without such a file, the
standard text of the named license applies. Where a package offers a choice, onebox does not choose
the GPL. SQLite is in the public domain. On Linux, the binaries contain parts of libstdc++, under
the GCC Runtime Library Exception 3.1. RUST-NOTICES.html covers the standard library of Rust.

";

/// Writes the notices for the platform `host` into a folder.
pub(super) fn write(folder: &Path, host: &str) -> Outcome {
    // The sources of OpenSSL and Luau are dependencies of build scripts.
    let tree = ["tree", "--edges=normal,build", "--prefix=none", "--format={p}|{l}|{r}|"];
    let tree = output(cargo().args(tree).args(SELECTION).arg("--color=never"))?;
    let sources = source_folders(host)?;
    let mut notices = INTRODUCTION.to_owned();
    let mut files_by_text = BTreeMap::<String, BTreeSet<String>>::new();
    for line in BTreeSet::from_iter(tree.lines().map(|line| line.trim_end_matches(" (*)"))) {
        let [package, license, url, _] = Vec::from_iter(line.split('|'))[..] else { continue };
        // Our own crates have a path.
        if package.contains(" (/") {
            continue;
        }
        let name = package.trim_end_matches(" (proc-macro)").replace(" v", "-");
        let source = sources.iter().find(|folder| folder.ends_with(&name));
        let source = source.ok_or_else(|| format!("cargo names no folder for {name}"))?;
        writeln!(notices, "{name}: {license} {url}")?;
        let mut own = BTreeMap::new();
        collect(source, &name, &mut own)?;
        if own.is_empty() {
            writeln!(
                notices,
                "    Copyright {}",
                authors(source)?.unwrap_or("its authors".into())
            )?;
        }
        for (text, files) in own {
            files_by_text.entry(text).or_default().extend(files);
        }
    }
    for (text, files) in files_by_text {
        writeln!(notices, "\n{}\n{}\n\n{text}", "=".repeat(100), Vec::from_iter(files).join("\n"))?;
    }
    fs::write(folder.join("THIRD-PARTY-NOTICES.txt"), notices)?;

    let sysroot = output(Command::new("rustc").args(["--print", "sysroot"]))?;
    let of_rust = Path::new(sysroot.trim()).join("share/doc/rust/COPYRIGHT-library.html");
    fs::copy(&of_rust, folder.join("RUST-NOTICES.html")).map_err(|error| {
        format!("cannot copy {}: {error}; use rustup's Rust", of_rust.display())
    })?;
    Ok(())
}

/// Returns the authors that the manifest of a package names.
fn authors(folder: &Path) -> Outcome<Option<String>> {
    let manifest = fs::read_to_string(folder.join("Cargo.toml"))?;
    let list = manifest.split_once("\nauthors = [").and_then(|(_, rest)| rest.split_once(']'));
    let names =
        Vec::from_iter(list.iter().flat_map(|(list, _)| list.split('"').skip(1).step_by(2)));
    Ok((!names.is_empty()).then(|| names.join(", ")))
}

fn source_folders(host: &str) -> Outcome<Vec<PathBuf>> {
    let arguments = ["metadata", "--locked", "--all-features", "--format-version=1"];
    let json = output(cargo().args(arguments).args(["--filter-platform", host]))?;
    let values = json.split("\"manifest_path\":\"").skip(1);
    Ok(values.filter_map(|it| it.split("/Cargo.toml\"").next()).map(PathBuf::from).collect())
}

/// Adds the license files below a folder, which the notices call `label`.
fn collect(
    folder: &Path,
    label: &str,
    files_by_text: &mut BTreeMap<String, BTreeSet<String>>,
) -> Outcome {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let label = format!("{label}/{}", entry.file_name().display());
        let has_prefix = |prefix: &&str| label.to_lowercase().contains(&format!("/{prefix}"));
        if entry.file_type()?.is_dir() {
            collect(&entry.path(), &label, files_by_text)?;
        } else if FILE_PREFIXES.iter().any(has_prefix) {
            let text = String::from_utf8_lossy(&fs::read(entry.path())?).trim().to_owned();
            files_by_text.entry(text).or_default().insert(label);
        }
    }
    Ok(())
}
