//! Compiles a service's proto, at build time, into its typed tables, events, refusals, methods and
//! routes.
//!
//! An author's `build.rs` is one line: `fn main() { onebox_schema::build("inventory.proto") }`. An
//! invalid schema fails the build with `inventory.proto:LINE: message`, and nothing is generated.
//!
//! Reading order: [`compile`], `source` (files to descriptors), `model` (descriptors to a schema, and
//! its checks), `public_names` (the schema as the outside sees it), `generate` (the Rust code), `lock`
//! and `compatibility` (whether stored data and clients survive the new schema), `stored_parts`
//! (what a node checks for unreleased data). Only [`build`] depends on cargo and its environment.

use std::fmt;
use std::path::{Path, PathBuf};

use onebox_input::schema_lock;

use crate::compatibility::Rules;
use crate::load::{Checked, Deployment};
use crate::lock::{Lock, LockFile, layouts, storage};
use crate::model::Model;

mod build;
mod compatibility;
mod declaration;
mod generate;
mod legacy;
#[doc(hidden)]
pub mod load;
mod lock;
#[doc(hidden)]
pub mod model;
#[doc(hidden)]
pub mod options;
#[doc(hidden)]
pub mod public_names;
mod source;
mod sql;
mod stored_parts;
#[cfg(test)]
mod tests;

pub use build::{build, build_with_imports};

/// The result of compiling a schema.
#[derive(Debug)]
pub struct Compiled {
    /// The proto package, for example `inventory.v1`.
    pub package: String,
    /// The source code of the generated Rust module.
    pub rust: String,
    /// The encoded `FileDescriptorSet`, including imports, comments and custom options. It has the
    /// public names of the declarations.
    pub descriptors: Vec<u8>,
    /// The contents of `schema.lock` for this schema.
    pub lock: String,
    /// The proto files that were read, including imports.
    pub files: Vec<PathBuf>,
    /// The statements in SQL that read whole tables.
    pub warnings: Vec<SchemaError>,
}

/// An error in a schema: where it is, what is wrong and how to fix it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SchemaError {
    /// The proto file or `schema.lock`.
    pub file: String,
    /// The line number, starting at 1, or 0 if the error concerns the whole file.
    pub line: usize,
    /// What is wrong and how to fix it.
    pub message: String,
}

impl SchemaError {
    /// Creates an error that concerns a whole file.
    fn of_file(file: impl fmt::Display, message: impl Into<String>) -> SchemaError {
        SchemaError { file: file.to_string(), line: 0, message: message.into() }
    }
}

impl fmt::Display for SchemaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => write!(f, "{}: {}", self.file, self.message),
            line => write!(f, "{}:{line}: {}", self.file, self.message),
        }
    }
}

impl std::error::Error for SchemaError {}

/// All errors of a schema, in the order of their lines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SchemaErrors {
    /// At least one error.
    pub errors: Vec<SchemaError>,
    /// The schema is valid, but differs from `schema.lock` in a way that would make stored data
    /// unreadable, and it was never released. `onebox schema accept` then accepts the change.
    pub is_draft_change: bool,
}

impl From<SchemaError> for SchemaErrors {
    fn from(error: SchemaError) -> SchemaErrors {
        SchemaErrors::new(vec![error])
    }
}

impl SchemaErrors {
    fn new(mut errors: Vec<SchemaError>) -> SchemaErrors {
        errors.sort_by(|one, other| (&one.file, one.line).cmp(&(&other.file, other.line)));
        errors.dedup();
        SchemaErrors { errors, is_draft_change: false }
    }
}

impl fmt::Display for SchemaErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<String> = self.errors.iter().map(ToString::to_string).collect();
        f.write_str(&lines.join("\n"))?;
        if self.is_draft_change {
            write!(
                f,
                "\nThis schema was never released. If its data need not be kept, run `onebox schema \
                 accept`. A cluster with data refuses the schema afterwards. To keep the data, follow \
                 the advice above, or take schema.lock from the deployed commit. {}",
                onebox_input::error_tags::DRAFT_CHANGED
            )?;
        }
        Ok(())
    }
}

impl std::error::Error for SchemaErrors {}

/// Returns the value, or records the error.
fn keep<T>(result: Result<T, SchemaError>, errors: &mut Vec<SchemaError>) -> Option<T> {
    result.map_err(|error| errors.push(error)).ok()
}

/// Compiles the schema file `proto`. Searches imports in its folder, and then in `folders`.
///
/// `lock` is the contents of the committed `schema.lock`, if the file exists. A schema that could
/// not decode stored events, rows, requests or responses is rejected. After a release, so is a
/// schema that would break clients, readers of events, mirrors or scripts.
///
/// # Errors
/// All errors in the schema, or the syntax error that prevents their search.
pub fn compile(
    proto: &Path,
    folders: &[&str],
    lock: Option<&str>,
) -> Result<Compiled, SchemaErrors> {
    let (folder, name) = source::split(proto)?;
    let mut compiled = compile_sources(source::from_folders(folder.clone(), folders), &name, lock)?;
    let find = |name: &PathBuf| {
        let folders = std::iter::once(&*folder).chain(folders.iter().map(Path::new));
        folders.map(|folder| folder.join(name)).find(|path| path.is_file())
    };
    compiled.files = compiled.files.iter().filter_map(find).collect();
    Ok(compiled)
}

fn compile_sources(
    resolver: impl protox::file::FileResolver + 'static,
    name: &str,
    lock: Option<&str>,
) -> Result<Compiled, SchemaErrors> {
    let fingerprints = schema_lock::fingerprints(lock.unwrap_or_default());
    let Checked { sources, copies, model, public, mut descriptors, locked, lock, .. } =
        Checked::new(resolver, name, lock, Deployment::Build)?;
    if let Some(release) = &locked.release {
        compatibility::personal::check_new_marks(release, &locked.built, &public)?;
    }
    let warnings = sql::check(&public, &descriptors)?;
    descriptors.extend(stored_parts::encoded(&locked, public.versions.0));
    descriptors.extend(layouts::encoded(&locked, &model));
    let rust = generate::module(&model, &public, &copies, locked.built.draft)?;
    let fingerprints = if schema_lock::has_open_layout(&lock) { "" } else { &fingerprints };
    let lock = schema_lock::with_fingerprints(&lock, fingerprints);
    let package = model.package.clone();
    Ok(Compiled { package, rust, lock, descriptors, files: sources.files, warnings })
}

/// Returns the lock that follows `old`, and gives each table the id that this lock has for it.
fn next_lock(
    [model, public]: [&mut Model; 2],
    old: Option<&LockFile>,
    deployment: Deployment,
) -> Result<LockFile, SchemaError> {
    let Some(old) = old else {
        return Ok(LockFile { built: Lock::from_model(public), release: None });
    };
    let rules = Rules::of(deployment);
    let ids = storage::select(old, public, rules)?;
    storage::assign(model, &ids);
    storage::assign(public, &ids);
    let mut next = old.after_build(Lock::from_model(public));
    storage::keep_past(&old.built, &mut next.built, rules);
    storage::note_sources(&old.built, &mut next.built, model);
    if rules == Rules::Prepared {
        layouts::advance(old, &mut next.built);
    } else {
        storage::keep_changes(old, &mut next);
    }
    Ok(next)
}
