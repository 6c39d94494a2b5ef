//! The entry point for build scripts: reads the schema and `schema.lock`, writes the generated
//! files and prints instructions for cargo.

use std::path::{Path, PathBuf};
use std::{env, fs, io, process};

use crate::lock::witness::check_lock_files;
use crate::model::contract_rules;
use crate::{Compiled, SchemaError, SchemaErrors, compile, generate};

/// File name of the lock, in the folder of the proto file.
pub(crate) const LOCK_NAME: &str = "schema.lock";

/// Compiles the schema file `proto`, a path relative to the crate's folder. `onebox::schema!`
/// includes the generated code.
///
/// ```no_run
/// // In the function `main` of build.rs:
/// onebox_schema::build("inventory.proto");
/// ```
///
/// The function also maintains `schema.lock` in the same folder. This file describes the stored
/// data and the public names; commit it. The build creates it when it is missing and updates it
/// when the schema has changed. If the environment variable `CI` is set, a missing or outdated lock
/// is an error.
///
/// If the schema is invalid, the function prints all errors and exits the process with code 1.
pub fn build(proto: impl AsRef<Path>) {
    build_with_imports(proto, &[]);
}

/// Compiles a schema like [`build`]. Searches imported files beside `proto`, and then in `folders`,
/// which are relative to the crate's folder.
///
/// ```no_run
/// // orders.proto contains `import "inventory.proto";`.
/// onebox_schema::build_with_imports("orders.proto", &["../inventory"]);
/// ```
///
/// The messages of an imported service are in a module with the name of the service, for example
/// `inventory::ReserveRequest`. The crate needs no dependency on that service.
#[expect(
    clippy::disallowed_methods,
    reason = "a build script reports failure through its exit code"
)]
#[expect(clippy::print_stderr, reason = "cargo shows the stderr of a failed build script")]
pub fn build_with_imports(proto: impl AsRef<Path>, folders: &[&str]) {
    if let Err(error) = run(proto.as_ref(), folders) {
        eprintln!("{error}");
        process::exit(1);
    }
}

#[expect(clippy::print_stdout, reason = "cargo reads instructions from stdout")]
fn run(proto: &Path, folders: &[&str]) -> Result<(), SchemaErrors> {
    let lock_path = proto.with_file_name(LOCK_NAME);
    println!("cargo::rerun-if-changed={}", proto.display());
    println!("cargo::rerun-if-changed={}", lock_path.display());
    println!("cargo::rerun-if-env-changed=CI");
    let lock = read_lock(&lock_path)?;
    let out = out_folder()?;
    let compiled = compile(proto, folders, lock.as_deref())?;
    for file in &compiled.files {
        println!("cargo::rerun-if-changed={}", file.display());
    }
    for warning in contract_rules::warnings(&compiled.descriptors).iter().chain(&compiled.warnings)
    {
        println!("cargo::warning={warning}");
    }
    let witness = out.join(format!("onebox.{}.locked", compiled.package));
    check_lock_files(&lock_path, &compiled.lock, &witness)?;
    if lock.as_deref() != Some(&compiled.lock) {
        let warning = check_outdated(&lock_path, lock.is_some(), in_ci())?;
        write(&lock_path, compiled.lock.as_bytes())?;
        println!("cargo::warning={warning}");
    }
    write_generated(&compiled, &out)?;
    Ok(())
}

/// Returns the warning to print when the build creates or updates the lock. On CI, a missing or
/// outdated lock is an error, because nobody would commit the new lock.
fn check_outdated(lock_path: &Path, exists: bool, ci: bool) -> Result<String, SchemaError> {
    let file = lock_path.display().to_string();
    match (ci, exists) {
        (false, false) => Ok(format!(
            "created {file}; commit it, so that later builds can keep stored data readable"
        )),
        (false, true) => Ok(format!("updated {file}; commit it together with the schema change")),
        (true, _) => {
            let problem = if exists { "does not match the schema" } else { "does not exist" };
            let advice = "build once without the CI environment variable and commit the file";
            Err(SchemaError::of_file(file, format!("the file {problem}; {advice}")))
        }
    }
}

fn in_ci() -> bool {
    env::var("CI").is_ok_and(|value| !matches!(value.as_str(), "" | "0" | "false"))
}

fn read_lock(path: &Path) -> Result<Option<String>, SchemaError> {
    match onebox_input::text::read(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed("read", path, &error)),
    }
}

fn out_folder() -> Result<PathBuf, SchemaError> {
    let message = "OUT_DIR is not set; call `onebox_schema::build` from a build script";
    env::var_os("OUT_DIR")
        .map(PathBuf::from)
        .ok_or_else(|| SchemaError::of_file("build.rs", message))
}

fn write_generated(compiled: &Compiled, folder: &Path) -> Result<(), SchemaError> {
    write(&folder.join(format!("onebox.{}.rs", compiled.package)), compiled.rust.as_bytes())?;
    write(&folder.join(generate::descriptors_file(&compiled.package)), &compiled.descriptors)
}

/// Writes a file unless it already has this content, so that its modification time stays unchanged.
pub(crate) fn write(path: &Path, bytes: &[u8]) -> Result<(), SchemaError> {
    if fs::read(path).is_ok_and(|there| there == bytes) {
        return Ok(());
    }
    fs::write(path, bytes).map_err(|error| failed("write", path, &error))
}

fn failed(operation: &str, path: &Path, error: &io::Error) -> SchemaError {
    SchemaError::of_file(path.display(), format!("cannot {operation} the file: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_is_written_except_on_ci() {
        let message = |exists, ci| match check_outdated(Path::new("schema.lock"), exists, ci) {
            Ok(warning) => format!("warning: {warning}"),
            Err(error) => error.to_string(),
        };
        assert_eq!(
            message(false, false),
            "warning: created schema.lock; commit it, so that later builds can keep stored data \
             readable"
        );
        assert_eq!(
            message(true, false),
            "warning: updated schema.lock; commit it together with the schema change"
        );
        assert_eq!(
            message(false, true),
            "schema.lock: the file does not exist; build once without the CI environment variable \
             and commit the file"
        );
        assert_eq!(
            message(true, true),
            "schema.lock: the file does not match the schema; build once without the CI \
             environment variable and commit the file"
        );
    }
}
