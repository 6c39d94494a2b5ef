//! Compiles the binaries of a release, and checks that they need only the libraries of an old
//! system: glibc 2.28 on Linux, as Node does, and macOS 11.

use std::env::consts::{ARCH, OS};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{BINARIES, EXAMPLE, Outcome, SELECTION, output};
use crate::{cargo, root};

/// The newest versions of symbols that RHEL 8 and Debian 10 have, in glibc and in libgcc.
const VERSIONS_MAX: [(&str, [u32; 2]); 2] = [("GLIBC_", [2, 28]), ("GCC_", [7, 0])];
const LINUX_LIBRARIES: [&str; 8] =
    ["ld-linux-", "libc.", "libdl.", "libgcc_s.", "libm.", "libpthread.", "librt.", "libutil."];

/// Returns the folder of the binaries.
pub(super) fn build(profile: &str, host: &str) -> Outcome<PathBuf> {
    // In the usual folder, the other compiler would invalidate the libraries of the tests.
    let target = root().join("target/dist-build");
    let mut command = cargo();
    command.args(["build", "--profile", profile]).args(SELECTION).arg("--target-dir").arg(&target);
    command.env(format!("CARGO_PROFILE_{}_DEBUG", variable(profile)), "false");
    // librdkafka would compile with the headers of this machine's OpenSSL.
    command.env("PKG_CONFIG_LIBDIR", &target).env_remove("PKG_CONFIG_PATH");
    // These libraries parse outside input, and conda-forge's compiler protects no stack by default.
    command.envs(["CFLAGS", "CXXFLAGS"].map(|name| (name, "-fstack-protector-strong")));
    if OS == "macos" {
        command.env("MACOSX_DEPLOYMENT_TARGET", "11.0");
    } else {
        use_old_glibc(&mut command, host)?;
    }
    output(&mut command)?;
    let built = target.join(if matches!(profile, "dev" | "test") { "debug" } else { profile });
    for binary in BINARIES.iter().chain([&EXAMPLE]) {
        check_needs(&built.join(binary))?;
    }
    Ok(built)
}

pub(super) fn copy_stripped(built: &Path, name: &str, folder: &Path) -> Outcome {
    fs::create_dir_all(folder)?;
    output(Command::new("strip").arg("-o").arg(folder.join(name)).arg(built.join(name)))?;
    Ok(())
}

fn use_old_glibc(cargo: &mut Command, host: &str) -> Outcome {
    let tool = |name| root().join(format!("target/dist-tools/bin/{ARCH}-conda-linux-gnu-{name}"));
    if !tool("gcc").exists() {
        return Err("the compiler for glibc 2.28 is missing; run deploy/install-dist-tools".into());
    }
    cargo.env("CC", tool("gcc")).env("CXX", tool("g++"));
    cargo.env(format!("CARGO_TARGET_{}_LINKER", variable(host)), tool("gcc"));
    // Luau is C++, and the libstdc++ of an old system is too old for this compiler.
    cargo.env("CXXSTDLIB", "static:-bundle=stdc++");
    Ok(())
}

fn variable(name: &str) -> String {
    name.to_uppercase().replace('-', "_")
}

fn check_needs(binary: &Path) -> Outcome {
    let needs = match OS {
        "macos" => unmet_on_macos(&output(Command::new("otool").arg("-L").arg(binary))?),
        _ => unmet_on_linux(&output(Command::new("objdump").arg("-p").arg(binary))?),
    };
    if needs.is_empty() {
        return Ok(());
    }
    Err(format!(
        "{} needs {}, which supported systems can lack; run deploy/install-dist-tools, unset \
         RUSTFLAGS and LDFLAGS, and delete target/dist-build",
        binary.display(),
        needs.join(", ")
    )
    .into())
}

/// Reads the output of `objdump -p`.
fn unmet_on_linux(headers: &str) -> Vec<String> {
    let unmet = |line: &str| match Vec::from_iter(line.split_whitespace())[..] {
        ["NEEDED", name] if LINUX_LIBRARIES.iter().any(|it| name.starts_with(it)) => None,
        ["NEEDED" | "RPATH" | "RUNPATH", name, ..] => Some(name.to_owned()),
        [.., version] if is_too_new(version) => Some(version.to_owned()),
        _ => None,
    };
    headers.lines().filter_map(unmet).collect()
}

/// Versions without a number, such as `GLIBC_ABI_DT_RELR`, are newer than 2.28.
fn is_too_new(version: &str) -> bool {
    VERSIONS_MAX.iter().any(|(prefix, max)| {
        version.strip_prefix(prefix).is_some_and(|numbers| {
            numbers.split('.').take(2).map(|it| it.parse().unwrap_or(u32::MAX)).gt(*max)
        })
    })
}

/// Reads the output of `otool -L`.
fn unmet_on_macos(libraries: &str) -> Vec<String> {
    let paths = libraries.lines().skip(1).filter_map(|line| line.split_whitespace().next());
    let is_foreign = |path: &&str| !path.starts_with("/usr/lib/") && !path.starts_with("/System/");
    paths.filter(is_foreign).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_versions_other_libraries_and_search_paths_are_unmet() {
        let headers = "NEEDED libc.so.6\nNEEDED libcrypto.so.3\nRPATH /tools/lib\n\
            0x1 0x00 02 GLIBC_2.3.4\n0x2 0x00 03 GLIBC_2.28\n0x3 0x00 04 GLIBC_2.29\n\
            0x4 0x00 05 GLIBC_ABI_DT_RELR\n0x5 0x00 06 GCC_7.0.0\n0x6 0x00 07 GCC_12.0.0";
        assert_eq!(
            unmet_on_linux(headers),
            ["libcrypto.so.3", "/tools/lib", "GLIBC_2.29", "GLIBC_ABI_DT_RELR", "GCC_12.0.0"]
        );
        let libraries = "onebox:\n\t/usr/lib/libc++.1.dylib (1)\n\t/opt/lib/libssl.dylib (3)";
        assert_eq!(unmet_on_macos(libraries), ["/opt/lib/libssl.dylib"]);
    }
}
