//! Creates a project with the command, and reads it with cargo.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "tests start processes")]

use std::path::Path;
use std::process::{Command, Output};

fn new(arguments: &[&str], folder: &Path) -> Output {
    let onebox = Command::new(env!("CARGO_BIN_EXE_onebox"))
        .arg("new")
        .args(arguments)
        .current_dir(folder)
        .output();
    onebox.expect("onebox starts")
}

#[test]
fn a_new_project_resolves_with_the_tested_versions() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let output = new(&["parcel_lockers"], folder.path());
    assert!(output.status.success(), "{output:?}");
    let project = folder.path().join("parcel_lockers");
    assert!(project.join("parcel_lockers.proto").exists());
    // Adds the project to the copied Cargo.lock, without other changes.
    let update = Command::new(env!("CARGO"))
        .args(["update", "--workspace", "--offline"])
        .current_dir(&project)
        .output()
        .expect("cargo starts");
    assert!(update.status.success(), "{}", String::from_utf8_lossy(&update.stderr));
}

#[test]
fn a_new_project_has_an_image_and_the_whole_chart() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    assert!(new(&["parcel_lockers"], folder.path()).status.success());
    let deploy = folder.path().join("parcel_lockers/deploy");
    for file in ["Containerfile", "compose.yaml", "chart/values.yaml"] {
        let text = std::fs::read_to_string(deploy.join(file)).expect("the file exists");
        assert!(text.contains("parcel_lockers") && !text.contains("inventory"), "{text}");
    }
    let template = Path::new(env!("CARGO_MANIFEST_DIR")).join("template/deploy");
    for part in ["", "chart", "chart/templates"] {
        let count = |root: &Path| root.join(part).read_dir().expect("the folder exists").count();
        assert_eq!(count(&deploy), count(&template), "DEPLOY_FILES lacks a file of deploy/{part}");
    }
}

#[test]
fn a_typescript_project_pins_the_commit_and_warns_of_another() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    assert!(new(&["lockers", "--language", "typescript"], folder.path()).status.success());
    let project = folder.path().join("lockers");
    let read = |file: &str| std::fs::read_to_string(project.join(file)).expect("the file exists");
    for file in ["deploy/compose.yaml", "deploy/chart/values.yaml", ".github/workflows/ci.yml"] {
        assert!(read(file).contains("lockers"), "{file}");
    }
    let image = read("deploy/Containerfile");
    assert!(image.contains("/rust:") && image.contains("nodejs npm"), "{image}");
    assert!(image.contains("/lockers.onebox") && !image.contains("vendor"), "{image}");

    let mut manifest: serde_json::Value = serde_json::from_str(&read("package.json")).unwrap();
    assert_eq!(manifest["onebox"]["rev"], env!("ONEBOX_COMMIT").trim_end_matches("-modified"));
    let from_registry = manifest["devDependencies"].as_object().unwrap();
    assert_eq!(Vec::from_iter(from_registry.keys()), ["esbuild", "typescript"]);

    let warns = || {
        let mut onebox = Command::new(env!("CARGO_BIN_EXE_onebox"));
        let output = onebox.args(["push", "--help"]).current_dir(&project).output().unwrap();
        String::from_utf8_lossy(&output.stderr).contains("package.json pins onebox to")
    };
    assert!(!warns());
    manifest["onebox"]["rev"] = "0123456789ab".into();
    std::fs::write(project.join("package.json"), manifest.to_string()).unwrap();
    assert!(warns());
}

#[test]
fn existing_files_are_not_overwritten() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    assert!(new(&["lockers"], folder.path()).status.success());
    let second = new(&["lockers"], folder.path());
    let error = String::from_utf8_lossy(&second.stderr).into_owned();
    assert!(!second.status.success() && error.contains("exists already"), "{error}");
}

#[test]
fn a_released_schema_is_protected() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    assert!(new(&["lockers"], folder.path()).status.success());
    let project = folder.path().join("lockers");
    let schema = |command: &str| {
        let output = Command::new(env!("CARGO_BIN_EXE_onebox"))
            .args(["schema", command])
            .current_dir(&project)
            .output()
            .expect("onebox starts");
        (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let lock = || std::fs::read_to_string(project.join("schema.lock")).expect("the lock exists");
    assert!(lock().contains("\ndraft 1\n") && lock().contains("event 1 ItemAdded"), "{}", lock());
    assert!(schema("accept").0);
    assert_eq!(lock(), "version 2\ndraft 2\n");
    let (succeeded, error) = schema("release");
    assert!(!succeeded && error.contains("build the service once"), "{error}");
    let built = "edition 2027 since_version 1\nnewest_version 3\n";
    std::fs::write(project.join("schema.lock"), format!("version 2\ndraft 2\n{built}"))
        .expect("the lock can be written");
    assert!(schema("release").0 && schema("release").0);
    assert_eq!(lock(), format!("version 2\ndraft 2\nreleased 3\n{built}"));
    let (succeeded, error) = schema("accept");
    assert!(!succeeded && error.contains("released with version 3"), "{error}");
}

#[test]
fn the_verb_upgrade_names_the_release_that_has_it() {
    let output = Command::new(env!("CARGO_BIN_EXE_onebox")).arg("upgrade").output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains("of release 0.4.0"), "{error}");
}

#[test]
fn a_project_can_get_onebox_from_a_repository() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let output = new(&["lockers", "--git", "ssh://git@example.com/onebox"], folder.path());
    let commit = env!("ONEBOX_COMMIT").trim_end_matches("-modified");
    if commit == "unknown" {
        return assert!(String::from_utf8_lossy(&output.stderr).contains("built without git"));
    }
    let manifest = std::fs::read_to_string(folder.path().join("lockers/Cargo.toml")).unwrap();
    let source = format!("git = \"ssh://git@example.com/onebox\", rev = \"{commit}\"");
    assert_eq!(manifest.matches(&source).count(), 2, "{manifest}");
}

#[test]
fn the_version_states_the_formats_of_services() {
    let output = Command::new(env!("CARGO_BIN_EXE_onebox")).arg("--version").output().unwrap();
    let (oldest, newest) = (onebox_service::Format::OLDEST, onebox_service::Format::NEWEST);
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.ends_with(&format!(", formats {oldest} to {newest})\n")), "{text}");
}

#[cfg(feature = "server")]
#[test]
fn the_help_lists_the_everyday_verbs_first() {
    let output = Command::new(env!("CARGO_BIN_EXE_onebox")).arg("--help").output().unwrap();
    let help = String::from_utf8(output.stdout).unwrap();
    let place = |verb| help.find(&format!("\n  {verb} ")).expect(verb);
    assert!(["new", "dev", "push", "serve", "cluster", "backup"].map(place).is_sorted(), "{help}");
    assert_eq!(help.matches("--version").count(), 1, "{help}");
}
