//! Stops `onebox dev`, with a shell script in the place of cargo and of the service.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};

const SCRIPT: &str = r#"#!/bin/sh
case $1 in
build) echo '{"target": {"kind": ["bin"]}, "executable": "./cargo"}' ;;
serve)
  echo '{"level": "INFO", "address": "", "data": "data"}' >&2
  read -r line
  /bin/sh -c "kill -0 $PPID" && : >.service-ended ;;
spec)
  kill -"$SIGNAL" $PPID
  /bin/sh -c "kill -0 $PPID" && : >.specs-ended ;;
esac
"#;

#[test]
fn a_signal_ends_the_command_after_its_children() {
    for signal in [signal_hook::consts::SIGTERM, signal_hook::consts::SIGINT] {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let project = folder.path();
        fs::write(project.join("Cargo.toml"), "").unwrap();
        fs::write(project.join("cargo"), SCRIPT).unwrap();
        fs::set_permissions(project.join("cargo"), Permissions::from_mode(0o755)).unwrap();

        let mut dev = Command::new(env!("CARGO_BIN_EXE_onebox"));
        dev.arg("dev").current_dir(project).stdin(Stdio::null());
        let status = dev.env("PATH", project).env("SIGNAL", signal.to_string()).status().unwrap();

        assert_eq!(status.signal(), Some(signal), "{status}");
        assert!(project.join(".service-ended").exists());
        assert!(project.join(".specs-ended").exists());
    }
}
