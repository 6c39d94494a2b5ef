//! Finds, reads and replaces the files of a project.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use onebox_input::text::{self, BYTE_ORDER_MARK};

use super::{Language, SchemaFiles, tokens};
use crate::SchemaError;
use crate::build::failed;

/// Returns the schemas whose paths the build script of a Rust project contains.
pub fn rust_schemas(folder: &Path) -> Result<Vec<SchemaFiles>, SchemaError> {
    let script = folder.join("build.rs");
    let code = read(&script)?;
    let literals = tokens::split(&code).into_iter();
    let literals = literals.filter_map(|it| it.text.strip_prefix('"')?.strip_suffix('"'));
    let paths = BTreeSet::from_iter(literals.map(|it| folder.join(it)));
    let imports = Vec::from_iter(paths.iter().filter(|it| it.is_dir()).cloned());
    let protos = paths.into_iter().filter(|path| {
        path.extension().is_some_and(|it| it == "proto")
            && path.with_file_name(crate::build::LOCK_NAME).exists()
    });
    let schemas = Vec::from_iter(protos.map(|proto| SchemaFiles {
        language: Language::Rust,
        proto,
        imports: imports.clone(),
        sources: folder.join("src"),
    }));
    if schemas.is_empty() {
        let message = "the file names no .proto file with a schema.lock; pass the path to \
                       `onebox_schema::build` as a literal, and build the project once";
        return Err(SchemaError::of_file(script.display(), message));
    }
    Ok(schemas)
}

/// Returns the source files below a folder that may be missing.
pub(super) fn code_in(folder: &Path) -> Result<Vec<PathBuf>, SchemaError> {
    let mut files = Vec::new();
    if !folder.exists() {
        return Ok(files);
    }
    let unreadable = |error: io::Error| failed("read", folder, &error);
    for entry in fs::read_dir(folder).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        let path = entry.path();
        if entry.file_name().to_string_lossy().starts_with('.') {
            continue;
        }
        if path.is_dir() {
            files.extend(code_in(&path)?);
        } else if path.extension().is_some_and(|it| it == "rs" || it == "ts" || it == "js") {
            files.push(path);
        }
    }
    Ok(files)
}

pub(super) fn read(path: &Path) -> Result<String, SchemaError> {
    text::read(path).map_err(|error| failed("read", path, &error))
}

/// Replaces the text of a file atomically. Its encoding, its line ends and a link to it stay.
pub(super) fn replace(path: &Path, text: &str) -> Result<(), SchemaError> {
    if read(path)? == text {
        return Ok(());
    }
    let write = || -> io::Result<()> {
        let path = path.canonicalize()?;
        let temporary = path.with_file_name(format!(".onebox-{}", std::process::id()));
        let mut file = File::create(&temporary)?;
        file.write_all(&encode_like(&fs::read(&path)?, text))?;
        file.set_permissions(path.metadata()?.permissions())?;
        file.sync_all()?;
        fs::rename(temporary, path)
    };
    write().map_err(|error| failed("write", path, &error))
}

fn encode_like(old: &[u8], text: &str) -> Vec<u8> {
    let text = if old.contains(&b'\r') { text.replace('\n', "\r\n") } else { text.to_owned() };
    let marked = format!("\u{feff}{text}");
    match old {
        [0xff, 0xfe, ..] => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        [0xfe, 0xff, ..] => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        _ if old.starts_with(BYTE_ORDER_MARK) => marked.into_bytes(),
        _ => text.into_bytes(),
    }
}
