//! `cargo xtask dist`: builds the archive and the npm packages of a release for this platform.
//!
//! The archive and the platform's npm package have the same folder `share/onebox`, from which
//! `onebox new` copies onebox into a project (`release.rs` in `onebox-cli`).

mod binaries;
mod notices;

use std::env::consts::{ARCH, OS};
use std::error::Error;
use std::ffi::OsString;
use std::fs;
use std::path::{self, Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use crate::root;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The arguments of cargo that select the packages and the features of a release.
const SELECTION: [&str; 4] =
    ["--locked", "--package=inventory", "--package=onebox-cli", "--features=onebox-cli/full"];
const BINARIES: [&str; 2] = ["onebox", "onebox-server"];
/// The example service. Only the archive has it.
const EXAMPLE: &str = "inventory";
const LICENSES: &str = "LICENSE-*";
const MANUAL: [&str; 3] = [":(glob)*.md", "docs", LICENSES];
/// The files that the build of a service in Rust needs, and the packages that their manifests name.
const CRATES: [&str; 8] = [
    "Cargo.*",
    "README.md",
    LICENSES,
    "crates",
    ":!crates/onebox-cli",
    "services/inventory",
    "tests/harness",
    "xtask/unify",
];
/// Each shell, and the name under which it looks for the completions of the binary `{}`.
const SHELLS: [(&str, &str); 3] = [("bash", "{}.bash"), ("fish", "{}.fish"), ("zsh", "_{}")];

struct Options {
    profile: String,
    /// A folder with binaries that replace the build.
    binaries: Option<PathBuf>,
    out: PathBuf,
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    match parse(arguments).and_then(build) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cannot build the release: {error}");
            ExitCode::FAILURE
        }
    }
}

fn parse(arguments: &[OsString]) -> Outcome<Options> {
    let mut options =
        Options { profile: "dist".to_owned(), binaries: None, out: root().join("target/dist") };
    for pair in arguments.chunks(2) {
        match (pair[0].to_str(), pair.get(1)) {
            (Some("--profile"), Some(name)) => options.profile = name.display().to_string(),
            (Some("--binaries"), Some(folder)) => options.binaries = Some(folder.into()),
            (Some("--out"), Some(folder)) => options.out = path::absolute(folder)?,
            _ => {
                return Err(
                    format!("{pair:?} is no option with a value; see `cargo xtask help`").into()
                );
            }
        }
    }
    Ok(options)
}

fn build(Options { profile, binaries, out }: Options) -> Outcome {
    let staging = out.join(".staging");
    fs::create_dir_all(&staging)?;
    fs::remove_dir_all(&staging)?;
    let host = output(Command::new("rustc").args(["--print", "host-tuple"]))?;
    let host = host.trim();
    let package = staging.join("platform/package");
    let shared = package.join("share/onebox");
    // These steps come before the long build, so that they fail early.
    fs::create_dir_all(&shared)?;
    notices::write(&shared, host)?;
    pack_crates(&staging.join("onebox"), &shared)?;
    let main = format!("onebox-{VERSION}.npm.tgz");
    pack_main_package(&staging.join("main/package"), &shared.join(&main))?;

    let built = binaries.map_or_else(|| binaries::build(&profile, host), Ok)?;
    remove_earlier_files(&out)?;
    fs::copy(shared.join(&main), out.join(&main))?;
    let mut files = vec![main, pack_platform_package(&package, &built, &out)?];
    if built.join(EXAMPLE).exists() {
        let name = format!("onebox-{VERSION}-{host}");
        let archive = format!("{name}.tar.gz");
        fs::rename(&package, staging.join(&name))?;
        pack_archive(&staging.join(&name), &built, &out.join(&archive))?;
        files.push(archive);
    }
    write_checksums(&out, &files)?;
    for file in files {
        println!("{}", out.join(file).display());
    }
    Ok(fs::remove_dir_all(staging)?)
}

/// `npm install ./onebox-*.npm.tgz` must find only one version.
fn remove_earlier_files(out: &Path) -> Outcome {
    for entry in fs::read_dir(out)? {
        let name = entry?.file_name().display().to_string();
        if name.starts_with("onebox-") && (name.ends_with(".npm.tgz") || name.ends_with(".tar.gz"))
        {
            fs::remove_file(out.join(name))?;
        }
    }
    Ok(())
}

