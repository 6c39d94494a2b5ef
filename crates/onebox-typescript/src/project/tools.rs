//! Runs esbuild and tsc, which npm has installed for the project or for onebox itself. If a tool
//! is missing and the project's package.json lists it, npm installs the project's packages first.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

const ESBUILD_FLAGS: &[&str] = &[
    "--bundle",
    "--format=iife",
    "--platform=browser",
    "--target=es2024",
    "--sourcemap=inline",
    "--sources-content=false",
    "--legal-comments=none",
    // `"sideEffects": false` in package.json would drop all code of the service.
    "--ignore-annotations",
    // Any bundle can reach production, and the specs must test the code that runs there.
    "--define:process.env.NODE_ENV=\"production\"",
    "--log-level=error",
];
const SOURCE_MAP: &str = "//# sourceMappingURL=data:application/json;base64,";

/// Joins these files of `src` and their imports. Returns the script and its source map.
pub(super) fn bundle(
    folder: &Path,
    files: impl Iterator<Item = String>,
) -> Result<(String, String), String> {
    let output = run(folder, "esbuild", ESBUILD_FLAGS, &entry(files))?;
    let (script, map) =
        output.rsplit_once(SOURCE_MAP).ok_or("esbuild has written no source map")?;
    let map = STANDARD
        .decode(map.trim())
        .map_err(|error| format!("the source map is invalid: {error}"))?;
    Ok((script.to_owned(), String::from_utf8_lossy(&map).into_owned()))
}

/// Returns a module that imports these files of `src`.
fn entry(files: impl Iterator<Item = String>) -> String {
    String::from_iter(
        files.map(|file| format!("import {};\n", serde_json::json!(format!("./src/{file}")))),
    )
}

pub(crate) fn check_types(folder: &Path) -> Result<(), String> {
    run(folder, "tsc", &["--noEmit", "--project", "tsconfig.json"], "").map(drop)
}

fn run(folder: &Path, tool: &str, arguments: &[&str], input: &str) -> Result<String, String> {
    let mut command = Command::new(find_or_install(folder, tool)?);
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
    let advice = "run `npm install --save-dev esbuild typescript` in the project";
    let ran = ran.map_err(|error| format!("cannot run {tool}: {error}; {advice}"))?;
    let [output, errors] = [&ran.stdout, &ran.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    if ran.status.success() {
        Ok(output.into_owned())
    } else {
        Err(format!("{tool} has found errors:\n{}", (output + errors).trim_end()))
    }
}

/// The last resort is `PATH`.
fn find_or_install(folder: &Path, tool: &str) -> Result<PathBuf, String> {
    if find(folder, tool).is_none() && is_listed(folder, tool) {
        install(folder).map_err(|error| {
            format!("cannot install {tool} with `npm install` in the project: {error}")
        })?;
    }
    Ok(find(folder, tool).unwrap_or_else(|| tool.into()))
}

/// Searches as Node does, from the project and then from this program. After a global installation,
/// this program's package can be a sibling of the package `onebox`, which has the tools.
fn find(folder: &Path, tool: &str) -> Option<PathBuf> {
    let starts =
        Vec::from_iter([folder.canonicalize(), std::env::current_exe()].into_iter().flatten());
    starts
        .iter()
        .flat_map(|it| it.ancestors())
        .flat_map(|it| [it.to_owned(), it.join("node_modules/onebox")])
        .map(|it| it.join("node_modules/.bin").join(tool))
        .find(|path| path.exists())
}

fn is_listed(folder: &Path, tool: &str) -> bool {
    let text = onebox_input::text::read(folder.join("package.json")).unwrap_or_default();
    let manifest: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
    manifest["devDependencies"][if tool == "tsc" { "typescript" } else { tool }].is_string()
}

/// Runs no script of any package, because the user has not started this installation.
fn install(folder: &Path) -> io::Result<()> {
    let mut npm = Command::new("npm");
    npm.args(["install", "--include=dev", "--ignore-scripts", "--no-audit", "--no-fund"]);
    match npm.current_dir(folder).output() {
        Ok(ran) if ran.status.success() => Ok(()),
        Ok(ran) => Err(io::Error::other(String::from_utf8_lossy(&ran.stderr).trim_end())),
        Err(error) => Err(io::Error::other(format!("{error}; install Node 18 or later, with npm"))),
    }
}
