//! Watches the files of a project that can change the build.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::Sender;

use notify::{EventKind, RecommendedWatcher, RecursiveMode, Watcher as _};

use super::{DATA, Event};

/// Files and folders that a build or the running service writes.
const WRITTEN: [&str; 8] = [
    DATA,
    "target",
    "cluster-data",
    "Cargo.lock",
    "schema.lock",
    "apply.lock",
    "generated",
    "node_modules",
];

/// Sends [`Event::Changed`] while it exists.
pub(super) struct Watcher {
    root: PathBuf,
    watcher: RecommendedWatcher,
    folders: BTreeSet<PathBuf>,
}

impl Watcher {
    pub(super) fn start(root: &Path, events: Sender<Event>) -> Result<Watcher, String> {
        let failed = |error: notify::Error| format!("cannot watch the files: {error}");
        let root = std::path::absolute(root).map_err(|error| error.to_string())?;
        let folder = root.clone();
        let watcher = notify::recommended_watcher(move |event: notify::Result<notify::Event>| {
            // An error means that changes may have been lost.
            let is_relevant = event.map_or(true, |event| {
                !matches!(event.kind, EventKind::Access(_))
                    && event.paths.iter().any(|path| is_source(&folder, path))
            });
            if is_relevant {
                // The command has ended if nobody receives the event.
                let _ = events.send(Event::Changed);
            }
        });
        let mut watcher = watcher.map_err(failed)?;
        watcher.watch(&root, RecursiveMode::NonRecursive).map_err(failed)?;
        Ok(Watcher { root, watcher, folders: BTreeSet::new() })
    }

    /// Watches folders that were created since the last call. The folder `target` has too many
    /// subfolders to watch.
    pub(super) fn add_new_folders(&mut self) {
        let entries = fs::read_dir(&self.root).into_iter().flatten().flatten();
        for path in entries.map(|entry| entry.path()) {
            if path.is_dir()
                && is_source(&self.root, &path)
                && !self.folders.contains(&path)
                && self.watcher.watch(&path, RecursiveMode::Recursive).is_ok()
            {
                self.folders.insert(path);
            }
        }
    }
}

/// Returns true if the file or folder belongs to the sources of the project.
fn is_source(root: &Path, path: &Path) -> bool {
    let Ok(inside) = path.strip_prefix(root) else { return false };
    let names: Vec<&str> = inside.iter().filter_map(OsStr::to_str).collect();
    let is_temporary = |name: &str| name.starts_with('.') || name.ends_with('~') || name == "4913";
    names.first().is_some_and(|first| !WRITTEN.contains(first))
        && !names.iter().any(|name| is_temporary(name))
}

#[cfg(test)]
mod tests {
    use super::*;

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
