//! The fingerprints in `schema.lock` protect the released versions of `apply`, and leave the next one
//! open.

use std::fs;
use std::path::Path;

use crate::node::command;

/// Runs the tests of a build as a service with this released version. Returns the lock, or the
/// failure.
fn check(build: &str, released: u32, folder: &Path) -> Result<String, String> {
    check_with_lock(build, &format!("released {released}\n"), folder)
}

fn check_with_lock(build: &str, lock: &str, folder: &Path) -> Result<String, String> {
    let path = folder.join("schema.lock");
    let earlier = fs::read_to_string(&path).unwrap_or_default();
    let fingerprints = earlier.split_inclusive('\n').filter(|line| line.starts_with("apply "));
    fs::write(&path, String::from_iter([lock].into_iter().chain(fingerprints))).unwrap();
    let mut check = command(build);
    check.arg("check-specs").env("CARGO_MANIFEST_DIR", folder).env_remove("CI");
    let output = check.output().unwrap();
    match output.status.success() {
        true => Ok(fs::read_to_string(path).unwrap()),
        false => Err(String::from_utf8(output.stderr).unwrap()),
    }
}

#[test]
fn renames_and_an_open_version_leave_the_file_unchanged() {
    let folder = tempfile::tempdir().unwrap();
    let released = check("released", 1, folder.path()).unwrap();
    assert!(released.contains("\napply Sold 1 "), "{released}");
    for build in ["renamed", "open", "open_retyped"] {
        assert_eq!(check(build, 1, folder.path()).as_ref(), Ok(&released), "{build}");
    }
}

#[test]
fn the_release_closes_the_version() {
    let folder = tempfile::tempdir().unwrap();
    assert!(check("open", 2, folder.path()).unwrap().contains("\napply Taxed 2 "));
    let failure = check("open_retyped", 2, folder.path()).unwrap_err();
    assert!(failure.contains("Sold, version 2 of apply"), "{failure}");
}

#[test]
fn the_released_version_stays_protected_beside_an_open_one() {
    let folder = tempfile::tempdir().unwrap();
    let released = check("released", 1, folder.path()).unwrap();
    let (line, _) = released.rsplit_once(' ').unwrap();
    fs::write(folder.path().join("schema.lock"), format!("{line} 0\n")).unwrap();
    let failure = check("open", 1, folder.path()).unwrap_err();
    assert!(failure.contains("Sold, version 1 of apply"), "{failure}");
}

#[test]
fn the_newest_version_of_a_release_is_protected() {
    let folder = tempfile::tempdir().unwrap();
    let lock = "released 1\nnewest_version 2\n";
    check_with_lock("open", lock, folder.path()).unwrap();
    let failure = check_with_lock("open_retyped", lock, folder.path()).unwrap_err();
    assert!(failure.contains("Sold, version 2 of apply"), "{failure}");
}
