//! Fills whose conditions end.

use onebox_service::{Time, Timestamp};
use serde_json::Value;
use test_harness::{Server, await_condition};

use super::interruptions::is_filling;
use super::{CODE, NOTES, PROTO, notes, write};
use crate::setup::client::Request;
use crate::setup::programs;
use crate::turn;
use crate::typescript::{Project, check_error, run};

const ADDED_EVENT: &str =
    "message Erased { option (onebox.event) = { id: 9 }; uint32 id = 1; }\nmessage Written {";

fn get(server: &Server, operation: &str) -> Value {
    server.connect().succeed(&Request::get(format!("/onebox/v1/admin/{operation}")))
}

fn change_key(project: &Project) {
    project.edit(PROTO, NOTES, r#"name: "notes" key: ["shelf", "id"]"#);
    project.edit(CODE, "get(id)", "get(id % 7, id)");
}

/// The restored moment has a complete fill, and partition 0 has promised its switch.
#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_restore_to_the_moment_before_a_switch_cancels_the_push() {
    let (_turn, project) = (turn(), notes("restored-fill"));
    let archive = project.0.url("archive");
    let server = project.serve(&[], &[("ONEBOX_ARCHIVE", &archive)]);
    server.connect().succeed(&write(0, 99, "first"));
    let first = get(&server, "versions")["serving"].clone();
    change_key(&project);
    project.run_at(&server, "push --unchecked").unwrap();
    let pushed = get(&server, "versions")["versions"][1].clone();
    server.stop();

    let switch = Timestamp::read(pushed["activatedAt"].as_str().unwrap()).unwrap();
    let before = Time(switch.to_log_time().unwrap().0 - 1);
    let until = Timestamp::from(before);
    let report =
        project.run(&format!("restore --from {archive} --until {until} --data copy")).unwrap();
    let warning = format!("the push of version {}. Its fill is cancelled", pushed["id"]);
    assert!(report.contains(&warning.replace('"', "")), "{report}");

    let copy = project.serve(&["--data", "copy"], &[]);
    assert!(!is_filling(&copy));
    assert_eq!(get(&copy, "versions")["serving"], first);
    project.run_at(&copy, "push --unchecked").unwrap();
    assert_eq!(get(&copy, "versions")["serving"], pushed["id"]);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_full_disk_fails_the_health_and_refuses_a_fill() {
    let (_turn, project) = (turn(), notes("full-disk"));
    let server = project.serve(&[], &[]);
    server.connect().succeed(&write(0, 99, "first"));
    server.stop();
    let server = project.serve(&[], &[("ONEBOX_DISK_FREE_MIN", "1000000GiB")]);
    await_condition("the health fails", || {
        server.connect().request(&Request::get("/onebox/v1/admin/health")).status == 503
    });
    check_error(project.run("cluster wait --timeout 1s --at data"), "writes are refused");

    change_key(&project);
    let plan = project.run_at(&server, "push --unchecked --dry-run").unwrap();
    assert!(plan.contains("the fill needs about 1 MiB of disk space"), "{plan}");
    check_error(project.run_at(&server, "push --unchecked"), "the disk is nearly full");
    assert!(!is_filling(&server));
}

#[test]
#[ignore = "needs Chromium, esbuild and tsc; run tests/all"]
fn the_console_follows_a_push() {
    let (_turn, project) = (turn(), notes("console-push"));
    let server = project.serve(&[], &[]);
    server.connect().succeed(&write(0, 99, "first"));
    change_key(&project);
    project.edit(PROTO, "message Written {", ADDED_EVENT);
    project.edit(CODE, "{ Write,", "{ Erased, Write,");
    project.edit(CODE, "apply(", "apply(Erased, () => {}); apply(");
    project.run("build --out next.onebox").unwrap();
    let mut script = programs::in_chromium("typescript/table_changes/console.mjs");
    script.arg(server.url()).arg(project.command(&[]).get_program());
    run(script.arg(project.path("next.onebox"))).unwrap();
}
