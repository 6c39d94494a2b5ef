//! Watches the files of a project that can change the build.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use notify::{EventKind, RecommendedWatcher, RecursiveMode, Watcher as _};

use super::{DATA, Event};

/// Files and folders that a build or the running service writes.
const WRITTEN: &[&str] =
    &[DATA, "target", "cluster-data", "Cargo.lock", "schema.lock", "generated", "node_modules"];

/// Sends [`Event::Changed`] while it exists.
pub(super) struct Watcher {
    watcher: RecommendedWatcher,
    inputs: Arc<Mutex<Inputs>>,
}

struct Inputs {
    root: PathBuf,
    /// Files, and folders with all their content.
    paths: BTreeSet<PathBuf>,
    /// A failed build may need a file that it has not read.
    has_failed: bool,
}

impl Watcher {
    pub(super) fn start(root: &Path, events: Sender<Event>) -> Result<Watcher, String> {
        let failed = |error: notify::Error| format!("cannot watch the files: {error}");
        let root = root.canonicalize().map_err(|error| error.to_string())?;
        let inputs = Inputs { root: root.clone(), paths: BTreeSet::new(), has_failed: false };
        let inputs = Arc::new(Mutex::new(inputs));
        let current = Arc::clone(&inputs);
        let watcher = notify::recommended_watcher(move |event: notify::Result<notify::Event>| {
            // An error means that changes may have been lost.
            let is_relevant = event.map_or(true, |event| {
                !matches!(event.kind, EventKind::Access(_))
                    && event.paths.iter().any(|path| lock(&current).contain(path))
            });
            if is_relevant {
                // The command has ended if nobody receives the event.
                let _ = events.send(Event::Changed);
            }
        });
        let mut watcher = watcher.map_err(failed)?;
        watcher.watch(&root, RecursiveMode::NonRecursive).map_err(failed)?;
        Ok(Watcher { watcher, inputs })
    }

    /// Also watches these absolute paths.
    pub(super) fn add(&mut self, paths: &BTreeSet<PathBuf>) {
        lock(&self.inputs).paths.extend(paths.iter().cloned());
        // Editors replace a file, which would end a watch of the file itself.
        let parents = BTreeSet::from_iter(paths.iter().filter_map(|it| it.parent()));
        let parents = parents.into_iter().map(|it| (it, RecursiveMode::NonRecursive));
        let folders = paths.iter().map(|it| (&**it, RecursiveMode::Recursive));
        for (folder, mode) in parents.chain(folders).filter(|it| it.0.is_dir()) {
            self.watch(folder, mode);
        }
    }

    /// A file that the last build has missed can appear in any folder of the project.
    pub(super) fn widen_after_failure(&mut self) {
        if lock(&self.inputs).has_failed {
            for folder in self.source_folders() {
                self.watch(&folder, RecursiveMode::Recursive);
            }
        }
    }

    fn watch(&mut self, folder: &Path, mode: RecursiveMode) {
        if let Err(error) = self.watcher.watch(folder, mode) {
            super::print(&format!("cannot watch {}: {error}", folder.display()));
        }
    }

    fn source_folders(&self) -> Vec<PathBuf> {
        let root = lock(&self.inputs).root.clone();
        let entries = fs::read_dir(&root).into_iter().flatten().flatten().map(|it| it.path());
        entries.filter(|it| it.is_dir() && is_source(&root, it)).collect()
    }

    /// Ends a build that has read these paths. After a failure, the earlier paths stay.
    pub(super) fn finish(&mut self, paths: BTreeSet<PathBuf>, has_failed: bool) {
        self.add(&paths);
        let mut inputs = lock(&self.inputs);
        inputs.has_failed = has_failed;
        if !has_failed {
            inputs.paths = paths;
        }
        drop(inputs);
        self.widen_after_failure();
    }

