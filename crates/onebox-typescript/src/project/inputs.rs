//! Lists the files and folders that a build reads, for `onebox dev` and for the caches of monorepos.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{entries, files_in, tools, unit_tests, unreadable};

/// Returns absolute paths. The folders and the manifests of the project may be missing. If the code
/// has errors, the list has the files with these errors in place of the imports.
pub(crate) fn inputs(folder: &Path) -> Result<BTreeSet<PathBuf>, String> {
    let root = folder.canonicalize().map_err(unreadable(folder))?;
    let graph = unit_tests::service_files(folder, &files_in(&root.join("src"))?)
        .and_then(|files| tools::imports(folder, files.into_iter(), true));
    let names: Vec<&str> = match &graph {
        Ok(graph) => graph.keys().map(String::as_str).collect(),
        Err(errors) => errors.lines().filter_map(|it| it.trim().rsplitn(4, ':').nth(3)).collect(),
    };
    let files = names.iter().filter_map(|name| root.join(name).canonicalize().ok());
    let files = BTreeSet::from_iter(files.filter(|it| it.is_file()));
    let own = ["src", "imports", "web", "specs", "package.json", "tsconfig.json"];
    let mut inputs = BTreeSet::from(own.map(|name| root.join(name)));
    let parents = files.iter().flat_map(|it| it.ancestors().skip(1)).chain([&*root]);
    for parent in
        BTreeSet::from_iter(parents).into_iter().filter(|it| it.join("package.json").exists())
    {
        let is_read = |name: &str| {
            name == "package.json"
                || (name.starts_with("tsconfig") && name.ends_with(".json"))
                || (parent == root && name.ends_with(".proto"))
        };
        inputs.extend(entries(parent)?.into_iter().filter(|it| is_read(&it.0)).map(|it| it.1));
    }
    let is_covered =
        |file: &PathBuf| ["src", "generated"].iter().any(|it| file.starts_with(root.join(it)));
    inputs.extend(files.into_iter().filter(|it| !is_covered(it)));
    Ok(inputs)
}
