//! Builds the bundle of a project: checks its schema, writes its types, and bundles its code.
//!
//! Invariant: the bundle depends on no path outside of the project, and a file is written only if
//! its content changes. The nodes of a local cluster build at the same time.

mod findings;
mod handle_check;
mod identifiers;
mod inputs;
mod missing_globals;
mod tools;
mod type_check;
mod types;
mod unit_tests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{env, fs};

use onebox_input::schema_lock::{fingerprints, has_open_layout, with_fingerprints};
use onebox_schema::SchemaError;
use onebox_schema::load::check_lock_files;

pub(crate) use self::findings::{check_built_ins, error_of_workflows};
pub(crate) use self::inputs::inputs;
pub(crate) use self::missing_globals::check_globals;
pub(crate) use self::tools::bundle_function;
pub(crate) use self::type_check::check_types;
use crate::bundle::{Bundle, SchemaSource};
use crate::engine::program::Program;
use crate::schema::LoadedSchema;
use crate::version::Version;

pub(crate) const LOCK: &str = "schema.lock";
const NO_SCHEMA: &str = "there is no .proto file here; run the command in the folder of a service, \
    or set ONEBOX_SERVICE to that folder or to a bundle";
const SEVERAL_SCHEMAS: &str =
    "the project has several .proto files; move the imported ones to the folder imports";

/// The service of a verb.
pub(crate) struct Project {
    /// `None` if the service comes from a bundle.
    pub(crate) folder: Option<PathBuf>,
    pub(crate) version: Arc<Version>,
    /// The statements in SQL that read whole tables.
    pub(crate) warnings: Vec<SchemaError>,
}

impl Project {
    /// Builds the project or reads the bundle that `ONEBOX_SERVICE` names. The default is `.`.
    pub(crate) fn open() -> Result<Project, String> {
        let path = location()?;
        if path.is_dir() {
            let mut warnings = Vec::new();
            let version = Version::load(&build(&path, &mut warnings)?.to_code()?)?;
            return Ok(Project { version, folder: Some(path), warnings });
        }
        let version =
            fs::read(&path).map_err(|it| it.to_string()).and_then(|code| Version::load(&code));
        let failed = |why| format!("cannot use {} from ONEBOX_SERVICE: {why}", path.display());
        Ok(Project { folder: None, version: version.map_err(failed)?, warnings: Vec::new() })
    }
}

/// Returns the folder or the bundle of the service.
pub(crate) fn location() -> Result<PathBuf, String> {
    let path = env::var_os("ONEBOX_SERVICE").filter(|it| !it.is_empty());
    path.map_or(Ok(".".into()), onebox_input::path::read)
}

fn build(folder: &Path, warnings: &mut Vec<SchemaError>) -> Result<Bundle, String> {
    let mut schema = read_schema(folder)?;
    let checked = schema.check().map_err(|errors| errors.to_string())?;
    *warnings = checked.check_sql().map_err(|errors| errors.to_string())?;
    let (lock, types) = (checked.lock.clone(), types::text(&checked.model)?);
    let is_current = schema.lock.replace(lock.clone()).is_some_and(|old| old == lock);
    let is_ci = env::var("CI").is_ok_and(|value| !matches!(&value[..], "" | "0" | "false"));
    if !is_current && is_ci {
        return Err(format!(
            "{LOCK} does not match the schema; run `onebox build` without the CI environment \
             variable, and commit the file"
        ));
    }
    // These writes create the folder of `locked`, which a fresh checkout lacks.
    write(&folder.join("generated/globals.d.ts"), include_str!("project/globals.d.ts"))?;
    write(&folder.join("generated/onebox.ts"), include_str!("project/onebox.ts"))?;
    check_lock_files(&folder.join(LOCK), &lock, &folder.join("generated/locked"))
        .map_err(|error| error.to_string())?;
    let loaded = LoadedSchema::of(&schema, Some(checked))?;
    if !is_ci {
        let committed = onebox_input::text::read(folder.join(LOCK)).unwrap_or_default();
        let committed = if has_open_layout(&lock) { "" } else { &committed };
        write(&folder.join(LOCK), &with_fingerprints(&lock, &fingerprints(committed)))?;
    }
    write(&folder.join("generated/schema.ts"), &types)?;
    write(&folder.join("generated/outside.ts"), include_str!("project/outside.ts"))?;
    let sources = files_in(&folder.join("src"))?;
    // esbuild would replace the bytes of another encoding without an error.
    let is_text = |path: &&PathBuf| {
        path.extension().is_some_and(|it| ["ts", "js", "json", "txt"].iter().any(|end| it == *end))
    };
    for path in sources.values().filter(is_text) {
        onebox_input::text::read(path).map_err(unreadable(path))?;
    }
    let files = unit_tests::service_files(folder, &sources)?;
    let (script, source_map) = tools::bundle(folder, files.into_iter(), loaded)?;
    let read =
        |(name, path): (String, PathBuf)| Ok((name, fs::read(&path).map_err(unreadable(&path))?));
    let web =
        files_in(&folder.join("web"))?.into_iter().map(read).collect::<Result<_, String>>()?;
    let lookups = Program::new(loaded, script.clone(), String::new()).record_lookups();
    Ok(Bundle { schema, script, source_map, web, runtimes: loaded.ancestry.runtimes(), lookups })
}