    /// Returns the inputs of cargo, which lists the sources of a binary in a file beside it. Without
    /// a binary, each folder of the project may have some.
    pub(super) fn inputs_of_cargo(&self, binary: Option<&Path>) -> BTreeSet<PathBuf> {
        let root = lock(&self.inputs).root.clone();
        let mut paths = BTreeSet::from(["Cargo.toml", "build.rs", "src"].map(|it| root.join(it)));
        let rule = binary.and_then(|it| fs::read_to_string(it.with_extension("d")).ok());
        if let Some(rule) = rule {
            let target = binary.and_then(|it| it.parent()?.canonicalize().ok());
            let sources = prerequisites(&rule).into_iter().filter_map(|it| it.canonicalize().ok());
            paths.extend(sources.filter(|it| {
                (is_source(&root, it) || !it.starts_with(&root))
                    && !root.starts_with(it)
                    && !target.as_ref().is_some_and(|target| it.starts_with(target))
            }));
        } else {
            paths.extend(self.source_folders());
        }
        paths
    }
}

impl Inputs {
    fn contain(&self, path: &Path) -> bool {
        let ends_in =
            |ends: &[&str]| path.extension().is_some_and(|it| ends.iter().any(|end| it == *end));
        if let Some(input) = path.ancestors().find(|it| self.paths.contains(*it)) {
            return !path.strip_prefix(input).is_ok_and(is_temporary);
        }
        let is_own = is_source(&self.root, path);
        (is_own && ends_in(&["proto"]))
            || (self.has_failed && is_own && path.is_dir())
            || (self.has_failed
                && (is_own || !path.starts_with(&self.root))
                && ends_in(&["ts", "tsx", "mts", "js", "mjs", "cjs", "json", "rs", "toml"]))
    }
}

fn lock(inputs: &Mutex<Inputs>) -> MutexGuard<'_, Inputs> {
    inputs.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Reads a rule of make.
fn prerequisites(rule: &str) -> Vec<PathBuf> {
    let words = rule.replace("\\ ", "\0");
    words.split_whitespace().skip(1).map(|word| word.replace('\0', " ").into()).collect()
}

fn is_temporary(path: &Path) -> bool {
    let mut names = path.iter().filter_map(OsStr::to_str);
    names.any(|name| name.starts_with(['.', '#']) || name.ends_with('~') || name == "4913")
}

/// Returns true if the file or folder belongs to the sources of the project.
fn is_source(root: &Path, path: &Path) -> bool {
    let Ok(inside) = path.strip_prefix(root) else { return false };
    inside.iter().next().is_some_and(|first| !WRITTEN.iter().any(|it| first == *it))
        && !is_temporary(inside)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_inputs_cause_a_build() {
        let root = PathBuf::from("/repo/shop");
        let paths = prerequisites("/a\\ b: /repo/shop/src /repo/our\\ code/price.ts\n");
        let mut inputs = Inputs { root, paths: BTreeSet::from_iter(paths), has_failed: false };
        for (path, after_success, after_failure) in [
            ("shop/src/new/a.ts", true, true),
            ("shop/other.proto", true, true),
            ("our code/price.ts", true, true),
            ("our code/missing.ts", false, true),
            ("shop/src/.a.ts.swp", false, false),
            ("shop/dev.log", false, false),
            ("shop/generated/schema.ts", false, false),
        ] {
            for (has_failed, expected) in [(false, after_success), (true, after_failure)] {
                inputs.has_failed = has_failed;
                assert_eq!(inputs.contain(&Path::new("/repo").join(path)), expected, "{path}");
            }
        }
    }

    #[test]
    fn only_sources_cause_a_build() {
        let root = Path::new("/work/lockers");
        for source in ["src/lib.rs", "lockers.proto", "Cargo.toml", "tests/data/a.txt"] {
            assert!(is_source(root, &root.join(source)), "{source}");
        }
        for other in [
            "data/node",
            "target/debug/lockers",
            "schema.lock",
            ".git/HEAD",
            "src/.lib.rs.swp",
            "src/lib.rs~",
            "",
        ] {
            assert!(!is_source(root, &root.join(other)), "{other}");
        }
    }
}
