//! Copies onebox from an installed release into the folder `vendor` of a new project.
//!
//! onebox is in no registry, so a project that named only its version would get the package of a
//! stranger. `cargo xtask dist` writes the files that this module reads.

use std::env::consts::{ARCH, OS};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

/// The file of the main npm package.
pub(crate) const NPM_PACKAGE: &str = concat!("onebox-", env!("CARGO_PKG_VERSION"), ".npm.tgz");
const CRATES: &str = concat!("onebox-", env!("CARGO_PKG_VERSION"), "-crates.tar.gz");
const SHARED: &str = "share/onebox";

/// The unpacked archive of a release, or its npm package for this platform.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Release {
    root: PathBuf,
}

impl Release {
    /// Returns the release whose folders `bin` and `share` are in `root`.
    pub(crate) fn at(root: PathBuf) -> Option<Release> {
        root.join(SHARED).join(CRATES).exists().then_some(Release { root })
    }

    /// Unpacks the workspace of the crates as `vendor/onebox`.
    pub(crate) fn copy_crates(&self, vendor: &Path) -> io::Result<()> {
        fs::create_dir_all(vendor)?;
        let archive = self.root.join(SHARED).join(CRATES);
        run(Command::new("tar").arg("-xozf").arg(archive).current_dir(vendor))
    }

    /// Writes the main npm package, and packs this platform's again: npm has not kept its file.
    pub(crate) fn copy_npm_packages(&self, vendor: &Path) -> io::Result<()> {
        let package = vendor.join("package");
        fs::create_dir_all(package.join("bin"))?;
        fs::create_dir_all(package.join("share"))?;
        for path in ["bin/onebox", "bin/onebox-server", SHARED] {
            symlink(self.root.join(path), package.join(path))?;
        }
        let shared = self.root.join(SHARED);
        fs::copy(shared.join("platform.json"), package.join("package.json"))?;
        fs::copy(shared.join(NPM_PACKAGE), vendor.join(NPM_PACKAGE))?;
        let file = platform_package();
        run(Command::new("tar").args(["-chzf", &file, "package"]).current_dir(vendor))?;
        fs::remove_dir_all(package)
    }
}

/// Returns npm's name of this platform, such as `linux-x64`.
pub(crate) fn platform() -> String {
    let cpu = ARCH.replace("x86_64", "x64").replace("aarch64", "arm64");
    format!("{}-{cpu}", OS.replace("macos", "darwin"))
}

/// Returns the file of this platform's npm package.
pub(crate) fn platform_package() -> String {
    format!("onebox-{}-{}.npm.tgz", env!("CARGO_PKG_VERSION"), platform())
}

fn run(tar: &mut Command) -> io::Result<()> {
    // The tar of macOS would add a file for each file's attributes.
    match tar.env("COPYFILE_DISABLE", "1").status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(io::Error::other(format!("tar has failed ({status})"))),
        Err(error) => Err(io::Error::other(format!("cannot start tar: {error}; install it"))),
    }
}
