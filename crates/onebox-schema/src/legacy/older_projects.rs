//! Refuses to build a project from before edition 2027, whose code would change its meaning.

use std::path::Path;

use onebox_input::schema_lock::{UPGRADE, predates_edition};

use super::EDITION;
use crate::build::LOCK_NAME;
use crate::declaration::Declaration;
use crate::model::Packages;
use crate::{SchemaError, options};

const ADD_OPTION: &str = "add `option (onebox.service) = { edition: 2027 };` to the service";

/// An imported service needs no option, because its code does not run here.
pub(crate) fn check_editions(packages: &Packages) -> Result<(), SchemaError> {
    for model in packages.all() {
        let edition = options::service(&model.service).edition;
        if ![0, 2026, EDITION].contains(&edition) {
            let message = format!("onebox has no edition {edition}; write `edition: {EDITION}`");
            return Err(model.service.option_error(options::SERVICE, message));
        }
    }
    if !packages.own.predates_edition() {
        return Ok(());
    }
    let message = format!(
        "the service lacks `edition: {EDITION}`; in a new schema, {ADD_OPTION}; in an existing \
         project, {UPGRADE}"
    );
    Err(packages.own.service.option_error(options::SERVICE, message))
}

pub(crate) fn check_lock(lock: Option<&str>) -> Result<(), SchemaError> {
    if !lock.is_some_and(predates_edition) {
        return Ok(());
    }
    let message = format!(
        "the file is older than edition {EDITION}; in an existing project, leave the option \
         `edition` as it was, and {UPGRADE}; for a new schema without stored data, delete the file, \
         and {ADD_OPTION}"
    );
    Err(SchemaError::of_file(LOCK_NAME, message))
}

/// An interrupted upgrade, or the merge of an older branch, leaves one of these files.
pub(crate) fn check_files_beside(lock: &Path) -> Result<(), SchemaError> {
    let files = ["apply.lock", "runtime.lock"].map(|name| lock.with_file_name(name));
    files.iter().find(|file| file.exists()).map_or(Ok(()), |file| {
        let message =
            format!("the build does not read this file; to move it into {LOCK_NAME}, {UPGRADE}");
        Err(SchemaError::of_file(file.display(), message))
    })
}
