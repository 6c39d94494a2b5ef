//! The code with which a node starts: that of its bundle, or that of its data.

use std::fs;
use std::process::Command;

use serde_json::json;
use test_harness::Server;

use super::{Project, check_error, run};
use crate::setup::client::Request;
use crate::turn;

const SERVE: [&str; 3] = ["serve", "--listen", "127.0.0.1:0"];

fn page(server: &Server) -> Vec<u8> {
    server.connect().request(&Request::get("/web/")).body
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_node_refuses_a_bundle_that_its_cluster_has_never_had() {
    let (_turn, project) = (turn(), Project::of("services/starter", "unknown-bundle"));
    project.write("web/index.html", "first");
    project.run("build --out first.onebox").unwrap();
    project.serve(&[], &[]).stop();

    project.write("web/index.html", "second");
    let mut command = project.command(&[]);
    command.args(SERVE);
    let (code, log) = Server::launch(command).exit();
    assert!(code == Some(1) && log.contains("`onebox push`"), "{log}");

    let server = project.serve(&[], &[("ONEBOX_SERVICE", "stored")]);
    assert_eq!(page(&server), b"first");
    // The first version leaves the list.
    for number in 0..16 {
        project.write("web/index.html", &number.to_string());
        project.run_at(&server, "push --unchecked").unwrap();
    }
    server.kill();
    for service in ["first.onebox", "."] {
        let server = project.serve(&[], &[("ONEBOX_SERVICE", service)]);
        assert_eq!(page(&server), b"15");
        server.stop();
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_data_a_backup_and_an_archive_need_no_project() {
    let (_turn, project) = (turn(), Project::of("services/starter", "without-project"));
    let (archive, empty) = (project.0.url("archive"), project.0.join("empty"));
    fs::create_dir(&empty).unwrap();
    let outside = |words: &[&str]| -> Command {
        let mut command = project.command(&[]);
        command.current_dir(&empty).args(words);
        command
    };
    check_error(run(&mut outside(&SERVE)), "has no pushed version");

    let server = project.serve(&["--data", "../empty/killed"], &[]);
    server.connect().succeed(&Request::post("/v1/items", &json!({ "name": "Fig" })));
    for to in ["../empty/backup", archive.as_str()] {
        project.run_at(&server, &format!("backup --to {to}")).unwrap();
    }
    server.kill();
    for (from, data) in [("backup", "of-file"), (archive.as_str(), "of-archive")] {
        run(&mut outside(&["restore", "--from", from, "--data", data])).unwrap();
    }
    for data in ["killed", "of-file", "of-archive"] {
        let server = Server::run(outside(&[&SERVE[..], &["--data", data]].concat())).until_ready();
        let items = server.connect().succeed(&Request::get("/v1/items"));
        assert!(items.to_string().contains("Fig"), "{data}: {items}");
    }
}
