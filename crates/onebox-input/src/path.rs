//! Reads paths that no shell has expanded: those in settings, and after `--flag=`.
//!
//! Invariant: a path is refused if its literal name holds data and means another folder. Releases up
//! to e124071 took every path literally, so a node would start on an empty folder.

use std::path::{Path, PathBuf};

/// Reads a path, in which `~` is the home folder.
///
/// # Errors
/// The path begins with something else that only a shell expands, or its literal name holds data.
pub fn read(text: impl AsRef<Path>) -> Result<PathBuf, String> {
    expand(text.as_ref(), Path::new(""), std::env::home_dir())
}

/// Returns true for a file, and for a folder that is not empty.
pub fn holds_data(path: &Path) -> bool {
    path.read_dir().map_or_else(|_| path.exists(), |mut entries| entries.next().is_some())
}

/// `current` is the folder in which a relative path begins.
fn expand(path: &Path, current: &Path, home: Option<PathBuf>) -> Result<PathBuf, String> {
    let first = path.iter().next().unwrap_or_default().to_string_lossy();
    if !first.starts_with(['~', '$']) {
        return Ok(path.to_owned());
    }
    let literal = Path::new(".").join(path);
    match (path.strip_prefix("~"), home) {
        _ if holds_data(&current.join(path)) => Err(format!(
            "{path:?} is ambiguous, because {literal:?} holds data; write {literal:?} to use that \
             data, or else the whole path"
        )),
        (Ok(rest), Some(home)) => Ok(home.join(rest)),
        _ => Err(format!(
            "cannot expand {first} in {path:?}; write the whole path, or ./{first} for a folder \
             with this name"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tilde_is_the_home_folder_unless_the_literal_path_holds_data() {
        let current = tempfile::tempdir().unwrap();
        let read = |path: &str| expand(Path::new(path), current.path(), Some("/ann".into()));
        std::fs::create_dir_all(current.path().join("~/old/log")).unwrap();
        std::fs::create_dir_all(current.path().join("$HOME/old/log")).unwrap();
        assert_eq!(read("~/shop"), Ok("/ann/shop".into()));
        assert!(read("~/old").unwrap_err().contains(r#"write "./~/old" to use that data"#));
        assert!(read("$HOME/old").unwrap_err().contains(r#""./$HOME/old" holds data"#));
        for plain in ["", "./~/shop", "a/~", "/srv/$x"] {
            assert_eq!(read(plain), Ok(plain.into()));
        }
        assert!(read("$HOME/shop").unwrap_err().contains("cannot expand $HOME"));
        assert!(read("~bob/shop").unwrap_err().contains("cannot expand ~bob"));
    }
}
