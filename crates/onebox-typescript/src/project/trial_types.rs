//! Runs tsc with another text in place of `generated/schema.ts`.
//!
//! Invariant: the files of the project stay as they are, because editors and other verbs read them.

use std::path::Path;
use std::{fs, io};

use onebox_schema::model::Model;
use regex_lite::Regex;
use serde_json::json;

use super::{read_schema, tools};

/// The first line of an error of tsc.
pub(super) struct Diagnostic {
    /// Relative to the project.
    pub(super) file: String,
    /// From 1.
    pub(super) line: usize,
    /// From 1, in units of UTF-16.
    pub(super) column: usize,
    /// The number after `TS`.
    pub(super) code: u32,
    pub(super) message: String,
}

pub(super) fn read_model(folder: &Path) -> io::Result<Model> {
    let checked = read_schema(folder).map_err(io::Error::other)?.check();
    Ok(checked.map_err(|errors| io::Error::other(errors.to_string()))?.model)
}

/// Returns the errors in the project's own files. Fails if there are only other errors.
pub(super) fn diagnose(folder: &Path, schema: &str) -> io::Result<Vec<Diagnostic>> {
    let suffix = format!(".onebox-{}", std::process::id());
    let settings_name = format!("{suffix}.json");
    let settings = json!({
        "extends": "./tsconfig.json",
        "compilerOptions": {
            "moduleSuffixes": [suffix, ""],
            "noErrorTruncation": true,
            "pretty": false,
            "incremental": false,
            "composite": false,
        },
    });
    let settings_file = folder.join(&settings_name);
    let schema_file = folder.join(format!("generated/schema{suffix}.ts"));
    let outcome = fs::write(&settings_file, settings.to_string())
        .and_then(|()| fs::write(&schema_file, schema))
        .and_then(|()| tools::run_tsc(folder, &settings_name));
    for file in [settings_file, schema_file] {
        // No import names a file that is left behind.
        let _ = fs::remove_file(file);
    }
    let Err(error) = outcome else { return Ok(Vec::new()) };
    let diagnostics = parse(&error.to_string());
    if diagnostics.is_empty() { Err(error) } else { Ok(diagnostics) }
}

pub(super) fn parse(output: &str) -> Vec<Diagnostic> {
    let form = Regex::new(r"(?m)^(\S.*?)\((\d+),(\d+)\): error TS(\d+): (.*)");
    let form = form.expect("the pattern is valid");
    let all = form.captures_iter(output).filter_map(|parts| {
        Some(Diagnostic {
            file: parts[1].to_owned(),
            line: parts[2].parse().ok()?,
            column: parts[3].parse().ok()?,
            code: parts[4].parse().ok()?,
            message: parts[5].to_owned(),
        })
    });
    all.filter(|it| !it.file.starts_with("generated/") && !it.file.ends_with(".json")).collect()
}
