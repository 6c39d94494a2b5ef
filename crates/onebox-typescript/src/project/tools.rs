//! Runs esbuild and tsc, which npm has installed for the project or for onebox itself. If a tool
//! is missing and the project's package.json lists it, npm installs the project's packages first.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_javascript::{ALLOW_COMMENT, Rewrites, is_library, rewrite};

use crate::engine::program::decode_source_map;
use crate::schema::LoadedSchema;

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
    "--log-level=error",
];
/// Any bundle can reach production, and the specs must test the code that runs there.
const PRODUCTION: &str = "--define:process.env.NODE_ENV=\"production\"";
/// Lets the runtime stop an async function.
const ASYNC_AS_GENERATORS: &str = "--supported:async-await=false";
/// Lets esbuild run before the build has written `generated`.
const WITHOUT_GENERATED: [&str; 3] = ["--external:#onebox", "--external:#schema", "--format=esm"];
const SOURCE_MAP: &str = "//# sourceMappingURL=data:application/json;base64,";

/// Joins these files of `src` and their imports. Returns the script and its source map.
pub(super) fn bundle(
    folder: &Path,
    files: impl Iterator<Item = String>,
    schema: &LoadedSchema,
) -> Result<(String, String), String> {
    let has_workflows = schema.methods.iter().any(|method| method.role() == "workflow");
    let mut flags = [ESBUILD_FLAGS, &[PRODUCTION]].concat();
    flags.extend(has_workflows.then_some(ASYNC_AS_GENERATORS));
    let (mut script, json) = split_source_map(&run(folder, "esbuild", &flags, &entry(files))?)?;
    let map = decode_source_map(&json);
    for file in map.files.iter().filter(|it| !is_library(it)) {
        let text = onebox_input::text::read(folder.join(file)).unwrap_or_default();
        for (at, _) in text.lines().enumerate().filter(|(_, line)| line.contains(ALLOW_COMMENT)) {
            script.push_str(&format!("{ALLOW_COMMENT} {file}:{}\n", at + 1));
        }
    }
    let rewrites = Rewrites { has_workflows, has_handles: schema.has_handles() };
    Ok((rewrite(&script, &map, rewrites).map_err(|error| error.to_string())?, json))
}

/// Like [`bundle`], for a file whose default export is the function of a repair. The result does not
/// depend on the current folder.
pub(crate) fn bundle_function(file: &Path) -> Result<(String, String), String> {
    let folder = Path::new(".").join(file.parent().unwrap_or(file));
    let name = serde_json::json!(format!("./{}", file.file_name().unwrap_or_default().display()));
    let entry = format!("import repair from {name};\nglobalThis.oneboxRepair = repair;\n");
    split_source_map(&run(&folder, "esbuild", &[ESBUILD_FLAGS, &[PRODUCTION]].concat(), &entry)?)
}

/// Applies `--define` flags to a script, and removes the branches that they rule out.
pub(super) fn simplify(
    folder: &Path,
    script: &str,
    defines: &[String],
) -> Result<(String, String), String> {
    let mut flags = vec![
        "--minify-syntax",
        "--sourcemap=inline",
        "--sources-content=false",
        "--log-level=error",
    ];
    flags.extend(defines.iter().map(String::as_str));
    split_source_map(&run(folder, "esbuild", &flags, script)?)
}

fn split_source_map(output: &str) -> Result<(String, String), String> {
    let (script, map) =
        output.rsplit_once(SOURCE_MAP).ok_or("esbuild has written no source map")?;
    let map = STANDARD
        .decode(map.trim())
        .map_err(|error| format!("the source map is invalid: {error}"))?;
    Ok((script.to_owned(), String::from_utf8_lossy(&map).into_owned()))
}

/// Returns the imports of each file that these files of `src` need, by paths relative to the
/// project. A package that is not followed keeps its name.
pub(super) fn imports(
    folder: &Path,
    files: impl Iterator<Item = String>,
    follows_packages: bool,
) -> Result<BTreeMap<String, Vec<String>>, String> {
    let mut flags = [ESBUILD_FLAGS, &[PRODUCTION]].concat();
    flags.extend(WITHOUT_GENERATED);
    flags.extend(["--outfile=/dev/null", "--metafile=/dev/stdout"]);
    flags.extend((!follows_packages).then_some("--packages=external"));
    let graph: serde_json::Value =
        serde_json::from_str(&run(folder, "esbuild", &flags, &entry(files))?)
            .map_err(|error| format!("the metafile of esbuild is invalid: {error}"))?;
    let inputs = graph["inputs"].as_object().into_iter().flatten().map(|(file, input)| {
        let imports = input["imports"].as_array().into_iter().flatten();
        (file.clone(), imports.filter_map(|it| it["path"].as_str().map(str::to_owned)).collect())
    });
    Ok(inputs.collect())
}

