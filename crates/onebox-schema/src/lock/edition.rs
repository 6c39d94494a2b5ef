//! Compares the edition of a schema with its lock, and with the files beside the lock.
//!
//! Invariant: only a new draft and `onebox upgrade` select the edition of a version of `apply`.

use std::fs;
use std::path::Path;

use onebox_input::schema_lock::{EDITION, number};

use super::Lock;
use crate::build::{LOCK_NAME, write};
use crate::declaration::Declaration;
use crate::model::{Edition, Model};
use crate::{SchemaError, options};

/// The further locks of edition 2026.
pub(crate) const APPLY_LOCK: &str = "apply.lock";
pub(crate) const RUNTIME_LOCK: &str = "runtime.lock";

/// Rejects an edit of the schema that would change the edition of a version of `apply`.
pub(crate) fn check(old: &Lock, model: &Model) -> Result<(), SchemaError> {
    let is_new_draft = old.newest_version == 0 && old.methods.is_empty();
    let message = match (old.edition_since_version, model.edition) {
        (None, Edition::E2027) if !is_new_draft => format!(
            "{LOCK_NAME} has edition 2026, on which stored data can depend; undo the edit of \
             `edition`, and run `onebox upgrade`"
        ),
        (Some(_), Edition::E2026) => format!(
            "{LOCK_NAME} has edition 2027, on which stored data can depend; add `edition: 2027` to \
             the option (onebox.service), or repeat `onebox upgrade` if it was interrupted"
        ),
        (Some(since), Edition::E2027) if since > model.versions.1 => format!(
            "edition 2027 begins with version {since} of apply; set newest_version to {since} or \
             more"
        ),
        _ => return Ok(()),
    };
    Err(model.service.option_error(options::SERVICE, message))
}

/// Rejects leftover locks of edition 2026, and a deleted lock that no build can restore.
///
/// `next` is the text that the build is about to write to `lock`. The file `witness` is an output
/// of the build, which exists while the schema is released or upgraded.
pub fn check_lock_files(lock: &Path, next: &str, witness: &Path) -> Result<(), SchemaError> {
    let Some(since) = number(next, EDITION) else { return Ok(()) };
    let leftovers = [APPLY_LOCK, RUNTIME_LOCK].map(|name| lock.with_file_name(name));
    if let Some(leftover) = leftovers.iter().find(|it| it.exists()) {
        let message = "edition 2027 does not read this file; run `onebox upgrade`, which moves it \
                       into schema.lock";
        return Err(SchemaError::of_file(leftover.display(), message));
    }
    if !lock.exists() && witness.exists() {
        let message = format!(
            "the file is missing, but {} shows that the schema is released or upgraded; restore \
             the committed file",
            witness.display()
        );
        return Err(SchemaError::of_file(lock.display(), message));
    }
    if since > 1 || number(next, "released ").is_some() {
        return write(witness, b"");
    }
    // The file exists only after the checkout of an older commit, or in a new draft.
    let _ = fs::remove_file(witness);
    Ok(())
}