fn pack_crates(folder: &Path, shared: &Path) -> Outcome {
    copy_sources(root(), &CRATES, folder)?;
    let manifest = fs::read_to_string(folder.join("Cargo.toml"))?;
    fs::write(folder.join("Cargo.toml"), with_only_crates(&manifest))?;
    // `--version` of a service gets its commit from this file, as after `cargo package`.
    let commit = output(git(root()).args(["rev-parse", "HEAD"]))?;
    let changes = output(git(root()).args(["status", "--porcelain", "--"]).args(CRATES))?;
    fs::write(
        folder.join("crates/onebox-verbs/.cargo_vcs_info.json"),
        format!(r#"{{"git": {{"sha1": "{}", "dirty": {}}}}}"#, commit.trim(), !changes.is_empty()),
    )?;
    pack(folder, &shared.join(format!("onebox-{VERSION}-crates.tar.gz")))
}

/// Limits the workspace to the copied crates, because `cargo fmt --all` reads all members.
fn with_only_crates(manifest: &str) -> String {
    let mut text = manifest.to_owned();
    for key in ["\nmembers = [", "\ndefault-members = ["] {
        if let Some((before, list)) = text.split_once(key)
            && let Some((_, after)) = list.split_once(']')
        {
            text = format!("{before}{key}\"crates/*\"]{after}");
        }
    }
    text
}

fn pack_main_package(folder: &Path, archive: &Path) -> Outcome {
    copy_sources(root(), &MANUAL, folder)?;
    copy_sources(&root().join("deploy/npm"), &["bin", "binaries.js"], folder)?;
    fs::write(folder.join("package.json"), npm_manifest("package.json")?)?;
    pack(folder, archive)
}

/// Returns the name of the package's file.
fn pack_platform_package(folder: &Path, built: &Path, out: &Path) -> Outcome<String> {
    for binary in BINARIES {
        binaries::copy_stripped(built, binary, &folder.join("bin"))?;
    }
    let os = OS.replace("macos", "darwin");
    let cpu = ARCH.replace("x86_64", "x64").replace("aarch64", "arm64");
    let manifest = npm_manifest("platform.json")?.replace("OS", &os).replace("CPU", &cpu);
    fs::write(folder.join("package.json"), &manifest)?;
    fs::write(folder.join("share/onebox/platform.json"), &manifest)?;
    copy_sources(root(), &[LICENSES], &folder.join("share/onebox"))?;
    let file = format!("onebox-{VERSION}-{os}-{cpu}.npm.tgz");
    pack(folder, &out.join(&file))?;
    Ok(file)
}

fn npm_manifest(name: &str) -> Outcome<String> {
    Ok(fs::read_to_string(root().join("deploy/npm").join(name))?.replace("VERSION", VERSION))
}

/// `folder` has the files of the platform's npm package already.
fn pack_archive(folder: &Path, built: &Path, archive: &Path) -> Outcome {
    fs::remove_file(folder.join("package.json"))?;
    copy_sources(root(), &MANUAL, folder)?;
    let bin = folder.join("bin");
    binaries::copy_stripped(built, EXAMPLE, &bin)?;
    fs::create_dir(folder.join("completions"))?;
    for binary in [EXAMPLE, "onebox"] {
        for (shell, file) in SHELLS {
            let script = output(Command::new(bin.join(binary)).args(["completions", shell]))?;
            fs::write(folder.join("completions").join(file.replace("{}", binary)), script)?;
        }
    }
    let binaries = BINARIES.iter().chain([&EXAMPLE]).map(|binary| format!("bin/{binary}"));
    write_checksums(folder, &Vec::from_iter(binaries))?;
    pack(folder, archive)
}

/// Copies the files that match these patterns of git. Links to files become files, because npm
/// drops links. Only tests have links to folders.
fn copy_sources(from: &Path, patterns: &[&str], to: &Path) -> Outcome {
    let list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--"];
    let paths = output(git(from).args(list).args(patterns))?;
    for path in paths.split_terminator('\0').filter(|path| from.join(path).is_file()) {
        let copy = to.join(path);
        fs::create_dir_all(copy.parent().unwrap_or(to))?;
        fs::copy(from.join(path), copy)?;
    }
    Ok(())
}

fn git(folder: &Path) -> Command {
    let mut git = Command::new("git");
    git.arg("--no-optional-locks").current_dir(folder);
    git
}

fn pack(folder: &Path, archive: &Path) -> Outcome {
    let mut tar = Command::new("tar");
    // The tar of macOS would add a file for each file's attributes.
    tar.env("COPYFILE_DISABLE", "1").current_dir(folder.join(".."));
    // Unpacked by root, the files would otherwise belong to the user with the builder's id.
    tar.args(if OS == "macos" { ["--uid=0", "--gid=0"] } else { ["--owner=0", "--group=0"] });
    output(tar.args(["--numeric-owner", "-czf"]).arg(archive).args(folder.file_name()))?;
    Ok(())
}

fn write_checksums(folder: &Path, files: &[String]) -> Outcome {
    // Both Linux and macOS have this program as a part of Perl, which the build needs.
    let sums = output(Command::new("shasum").args(["-a", "256"]).args(files).current_dir(folder))?;
    Ok(fs::write(folder.join("SHA256SUMS"), sums)?)
}

/// Runs a command that must succeed, and returns its output.
pub(crate) fn output(command: &mut Command) -> Result<String, String> {
    match command.stderr(Stdio::inherit()).output() {
        Ok(ran) if ran.status.success() => Ok(String::from_utf8_lossy(&ran.stdout).into_owned()),
        Ok(ran) => Err(format!("{command:?} has failed: {}", ran.status)),
        Err(error) => Err(format!("cannot start {}: {error}", command.get_program().display())),
    }
}