fn read_schema(folder: &Path) -> Result<SchemaSource, String> {
    let own =
        Vec::from_iter(entries(folder)?.into_iter().filter(|(name, _)| name.ends_with(".proto")));
    let main = match &own[..] {
        _ if folder.join("Cargo.toml").exists() && !folder.join("package.json").exists() => {
            return Err("this is a Rust project; run the verb with `cargo run -- VERB`".to_owned());
        }
        [(main, _)] => main.clone(),
        [] => return Err(NO_SCHEMA.to_owned()),
        [..] => return Err(SEVERAL_SCHEMAS.to_owned()),
    };
    let text = |path: &Path| onebox_input::text::read(path).map_err(unreadable(path));
    let all = files_in(&folder.join("imports"))?
        .into_iter()
        .filter(|(name, _)| name.ends_with(".proto"))
        .chain(own);
    let files = all.map(|(name, path)| Ok((name, text(&path)?))).collect::<Result<_, String>>()?;
    let lock = folder.join(LOCK).exists().then(|| text(&folder.join(LOCK))).transpose()?;
    // The specs write the fingerprints, which must not change the id of the bundle.
    let lock = lock.map(|lock| with_fingerprints(&lock, ""));
    Ok(SchemaSource { main, files, lock })
}

/// Returns the files below a folder that may be missing, by their relative paths.
fn files_in(folder: &Path) -> Result<BTreeMap<String, PathBuf>, String> {
    let mut files = BTreeMap::new();
    for (name, path) in if folder.exists() { entries(folder)? } else { BTreeMap::new() } {
        if path.is_dir() {
            files.extend(
                files_in(&path)?.into_iter().map(|(inner, path)| (format!("{name}/{inner}"), path)),
            );
        } else {
            files.insert(name, path);
        }
    }
    Ok(files)
}

/// Lists a folder, without hidden files and the copies of editors.
fn entries(folder: &Path) -> Result<BTreeMap<String, PathBuf>, String> {
    let all: Vec<_> =
        fs::read_dir(folder).and_then(Iterator::collect).map_err(unreadable(folder))?;
    let all = all.iter().map(|it| (it.file_name().to_string_lossy().into_owned(), it.path()));
    Ok(all.filter(|(name, _)| !name.starts_with(['.', '#']) && !name.ends_with('~')).collect())
}

fn unreadable(path: &Path) -> impl Fn(std::io::Error) -> String {
    move |error| format!("cannot read {}: {error}", path.display())
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    if onebox_input::text::read(path).is_ok_and(|old| old == text) {
        return Ok(());
    }
    let temporary = path.with_file_name(format!(".onebox-{}", std::process::id()));
    path.parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(&temporary, text))
        .and_then(|()| fs::rename(&temporary, path))
        .map_err(|error| format!("cannot write {}: {error}", path.display()))
}
