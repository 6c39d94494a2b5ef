//! Runs esbuild and tsc, which npm has installed for the project or for onebox itself.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

const ESBUILD_FLAGS: [&str; 9] = [
    "--bundle",
    "--format=iife",
    "--platform=browser",
    "--target=es2024",
    "--sourcemap=inline",
    "--sources-content=false",
    "--legal-comments=none",
    // `"sideEffects": false` in package.json would drop all code of the service.
    "--ignore-annotations",
    "--log-level=error",
];
const SOURCE_MAP: &str = "//# sourceMappingURL=data:application/json;base64,";

/// Joins these files of `src` and their imports. Returns the script and its source map.
pub(super) fn bundle(
    folder: &Path,
    files: impl Iterator<Item = String>,
) -> Result<(String, String), String> {
    let imports = String::from_iter(
        files.map(|file| format!("import {};\n", serde_json::json!(format!("./src/{file}")))),
    );
    let output = run(folder, "esbuild", &ESBUILD_FLAGS, &imports)?;
    let (script, map) =
        output.rsplit_once(SOURCE_MAP).ok_or("esbuild has written no source map")?;
    let map = STANDARD
        .decode(map.trim())
        .map_err(|error| format!("the source map is invalid: {error}"))?;
    Ok((script.to_owned(), String::from_utf8_lossy(&map).into_owned()))
}

pub(crate) fn check_types(folder: &Path) -> Result<(), String> {
    run(folder, "tsc", &["--noEmit", "--project", "tsconfig.json"], "").map(drop)
}

fn run(folder: &Path, tool: &str, arguments: &[&str], input: &str) -> Result<String, String> {
    let mut command = Command::new(find(folder, tool));
    command
        .args(arguments)
        .current_dir(folder)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let ran = command.spawn().and_then(|mut child| {
        // A tool that has ended reports its own error.
        let _ = child.stdin.take().expect("the input is piped").write_all(input.as_bytes());
        child.wait_with_output()
    });
    let ran = ran
        .map_err(|error| format!("cannot run {tool}: {error}; run `npm install` in the project"))?;
    let [output, errors] = [&ran.stdout, &ran.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    if ran.status.success() {
        Ok(output.into_owned())
    } else {
        Err(format!("{tool} has found errors:\n{}", (output + errors).trim_end()))
    }
}

/// Searches as Node does, from the project and then from this program. The last resort is `PATH`.
fn find(folder: &Path, tool: &str) -> PathBuf {
    let starts =
        Vec::from_iter([folder.canonicalize(), std::env::current_exe()].into_iter().flatten());
    let mut paths = starts
        .iter()
        .flat_map(|it| it.ancestors())
        .map(|it| it.join("node_modules/.bin").join(tool));
    paths.find(|path| path.exists()).unwrap_or_else(|| tool.into())
}
