//! `function init`: writes the guest library, the bindings of the schema and a first function.

use std::path::PathBuf;

use onebox_service::Schema;

use crate::values;

/// Creates the folder of a function, or updates its generated files
#[derive(clap::Args)]
pub(super) struct Args {
    /// The folder. Its name is also the name of the module
    #[arg(value_name = "DIR", value_parser = values::path())]
    folder: PathBuf,
    /// The language of the function
    #[arg(long, value_parser = ["c", "assemblyscript", "rust"])]
    language: String,
    /// A method that the module implements; can be repeated
    #[arg(long, value_delimiter = ',', value_parser = values::item())]
    method: Vec<String>,
    /// Creates a batch function for `function run`
    #[arg(long, conflicts_with = "method")]
    batch: bool,
}

#[cfg(not(feature = "functions"))]
pub(super) fn run(_: &Schema, _: &Args) -> Result<(), String> {
    Err(onebox_service::function::NO_RUNTIME.to_owned())
}

#[cfg(feature = "functions")]
pub(super) fn run(schema: &Schema, arguments: &Args) -> Result<(), String> {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use onebox_guest::{File, Language};

    let folder = &arguments.folder;
    let language = match arguments.language.as_str() {
        "c" => Language::C,
        "rust" => Language::Rust,
        _ => Language::AssemblyScript,
    };
    let absolute = std::path::absolute(folder).unwrap_or_default();
    let name = absolute.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let entry = entry(schema, arguments)?;
    let files = onebox_guest::files(schema.descriptors, schema.service, language, &entry, name)?;
    let mut out = String::new();
    for File { path, text, is_generated, is_executable } in files {
        let path = folder.join(path);
        if path.exists() && !is_generated {
            out += &format!("kept  {}\n", path.display());
            continue;
        }
        let mode = fs::Permissions::from_mode(if is_executable { 0o755 } else { 0o644 });
        fs::create_dir_all(path.parent().unwrap_or(folder))
            .and_then(|()| fs::write(&path, text))
            .and_then(|()| fs::set_permissions(&path, mode))
            .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        let note = if is_generated { " (generated; do not edit)" } else { "" };
        out += &format!("wrote {}{note}\n", path.display());
    }
    let folder = folder.display();
    crate::terminal::print(&format!("{out}`{folder}/build` builds {folder}/{name}.wasm\n"))
}

#[cfg(feature = "functions")]
fn entry(schema: &Schema, arguments: &Args) -> Result<onebox_guest::Entry, String> {
    if arguments.batch {
        return Ok(onebox_guest::Entry::Batch);
    }
    onebox_service::function::runtime(schema)?;
    let functions = schema.methods.iter().filter(|method| method.function.is_some());
    let functions = Vec::from_iter(functions.map(|method| method.name));
    let mut methods = Vec::from_iter(&arguments.method);
    methods.sort();
    methods.dedup();
    if methods.is_empty() || !methods.iter().all(|method| functions.contains(&method.as_str())) {
        return Err(format!(
            "choose --batch, or --method with a method that has the option `function`: {}",
            functions.join(", ")
        ));
    }
    Ok(onebox_guest::Entry::Methods(methods.into_iter().cloned().collect()))
}
