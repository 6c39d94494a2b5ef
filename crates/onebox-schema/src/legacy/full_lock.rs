//! Gives a released lock of the first format the protection of the current one.
//!
//! Such a lock must stay unchanged until the schema changes, and cannot show a change of a route or
//! of a query. The first build therefore keeps the full lock in its output folder. Later builds
//! check the schema against that copy, and the first change moves the copy into `schema.lock`.

use std::fs;
use std::path::Path;

use super::first_format;
use crate::build::{LOCK_NAME, write};
use crate::{Compiled, SchemaError, SchemaErrors};

/// The file with the committed lock, followed by its full form.
const FILE: &str = "onebox.full.lock";

/// Compiles a schema against the lock `committed`, or against its full form in the folder `out`.
pub(crate) fn compile(
    compile: impl Fn(Option<&str>) -> Result<Compiled, SchemaErrors>,
    committed: &str,
    out: &Path,
) -> Result<Compiled, SchemaErrors> {
    if !first_format::is_released(committed) {
        return compile(Some(committed));
    }
    let (path, key) = (out.join(FILE), format!("{committed}\0"));
    let kept = fs::read_to_string(&path).unwrap_or_default();
    let alone = compile(Some(committed));
    let Some(full) = kept.strip_prefix(&key) else {
        if alone.as_ref().is_ok_and(|compiled| compiled.lock == committed) {
            let full = compile(Some(&format!("{committed}\n{}", first_format::UPGRADE)))?.lock;
            write(&path, format!("{key}{full}").as_bytes())?;
        }
        return alone;
    };
    match compile(Some(full)) {
        Ok(compiled) if compiled.lock == full => alone,
        Err(mut errors) if alone.is_ok() => {
            errors.errors.push(SchemaError {
                file: LOCK_NAME.to_owned(),
                line: 0,
                message: format!(
                    "the file lacks these parts of the release, so the build took them from an \
                     earlier build; if that build had another schema than the release, delete {}",
                    path.display()
                ),
            });
            Err(errors)
        }
        result => result,
    }
}
