//! Finds the globals of Node and of browsers that the code uses, and that its runtime lacks.
//!
//! Types do not cover libraries, and a library may catch the error and return a wrong result. So the
//! check searches the whole script, after esbuild has removed the branches that `typeof` rules out.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use onebox_javascript::globals::{self, Mapped};

use super::tools;
use crate::engine::program::{Program, decode_source_map};

/// Fails for missing globals.
pub(crate) fn check_globals(folder: &Path, program: &Arc<Program>) -> Result<(), String> {
    let allowed = allowed_names(folder)?;
    let mut missing = find(folder, program)?;
    missing.retain(|name, _| !allowed.contains(name));
    if missing.is_empty() {
        return Ok(());
    }
    let lines = String::from_iter(missing.iter().map(|(name, at)| format!("  {name}, at {at}\n")));
    Err(format!(
        "the code uses globals that the runtime lacks:\n{lines}Replace this code. If it never runs, \
         add to package.json: \"onebox\": {}",
        serde_json::json!({ "allowMissing": Vec::from_iter(allowed.iter().chain(missing.keys())) })
    ))
}

fn allowed_names(folder: &Path) -> Result<Vec<String>, String> {
    serde_json::from_value::<Option<_>>(tools::manifest(folder)["onebox"]["allowMissing"].clone())
        .map(Option::unwrap_or_default)
        .map_err(|error| {
            format!("onebox.allowMissing in package.json is no list of names: {error}")
        })
}

/// Returns the first unguarded use of each missing name.
fn find(folder: &Path, program: &Arc<Program>) -> Result<BTreeMap<String, String>, String> {
    // This engine also has the globals that the script itself defines.
    let (session, _) = program.test_session()?;
    let mut defines = Vec::new();
    for name in globals::names() {
        defines.push(format!("--define:typeof${name}={:?}", session.type_of(name)?));
    }
    let named = globals::name_types(&program.script).map_err(|error| error.to_string())?;
    let (simplified, map) = tools::simplify(folder, &named, &defines)?;
    let uses = globals::unguarded_uses(
        Mapped { text: &program.script, map: &decode_source_map(&program.source_map) },
        Mapped { text: &simplified, map: &decode_source_map(&map) },
    );
    let mut missing = BTreeMap::new();
    for (name, place) in uses.map_err(|error| error.to_string())? {
        if session.type_of(&name)? == "undefined" {
            missing.entry(name).or_insert_with(|| place.to_string());
        }
    }
    Ok(missing)
}