/// Returns a module that imports these files of `src`.
fn entry(files: impl Iterator<Item = String>) -> String {
    String::from_iter(
        files.map(|file| format!("import {};\n", serde_json::json!(format!("./src/{file}")))),
    )
}

pub(super) fn run_tsc(folder: &Path, settings: &str) -> io::Result<()> {
    run(folder, "tsc", &["--noEmit", "--project", settings], "").map(drop).map_err(io::Error::other)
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
        // Without its install script, esbuild runs behind a wrapper that adds its own stack.
        let errors = errors.split("\nnode:child_process:").next().unwrap_or_default();
        Err(format!("{tool} has found errors:\n{}", (output + errors).trim_end()))
    }
}

/// The last resorts are `PATH`, and a tool that is too old for the settings of a new project.
fn find_or_install(folder: &Path, tool: &str) -> Result<PathBuf, String> {
    // A project with its own old TypeScript has a tsconfig.json for it.
    let own =
        folder.canonicalize().ok().filter(|_| tool == "tsc").map(|it| it.join("node_modules"));
    let fits = |modules: &PathBuf| Some(modules) == own.as_ref() || !is_too_old(modules, tool);
    let find = || installations(folder, tool).into_iter().find(fits);
    if find().is_none() && is_listed(folder, tool) {
        install(folder).map_err(|error| {
            format!("cannot install {tool} with `npm install` in the project: {error}")
        })?;
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_in_path = std::env::split_paths(&path).any(|it| it.join(tool).exists());
    let old = || installations(folder, tool).into_iter().next().filter(|_| !is_in_path);
    Ok(find().or_else(old).map_or_else(|| tool.into(), |it| it.join(".bin").join(tool)))
}

/// Returns the folders `node_modules` with a tool. Searches as Node does, from the project and then
/// from this program. After a global installation, this program's package can be a sibling of the
/// package `onebox`, which has the tools.
fn installations(folder: &Path, tool: &str) -> Vec<PathBuf> {
    let starts =
        Vec::from_iter([folder.canonicalize(), std::env::current_exe()].into_iter().flatten());
    starts
        .iter()
        .flat_map(|it| it.ancestors())
        .flat_map(|it| [it.join("node_modules"), it.join("node_modules/onebox/node_modules")])
        .filter(|modules| modules.join(".bin").join(tool).exists())
        .collect()
}

/// Returns the package of a tool, and its first version that knows ES2024.
fn package_of(tool: &str) -> (&str, [u32; 2]) {
    if tool == "tsc" { ("typescript", [5, 7]) } else { (tool, [0, 24]) }
}

fn is_too_old(modules: &Path, tool: &str) -> bool {
    let (package, oldest) = package_of(tool);
    manifest(&modules.join(package))["version"].as_str().is_some_and(|version| {
        version.split('.').map_while(|part| part.parse::<u32>().ok()).lt(oldest)
    })
}

fn is_listed(folder: &Path, tool: &str) -> bool {
    manifest(folder)["devDependencies"][package_of(tool).0].is_string()
}

pub(super) fn manifest(folder: &Path) -> serde_json::Value {
    let text = onebox_input::text::read(folder.join("package.json")).unwrap_or_default();
    serde_json::from_str(&text).unwrap_or_default()
}

/// Runs no script of any package, because the user has not started this installation.
fn install(folder: &Path) -> io::Result<()> {
    let root = folder.canonicalize()?;
    for (lock, manager) in [("pnpm-lock.yaml", "pnpm"), ("yarn.lock", "yarn"), ("bun.lock", "bun")]
    {
        if root.ancestors().any(|it| it.join(lock).exists() && it.join("package.json").exists()) {
            return Err(io::Error::other(format!("it uses {manager}; run `{manager} install`")));
        }
    }
    let mut npm = Command::new("npm");
    npm.args(["install", "--include=dev", "--ignore-scripts", "--no-audit", "--no-fund"]);
    match npm.current_dir(folder).output() {
        Ok(ran) if ran.status.success() => Ok(()),
        Ok(ran) => Err(io::Error::other(String::from_utf8_lossy(&ran.stderr).trim_end())),
        Err(error) => Err(io::Error::other(format!("{error}; install Node 26 or later, with npm"))),
    }
}
