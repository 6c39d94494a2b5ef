//! A temporary directory for one test. It is kept if the test fails.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A directory in `target/tmp`. Dropping the last clone removes it.
#[derive(Clone)]
pub struct TestFolder(Arc<PathBuf>);

impl TestFolder {
    /// Creates an empty directory for the test `name`.
    pub fn new(name: &str) -> TestFolder {
        let path = folder_of_executable().join(name);
        if path.exists() {
            fs::remove_dir_all(&path).expect("the directory of an earlier run can be removed");
        }
        fs::create_dir_all(&path).expect("the directory of the test can be created");
        TestFolder(Arc::new(path))
    }

    /// Returns the URL of a path in the directory, as the setting `archive` needs it.
    pub fn url(&self, name: &str) -> String {
        format!("file://{}", self.join(name).display())
    }

    /// Returns a path in the directory.
    pub fn join(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl Drop for TestFolder {
    fn drop(&mut self) {
        let Some(path) = Arc::get_mut(&mut self.0) else { return };
        if std::thread::panicking() {
            eprintln!("the failed test's folder is kept: {}", path.display());
        } else if let Err(error) = fs::remove_dir_all(path.as_path()) {
            eprintln!("cannot remove {}: {error}", path.display());
        }
    }
}

/// Returns `target/tmp/system` for the executable `target/debug/build/PACKAGE/HASH/out/system-HASH`.
/// Cargo sets no `CARGO_TARGET_TMPDIR` for a library.
fn folder_of_executable() -> PathBuf {
    let executable = std::env::current_exe().expect("the test has an executable");
    let target = executable.ancestors().nth(6).expect("the executable is in cargo's directory");
    let file = executable.file_name().unwrap_or_default().to_string_lossy();
    target.join("tmp").join(file.split('-').next().unwrap_or_default())
}

/// Returns the sorted names in a directory, or an empty list if it does not exist.
pub fn file_names(folder: &Path) -> Vec<String> {
    let Ok(entries) = fs::read_dir(folder) else { return Vec::new() };
    let mut names: Vec<String> = entries
        .map(|entry| {
            entry.expect("the directory can be listed").file_name().to_string_lossy().into_owned()
        })
        .collect();
    names.sort();
    names
}
