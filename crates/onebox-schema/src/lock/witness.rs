//! Notices the deletion of a lock that no build can restore.

use std::fs;
use std::path::Path;

use onebox_input::schema_lock::{EDITION, number};

use crate::SchemaError;
use crate::build::write;
use crate::legacy::older_projects;

/// Rejects a deleted lock, and the further locks of an older project.
///
/// `next` is the text that the build is about to write to `lock`. The file `witness` is an output
/// of the build, which exists while the schema is released or upgraded.
pub fn check_lock_files(lock: &Path, next: &str, witness: &Path) -> Result<(), SchemaError> {
    older_projects::check_files_beside(lock)?;
    if !lock.exists() && witness.exists() {
        let message = format!(
            "the file is missing, but {} shows that the schema is released or upgraded; restore \
             the committed file",
            witness.display()
        );
        return Err(SchemaError::of_file(lock.display(), message));
    }
    if number(next, EDITION) > Some(1) || number(next, "released ").is_some() {
        return write(witness, b"");
    }
    // The file exists only after the checkout of an older commit, or in a new draft.
    let _ = fs::remove_file(witness);
    Ok(())
}
