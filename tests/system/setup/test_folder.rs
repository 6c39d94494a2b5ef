//! A temporary directory for one test. It is kept if the test fails.

use std::fs;
use std::path::{Path, PathBuf};

pub(crate) struct TestFolder(PathBuf);

impl TestFolder {
    /// Creates an empty directory for the test `name`.
    pub(crate) fn new(name: &str) -> TestFolder {
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("system").join(name);
        if path.exists() {
            fs::remove_dir_all(&path).expect("the directory of an earlier run can be removed");
        }
        fs::create_dir_all(&path).expect("the directory of the test can be created");
        TestFolder(path)
    }

    pub(crate) fn join(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl Drop for TestFolder {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the failed test's folder is kept: {}", self.0.display());
        } else if let Err(error) = fs::remove_dir_all(&self.0) {
            eprintln!("cannot remove {}: {error}", self.0.display());
        }
    }
}

/// Returns the sorted names in a directory, or an empty list if it does not exist.
pub(crate) fn file_names(folder: &Path) -> Vec<String> {
    let Ok(entries) = fs::read_dir(folder) else { return Vec::new() };
    let mut names: Vec<String> = entries
        .map(|entry| {
            entry.expect("the directory can be listed").file_name().to_string_lossy().into_owned()
        })
        .collect();
    names.sort();
    names
}
