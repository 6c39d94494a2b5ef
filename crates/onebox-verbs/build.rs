//! Finds the commit that `--version` prints, and passes it as `ONEBOX_COMMIT`. The packages
//! `onebox-verbs` and `onebox-cli` share this file.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

fn main() {
    println!("cargo::rerun-if-changed=src");
    let commit = packaged_commit().or_else(checked_out_commit);
    println!("cargo::rustc-env=ONEBOX_COMMIT={}", commit.as_deref().unwrap_or("unknown"));
}

/// Reads the file in which `cargo package` records the origin of a package.
fn packaged_commit() -> Option<String> {
    let text = fs::read_to_string(".cargo_vcs_info.json").ok()?;
    let commit = text.split('"').skip_while(|word| *word != "sha1").nth(2)?;
    Some(describe(commit, text.contains("\"dirty\": true")))
}

/// Asks git. Returns `None` for a copy of this crate in the repository of another project.
fn checked_out_commit() -> Option<String> {
    git(&["ls-files", "--error-unmatch", ":/tests/released/README.md"])?;
    watch_sources();
    let changes = git(&["status", "--porcelain", "--untracked-files=no", "--", "..", ":/Cargo.*"])?;
    Some(describe(&git(&["rev-parse", "HEAD"])?, !changes.is_empty()))
}

/// A debug build of a service names the commit at the time when the verbs or their dependencies last
/// changed, because each commit, and each edit of another crate, would otherwise compile them again.
fn watch_sources() {
    let mut crates = BTreeSet::new();
    let mut paths = vec![PathBuf::from("../../Cargo.toml")];
    if env!("CARGO_PKG_NAME") == "onebox-cli" || env::var("PROFILE").as_deref() == Ok("release") {
        crates.extend(fs::read_dir("..").into_iter().flatten().flatten().map(|it| it.path()));
        let histories = ["logs/HEAD", "reftable"].map(|it| git(&["rev-parse", "--git-path", it]));
        paths.extend(histories.into_iter().flatten().map(PathBuf::from));
    } else {
        add_with_dependencies(env!("CARGO_PKG_NAME"), &mut crates);
    }
    paths.extend(crates.iter().map(|folder| folder.join("src")));
    for path in paths.iter().filter(|path| path.exists()) {
        println!("cargo::rerun-if-changed={}", path.display());
    }
}

/// Adds the folder of a crate, and the folders of the crates of onebox below it.
fn add_with_dependencies(name: &str, folders: &mut BTreeSet<PathBuf>) {
    let folder = Path::new("..").join(name);
    let Ok(manifest) = fs::read_to_string(folder.join("Cargo.toml")) else { return };
    if folders.insert(folder) {
        let section = manifest.lines().skip_while(|line| *line != "[dependencies]").skip(1);
        let lines = section.take_while(|line| !line.starts_with('['));
        let names = lines.filter_map(|line| line.split(['.', ' ']).next());
        for name in names.filter(|name| name.starts_with("onebox")) {
            add_with_dependencies(name, folders);
        }
    }
}

fn describe(commit: &str, is_modified: bool) -> String {
    if is_modified { format!("{commit}-modified") } else { commit.to_owned() }
}

fn git(arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    // A git hook sets these for the repository of its own project.
    git.env_remove("GIT_DIR").env_remove("GIT_INDEX_FILE");
    let output = git.arg("--no-optional-locks").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
