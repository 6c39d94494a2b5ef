//! `cargo xtask dist`: builds the archive and the npm package of a release for this machine.

use std::env::consts::{ARCH, OS};
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use crate::cargo;

const BINARIES: [&str; 2] = ["inventory", "onebox"];
/// The generic server. `onebox` starts it, so it has no completions.
const SERVER: &str = "onebox-server";
const TEXTS: [&str; 4] = ["CHANGELOG.md", "LICENSE-APACHE", "LICENSE-MIT", "README.md"];
/// Each shell, and the name under which it looks for the completions of the binary `{}`.
const SHELLS: [(&str, &str); 3] = [("bash", "{}.bash"), ("fish", "{}.fish"), ("zsh", "_{}")];

pub(crate) fn run(root: &Path, profile: &str) -> ExitCode {
    match build(root, profile) {
        Ok(archive) => {
            println!("{}", archive.display());
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("cannot build the archive: {error}");
            ExitCode::FAILURE
        }
    }
}

fn build(root: &Path, profile: &str) -> Result<PathBuf, Box<dyn Error>> {
    let packages =
        ["--package", "inventory", "--package", "onebox-cli", "--package", "onebox-typescript"];
    let options = ["--locked", "--message-format=json-render-diagnostics", "--profile", profile];
    let messages = output(cargo().arg("build").args(options).args(packages))?;
    let executable =
        messages.rsplit_once("\"executable\":\"").and_then(|it| it.1.split('"').next());
    let built = executable.and_then(|it| Path::new(it).parent()).ok_or("cargo names no binary")?;
    let host = output(Command::new("rustc").args(["--print", "host-tuple"]))?;
    let name = format!("onebox-{}-{}", env!("CARGO_PKG_VERSION"), host.trim());

    let out = root.join("target/dist");
    let folder = out.join(&name);
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(folder.join("bin"))?;
    fs::create_dir_all(folder.join("completions"))?;
    for text in TEXTS {
        fs::copy(root.join(text), folder.join(text))?;
    }
    for binary in BINARIES {
        fs::copy(built.join(binary), folder.join("bin").join(binary))?;
        for (shell, file) in SHELLS {
            let script = output(Command::new(built.join(binary)).args(["completions", shell]))?;
            fs::write(folder.join("completions").join(file.replace("{}", binary)), script)?;
        }
    }
    fs::copy(built.join(SERVER), folder.join("bin").join(SERVER))?;
    let binaries = BINARIES.iter().chain([&SERVER]).map(|binary| format!("bin/{binary}"));
    write_checksums(&folder, &Vec::from_iter(binaries))?;

    let archive = format!("{name}.tar.gz");
    output(Command::new("tar").args(["-czf", &archive, &name]).current_dir(&out))?;
    fs::remove_dir_all(folder)?;
    let package = format!("{name}.npm.tgz");
    pack_for_npm(root, built, &out.join(&package))?;
    eprintln!("The npm package is {}", out.join(&package).display());
    write_checksums(&out, &[archive.clone(), package])?;
    Ok(out.join(archive))
}

/// A package of npm is an archive of the folder `package`.
fn pack_for_npm(root: &Path, built: &Path, archive: &Path) -> Result<(), Box<dyn Error>> {
    let folder = archive.with_file_name("package");
    fs::create_dir_all(folder.join("bin"))?;
    for binary in ["onebox", SERVER] {
        fs::copy(built.join(binary), folder.join("bin").join(binary))?;
    }
    for text in TEXTS {
        fs::copy(root.join(text), folder.join(text))?;
    }
    let manifest = fs::read_to_string(root.join("deploy/npm/package.json"))?
        .replace("VERSION", env!("CARGO_PKG_VERSION"))
        .replace("OS", &OS.replace("macos", "darwin"))
        .replace("CPU", &ARCH.replace("x86_64", "x64").replace("aarch64", "arm64"));
    fs::write(folder.join("package.json"), manifest)?;
    output(
        Command::new("tar").arg("-czf").arg(archive).arg("package").current_dir(folder.join("..")),
    )?;
    Ok(fs::remove_dir_all(folder)?)
}

fn write_checksums(folder: &Path, files: &[String]) -> Result<(), Box<dyn Error>> {
    let sums = output(Command::new("sha256sum").args(files).current_dir(folder))?;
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
